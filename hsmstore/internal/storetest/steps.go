package storetest

import (
	"errors"
	"slices"
	"sync"
)

// ErrInjected is the failure of a step.
var ErrInjected = errors.New("injected fault")

// Step is one request of the store to something outside it.
type Step struct {
	Name string // such as "m1: unwrap", "entry key-generate event" or "read the recipients"
	Nth  int    // among the steps of that name, from 1
}

// Steps lists the requests to the database and to simulated HSMs, and lets a test act while one of them waits. Unlike the points of package
// inject, steps can be on any goroutine. The zero value is ready.
type Steps struct {
	mu      sync.Mutex
	taken   []Step
	counts  map[string]int
	actions map[Step]func() error // Nth is 0 for every step of a name
}

// Take notes a step, and returns the result of its action, if it has one. A nil receiver does nothing.
func (s *Steps) Take(name string) error {
	if s == nil {
		return nil
	}

	s.mu.Lock()
	if s.counts == nil {
		s.counts = map[string]int{}
	}
	s.counts[name]++
	step := Step{name, s.counts[name]}
	s.taken = append(s.taken, step)

	action := s.actions[step]
	if action == nil {
		action = s.actions[Step{Name: name}]
	}
	s.mu.Unlock()

	if action == nil {
		return nil
	}
	return action()
}

// At runs an action before a step. The step fails if the action returns an error. The steps that write to the database hold its lock, so
// their actions must not use it.
func (s *Steps) At(step Step, action func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.actions == nil {
		s.actions = map[Step]func() error{}
	}
	s.actions[step] = action
}

// Next is [Steps.At] for the next step of a name.
func (s *Steps) Next(name string, action func() error) { s.At(Step{name, s.Count(name) + 1}, action) }

// Always is [Steps.At] for all steps of a name. A nil action ends that.
func (s *Steps) Always(name string, action func() error) { s.At(Step{Name: name}, action) }

// Fail makes the next step of each name fail.
func (s *Steps) Fail(names ...string) {
	for _, name := range names {
		s.Next(name, Failing)
	}
}

// Failing is the action that fails a step.
func Failing() error { return ErrInjected }

// Count returns how many steps of a name were taken.
func (s *Steps) Count(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts[name]
}

// Taken returns the steps so far.
func (s *Steps) Taken() []Step {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.taken)
}

// Reset forgets all steps and actions.
func (s *Steps) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.taken = nil
	s.counts = nil
	s.actions = nil
}

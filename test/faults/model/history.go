// Package model records what the clients of a CA were told, and checks it against small models of the promises.
//
// Each call is about one object, and the calls of each object must be linearizable: there must be an order of them, in which each
// takes effect between its start and its end, that the object's model allows. Porcupine searches for that order.
//
// The models say what must never happen. A refusal is always allowed, because a CA under faults may refuse anything.
package model

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// Outcome is what a client knows about its call.
type Outcome string

// The outcomes.
const (
	OK      Outcome = "ok"
	Refused Outcome = "refused" // it had no effect
	Unknown Outcome = "unknown" // it may have had its effect, or may still have it
)

// Call is one request to one node.
type Call struct {
	Kind   string // for people, such as "certificate: revoke"
	Object string
	Op     Op     // "": no model has a rule for it
	Value  string // see the operation
	Number int64  // likewise

	// Lags marks a call whose answer the manual allows to be out of date. See [History.Calm].
	Lags bool
	// Volatile marks a call whose effect a recovery may undo, or which may have seen such an effect. See [History.Lost].
	Volatile bool

	Node       int
	Start, End time.Duration // since the history began
	Outcome    Outcome
	Status     int // of HTTP, if it was an error
	Error      string
}

func (c Call) String() string {
	text := fmt.Sprintf("%9.3f s to %9.3f s, node %d: %s: %s", c.Start.Seconds(), c.End.Seconds(), c.Node+1, c.Kind, c.Outcome)
	if c.Value != "" {
		text += " " + c.Value
	}
	if c.Number != 0 {
		text += fmt.Sprint(" ", c.Number)
	}
	return text
}

// span is a time in a history.
type span struct{ from, to time.Duration }

// History is the record of one run. Several goroutines may use it.
type History struct {
	began time.Time

	mu    sync.Mutex
	calls []Call
	calms []span
	lost  []span
}

// NewHistory returns a history that begins now.
func NewHistory() *History { return &History{began: time.Now()} }

// Now returns the time since the history began, by the monotonic clock.
func (h *History) Now() time.Duration { return time.Since(h.began) }

// Add records a call that has ended.
func (h *History) Add(c Call) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls = append(h.calls, c)
}

// Calm records a time without faults that was as long as the longest lag that the manual allows. From its end on, even a call that
// lags must know all that was acknowledged before its beginning.
func (h *History) Calm(from, to time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calms = append(h.calms, span{from, to})
}

// Lost records the time from a copy of the database to the recovery from that copy. Its volatile calls no longer count.
func (h *History) Lost(from, to time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lost = append(h.lost, span{from, to})
}

// Calls returns the calls so far.
func (h *History) Calls() []Call {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.calls)
}

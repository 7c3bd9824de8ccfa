package hsmstore

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"chancery/test/kit/await"
)

// offline returns a store of one key and one member, with no HSM behind it; while it reads the rows of the database,
// meanwhile happens.
func offline(t *testing.T, state KeyState, standing Standing, meanwhile func(*Key, *member)) (*Store, *Key, *member) {
	t.Helper()

	log := slog.New(slog.DiscardHandler)
	s := newStore(t.Context(), Config{Log: log})
	k := &Key{door: s.door, name: "k"}
	k.setMembers([]string{"beta"})
	k.setState(state)
	s.keys.put(k)
	m := s.cluster.newMember(MemberConfig{Name: "beta"}, Up)
	m.log, m.standing = log, standing
	s.cluster.members.Store(&[]*member{m})

	s.coordinator.nodes = &Nodes{Rows: func(context.Context) ([]KeyRecord, []MemberRecord, error) {
		keys, members := []KeyRecord{
			{Name: "k", State: KeyUsable, Members: []string{"beta"}},
		}, []MemberRecord{{Name: "beta", Standing: StandingActive}}
		meanwhile(k, m)
		return keys, members, nil
	}}

	t.Cleanup(func() { s.Close() })

	return s, k, m
}

// What this node decides or hears while it reads the rows is newer than they are: a fenced
// member is not let in again, a disabled key stays disabled.
func TestDecidedWhileRowsAreRead(t *testing.T) {
	disable := map[string]func(*Key){
		"decided": func(k *Key) { was, to := k.state.Load(), KeyDisabled; k.state.CompareAndSwap(was, &to) },
		"heard":   func(k *Key) { k.applyForeignState(KeyDisabled) },
	}
	for how, disable := range disable {
		s, k, m := offline(t, KeyUsable, StandingActive, func(k *Key, m *member) {
			disable(k)
			m.setState(Fenced, errors.New("by a person"))
			m.noteOwnDecision(StandingFenced)
		})
		check(t, s.coordinator.sync(t.Context()))
		if k.State() != KeyDisabled || m.status().State != Fenced || m.standing != StandingFenced {
			t.Errorf("%s: key %s, member %s, standing %s", how, k.State(), m.status().State, m.standing)
		}
	}
}

// An act that waits for the other nodes does not keep this node from learning what they
// decide, and begins with it.
func TestActWaitsForOtherNodes(t *testing.T) {
	s, k, _ := offline(t, KeyDisabled, StandingActive, func(*Key, *member) {})
	waits, theirs := make(chan struct{}), make(chan struct{})
	s.coordinator.nodes.Exclusive = func(context.Context, string) (func(), error) {
		close(waits)
		<-theirs
		return func() {}, nil
	}

	done := make(chan error, 1)
	go func() {
		unlock, err := s.coordinator.lock(t.Context(), shortLockTimeout)
		if err == nil {
			unlock()
		}
		done <- err
	}()

	<-waits
	check(t, s.coordinator.sync(await.Context(t)))

	k.setState(KeyDisabled)
	close(theirs)
	check(t, <-done)
	if k.State() != KeyUsable {
		t.Errorf("the act began with a key that is %s", k.State())
	}
}

// A key that another node has just proved or enabled is not judged by its earlier state.
func TestAwaitOtherNodes(t *testing.T) {
	for here, want := range map[KeyState]KeyState{KeyUnproved: KeyUsable, KeyDisabled: KeyUsable, KeyQuarantined: KeyQuarantined} {
		reads := 0
		s, k, _ := offline(t, here, StandingActive, func(*Key, *member) {})
		rows := s.coordinator.nodes.Rows
		s.coordinator.nodes.Rows = func(ctx context.Context) ([]KeyRecord, []MemberRecord, error) {
			if reads++; reads == 3 { // this node follows late
				<-s.cluster.syncRequests
				check(t, s.coordinator.sync(ctx))
			}
			return rows(ctx)
		}

		s.AwaitOtherNodes(t.Context())
		if k.State() != want || here == want && reads != 1 {
			t.Errorf("a key that was %s here is %s after %d reads", here, k.State(), reads)
		}
	}
}

func TestAKeyThatCannotBeLoadedHoldsUpNothing(t *testing.T) {
	s, k, _ := offline(t, KeyDisabled, StandingActive, func(*Key, *member) {})
	rows, reads := s.coordinator.nodes.Rows, 0
	s.coordinator.nodes.Rows = func(ctx context.Context) ([]KeyRecord, []MemberRecord, error) {
		reads++
		keys, members, err := rows(ctx)
		return append([]KeyRecord{{Name: "broken", State: KeyUsable}}, keys...), members, err
	}
	check(t, s.coordinator.sync(t.Context()))

	s.AwaitOtherNodes(t.Context())
	if k.State() != KeyUsable || s.keys.lookup("broken") != nil || reads != 2 {
		t.Errorf("the key after it is %s; %d reads", k.State(), reads)
	}
}

// A member that another node let in comes up when it can, not only if it can at once.
func TestAdmittedElsewhereAndNotReachable(t *testing.T) {
	s, k, m := offline(t, KeyDisabled, StandingDrained, func(*Key, *member) {})
	m.setState(Out, nil)
	check(t, s.coordinator.sync(t.Context()))

	m.mu.Lock()
	r := m.run
	m.mu.Unlock()
	if r == nil || !m.restarting() || k.State() != KeyUsable {
		t.Fatalf("member %s has no supervision; key %s", m.status().State, k.State())
	}

	select {
	case <-r.ended:
		t.Error("the supervision has ended")
	case <-r.settled:
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// An import session is on one node, and officers may read its request on another.
func TestImportSessionOfAnotherNode(t *testing.T) {
	s, _, _ := offline(t, KeyUsable, StandingActive, nil)
	check(t, s.Imports.CheckSession("elsewhere"))
}

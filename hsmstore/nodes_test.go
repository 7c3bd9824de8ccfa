package hsmstore_test

import (
	"context"
	"errors"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/await"
)

// follower is a node with one key and one HSM, but no worker. The database says that the key is usable and the HSM active.
type follower struct {
	hsmstore.NodeHooks
	nodes     *hsmstore.Nodes
	meanwhile func() // runs while the node reads the database
}

func newFollower(t *testing.T, key hsmstore.KeyState, standing hsmstore.Standing, hsm hsmstore.State) (*follower, *hsmstore.Key) {
	f := &follower{meanwhile: func() {}}
	f.nodes = &hsmstore.Nodes{Rows: func(context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
		keys := []hsmstore.KeyRecord{{Name: "k", State: hsmstore.KeyUsable, Members: []string{"beta"}}}
		hsms := []hsmstore.HSMRecord{{Name: "beta", Standing: hsmstore.StandingActive}}
		f.meanwhile()
		return keys, hsms, nil
	}}

	ledger, err := audit.Open(t.Context(), storetest.Empty("").DB, audit.Options{})
	must(err)
	f.NodeHooks = hsmstore.NodeForTest(t.Context(), ledger, f.nodes, standing, hsm)
	t.Cleanup(func() { f.Close() })
	f.SetKeyState(key)
	return f, f.AnyKey("k")
}

// What this node decides or hears while it reads the rows is newer than they are: a fenced
// member is not let in again, a disabled key stays disabled.
func TestDecidedWhileRowsAreRead(t *testing.T) {
	setters := map[string]func(*follower, hsmstore.KeyState){"decided": (*follower).SetKeyState, "heard": (*follower).HearKeyState}
	for how, set := range setters {
		s, k := newFollower(t, hsmstore.KeyUsable, hsmstore.StandingActive, hsmstore.Up)
		s.meanwhile = func() {
			set(s, hsmstore.KeyDisabled)
			s.Fence(errors.New("by a person"))
		}
		must(s.Sync(t.Context()))

		m := s.HSMs()[0]
		if k.State() != hsmstore.KeyDisabled || m.State != hsmstore.Fenced || m.Standing != hsmstore.StandingFenced {
			t.Errorf("%s: key %s, member %s, standing %s", how, k.State(), m.State, m.Standing)
		}
	}
}

func TestRefreshFollowsOnlyDisablingAndEnabling(t *testing.T) {
	for before, want := range map[hsmstore.KeyState]hsmstore.KeyState{
		hsmstore.KeyDisabled:    hsmstore.KeyUsable,
		hsmstore.KeyQuarantined: hsmstore.KeyQuarantined,
		hsmstore.KeyDestroyed:   hsmstore.KeyDestroyed,
	} {
		s, k := newFollower(t, before, hsmstore.StandingActive, hsmstore.Up)
		must(s.Lifecycle.Refresh(t.Context()))
		if k.State() != want {
			t.Errorf("a key that was %s is %s after Refresh, want %s", before, k.State(), want)
		}
	}
}

// An act that waits for the other nodes does not keep this node from learning what they
// decide, and begins with it.
func TestActWaitsForOtherNodes(t *testing.T) {
	s, k := newFollower(t, hsmstore.KeyDisabled, hsmstore.StandingActive, hsmstore.Up)
	waits, theirs := make(chan struct{}), make(chan struct{})
	s.nodes.Exclusive = func(context.Context, string) (func(), error) {
		close(waits)
		<-theirs
		return func() {}, nil
	}

	done := make(chan error, 1)
	go func() {
		unlock, err := s.Lock(t.Context())
		if err == nil {
			unlock()
		}
		done <- err
	}()

	<-waits
	must(s.Sync(await.Context(t)))

	s.SetKeyState(hsmstore.KeyDisabled)
	close(theirs)
	must(<-done)
	if k.State() != hsmstore.KeyUsable {
		t.Errorf("the act began with a key that is %s", k.State())
	}
}

// A key that another node has just proved or enabled is not evaluated by its earlier state.
func TestAwaitOtherNodes(t *testing.T) {
	for here, want := range map[hsmstore.KeyState]hsmstore.KeyState{
		hsmstore.KeyUnproved:    hsmstore.KeyUsable,
		hsmstore.KeyDisabled:    hsmstore.KeyUsable,
		hsmstore.KeyQuarantined: hsmstore.KeyQuarantined,
	} {
		reads := 0
		s, k := newFollower(t, here, hsmstore.StandingActive, hsmstore.Up)
		rows := s.nodes.Rows
		s.nodes.Rows = func(ctx context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
			if reads++; reads == 3 { // this node follows late
				s.AwaitSyncRequest()
				must(s.Sync(ctx))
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
	s, k := newFollower(t, hsmstore.KeyDisabled, hsmstore.StandingActive, hsmstore.Up)
	rows, reads := s.nodes.Rows, 0
	s.nodes.Rows = func(ctx context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
		reads++
		keys, hsms, err := rows(ctx)
		return append([]hsmstore.KeyRecord{{Name: "broken", State: hsmstore.KeyUsable}}, keys...), hsms, err
	}
	must(s.Sync(t.Context()))

	s.AwaitOtherNodes(t.Context())
	if k.State() != hsmstore.KeyUsable || s.AnyKey("broken") != nil || reads != 2 {
		t.Errorf("the key after it is %s; %d reads", k.State(), reads)
	}
}

// A member that another node let in comes up when it can, not only if it can at once.
func TestAdmittedElsewhereAndNotReachable(t *testing.T) {
	s, k := newFollower(t, hsmstore.KeyDisabled, hsmstore.StandingDrained, hsmstore.Out)
	must(s.Sync(t.Context()))

	if !s.KeepsRestarting() || k.State() != hsmstore.KeyUsable {
		t.Errorf("member %s has no supervision; key %s", s.HSMs()[0].State, k.State())
	}
}

// An import session is on one node, and officers may read its request on another.
func TestImportSessionOfAnotherNode(t *testing.T) {
	s, _ := newFollower(t, hsmstore.KeyUsable, hsmstore.StandingActive, hsmstore.Up)
	must(s.Imports.CheckSession("elsewhere"))
}

package hsmstore_test

import (
	"context"
	"testing"
	"testing/synctest"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/record"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

// withNodes lets a store follow the rows of its database, and lock them against other nodes.
func (s *simulated) withNodes(cfg *hsmstore.Config) {
	cfg.Nodes = &hsmstore.Nodes{
		Rows: func(context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
			if err := s.Take("read the rows"); err != nil {
				return nil, nil, err
			}
			return s.DB.Keys(), s.DB.HSMs(), nil
		},
		Exclusive: func(context.Context, string) (func(), error) {
			return func() { _ = s.Take("unlock") }, s.Take("lock")
		},
	}
}

// openAsNode opens the store as one of several nodes, and waits for its first sync.
func (s *simulated) openAsNode(change ...func(*hsmstore.Config)) {
	s.Shared = true
	s.Reset()
	readsBefore := make(chan int, 1)
	s.Next("read the rows", func() error {
		readsBefore <- s.Count("read the users")
		return nil
	})
	s.open(append(change, s.withNodes)...)

	// A sync reads the user lists twice: before it tells the workers of the keys, and as its last step.
	s.awaitSteps("read the rows", 1)
	s.awaitSteps("read the users", <-readsBefore+2)
	s.Reset()
}

func newNode(t *testing.T) *simulated {
	s := copySimulated(t)
	s.openAsNode()
	return s
}

// changeRows changes the database without an entry, so that the store does not notice.
func (s *simulated) changeRows(rows ...audit.RowChange) {
	s.DB.Mu.Lock()
	defer s.DB.Mu.Unlock()
	s.DB.Applied = append(s.DB.Applied, rows...)
}

// writeElsewhere has another node write an entry, and this node read it.
func (s *simulated) writeElsewhere(op audit.Op, content fields, rows ...audit.RowChange) {
	other, err := audit.Open(s.ctx, s.DB, audit.Options{Node: "n2", Shared: true})
	must(err)
	defer catest.Background(other.Run)()

	var f audit.Fields
	for tag, value := range content {
		f.Bytes(tag, []byte(value))
	}
	must(errorOf(other.Append(s.ctx, audit.Event(op, f), rows...)))
	must(s.Ledger.Write(s.ctx, storetest.Note{}))
}

func TestEntryOfAnotherNodeForbidsIntentsBeforeTheSync(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	storetest.ResumeGenesis(s.Store)
	s.hold("read the rows")

	s.writeElsewhere(audit.OpKeyState, fields{audit.TagKey: hashField(s.key("papers").SPKIHash()), audit.TagState: "disabled"})
	expect.ErrorIs(t, "signing with the disabled key", s.signPapers(), hsmstore.ErrKeyStopped)

	s.writeElsewhere(audit.OpHSMState, fields{audit.TagState: "retired"})
	expect.ErrorIs(t, "signing in the retired cluster", signAndCommit(s.ctx, s.key("issuing"), issue(t, nil)), protocol.ErrRetired)
}

func TestNodeRetriesASyncAndPassesOnTheUserList(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.changeUsers()
	s.Fail("read the rows")
	s.Always("read the resolutions", storetest.Failing)

	s.writeElsewhere(audit.OpHSMState, fields{audit.TagState: "drained"}, record.SetStanding{HSM: "m1", To: hsmstore.StandingDrained})

	s.awaitLog("the list of users could not be sent to the signer")
	s.expectLog("could not be loaded yet")
	s.expectSameAsRows()
}

func TestSyncTakesOverTheChangesOfAKnownKey(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	id := s.Store.Find("papers")[0].ID

	s.changeRows(record.KeyGone{ID: id, Member: "m2"}, record.KeyDescribed{ID: id, Description: "from another node"})
	expect.ErrorIs(t, "the sync", s.hooks().Sync(s.ctx), nil)

	k := s.Store.Find("papers")[0]
	expect.Equal(t, "the HSMs", k.Members, []string{"m1"})
	expect.Equal(t, "the description", k.Description, "from another node")
}

func TestNodeLogsUserListsThatItCannotRead(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.Fail("read the users")

	s.writeElsewhere(audit.OpHSMState, fields{audit.TagState: "active"})

	s.awaitLog("reading the officers: " + injected)
}

func TestNodeFollowsEachStandingOfAnHSM(t *testing.T) {
	t.Parallel()
	s := newNode(t)

	for _, standing := range []hsmstore.Standing{
		hsmstore.StandingFenced, hsmstore.StandingActive, hsmstore.StandingDrained, hsmstore.StandingActive, hsmstore.StandingRemoved,
	} {
		s.changeRows(record.SetStanding{HSM: "m2", To: standing})
		expect.ErrorIs(t, "Sync", s.hooks().Sync(s.ctx), nil)

		if standing == hsmstore.StandingActive {
			s.awaitState("m2", hsmstore.Up)
		}
		s.expectSameAsRows()
		s.expectInOrder()
	}

	s.changeRows(record.SetStanding{HSM: "m1", To: hsmstore.StandingRetired})
	expect.ErrorIs(t, "Sync", s.hooks().Sync(s.ctx), nil)
	s.expectSameAsRows()
	s.expectInOrder()
	expect.ErrorIs(t, "Admit in a retired cluster", s.Store.Membership.Admit(s.ctx, "m1", "a test"), protocol.ErrRetired)
}

func TestNodeFollowsTheStandingOfAnOfflineHSM(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	s.openAsNode()
	must(s.activate())
	follow := func(standing hsmstore.Standing) hsmstore.State {
		s.changeRows(record.SetStanding{HSM: "vault", To: standing})
		expect.ErrorIs(t, "Sync", s.hooks().Sync(s.ctx), nil)
		return s.status("vault").State
	}

	s.Fail("entry member-deactivate event")
	expect.Equal(t, "the state when drained", follow(hsmstore.StandingDrained), hsmstore.Out)
	s.expectLog("the end of an activation is not recorded")

	expect.Equal(t, "the state when fenced", follow(hsmstore.StandingFenced), hsmstore.Fenced)
	expect.Equal(t, "the state when admitted", follow(hsmstore.StandingActive), hsmstore.Inactive)

	must(s.Store.Membership.Fence(s.ctx, "vault", "a test"))
	must(s.Store.Membership.Admit(s.ctx, "vault", "a test"))
	expect.Equal(t, "the state when admitted here", s.status("vault").State, hsmstore.Inactive)
}

func TestNodeStartsAnHSMThatHasJoinedElsewhere(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	wrong := s.HSM("m4")
	wrong.TokenSerial = "another"
	s.HSMs = append(s.HSMs, s.HSM("m3"), wrong)
	s.openAsNode()

	s.changeRows(record.PutHSM{Name: "m3", Serial: "serial-m3", Standing: hsmstore.StandingActive})
	expect.ErrorIs(t, "Sync", s.hooks().Sync(s.ctx), nil)
	s.awaitState("m3", hsmstore.Up)

	s.changeRows(record.PutHSM{Name: "m4", Serial: "serial-m4", Standing: hsmstore.StandingActive})
	expect.Error(t, "Sync with another token", s.hooks().Sync(s.ctx), "token serial-m4 is enrolled, the configuration names another")
}

func TestNodeLoadsTheKeysOfOtherNodes(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	version := s.Store.KeysVersion()
	spki := storetest.NewKey("P-256")
	s.Change("m1", func(token *storetest.Token) { token.Objects = append(token.Objects, hsmstore.TokenObject{SPKI: spki}) })

	key := hsmstore.KeyRecord{
		Name: "new", Purpose: audit.PurposeDigest, Algorithm: "P-256", SPKI: spki, Members: []string{"m1"}, State: hsmstore.KeyUsable,
	}
	s.changeRows(record.PutKey{KeyRecord: key}, record.PutKey{Name: "broken"})
	release := s.hold("m1: load")
	synced := inBackground(func() error { return s.hooks().Sync(s.ctx) })
	s.awaitSteps("m1: load", 1)

	// Until its workers know the key, a signature waits.
	_, err := s.hooks().SignRaw(cancelled(), s.key("new"), 1, digestRequest().Message)
	expect.ErrorIs(t, "a signature before the load", err, context.Canceled)
	expect.Equal(t, "the requests to the worker", s.Count("m1: sign"), 0)

	release()
	expect.ErrorIs(t, "Sync", await.Receive(t, "the sync", synced), nil)
	expect.ErrorIs(t, "a signature afterwards", signAndCommit(s.ctx, s.key("new"), digestRequest()), nil)
	expect.Equal(t, "the version of the keys", s.Store.KeysVersion(), version+1)
	s.expectLog("a key of the database cannot be loaded")
}

func TestOperationProceedsIfTheSyncBeforeItFails(t *testing.T) {
	t.Parallel()
	s := newNode(t)

	s.Fail("read the rows")
	expect.ErrorIs(t, "Verify", errorOf(s.Store.Drift.Verify(s.ctx)), nil)
	s.expectLog("could not be loaded yet")
	expect.Equal(t, "the releases of the lock", s.Count("unlock"), s.Count("lock"))

	s.Fail("read the rows")
	expect.Error(t, "Refresh", s.Store.Lifecycle.Refresh(s.ctx), "reading the states of keys: "+injected)
}

func TestLockOfAllNodesIsReleasedIfThisNodeIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, _ := newFollower(t, hsmstore.KeyUsable, hsmstore.StandingActive, hsmstore.Up)
		held := 0
		node.nodes.Exclusive = func(context.Context, string) (func(), error) {
			held++
			return func() { held-- }, nil
		}
		unlock, err := node.Lock(t.Context())
		must(err)

		expect.ErrorIs(t, "a second Lock", errorOf(node.Lock(t.Context())), hsmstore.ErrBusy)
		expect.ErrorIs(t, "a Lock that is given up", errorOf(node.Lock(cancelled())), context.Canceled)
		expect.ErrorIs(t, "a Sync that is given up", node.Sync(cancelled()), context.Canceled)

		unlock()
		expect.Equal(t, "the locks that are held", held, 0)
	})
}

func TestDecisionOfThisNodeIsFollowedByASync(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	s.drain("m2")
	expect.Equal(t, "a sync after Drain", s.hooks().TakeSyncRequest(), true)
	expect.Equal(t, "the standing after Drain", s.status("m2").Standing, hsmstore.StandingDrained)

	// A sync has replaced the state in memory, with the same value, while the entry was written.
	s.Next("entry key-state event", func() error {
		hsmstore.SetStateForTest(s.key("papers"), hsmstore.KeyUsable)
		return nil
	})
	must(s.Store.Lifecycle.Disable(s.ctx, "papers", "a test"))
	expect.Equal(t, "a sync after Disable", s.hooks().TakeSyncRequest(), true)
	expect.Equal(t, "the state after Disable", s.key("papers").State(), hsmstore.KeyDisabled)
}

// changeUsers has the officers remove one of them, in the database only.
func (s *simulated) changeUsers() {
	change := simulatedCA.officers.Successor(s.t, 1, officertest.Without("eve"))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes = append(s.changes, change)
}

func TestNewUserListReachesTheSignerOrIsReported(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.changeUsers()
		return s, func() error {
			if err := s.Store.Membership.UserListChanged(s.ctx, s.history()); err != nil {
				return err
			}

			known, err := statelog.Read(protocol.ChildFolder(s.Dir).Authority())
			must(err)
			expect.Equal(t, "the signer's user list", known.Tenure.InForce(), s.changes[0].UserList.Digest())
			return nil
		}
	}}.run(t)
}

func TestUserListsMustBeginWithTheOneOfEntryZero(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	err := s.Store.Membership.UserListChanged(s.ctx, admin.History{Base: officertest.New(t).UserList})
	expect.ErrorIs(t, "UserListChanged", err, audit.ErrTampered)
}

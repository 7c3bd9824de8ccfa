package hsmstore_test

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// vault returns the configuration of an offline HSM.
func (s *simulated) vault() hsmstore.HSMConfig {
	cfg := s.HSM("vault")
	cfg.Role = hsmstore.RoleOffline
	cfg.PIN = nil
	return cfg
}

// withVault returns a store with the offline HSM vault, which is inactive.
func withVault(t *testing.T, change ...func(*hsmstore.Config)) *simulated {
	s := newSimulated(t, change...)
	must(s.addHSM(s.vault(), nil))
	s.HSMs = append(s.HSMs, s.vault())
	return s
}

// askAndGive starts an activation, and gives the shares.
func (s *simulated) askAndGive(lasts time.Duration) error {
	waiting, err := s.Store.Custody.Activate(s.ctx, "vault", "a test", lasts)
	if err != nil {
		return err
	}
	return s.Store.Custody.GiveShare(s.ctx, waiting.ID, "ada", waiting.Sets[0].ID, nil)
}

const notActivated = "offline HSM is not activated"

// activate waits for the outcome of an activation.
func (s *simulated) activate() error {
	err := s.askAndGive(0)
	await.Until(s.t, "the activation has an outcome", func() bool {
		status := s.status("vault")
		return status.State == hsmstore.Up || status.Err != nil && strings.Contains(s.Log.String(), notActivated)
	})

	// The activation has the lock on operations until its last step, and any other operation waits for that.
	expect.ErrorIs(s.t, "another operation", s.Store.Membership.Admit(s.ctx, "unknown", "a test"), record.ErrNoHSM)
	return cmp.Or(err, s.status("vault").Err)
}

func TestActivationSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := withVault(t)
		return s, s.activate
	}, logged: startingWorker}.run(t)
}

func TestActivationLastsAnHourByDefault(t *testing.T) {
	t.Parallel()
	s := withVault(t)

	waiting, err := s.Store.Custody.Activate(s.ctx, "vault", "a test", 0)
	expect.ErrorIs(t, "Activate", err, nil)
	expect.Equal(t, "the duration", waiting.Lasts(), time.Hour)
	expect.Equal(t, "the ceremonies that wait", len(s.Store.Custody.Collecting()), 1)

	// The ceremony is off the list before the PIN changes, so no share can disturb that.
	s.Next("vault: combine the shares", func() error {
		expect.Equal(t, "the ceremonies that wait after the last share", len(s.Store.Custody.Collecting()), 0)
		return nil
	})
	expect.ErrorIs(t, "the activation", s.activate(), nil)
}

func TestInactiveHSMHoldsUpItsKeys(t *testing.T) {
	t.Parallel()
	s := withVault(t)

	err := s.Store.Lifecycle.ReadyToGenerate(s.ctx, admin.Probe, deepSpec)
	expect.Error(t, "ReadyToGenerate", err, "chancery hsm activate vault")
}

func TestActivationExpires(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	s.Fail("entry member-deactivate event")

	must(s.askAndGive(time.Nanosecond))

	s.awaitLog("the end of an activation is not recorded")
	expect.Equal(t, "the state", s.status("vault").State, hsmstore.Inactive)
	s.expectInOrder()
}

func TestActivationOfAnHSMThatWasDrainedMeanwhileEndsItsCeremony(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	s.Next("vault: change the PIN", func() error { return s.Store.Membership.Drain(s.ctx, "vault", "a test", false) })

	expect.ErrorIs(t, "the activation", s.activate(), hsmstore.ErrStanding)
	s.expectInOrder()

	expect.ErrorIs(t, "Admit", s.Store.Membership.Admit(s.ctx, "vault", "a test"), nil)
	expect.Equal(t, "the state after Admit", s.status("vault").State, hsmstore.Inactive)
}

func TestActivationNeedsTheLockOfAllNodes(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	s.open(s.withNodes)
	s.Fail("lock")

	expect.Error(t, "the activation", s.activate(), injected)
	s.expectInOrder()
}

func TestActivationNeedsItsStateLog(t *testing.T) {
	t.Parallel()

	for reason, obstruct := range map[string]func(path string){
		"line 1 is damaged":          damage,
		"writing the .mandates file": func(path string) { must(os.Symlink(filepath.Join(path+".missing", "file"), path)) },
	} {
		s := withVault(t)
		obstruct(s.vault().NotesPath() + protocol.StateLogSuffix)

		expect.Error(t, "the activation", s.activate(), reason)
		s.expectEntries(audit.OpActivate)
	}
}

func TestActivationEndsWithTheServer(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	must(errorOf(s.Store.Reconcile(s.ctx)))
	must(s.activate())

	expect.ErrorIs(t, "Run", s.Store.Run(cancelled()), nil)

	ends := s.entries(audit.OpDeactivate)
	expect.Equal(t, "the last reason", ends[len(ends)-1][audit.TagReason], "the server stops")
	expect.Equal(t, "the processes of the HSM", s.Running("vault", ""), 0)
}

func TestEachWayToEndAnActivationIsRecorded(t *testing.T) {
	t.Parallel()

	for reason, c := range map[string]struct {
		end   func(*simulated) error
		state hsmstore.State
	}{
		"by hand":       {func(s *simulated) error { return s.Store.Custody.Deactivate(s.ctx, "vault", "by hand") }, hsmstore.Inactive},
		"it is drained": {func(s *simulated) error { return s.Store.Membership.Drain(s.ctx, "vault", "a test", false) }, hsmstore.Out},
		"it is fenced":  {func(s *simulated) error { return s.Store.Membership.Fence(s.ctx, "vault", "a test") }, hsmstore.Fenced},
	} {
		t.Run(reason, func(t *testing.T) {
			s := withVault(t)
			must(s.activate())

			expect.ErrorIs(t, "the end", c.end(s), nil)

			await.Until(t, "the end is recorded", func() bool { return len(s.entries(audit.OpDeactivate)) > 0 })
			s.expectEntries(audit.OpDeactivate,
				fields{audit.TagReason: reason, audit.TagMember: "vault", audit.TagSerialNumber: "serial-vault"})
			expect.Equal(t, "the state", s.status("vault").State, c.state)
			expect.Equal(t, "the processes of the HSM", s.Running("vault", ""), 0)
		})
	}
}

func TestEndOfAnActivationThatCannotBeRecordedIsReported(t *testing.T) {
	t.Parallel()

	t.Run("by Drain", func(t *testing.T) {
		s := withVault(t)
		must(s.activate())
		s.Fail("entry member-deactivate event")

		expect.Error(t, "Drain", s.Store.Membership.Drain(s.ctx, "vault", "a test", false), injected)
		expect.Equal(t, "the state", s.status("vault").State, hsmstore.Out)
	})

	t.Run("when the server stops", func(t *testing.T) {
		s := withVault(t)
		must(s.activate())
		must(errorOf(s.Store.Reconcile(s.ctx)))

		// The first attempt is for the activation that the state log shows at the start of Run.
		s.Always("entry member-deactivate event", storetest.Failing)
		must(s.Store.Run(cancelled()))

		expect.Equal(t, "the errors in the log", strings.Count(s.Log.String(), "the end of an activation is not recorded"), 2)
	})
}

func TestActivationThatACrashEndedIsRecordedAtTheNextStart(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	must(s.activate())

	s.stop()
	expect.Equal(t, "the processes after Close", s.Running("", ""), 0)

	s.open()
	must(errorOf(s.Store.Reconcile(s.ctx)))
	must(s.Store.Run(cancelled()))
	s.expectEntries(audit.OpDeactivate, fields{
		audit.TagReason: "the server ended while it was active", audit.TagMember: "vault", audit.TagSerialNumber: "serial-vault",
	})
}

func TestHSMIsInactiveOnceTheKeeperOfItsPINHasExited(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	must(s.activate())

	s.Kill("vault", protocol.CeremonyCommand)
	await.Until(t, "the keeper has exited", func() bool { return s.Running("vault", protocol.CeremonyCommand) == 0 })
	s.Kill("vault", protocol.WorkerCommand)

	s.awaitState("vault", hsmstore.Inactive)
	expect.Error(t, "why it is inactive", s.status("vault").Err, protocol.ErrNoKeeper.Error())
}

func TestDeactivationLetsSignaturesFinishAndStartsNoOthers(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	must(s.activate())
	must(s.generateKey(deepSpec))
	storetest.ResumeGenesis(s.Store)

	s.Reset()
	release := s.hold("vault: sign")
	signed := inBackground(func() error { return signAndCommit(s.ctx, s.key("deep"), issue(t, nil)) })
	s.awaitSteps("vault: sign", 1)

	deactivated := inBackground(func() error { return s.Store.Custody.Deactivate(s.ctx, "vault", "a test") })
	await.Until(t, "the key takes no new request", func() bool { return !s.key("deep").Reachable() })
	release()

	expect.ErrorIs(t, "the signature", await.Receive(t, "the signature", signed), nil)
	expect.ErrorIs(t, "Deactivate", await.Receive(t, "Deactivate", deactivated), nil)
}

func TestOfflineHSMNeedsAQuorumOfShareHolders(t *testing.T) {
	t.Parallel()

	expect.Boundary(t, "the quorum among three officers", 3, 4, func(needed int) error {
		s := copySimulated(t)
		userList := simulatedCA.officers.UserList
		userList.Quorum = needed
		s.open(func(cfg *hsmstore.Config) {
			cfg.UserLists = func(context.Context) (admin.History, error) { return admin.History{Base: userList}, nil }
		})
		return s.addHSM(s.vault(), nil)
	})
}

func TestNextSetOfSharesIsRecordedOnceItHasOpenedTheToken(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	s.Fail("entry member-state event")
	expect.Error(t, "the first activation", s.activate(), "recording the new shares")
	s.open()

	s.Reset()
	s.Fail("entry member-state event")
	expect.Error(t, "the second activation", s.activate(), "recording the new shares")
	expect.Equal(t, "the changes of the PIN", s.Count("vault: change the PIN"), 0)
}

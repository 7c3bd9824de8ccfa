package hsmstore_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"chancery/admin/quorum"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/hsmstore/record"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

func TestOpenRefusesWhatItCannotServe(t *testing.T) {
	t.Parallel()

	for reason, change := range map[string]func(*hsmstore.Config){
		"an audit log is required":                func(cfg *hsmstore.Config) { cfg.Ledger = nil },
		"at least one HSM is required":            func(cfg *hsmstore.Config) { cfg.HSMs = nil },
		"HSM m1: module is missing":               func(cfg *hsmstore.Config) { cfg.HSMs[1].Module = "" },
		"HSM m1: a signer is required":            func(cfg *hsmstore.Config) { cfg.HSMs[1].Signer = nil },
		"HSM m2: a signer is required":            func(cfg *hsmstore.Config) { cfg.HSMs[2].Signer = &hsmconfig.Signer{} },
		"was enrolled with replication":           func(cfg *hsmstore.Config) { cfg.HSMs[1].Replication = hsmstore.ReplicateNative },
		"is enrolled, the configuration names":    func(cfg *hsmstore.Config) { cfg.HSMs[1].TokenSerial = "another" },
		"the officers retired this cluster: its ": func(cfg *hsmstore.Config) { cfg.Enrolled[1].Standing = hsmstore.StandingRetired },
	} {
		s := copySimulated(t)
		expect.Error(t, "Open", s.tryOpen(s.ctx, change), reason)
		expect.Equal(t, "the workers that were started", s.Count("m1: start a worker"), 0)
	}
}

func TestOpenLeavesNoWorkerIfItFails(t *testing.T) {
	t.Parallel()

	t.Run("because its caller gives up", func(t *testing.T) {
		s := copySimulated(t)
		ctx, cancel := context.WithCancel(s.ctx)
		s.Always("m2: load", func() error {
			cancel()
			<-t.Context().Done()
			return nil
		})

		expect.ErrorIs(t, "Open", s.tryOpen(ctx), context.Canceled)
		expect.Equal(t, "the workers", s.Running("", ""), 0)
	})

	t.Run("because no HSM comes up", func(t *testing.T) {
		s := copySimulated(t)
		s.Always("m1: start a worker", storetest.Failing)
		s.Always("m2: probe", storetest.Failing)

		err := s.tryOpen(s.ctx)
		expect.ErrorIs(t, "Open", err, hsmstore.ErrUnavailable)
		expect.Error(t, "Open", err, "HSM m2: probing after the start")
		expect.Equal(t, "the workers", s.Running("", ""), 0)
	})
}

func TestOpenStartsWithoutWhatIsDamaged(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.Fail("m3: unwrap")
	expect.Error(t, "AddHSM", s.addHSM(s.HSM("m3"), nil), injected)
	s.drain("m2")
	s.HSMs = append(s.HSMs, s.HSM("m3"))
	s.changeRows(record.PutKey{Name: "broken"})

	s.open()

	s.expectLog("a key of the database cannot be loaded")
	expect.Equal(t, "the damaged key", s.key("broken") == nil, true)
	expect.Error(t, "why m3 is drained", s.status("m3").Err, "it lacks keys")
	expect.ErrorIs(t, "why m2 is drained", s.status("m2").Err, nil)
	expect.Lacks(t, "the log", s.Log.String(), "the end of a worker journal")
}

func TestOpenWaitsForATokenThatSeemsToBeAnother(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.HSMs = s.HSMs[:1]
	another := storetest.Replying(protocol.LoadReply{Status: protocol.WorkerStatus{Serial: "another"}})
	s.At(storetest.Step{Name: "m1: load", Nth: 1}, another)
	s.At(storetest.Step{Name: "m1: load", Nth: 2}, another)

	s.open(func(cfg *hsmstore.Config) { cfg.Settle = await.Patience })

	expect.Equal(t, "the state of m1", s.status("m1").State, hsmstore.Up)
	s.expectLog(`from=starting to=down err="` + hsmstore.ErrForeign.Error() + ": token serial-m1 is enrolled, but another was found")
}

func TestClosedStoreIsNotReady(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	expect.Equal(t, "Ready", s.Store.Ready(), true)

	s.stop()

	expect.Equal(t, "Ready after Close", s.Store.Ready(), false)
	expect.Equal(t, "the workers after Close", s.Running("", ""), 0)
	expect.Lacks(t, "the log", s.Log.String(), "worker ended")
	expect.Lacks(t, "the log", s.Log.String(), "to=down")
}

func TestAdmitReportsWhyAnHSMCannotStart(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.HSMs[1] = softhsmtest.OnNode(s.Dir, s.HSMs[1]) // so the store itself looks for the module
	s.open(func(cfg *hsmstore.Config) { cfg.Enrolled[1].Standing = hsmstore.StandingDrained })
	admit := func() error { return s.Store.Membership.Admit(s.ctx, "m2", "a test") }

	expect.Error(t, "Admit without the module", admit(), "install the module or correct its path")
	expect.Equal(t, "the workers that were started", s.status("m2").Starts, 0)

	must(os.MkdirAll(filepath.Join(pintries.Path(s.HSMs[1].JournalPath), "obstacle"), 0o700))
	expect.Error(t, "Admit with a record of logins that stays", admit(), "removing the record of logins")
}

func TestFenceTakesEffectBeforeItIsRecorded(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.Next("entry member-state event", func() error {
		expect.Equal(t, "the state", s.status("m2").State, hsmstore.Fenced)
		expect.Equal(t, "the workers", s.Running("m2", ""), 0)
		return storetest.ErrInjected
	})

	expect.Error(t, "Fence", s.Store.Membership.Fence(s.ctx, "m2", "a test"), injected)
}

func TestRemovedCheckpointKeyStopsBeforeItsEntry(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.drain("m2")
	s.Next("entry key-state event", func() error {
		expect.Equal(t, "the state of the key", s.key("checkpoint-m2").State(), hsmstore.KeyDestroyed)
		return nil
	})

	expect.ErrorIs(t, "RemoveHSM", s.Store.Membership.RemoveHSM(s.ctx, s.removalGrant("m2"), "m2"), nil)
}

func TestOnlyAReplacementMakesTheKeyOfEntryOneATrustRoot(t *testing.T) {
	t.Parallel()
	s := newSimulated(t, withCreationEntry("checkpoint-m2", 1))
	s.drain("m1")

	expect.Error(t, "MayRemove", s.Store.Membership.MayRemove("m1"), "holds the last checkpoint key that entry 0")
}

func withCreationEntry(key string, index uint64) func(*hsmstore.Config) {
	return func(cfg *hsmstore.Config) {
		cfg.Keys[slices.IndexFunc(cfg.Keys, func(k hsmstore.KeyRecord) bool { return k.Name == key })].CreationEntry = index
	}
}

func TestHSMThatIsTakenOutInAHurryLogsItsRequests(t *testing.T) {
	t.Parallel()

	for warning, takeOut := range map[string]func(*simulated) error{
		"drained with requests in progress": func(s *simulated) error {
			return s.Store.Membership.Drain(cancelled(), "m1", "a test", false)
		},
		"deactivated with requests in progress": func(s *simulated) error {
			return s.Store.Custody.Deactivate(cancelled(), "vault", "a test")
		},
		"retired with requests in progress": func(s *simulated) error {
			return s.Store.Retire(cancelled(), granting(quorum.RetireAct()), "a test", nil)
		},
	} {
		s := withVault(t)
		must(s.activate())
		s.Reset()
		s.hold("vault: probe", "m1: probe")
		probed := inBackground(func() error {
			s.hooks().ProbeNow(s.ctx)
			return nil
		})
		s.awaitSteps("vault: probe", 1)
		s.awaitSteps("m1: probe", 1)

		expect.ErrorIs(t, warning, takeOut(s), nil)
		s.expectLog(warning)

		s.stop()
		expect.ErrorIs(t, "the probes", await.Receive(t, "the end of the probes", probed), nil)
	}
}

func TestRetirementWaitsForOperationsThatHaveBegun(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.designate("far")
	s.beginPapers()

	expect.ErrorIs(t, "Retire", s.Store.Retire(cancelled(), granting(quorum.RetireAct()), "a test", nil), nil)

	s.expectLog(`msg="retired with operations in progress" begun=1`)
	expect.ErrorIs(t, "VerifyBackup", errorOf(s.Store.Backups.VerifyBackup(s.ctx, "far")), protocol.ErrRetired)
}

func TestIdleHSMThatFailsItsProbeGetsANewWorker(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	s.Fail("m2: probe")
	s.hooks().ProbeNow(s.ctx)

	s.await(t, "m2", func(m hsmstore.HSMStatus) bool { return isUp(m) && m.Starts == 2 })
	s.expectLog("hsm=m2 from=up to=suspect")
	expect.Equal(t, "the probes of m1", s.Count("m1: probe"), 2)
	expect.Equal(t, "the workers of m1", s.status("m1").Starts, 1)
}

func TestSecondWrongSignatureEndsTheWorker(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.drain("m2")
	s.Change("m1", func(token *storetest.Token) { token.SignsWrong = true })

	request := digestRequest()
	request.MaxAttempts = 2
	expect.Error(t, "signing", signAndCommit(s.ctx, s.key("papers"), request), "does not verify")

	await.Until(t, "the fence is recorded", func() bool { return slices.Contains(s.standings("m1"), "fenced") })
	await.Receive(t, "the end of the supervision", s.hooks().SupervisionEnded("m1"))
	s.expectSameAsRows()
	s.expectInOrder()
}

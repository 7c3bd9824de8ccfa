package hsmstore_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// onOneHSM returns a store in which only m1 serves, and whose steps are counted from now on.
func onOneHSM(t *testing.T, change ...func(*hsmstore.Config)) *simulated {
	s := newSimulated(t, change...)
	s.drain("m2")
	s.Reset()
	return s
}

func answering(status byte) func() error {
	return func() error { return storetest.Answer{Status: status, Payload: []byte("the worker's words")} }
}

func TestSignatureIsCounted(t *testing.T) {
	t.Parallel()
	s := onOneHSM(t)
	m1 := s.hooks().HSM("m1")
	m1.SetLatency(0)
	expect.Equal(t, "the last use of a key that has not signed", s.Store.Find("papers")[0].LastUse.IsZero(), true)

	began := time.Now()
	must(s.signPapers())

	key := s.Store.Find("papers")[0]
	expect.Equal(t, "the uses of the key", key.Uses, 1)
	expect.Equal(t, "whether the key was used since", !key.LastUse.Before(began), true)
	expect.Equal(t, "whether the HSM was used since", !m1.LastUse().Before(began), true)
	expect.Equal(t, "whether the HSM has a latency", m1.Latency() > 0, true)

	stats := s.Store.Stats().HSMs[0]
	expect.Equal(t, "the calls, with the probe", stats.Calls, 2)
	expect.Equal(t, "the signatures", stats.Signatures, map[hsmstore.Use]uint64{
		{Purpose: audit.PurposeProbe, Mechanism: "CKM_ECDSA"}: 1, {Purpose: audit.PurposeDigest, Mechanism: "CKM_ECDSA"}: 1,
	})
}

func TestWorkerThatDiesOrBreaksTheProtocolIsReplaced(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		fault    func() error
		failures uint64
	}{
		"it dies":           {func() error { return errors.New("the module has crashed") }, 1},
		"an unknown status": {answering(99), 0},
	} {
		s := onOneHSM(t)
		s.Next("m1: sign", c.fault)

		expect.ErrorIs(t, name, s.signPapers(), nil)

		stats := s.Store.Stats()
		expect.Equal(t, name+": the workers", stats.HSMs[0].Starts, 2)
		expect.Equal(t, name+": the failovers", stats.Failovers, 1)
		expect.Equal(t, name+": the attempts without an answer", stats.HSMs[0].Failures, c.failures)
	}
}

// makeLate lets m1 owe an answer until the test ends.
func (s *simulated) makeLate() {
	s.hold("m1: sign")
	for s.Count("m1: sign") == 0 {
		expect.ErrorIs(s.t, "signing until m1 is asked", s.signPapers(), nil)
	}
}

func TestHSMThatOwesAnAnswerIsAvoided(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.makeLate()

	// m2 gets busier than m1, so only the late answer speaks for it.
	s.Reset()
	release := s.hold("m2: sign")
	var results []<-chan error
	for i := 1; i <= 3; i++ {
		results = append(results, inBackground(s.signPapers))
		await.Until(t, "an HSM has the request", func() bool { return s.Count("m1: sign")+s.Count("m2: sign") >= i })
	}
	expect.Equal(t, "the requests to the late HSM", s.Count("m1: sign"), 0)

	release()
	for _, signed := range results {
		expect.ErrorIs(t, "a signature", await.Receive(t, "a signature", signed), nil)
	}
}

func TestWorkerThatNeverGivesItsLateAnswerIsReplaced(t *testing.T) {
	t.Parallel()
	s := newSimulated(t, func(cfg *hsmstore.Config) { cfg.SignTimeout = await.Scaled(time.Second) })
	s.makeLate()

	s.await(t, "m1", func(m hsmstore.HSMStatus) bool { return isUp(m) && m.Starts > 1 })
}

// slots returns how many of many signatures are in progress while no HSM answers.
func (s *simulated) slots() int {
	const callers = 20
	release := s.hold("m1: sign", "m2: sign")
	var signing sync.WaitGroup
	for range callers {
		signing.Go(func() { expect.ErrorIs(s.t, "a signature", s.signPapers(), nil) })
	}

	var stats hsmstore.Stats
	await.Until(s.t, "all callers are in the queue", func() bool {
		stats = s.Store.Stats()
		return stats.Running+stats.Waiting[hsmstore.ClassAPI] == callers
	})
	release()
	signing.Wait()
	return stats.Running
}

func TestSignaturesInProgressAreTwiceTheSessionsThatAreUp(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	// Workers that report their sessions at the same moment can leave the queue with an outdated size, until the next report.
	reload := func() {
		for range 2 {
			must(s.repair("issuing", "m1"))
		}
	}

	reload()
	expect.Equal(t, "the slots of two HSMs", s.slots(), 16)

	s.Always("m1: load", storetest.Replying(protocol.LoadReply{Status: protocol.WorkerStatus{Serial: "serial-m1", Sessions: 2}}))
	reload()
	expect.Equal(t, "the slots when one HSM has only two sessions", s.slots(), 12)

	s.takeDown("m2")
	expect.Equal(t, "the slots of that HSM alone", s.slots(), 4)
}

func TestOnlySlowHSMsLeaveSlotsForBulkSigning(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	s.hooks().HSM("m1").SetLatency(protocol.SlowSignature)
	s.hooks().HSM("m2").SetLatency(protocol.SlowSignature - 1)

	expect.Equal(t, "the slots", s.hooks().BulkSlots(), 1)
}

func TestOperationsThatHaveBegunAreLimited(t *testing.T) {
	t.Parallel()
	s := newSimulated(t, func(cfg *hsmstore.Config) { cfg.Queue = 4 }) // three quarters of it are for this class
	var begun []*hsmstore.Operation
	for range 3 {
		begun = append(begun, s.beginPapers())
	}

	expect.ErrorIs(t, "a fourth operation", s.signPapers(), hsmstore.ErrBusy)

	s.hooks().Sweep(s.ctx) // it must leave these intents alone
	for _, op := range begun {
		expect.ErrorIs(t, "Close", op.Close(), nil)
	}
	s.expectInOrder()
}

func TestSignatureSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := onOneHSM(t)
		return s, s.signPapers
	}, logged: []string{"m1: sign", "read the users", "read the resolutions"}}.run(t)
}

func TestLongestMessageIsNotRefusedForItsLength(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	err := s.key("papers").Check(audit.OpDigest, make([]byte, protocol.MaxMessage))
	expect.Error(t, "Check", err, "a digest of the key's own hash function is expected")
}

func (s *simulated) beginUses(uses []audit.Use, attempts uint8) (*hsmstore.Operation, error) {
	messages := slices.Repeat([][]byte{digestRequest().Message}, len(uses))
	return s.key("papers").BeginUses(s.ctx, hsmstore.SignRequest{Op: audit.OpDigestBatch, MaxAttempts: attempts}, messages, uses)
}

// signUses signs a batch of digests with one attempt for each part, and returns the operation's attempts.
func (s *simulated) signUses(n int) ([]audit.Attempt, error) {
	op, err := s.beginUses(make([]audit.Use, n), 1)
	if err != nil {
		return nil, err
	}
	defer op.Close()

	_, err = op.SignAll()
	return op.Attempts(), err
}

func TestBatchTravelsInOnePartOnceItsHSMIsKnownToBeFast(t *testing.T) {
	t.Parallel()
	s := onOneHSM(t)
	parts := func() int {
		s.Reset()
		attempts, err := s.signUses(4)
		expect.ErrorIs(t, "SignAll", err, nil)
		expect.Equal(t, "the attempts", attempts, []audit.Attempt{{HSM: "m1", Count: 4}})
		return s.Count("m1: sign")
	}

	expect.Equal(t, "the parts of the first batch", parts(), 4)
	expect.Equal(t, "the parts of the second batch", parts(), 1)

	s.Fail("m1: sign")
	expect.Error(t, "a batch that fails", errorOf(s.signUses(4)), injected)
	expect.Equal(t, "the parts after a failure", parts(), 4)
}

func TestLimitsOfABatch(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	must(s.generateKey(ocspSpec))
	closed := func(op *hsmstore.Operation, err error) error {
		if err != nil {
			return err
		}
		return op.Close()
	}

	uses := func(n int) error { return closed(s.beginUses(make([]audit.Use, n), 0)) }
	expect.Boundary(t, "the most uses", audit.MaxUses, audit.MaxUses+1, uses)
	expect.Error(t, "no uses", uses(0), "a batch has 1 to")

	expect.Boundary(t, "the bytes of notes", audit.MaxNotes, audit.MaxNotes+1, func(n int) error {
		return closed(s.beginUses([]audit.Use{{Note: audit.Note(strings.Repeat("n", n))}}, 0))
	})

	response := [][]byte{responseData(t, 0)}
	expect.Boundary(t, "the most responses", hsmstore.MaxBatch, hsmstore.MaxBatch+1, func(n int) error {
		return closed(s.key("ocsp").BeginBatch(s.ctx, hsmstore.SignRequest{Op: audit.OpOCSP}, slices.Repeat(response, n)))
	})
}

func TestBatchInTheBackgroundStopsAtItsFirstFailure(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	must(s.generateKey(ocspSpec))
	s.drain("m2")

	// All parts that may be in progress at once fail together.
	const width = 4
	s.Reset()
	s.Always("m1: sign", func() error {
		await.Until(t, "the other parts have arrived", func() bool { return s.Count("m1: sign") >= width })
		return storetest.ErrInjected
	})

	request := hsmstore.SignRequest{Op: audit.OpOCSP, MaxAttempts: 1}
	op, err := s.key("ocsp").BeginBatch(s.ctx, request, slices.Repeat([][]byte{responseData(t, 0)}, 4*width))
	must(err)
	defer op.Close()

	expect.Error(t, "SignAll", errorOf(op.SignAll()), injected)
	expect.Equal(t, "the attempts", op.Attempts(), []audit.Attempt{{HSM: "m1", Count: width}})
}

func TestLatenciesAreCountedInTheBucketThatTheyReach(t *testing.T) {
	first, second := hsmstore.Buckets[0], hsmstore.Buckets[1]
	stats := hsmstore.StatsForTest(first, first+1, time.Hour, time.Hour)

	var want [len(hsmstore.Buckets) + 1]uint64
	want[0] = 1
	want[1] = 1
	want[len(hsmstore.Buckets)] = 2
	expect.Equal(t, "the histogram", stats.Latency, want)
	expect.Equal(t, "the median", stats.Quantile(0.5), second)
}

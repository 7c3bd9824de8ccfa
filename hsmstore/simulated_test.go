package hsmstore_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// simulated is a store on simulated HSMs. Each of its requests to an HSM or to the database is one of the simulator's steps.
type simulated struct {
	*cluster
	*storetest.Simulator
	t    *testing.T
	ctx  context.Context
	stop func()

	mu          sync.Mutex // guards what the officers have decided
	changes     []quorum.UserListChange
	resolutions []quorum.Resolution
	requests    map[string]admin.Record
}

// papersSpec is a key whose messages are cheap to make, and that may be exported.
var papersSpec = hsmstore.KeySpec{Name: "papers", Purpose: audit.PurposeDigest, Algorithm: "P-256"}

// simulatedCA is the CA that newSimulated copies. It has the HSMs m1 and m2, and the keys papers and issuing, in that order.
var simulatedCA struct {
	once     sync.Once
	officers *officertest.Officers
	*simulated
}

// emptySimulated returns a store before its genesis, which is not open yet.
func emptySimulated(t *testing.T, hsms ...string) *simulated {
	simulatedCA.once.Do(func() {
		simulatedCA.officers = officertest.New(t)
		simulatedCA.officers.Now = time.Now().Truncate(time.Second)

		s := onSimulator(t, "m1", "m2")
		s.open()
		acts := s.Store.Bootstrap.GenesisActs(papersSpec, issuerSpec)
		first := firstEntry(append(acts, quorum.FirstSigningLimitsAct(firstLimits.Digest())))
		must(s.Store.Bootstrap.Genesis(s.ctx, granting(acts...), first, papersSpec, issuerSpec))
		s.stop()

		simulatedCA.officers.Ledger = s.Ledger.ID()
		simulatedCA.simulated = s
	})
	return onSimulator(t, hsms...)
}

func onSimulator(t *testing.T, hsms ...string) *simulated {
	c, simulator := storetest.Simulate(t, hsms...)
	s := &simulated{cluster: &cluster{c}, Simulator: simulator, t: t, ctx: t.Context(), stop: func() {}}
	s.requests = map[string]admin.Record{}

	t.Cleanup(func() {
		s.stop()
		if t.Failed() {
			t.Logf("end of the log:\n%s", s.Log.Last(1500))
		}
	})
	return s
}

// copySimulated returns a copy of simulatedCA, which is not open yet.
func copySimulated(t *testing.T) *simulated {
	s := emptySimulated(t, "m1", "m2")
	s.CopyFrom(simulatedCA.Simulator)
	return s
}

func newSimulated(t *testing.T, change ...func(*hsmstore.Config)) *simulated {
	s := copySimulated(t)
	s.open(change...)
	return s
}

// open starts or restarts the store.
func (s *simulated) open(change ...func(*hsmstore.Config)) {
	s.t.Helper()
	if err := s.tryOpen(context.Background(), change...); err != nil {
		s.t.Fatalf("opening the store: %v", err)
	}
}

func (s *simulated) tryOpen(ctx context.Context, change ...func(*hsmstore.Config)) error {
	s.stop()
	stop, err := s.Open(ctx, slices.Concat([]func(*hsmstore.Config){s.Configure, s.withOfficers}, change)...)
	if err != nil {
		return err
	}
	s.stop = sync.OnceFunc(stop)
	return nil
}

func (s *simulated) withOfficers(cfg *hsmstore.Config) {
	cfg.Shares = s
	cfg.UserLists = func(context.Context) (admin.History, error) { return s.history(), s.Take("read the users") }
	cfg.Resolutions = func(context.Context, admin.History) ([]quorum.Resolution, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.resolutions, s.Take("read the resolutions")
	}
	cfg.Request = func(_ context.Context, id string) (admin.Record, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.requests[id], nil
	}
}

func (s *simulated) history() admin.History {
	s.mu.Lock()
	defer s.mu.Unlock()
	return admin.History{Base: simulatedCA.officers.UserList, Changes: s.changes}
}

// Shares implements [hsmstore.ShareStore].
func (s *simulated) Shares(ctx context.Context, hsm string, of hsmstore.PINOf) (current, next *hsmstore.ShareSet, err error) {
	if err := s.Take("read the shares"); err != nil {
		return nil, nil, err
	}
	return sharesOf{s.DB}.Shares(ctx, hsm, of)
}

func firstEntry(acts []string) audit.Genesis {
	return audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", UserList: simulatedCA.officers.UserList.Digest(), Acts: acts}
}

func (s *simulated) genesis(specs ...hsmstore.KeySpec) error {
	acts := s.Store.Bootstrap.GenesisActs(specs...)
	return s.Store.Bootstrap.Genesis(s.ctx, granting(acts...), firstEntry(acts), specs...)
}

func (s *simulated) hooks() hsmstore.StoreHooks { return hsmstore.ForTest(s.Store) }

func (s *simulated) key(name string) *hsmstore.Key { return s.hooks().AnyKey(name) }

// readyOn returns the HSMs that can sign with a key now.
func (s *simulated) readyOn(key string) []string { return s.Store.Find(key)[0].Ready }

// documentKey returns the spec of a key on some HSMs, or on all.
func documentKey(name string, hsms ...string) hsmstore.KeySpec {
	return hsmstore.KeySpec{Name: name, Purpose: audit.PurposeDocument, Algorithm: "P-256", HSMs: hsms}
}

func (s *simulated) generateKey(spec hsmstore.KeySpec) error {
	return errorOf(s.Store.Lifecycle.GenerateKey(s.ctx, granting(spec.Act()), spec))
}

func (s *simulated) destroy(key string) (hsmstore.DestroyReport, error) {
	return s.Store.Lifecycle.Destroy(s.ctx, granting(quorum.DestroyKeyAct(key, s.key(key).SPKIHash())), key)
}

func (s *simulated) designate(name string) { s.Designate(s.t, s.HSM(name)) }

func (s *simulated) drain(hsms ...string) {
	for _, name := range hsms {
		must(s.Store.Membership.Drain(s.ctx, name, "a test", true))
	}
}

// addHSM inspects an HSM and lets it join.
func (s *simulated) addHSM(cfg hsmstore.HSMConfig, progress func(string)) error {
	candidate, err := s.Store.Membership.Inspect(s.ctx, cfg)
	if err != nil {
		return err
	}
	return s.Store.Membership.AddHSM(s.ctx, granting(candidate.Acts...), cfg, progress)
}

// native makes an HSM a vendor's cluster.
func native(hsm string) func(*hsmstore.Config) {
	return func(cfg *hsmstore.Config) {
		at := slices.IndexFunc(cfg.Enrolled, func(r hsmstore.HSMRecord) bool { return r.Name == hsm })
		cfg.Enrolled[at].Replication = hsmstore.ReplicateNative
		cfg.HSMs[at+1].Replication = hsmstore.ReplicateNative // after the simulator's placeholder
	}
}

// withWarnings gives a token a vendor whose module reports warnings.
func withWarnings(warnings ...device.Warning) func(*storetest.Token) {
	return func(token *storetest.Token) {
		token.Profile.Manufacturer = "AWS KMS module"
		token.Warnings = warnings
	}
}

func digestRequest() hsmstore.SignRequest {
	return hsmstore.SignRequest{Op: audit.OpDigest, Message: keyuse.DigestMessage(make([]byte, 32))}
}

// signPapers takes a digest through the whole signing path.
func (s *simulated) signPapers() error { return signAndCommit(s.ctx, s.key("papers"), digestRequest()) }

// hold makes all steps of some names wait until release is called, or the test ends.
func (s *simulated) hold(steps ...string) (release func()) {
	released := make(chan struct{})
	for _, name := range steps {
		s.Always(name, func() error {
			<-released
			return nil
		})
	}

	release = sync.OnceFunc(func() { close(released) })
	s.t.Cleanup(release)
	return release
}

// awaitSteps waits until there have been so many steps of a name.
func (s *simulated) awaitSteps(name string, n int) {
	s.t.Helper()
	await.Until(s.t, fmt.Sprintf("the step %q is taken %d times", name, n), func() bool { return s.Count(name) >= n })
}

func (s *simulated) awaitState(hsm string, want hsmstore.State) {
	s.t.Helper()
	await.Until(s.t, fmt.Sprint(hsm, " is ", want), func() bool { return s.status(hsm).State == want })
}

func (s *simulated) awaitLog(text string) {
	s.t.Helper()
	await.Until(s.t, "the log says "+text, func() bool { return strings.Contains(s.Log.String(), text) })
}

func (s *simulated) expectLog(text string) {
	s.t.Helper()
	expect.Contains(s.t, "the log", s.Log.String(), text)
}

// takeDown ends the worker of an HSM, and keeps others from starting.
func (s *simulated) takeDown(hsm string) {
	s.Always(hsm+": start a worker", storetest.Failing)
	s.Kill(hsm, protocol.WorkerCommand)
	s.awaitState(hsm, hsmstore.Down)
}

// damage replaces a file with one that no reader of the product accepts.
func damage(path string) {
	must(os.WriteFile(path+".new", []byte("damaged\n"), 0o600))
	must(os.Rename(path+".new", path))
}

// inBackground runs a function on another goroutine.
func inBackground(run func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- run() }()
	return result
}

func cancelled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

const injected = "injected fault"

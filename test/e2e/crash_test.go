package e2e

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore/journal"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// kills returns how many kills a crash test makes, given its default: CHANCERY_KILLS is a percentage of that.
func kills(t testing.TB, usual int) int {
	t.Helper()
	s := os.Getenv("CHANCERY_KILLS")
	if s == "" {
		return usual
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 {
		t.Fatalf("CHANCERY_KILLS=%q is no percentage", s)
	}
	return max(1, usual*n/100)
}

// seed makes a run repeatable: it is fixed, unless CHANCERY_SEED names another.
func seed(t testing.TB) *rand.Rand {
	t.Helper()
	n := uint64(1)
	if s := os.Getenv("CHANCERY_SEED"); s != "" {
		var err error
		if n, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("CHANCERY_SEED=%q is no number", s)
		}
	}
	t.Logf("CHANCERY_SEED=%d", n)
	return rand.New(rand.NewPCG(n, 1))
}

// TestCrash (AUD-11) kills the server under load, again and again, at random moments, and checks the promises P1, P3 and P4
// against three witnesses outside it: what the clients were told, the journals of the HSM workers, and the CRL.
//
// Threat (audit log and deployment): Crash at any moment. Defence: each signature is recorded first; serials with an unknown outcome
// are revoked. See also TestLongRecoveryCutShort.
func TestCrash(t *testing.T) {
	t.Parallel()

	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		crash(t, site.New(t), kills(t, 12), nil)
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		crash(t, site.NewOn(t, pgcluster.New(t).Database()), kills(t, 12), nil)
	})

	// The postmaster and all its backends die as well, and come back at once.
	t.Run("postmaster", func(t *testing.T) {
		t.Parallel()
		c := pgcluster.New(t)
		crash(t, site.NewOn(t, c.Database()), kills(t, 3), func() {
			c.Stop(syscall.SIGKILL)
			c.Start()
		})
	})
}

// failpoints are the named places where the server ends itself, see audit.Failpoint.
var failpoints = []string{"", "before-commit", "after-commit", "after-intent", "after-signature", "after-done"}

// crash kills the server at a random moment or at one of the failpoints in turn, or
// does instead, in each round; then it starts again at once.
func crash(t *testing.T, s *site.Site, rounds int, instead func()) {
	random := seed(t)
	var issued, revoked []string
	for round := range rounds {
		point := failpoints[round%len(failpoints)]
		if instead != nil {
			point = ""
		}

		if s.Cmd == nil || point != "" {
			if s.Cmd != nil {
				s.Stop()
			}
			s.Env = []string{fmt.Sprintf("CHANCERY_FAILPOINT=%s:%d", point, 60+random.IntN(200))}
			s.Start()
			s.Env = nil
		}

		l := s.Load(8)
		l.Begun()

		switch {
		case instead != nil:
			before := len(l.Snapshot())
			instead()
			// it recovers on its own
			await.Until(s.T, "a certificate is issued after the crash of the database", func() bool { return len(l.Snapshot()) > before })
			l.End()
		case point != "": // it ends on its own, in that very place
			s.Ended()
			l.End()
			s.Start()
		default:
			time.Sleep(time.Duration(random.IntN(400)) * time.Millisecond) // the moment of the crash, not a wait
			s.Kill()
			l.End()
			s.Start()
		}

		issued, revoked = append(issued, l.Issued...), append(revoked, l.Revoked...)
		checkAfterCrash(s, round, l, instead != nil)
	}

	// without a restart the server closes them itself
	s.Settled()
	t.Logf("%d crashes, %d certificates and %d revocations were acknowledged", rounds, len(issued), len(revoked))
	s.AwaitRevoked(revoked...)
	client, token := s.Client(), s.Token()
	for _, serial := range issued {
		if status, err := s.API(client, token, "GET", "/api/v1/certificates/"+serial, nil, nil); status != http.StatusOK {
			t.Errorf("acknowledged certificate %s is lost: %v", serial, err)
		}
	}

	witness(s)
}

// checkAfterCrash inspects a server that has just started again.
func checkAfterCrash(s *site.Site, round int, l *site.Load, running bool) {
	s.T.Helper()

	rep := s.AuditVerify() // every intent closed at most once, no row without done, tree and checkpoints
	if !running {
		s.CheckReconciled()
	}

	client, token := s.Client(), s.Token()
	for _, serial := range l.Issued {
		if status, err := s.API(client, token, "GET", "/api/v1/certificates/"+serial, nil, nil); status != http.StatusOK {
			s.T.Errorf("round %d: acknowledged certificate %s is lost: %v", round, serial, err)
		}
	}

	s.T.Logf("round %d: %d acknowledged, ledger of %d, %d orphans so far", round, len(l.Issued), rep.Size, rep.Orphans)
}

// witness compares the ledger with the HSM workers' own journals: no key was used without a durable intent for exactly those
// bytes; and with the CRL: the serial of every orphan is revoked.
func witness(s *site.Site) {
	s.T.Helper()

	ctx := context.Background()
	db := s.Database()
	head, err := db.Head(ctx)
	if err != nil {
		s.T.Fatal(err)
	}

	intents := map[uint64]audit.Leaf{}
	var orphans []uint64
	err = db.Leaves(ctx, 0, head.Size, func(i uint64, b []byte) error {
		l, err := audit.DecodeLeaf(b)
		switch l.Kind {
		case audit.KindIntent:
			intents[i] = l
		case audit.KindOrphan:
			orphans = append(orphans, l.Closes)
		}
		return err
	})
	if err != nil {
		s.T.Fatal(err)
	}

	signed := 0
	for _, member := range []string{"alpha", "beta"} {
		records, err := journal.Read(filepath.Join(s.Dir, "journal", "hsm-"+member+".journal"))
		if err != nil {
			s.T.Fatalf("journal of %s: %v", member, err)
		}

		for _, r := range records {
			if r.Kind != journal.KindIntent {
				continue // checkpoints and probes have no intent
			}

			signed++
			in, ok := intents[r.Number]
			if !ok && r.Number >= head.Size {
				continue // made while the snapshot was taken
			}

			tbs, _ := in.Hash(audit.TagTBSHash)
			key, _ := in.Hash(audit.TagKey)
			if !ok || tbs != r.SHA256 || key != r.Key {
				s.T.Errorf("%s signed a message for entry %d, which is no intent for it", member, r.Number)
			}
		}
	}

	for _, o := range orphans {
		if serial, ok := intents[o].Get(audit.TagSerial); ok {
			await.Until(s.T, "the serial of the orphan is on a CRL", func() bool { // a first start may be killed when the root signs
				return s.OnCRL("issuing", hex.EncodeToString(serial)) || s.OnCRL("root", hex.EncodeToString(serial))
			})
		}
	}

	s.T.Logf("%d signatures in the workers' journals, all with their intent; %d orphans", signed, len(orphans))
}

// TestCrashDuringGenesis kills the very first start at random moments until one
// gets through: there is one root in the end, and the ledger verifies (CFG-07).
func TestCrashDuringGenesis(t *testing.T) {
	t.Parallel()

	random := seed(t)
	s := site.New(t)
	s.OwnGenesis = true

	for round := range 8 {
		ready := s.Launch()
		select {
		case <-ready:
			t.Logf("round %d: ready before the kill", round)
		case err := <-s.Exited:
			s.Cmd = nil
			t.Fatalf("round %d: the server ended by itself: %v\n%s", round, err, s.Log)
		case <-time.After(time.Duration(random.IntN(300*(round+1))) * time.Millisecond): // the moment of the crash
		}

		s.Kill()
	}

	s.Start()
	rep := s.AuditVerify()
	db := s.Database()
	issuers, err := db.CA().Issuers(context.Background())
	if err != nil || len(issuers) != 2 {
		t.Errorf("issuers: %d, %v; want root and issuing", len(issuers), err)
	}

	keys, err := db.Cluster().Keys(context.Background())
	if err != nil || len(keys) != 8 {
		t.Errorf("keys: %d, %v; want 8", len(keys), err)
	}
	if _, err := s.Issue(s.Client(), s.Token(), "after.example.lab"); err != nil {
		t.Error(err)
	}

	witness(s)
	t.Logf("ledger: %+v", rep)
}

// At SIGTERM what is in flight is finished, and within ten seconds.
//
// Threat CFG-10 (audit log and deployment): Shutdown under load. Defence: operations closed or reconciled.
func TestAttack_CFG_10_SIGTERMUnderLoad(t *testing.T) {
	tier.Alone(t)

	s := site.New(t)
	s.Start()
	l := s.Load(500)
	l.Begun()

	took := s.Stop()
	l.End()
	await.Within(t, "stopping under load", took, 10*time.Second)
	rep := s.AuditVerify()
	if rep.Open != 0 || orphans(s) != 0 || rep.Signed != rep.Size {
		t.Errorf("after SIGTERM: %+v; want nothing open, no orphan, and a checkpoint over everything", rep)
	}

	s.Start()
	client, token := s.Client(), s.Token()
	for _, serial := range l.Issued {
		if status, err := s.API(client, token, "GET", "/api/v1/certificates/"+serial, nil, nil); status != http.StatusOK {
			t.Errorf("acknowledged certificate %s is lost: %v", serial, err)
		}
	}

	t.Logf("%d certificates acknowledged, stopped in %s", len(l.Issued), took)
}

func orphans(s *site.Site) int { return countOutcome(s, audit.KindOrphan) }

// countOutcome counts the operations that ended in this way. Key proofs are left out: each is bound to one HSM, so it cannot fail over
// when that HSM's worker is killed.
func countOutcome(s *site.Site, outcome audit.Kind) (n int) {
	s.T.Helper()

	db := s.Database()
	head, err := db.Head(s.T.Context())
	if err != nil {
		s.T.Fatal(err)
	}

	err = db.Leaves(s.T.Context(), 0, head.Size, func(_ uint64, b []byte) error {
		l, err := audit.DecodeLeaf(b)
		if err != nil || l.Kind != outcome {
			return err
		}

		s.T.Logf("outcome %s of the operation %s", l.Kind, l.Op)
		if l.Op != audit.OpKeyProof {
			n++
		}
		return nil
	})
	if err != nil {
		s.T.Fatal(err)
	}

	return n
}

// TestWorkerKilledUnderLoad kills one HSM worker after the other: no request fails (P6).
func TestWorkerKilledUnderLoad(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	l := s.Load(16)
	l.Begun()

	var killed atomic.Int64
	for range 4 {
		for _, pid := range s.Workers() {
			before, up := len(l.Snapshot()), strings.Count(s.Log.String(), "to=up")
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
				t.Error(err)
				continue
			}
			killed.Add(1)
			// The next one is killed when this member serves again: P6 is about one member.
			await.Until(s.T, "the member is back and 20 more certificates are issued",
				func() bool { return len(l.Snapshot()) > before+20 && strings.Count(s.Log.String(), "to=up") > up })
		}
	}

	l.End()
	for _, err := range l.Errors {
		t.Errorf("a request failed: %v", err)
	}

	rep := s.AuditVerify()
	if n := orphans(s); n != 0 || countOutcome(s, audit.KindFailed) != 0 {
		t.Errorf("after %d kills of workers: %d orphans of requests, %+v", killed.Load(), n, rep)
	}

	witness(s)
	t.Logf("%d workers killed, %d certificates, %d errors", killed.Load(), len(l.Issued), len(l.Errors))
}

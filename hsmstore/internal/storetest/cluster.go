// Package storetest gives tests a store on SoftHSM tokens, with an audit log in memory. Their TestMain calls worker.RunIfWorker first, and
// [RemoveTemplate] last. To inject faults, [Simulate] gives a store on simulated HSMs instead.
package storetest

import (
	"context"
	"crypto/x509/pkix"
	"encoding/asn1"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/softhsm/softhsmtest"
)

var templateDir string // of the template cluster, if a test made it

// RemoveTemplate is for the end of TestMain.
func RemoveTemplate() { _ = os.RemoveAll(templateDir) }

// Cluster is the store of an operator's command, with two SoftHSM tokens, an audit log and the keys of a small CA.
type Cluster struct {
	Dir    string
	HSMs   []hsmstore.HSMConfig
	DB     *Memory
	Ledger *audit.Ledger
	Store  *hsmstore.Store
	Log    *LogBuffer
	Stop   func() // ends what [Cluster.Start] has started, before the test does

	Shared, KeepRecent bool // see audit.Options
	InGenesis          bool // [Cluster.Open] calls [ResumeGenesis]
}

// Empty returns a cluster without HSMs or entries.
func Empty(dir string) *Cluster { return &Cluster{Dir: dir, DB: newMemory(), Log: &LogBuffer{}} }

// The keys of the template.
var (
	IssuerSpec    = hsmstore.KeySpec{Name: "issuing", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: Name("Issuing CA")}
	RootSpec      = hsmstore.KeySpec{Name: "root", Purpose: audit.PurposeIssuer, Algorithm: "P-384", Subject: Name("Root CA")}
	OCSPSpec      = hsmstore.KeySpec{Name: "ocsp", Purpose: audit.PurposeOCSP, Algorithm: "P-256"}
	DocumentSpec  = hsmstore.KeySpec{Name: "document", Purpose: audit.PurposeDocument, Algorithm: "RSA-2048"}
	TimestampSpec = hsmstore.KeySpec{Name: "tsa", Purpose: audit.PurposeTimestamp, Algorithm: "P-256"}
	AllSpecs      = []hsmstore.KeySpec{IssuerSpec, RootSpec, OCSPSpec, DocumentSpec, TimestampSpec}
)

// Name returns the DER of a name that has a common name only.
func Name(cn string) []byte {
	b, err := asn1.Marshal(pkix.Name{CommonName: cn}.ToRDNSequence())
	if err != nil {
		panic(err)
	}
	return b
}

// template is the one cluster whose keys all tests share: each test works on a
// copy of its tokens, which costs milliseconds where a ceremony costs seconds.
var template = sync.OnceValues(func() (*Cluster, error) {
	dir, err := os.MkdirTemp("", "chancery-hsm-test-")
	if err != nil {
		return nil, err
	}
	templateDir = dir
	c := Empty(dir)
	ctx := context.Background()

	for _, n := range []string{"m1", "m2"} {
		m, err := softhsmtest.New(ctx, dir, n)
		if err != nil {
			return nil, err
		}
		c.HSMs = append(c.HSMs, m)
	}

	stop, err := c.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer stop()

	acts := c.Store.Bootstrap.GenesisActs(AllSpecs...)
	grant, err := admin.Genesis(c.Ledger.Head(), acts)
	if err != nil {
		return nil, err
	}
	if err := c.Store.Bootstrap.Genesis(ctx, grant, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts},
		AllSpecs...); err != nil {
		return nil, err
	}

	return c, nil
})

// Open opens audit log and store on what c has.
func (c *Cluster) Open(ctx context.Context, change ...func(*hsmstore.Config)) (stop func(), err error) {
	log := slog.New(slog.NewTextHandler(c.Log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c.Ledger, err = audit.Open(ctx, c.DB, audit.Options{Node: "n1", Build: "test", Log: log, Shared: c.Shared, KeepRecent: c.KeepRecent})
	if err != nil {
		return nil, err
	}

	run, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() { defer close(ended); _ = c.Ledger.Run(run) }()
	cfg := hsmstore.Config{HSMs: c.HSMs, Ledger: c.Ledger, Keys: c.DB.Keys(), Enrolled: c.DB.HSMs(), Log: log}
	for _, f := range change {
		f(&cfg)
	}

	c.Store, err = hsmstore.Open(ctx, cfg)
	if err != nil {
		cancel()
		<-ended
		return nil, err
	}

	if c.InGenesis && c.DB.Size() > 0 {
		ResumeGenesis(c.Store)
	}
	return func() { c.Store.Close(); cancel(); <-ended }, nil
}

// ResumeGenesis lets a store that was opened again sign certificates, which an operator's command does only in a genesis. The grant
// allows nothing, so no key is generated and no HSM is enrolled.
func ResumeGenesis(s *hsmstore.Store) {
	// It fails if a test has taken away keys of the genesis. They stay missing, and the store is in the genesis all the same.
	_ = s.Bootstrap.ResumeGenesis(context.Background(), Granting("nothing"))
}

// WithSigningLimits gives the signer of a store its first signing limits, as if entry 0 named them.
func WithSigningLimits(entries signlimit.Entries) func(*hsmstore.Config) {
	return func(cfg *hsmstore.Config) {
		d := protocol.Delivery{Genesis: []string{quorum.FirstSigningLimitsAct(entries.Digest())}, FirstSigningLimits: entries}
		d.Ledger = quorum.HexHash(cfg.Ledger.ID())
		must(statelog.Deliver(cfg.HSMs[0].Signer.Folder, d, true))
	}
}

// Start opens the store until the end of the test.
func (c *Cluster) Start(t testing.TB, change ...func(*hsmstore.Config)) {
	t.Helper()

	stop, err := c.Open(context.Background(), change...)
	if err != nil {
		t.Fatalf("opening the store: %v\n%s", err, c.Log)
	}

	stop = sync.OnceFunc(stop)
	c.Stop = stop
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Logf("log:\n%s", c.Log)
		}
	})
}

// Copy gives a test its own copy of the template, which is not open yet. Its genesis has not been completed, so ceremonies need no
// signed approval.
func Copy(t testing.TB) *Cluster {
	t.Helper()

	from, err := template()
	if err != nil {
		t.Fatalf("making the template cluster (is SoftHSM installed?): %v", err)
	}

	c := Empty(t.TempDir())
	c.InGenesis = true
	if err := os.CopyFS(c.Dir, os.DirFS(from.Dir)); err != nil {
		t.Fatal(err)
	}

	for _, m := range from.HSMs {
		to := filepath.Join(c.Dir, "hsm", m.Name)
		conf := filepath.Join(to, "softhsm2.conf")
		b, err := os.ReadFile(conf)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(conf, []byte(strings.ReplaceAll(string(b), from.Dir, c.Dir)), 0o600); err != nil {
			t.Fatal(err)
		}

		for _, p := range []string{"pin", "so-pin"} {
			if err := os.Chmod(filepath.Join(to, p), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		c.HSMs = append(c.HSMs, Layout(c.Dir, m.Name))
	}

	c.DB.copyFrom(from.DB)
	return c
}

// Layout returns the configuration of an HSM that is laid out already.
func Layout(dir, hsm string) hsmstore.HSMConfig {
	m, err := softhsmtest.Configure(dir, hsm)
	must(err)
	return m
}

// Key returns a key that is usable.
func (c *Cluster) Key(t testing.TB, name string) *hsmstore.Key {
	t.Helper()
	k, err := c.Store.Key(name)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// NewToken makes an HSM with an empty token.
func (c *Cluster) NewToken(t testing.TB, name string) hsmstore.HSMConfig {
	t.Helper()
	m, err := softhsmtest.New(context.Background(), c.Dir, name)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// Granting returns a grant as if of officers.
func Granting(acts ...string) *admin.Grant {
	g, err := admin.Genesis(audit.Head{}, acts)
	must(err)
	return g
}

// LogBuffer collects a log.
type LogBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

// Write implements [io.Writer].
func (l *LogBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// String returns the log so far.
func (l *LogBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Last returns the end of the log.
func (l *LogBuffer) Last(n int) string {
	s := l.String()
	return s[max(0, len(s)-n):]
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

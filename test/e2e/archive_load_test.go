package e2e

import (
	"context"
	"crypto/x509"
	"database/sql"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"chancery/internal/certfile"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// archiveFailpoints are where the archiver dies in turn; at "" it is killed at a random moment.
var archiveFailpoints = []string{
	"archive-written:1", "", "archive-announced:1", "archive-deleted:7", "archive-personal:1", "", "trim-copied:1",
}

// samples are some of the results that clients were given.
type samples struct {
	mu           sync.Mutex
	random       *rand.Rand
	certificates [][]byte
	ciphertexts  []string
}

// The same load in each of several periods of 100 days, with a crash in each. CHANCERY_ORDERS sets the number of orders in all; there
// are ten times as many uses.
func TestArchiveLevelsOff(t *testing.T) {
	tier.Long(t)
	t.Parallel()

	periods, orders := len(archiveFailpoints), 700
	if text := os.Getenv("CHANCERY_ORDERS"); text != "" {
		periods, orders = 2*periods, must1(strconv.Atoi(text))
	}

	a := newArchiving(t, "")
	s := &samples{random: seed(t)}
	var sizes []int64
	for period := range periods {
		a.Stop()
		a.SetClock(a.Now().Add(100 * day))
		a.crashDuringLoad(archiveFailpoints[period%len(archiveFailpoints)], (orders+periods-1)/periods, s)
		a.archiveAll(a.app())
		await.Until(t, "the certificates of earlier periods have left", func() bool {
			return a.count("certificate c WHERE not_after < ? AND NOT EXISTS (SELECT 1 FROM ledger_leaf WHERE idx = c.done) "+
				"AND NOT EXISTS (SELECT 1 FROM hsm_key WHERE spki_hash = c.spki_hash)", a.Now().Add(-2*day).Unix()) == 0
		})

		database, journals := a.liveBytes(), bytesIn(filepath.Join(a.Dir, "journal"))
		sizes = append(sizes, database)
		t.Logf("period %2d: %7d entries archived; database %6d kB, journals %5d kB, archive %7d kB",
			period+1, a.archived(), database>>10, journals>>10, bytesIn(a.folder)>>10)
	}

	// Without an archive, each period would add 6 kB for each order. The tiles of one block, 2 MB, come and go.
	grown := sizes[len(sizes)-1] - sizes[2] - a.tileBytes()
	if later := int64((periods - 3) * orders / periods); grown > later*600+int64(periods)*(32<<10) {
		t.Errorf("the database has grown by %d bytes for %d orders", grown, later)
	}

	for _, der := range s.certificates {
		serial := fmt.Sprintf("%x", must1(x509.ParseCertificate(der)).SerialNumber.Bytes())
		a.proves("/api/v1/certificates/"+serial+"/proof.json", a.TempFile("cert.pem", string(certfile.PEM(der))))
	}

	for _, ciphertext := range s.ciphertexts {
		var page kms.Page
		must1(a.API(a.Client(), a.Token(), "GET", "/api/v1/sealing/ciphertexts/"+blob.Find([]byte(ciphertext))[0], nil, &page))
		if len(page.Events) != 1 || page.Events[0].Outcome != "done" || page.Events[0].Erased {
			t.Fatalf("the history of %s: %+v", ciphertext, page)
		}
		a.proves(fmt.Sprintf("/ledger/bundle/%d/%d", page.Events[0].Done, page.Events[0].Position))
	}

	rep := a.Settled()
	if rep.Certificates < uint64(orders) || rep.Uses < uint64(10*orders) {
		t.Errorf("%d certificates and %d uses are recorded", rep.Certificates, rep.Uses)
	}

	t.Logf("%d certificates, %d uses, %d orphans; the proofs of %d certificates and %d uses verify",
		rep.Certificates, rep.Uses, rep.Orphans, len(s.certificates), len(s.ciphertexts))
}

// crashDuringLoad starts the server, and has clients get certificates and encrypt while it dies once.
func (a *archiving) crashDuringLoad(failpoint string, orders int, s *samples) {
	a.Env = []string{"CHANCERY_FAILPOINT=" + failpoint}
	a.Start()
	a.Env = nil

	app := a.app()
	accounts := []*acme.Client{a.AcmeClient(), a.AcmeClient(), a.AcmeClient(), a.AcmeClient()}
	var begun, done atomic.Int64
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(a.T.Context())
	defer clients.Wait()
	defer stop()

	for i := range 16 {
		clients.Go(func() {
			for n := begun.Add(1); n <= int64(orders); n = begun.Add(1) {
				chain, ciphertexts := a.orderAndEncrypt(ctx, accounts[i%len(accounts)], app)
				if n%int64(max(orders/8, 50)) == 0 && ctx.Err() == nil {
					s.add(chain[0], ciphertexts)
				}
				done.Add(1)
			}
		})
	}

	if failpoint == "" {
		at := s.moment(orders)
		a.progress(&done, func() bool { return done.Load() >= at })
		a.Kill()
	} else {
		a.progress(&done, func() bool { return len(a.Exited) > 0 || done.Load() == int64(orders) })
		await.Until(a.T, "the server dies at "+failpoint, func() bool {
			_, _ = encrypt(app, 1, "filler") // until a segment is due
			return len(a.Exited) > 0
		})
		a.Ended()
	}

	a.Start()
	a.progress(&done, func() bool { return done.Load() == int64(orders) })
}

// progress waits for as long as orders are being completed.
func (a *archiving) progress(done *atomic.Int64, reached func() bool) {
	for !reached() {
		before := done.Load()
		await.Until(a.T, "clients are served", func() bool { return reached() || done.Load() > before })
	}
}

// orderAndEncrypt tries until it has succeeded in both, or ctx ends.
func (a *archiving) orderAndEncrypt(ctx context.Context, account *acme.Client, app site.KMSClient) (chain [][]byte, ciphertexts []string) {
	for ctx.Err() == nil && (chain == nil || ciphertexts == nil) {
		var err error
		if name := a.name(); chain == nil {
			chain, err = a.http01.Chain(account, name, &x509.CertificateRequest{DNSNames: []string{name}})
		} else {
			ciphertexts, err = encrypt(app, 10, name)
		}
		if err != nil {
			time.Sleep(20 * time.Millisecond) // leaves the cores to the server's start
		}
	}

	return chain, ciphertexts
}

func (s *samples) add(certificate []byte, ciphertexts []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.certificates = append(s.certificates, certificate)
	s.ciphertexts = append(s.ciphertexts, ciphertexts[s.random.IntN(len(ciphertexts))])
}

func (s *samples) moment(orders int) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(s.random.IntN(orders))
}

// liveBytes returns the size of the SQLite pages that are in use. The file keeps the others for new rows.
func (a *archiving) liveBytes() (n int64) {
	db := a.Database()
	defer db.Close()
	a.Check(db.DB().Each(context.Background(), func(r *sql.Rows) error { return r.Scan(&n) },
		"SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size"))
	return n
}

func (a *archiving) tileBytes() int64 {
	return int64(a.count("ledger_tile WHERE level = 0")) * (8 << 10)
}

func bytesIn(dir string) (n int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // a running server has temporary files
		}
		if st, err := d.Info(); err == nil && st.Mode().IsRegular() {
			n += st.Size()
		}
		return nil
	})
	return n
}

// The journal of each node loses its beginning, and a database from before that is recovered all the same.
func TestArchiveWithTwoNodesAndARecovery(t *testing.T) {
	t.Parallel()
	cluster := pgcluster.New(t)
	a := newArchiving(t, cluster.Database())
	other := a.AnotherNode("other")
	a.configure(other)
	other.Start()
	dump := filepath.Join(t.TempDir(), "dump")
	cluster.Dump(a.DatabaseURL, dump)
	lost := must1(a.Issue(a.Client(), a.Token(), "lost.example.lab"))
	app := a.app()
	trimmed := func(s *site.Site) bool {
		first, _, _ := strings.Cut(s.Read("journal", "intents"), "\n")
		return strings.Contains(first, " archived ")
	}
	await.Until(t, "both journals are trimmed", func() bool {
		a.archiveAll(app)
		return trimmed(a.Site) && trimmed(other)
	})
	a.Settled()
	other.Stop()
	a.Stop()

	cluster.Restore(a.DatabaseURL, dump)
	request := filepath.Join(t.TempDir(), "request.json")
	a.local(0, "recover", "audit-log-only", "--request", request, "--reason", "an old backup")
	for _, name := range []string{"officer-1", "officer-2"} {
		officer := site.CommandLine{T: t, S: a.Site}.Officer(name)
		program.Must(t, nil, program.Chancery, append([]string{"approve", "sign", "--file", request}, officer...)...)
	}
	a.local(0, "recover", "audit-log-only", "--warrant", request)
	a.Start()
	a.AwaitRevoked(lost.Serial)
	a.archiveAll(a.app())
	a.Stop()
	a.Start() // with the recovery among the archived entries
	if rep := a.Settled(); rep.Recovered != 1 || rep.Archived == 0 {
		t.Errorf("after the recovery: %+v", rep)
	}
}

package bench

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
)

// BenchmarkLimits measures, in the same run as the rest, what the machine gives:
// durable writes and P-256 operations of one process on all cores.
func BenchmarkLimits(b *testing.B) {
	b.Run("fsync-4KiB", func(b *testing.B) {
		f, err := os.Create(filepath.Join(b.TempDir(), "f"))
		if err != nil {
			b.Fatal(err)
		}
		defer f.Close()

		block := make([]byte, 4096)
		for i := 0; b.Loop(); i++ {
			if _, err := f.WriteAt(block, int64(i%256)*4096); err != nil {
				b.Fatal(err)
			}
			if err := f.Sync(); err != nil {
				b.Fatal(err)
			}
		}

		b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "fsync/s")
	})

	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		b.Fatal(err)
	}

	digest := sha256.Sum256(nil)
	sig, err := ecdsa.SignASN1(rand.Reader, k, digest[:])
	if err != nil {
		b.Fatal(err)
	}

	for name, do := range map[string]func(){
		"P256-sign":   func() { _, _ = k.Sign(rand.Reader, digest[:], crypto.SHA256) },
		"P256-verify": func() { ecdsa.VerifyASN1(&k.PublicKey, digest[:], sig) },
	} {
		b.Run(name, func(b *testing.B) {
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					do()
				}
			})
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "op/s")
		})
	}
}

// databases are the databases that the whole program is measured on.
func databases(b *testing.B, do func(b *testing.B, s *site.Site)) {
	b.Run("sqlite", func(b *testing.B) { do(b, site.New(b)) })
	b.Run("postgres", func(b *testing.B) { do(b, site.NewOn(b, pgcluster.New(b).Database())) })
}

// BenchmarkAPI is a certificate through POST /api/v1/certificates, CSR made by the client.
func BenchmarkAPI(b *testing.B) {
	databases(b, func(b *testing.B, s *site.Site) {
		s.Start()
		client, token := s.Client(), s.Token()
		csr, err := site.NewCSR("bench.example.lab")
		if err != nil {
			b.Fatal(err)
		}

		for _, clients := range []int{1, 8, 32} {
			b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
				measure(s, b, clients, func(int) error {
					_, err := s.API(client, token,
						"POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server"}, nil)
					return err
				})
			})
		}
	})
}

// BenchmarkACME is a whole order: newOrder, authorization, http-01 really fetched,
// finalize, download.
func BenchmarkACME(b *testing.B) {
	databases(b, func(b *testing.B, s *site.Site) {
		profile := filepath.Join(b.TempDir(), "cpu")
		s.Args = append(s.Args, "--cpuprofile", profile)
		s.Start()

		r := site.NewResponder(b, s.Challenge)
		var clients []*acme.Client
		for range 128 {
			k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			if err != nil {
				b.Fatal(err)
			}

			c := &acme.Client{
				Key: k, DirectoryURL: s.URL("/acme/directory"), HTTPClient: s.Client(),
				RetryBackoff: func(int, *http.Request, *http.Response) time.Duration { return 5 * time.Millisecond },
			}
			if _, err := c.Register(context.Background(), &acme.Account{}, acme.AcceptTOS); err != nil {
				b.Fatal(err)
			}
			clients = append(clients, c)
		}

		var n atomic.Int64
		for _, callers := range []int{1, 8, 32, 128} {
			b.Run(fmt.Sprintf("clients=%d", callers), func(b *testing.B) {
				measure(s, b, callers, func(i int) error {
					return r.Order(clients[i], fmt.Sprintf("n%d.localhost", n.Add(1)))
				})
			})
		}

		s.Stop()
		fmt.Printf("%s, server CPU by part, parts within parts:\n%s", b.Name(), split(b, profile))
	})
}

// measure runs do from several callers and reports rate and CPU of server and HSM workers.
func measure(s *site.Site, b *testing.B, callers int, do func(caller int) error) {
	server, workers := cpu(s)
	var next atomic.Int64
	var wg sync.WaitGroup
	times := make([]time.Duration, b.N)
	b.ResetTimer()

	start := time.Now()
	for i := range callers {
		wg.Go(func() {
			for n := next.Add(1); n <= int64(b.N); n = next.Add(1) {
				began := time.Now()
				if err := do(i); err != nil {
					b.Error(err)
					return
				}
				times[n-1] = time.Since(began)
			}
		})
	}

	wg.Wait()
	took := time.Since(start)
	b.StopTimer()

	server2, workers2 := cpu(s)
	slices.Sort(times)
	b.ReportMetric(times[b.N/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(times[b.N*99/100].Seconds()*1000, "p99-ms")
	b.ReportMetric(float64(b.N)/took.Seconds(), "op/s")
	b.ReportMetric((server2-server).Seconds()*1000/float64(b.N), "server-cpu-ms/op")
	b.ReportMetric((workers2-workers).Seconds()*1000/float64(b.N), "hsm-cpu-ms/op")
}

// cpu returns what the server and its workers have used so far (proc(5), stat).
func cpu(s *site.Site) (server, workers time.Duration) {
	used := func(pid int) time.Duration {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0
		}
		f := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
		user, _ := strconv.Atoi(f[11])
		sys, _ := strconv.Atoi(f[12])
		return time.Duration(user+sys) * 10 * time.Millisecond
	}

	for _, pid := range append(s.Workers(), s.SignerPIDs()...) {
		workers += used(pid)
	}

	return used(s.Cmd.Process.Pid), workers
}

// split sums a CPU profile by the parts that matter.
func split(b *testing.B, profile string) string {
	out, err := exec.Command("go", "tool", "pprof", "-top", "-cum", "-nodecount=100000", "-nodefraction=0", "-edgefraction=0", profile).
		CombinedOutput()
	if err != nil {
		b.Fatalf("pprof: %v\n%s", err, out)
	}

	var text strings.Builder
	for _, part := range []struct{ name, function string }{
		{"TLS and HTTP", `net/http\.\(\*conn\)\.serve$`},
		{"JWS verification", `go-jose.*\.(Verify|DetachedVerify|verifyPayload)$`},
		{"SQL of the sequencer", `dbstore\.\(\*Store\)\.Update$`},
		{"reads", `dbstore/acme\.\(\*Reader\)\.ACME`},
		{"lint", `certprofile\.LintCertificate$`},
		{"prepare with lint", `chancery/ca\.\(\*Authority\)\.Prepare$`},
		{"HSM store, verification included", `hsmstore\.\(\*Operation\)\.SignMessage$`},
		{"validation", `validation\.\(\*Validator\)`},
	} {
		re := regexp.MustCompile(`(?m)^\s*\S+\s+\S+\s+\S+\s+(\S+)\s+(\S+)\s+\S*` + part.function)
		if m := re.FindStringSubmatch(string(out)); m != nil {
			fmt.Fprintf(&text, "%8s %7s  %s\n", m[1], m[2], part.name)
		}
	}

	return text.String()
}

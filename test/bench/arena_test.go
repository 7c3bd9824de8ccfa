package bench

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"chancery/test/fake/nameserver"
	"chancery/test/kit/meter"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/site"
)

var (
	benchRounds  = flag.Int("rounds", 3, "turns of each server in a comparison")
	benchTurn    = flag.Duration("turn", 3*time.Second, "length of one turn")
	benchProfile = flag.String("profiles", "", "folder for the CPU profiles of compared servers")
	benchBuilds  = flag.String("builds", "", "other builds of the server for BenchmarkBuilds, as paths with commas between them")
)

const mostClients = 128

// arena compares servers under one load. They share a name server and the host that answers http-01.
type arena struct {
	b        *testing.B
	resolver string
	port     int
	host     *site.Responder

	rounds int
	turn   time.Duration
}

// contender is a CA under comparison.
type contender struct {
	name        string
	pids        []int          // servers and database; HSM workers are their children
	accounts    []*acme.Client // one per caller, each with its own connection
	certificate func(caller int, name string) error
}

func newArena(b *testing.B) *arena {
	a := &arena{b: b, resolver: nameserver.New(b).Addr, port: ports.Free(b), rounds: *benchRounds, turn: *benchTurn}
	a.host = site.NewResponder(b, a.port)
	return a
}

func newP256() *ecdsa.PrivateKey { return must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

// newIssuerKey returns a key of the algorithm that the issuers of Chancery and of step-ca have by default.
func newIssuerKey() *ecdsa.PrivateKey { return must1(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)) }

func newHostName() string { return "h" + strings.ToLower(rand.Text()[:12]) + ".bench.example" }

// postgres starts a database server with the default amount of shared memory, and room for a connection per client.
func (a *arena) postgres() *pgcluster.Cluster {
	return pgcluster.New(a.b, "shared_buffers=128MB", "max_connections=300")
}

func withDatabase(pg *pgcluster.Cluster, pids ...int) []int {
	if pg != nil {
		pids = append(pids, pg.Postmaster())
	}
	return pids
}

// validationSettings returns the settings with which a node asks our name server, and finds our answers to http-01.
func validationSettings(port int, resolver string) string {
	return fmt.Sprintf("acme:\n  validation:\n    http_port: %d\n    resolvers: [%q]\n", port, resolver)
}

// start starts a node that validates names in the arena.
func (a *arena) start(s *site.Site, settings ...string) *site.Site {
	text := "database: " + s.DatabaseURL + "\n" + validationSettings(a.port, a.resolver)
	if err := os.WriteFile(s.OverlayFile, []byte(text+strings.Join(settings, "\n")), 0o600); err != nil {
		a.b.Fatal(err)
	}
	if *benchProfile != "" {
		kind, _, _ := strings.Cut(s.DatabaseURL, ":")
		s.Args = append(s.Args, "--cpuprofile", filepath.Join(*benchProfile, kind+"-"+port(s.HTTPS)[1:]+".pprof"))
	}
	s.Start()
	return s
}

// chancery spreads the callers over the running nodes of one CA. They use the API with a machine's token.
func (a *arena) chancery(name string, pg *pgcluster.Cluster, nodes ...*site.Site) *contender {
	c := &contender{name: name}
	for _, s := range nodes {
		c.pids = append(c.pids, s.Cmd.Process.Pid)
	}

	c.pids = withDatabase(pg, c.pids...)
	a.enrol(c, "/acme/directory", nodes...)
	file := filepath.Join(a.b.TempDir(), "token")
	site.CommandLine{T: a.b, S: nodes[0]}.Run(0, "service-account", "create", strings.ToLower(rand.Text()),
		"--role", "registration-officer",
		"--out", file)

	token := strings.TrimSpace(string(must1(os.ReadFile(file))))
	c.certificate = func(caller int, name string) error {
		_, err := nodes[caller%len(nodes)].API(c.accounts[caller].HTTPClient, token, "POST", "/api/v1/certificates",
			map[string]string{"csr": must1(site.NewCSR(name)), "profile": "tls-server"}, nil)
		return err
	}

	return c
}

func (a *arena) enrol(c *contender, directory string, nodes ...*site.Site) {
	for i := range mostClients {
		s := nodes[i%len(nodes)]
		account := &acme.Client{Key: newP256(), DirectoryURL: s.URL(directory), HTTPClient: s.Client(),
			RetryBackoff: func(int, *http.Request, *http.Response) time.Duration { return 5 * time.Millisecond }}
		if _, err := account.Register(a.b.Context(), &acme.Account{}, acme.AcceptTOS); err != nil {
			a.b.Fatalf("registering at %s: %v", c.name, err)
		}
		c.accounts = append(c.accounts, account)
	}
}

// request gets one certificate by "ACME", or through the API under any other name, always for a new name and key.
func (a *arena) request(c *contender, way string, caller int) error {
	if way == "ACME" {
		return a.host.Order(c.accounts[caller], newHostName())
	}
	return c.certificate(caller, newHostName())
}

// figures are rate, p50, p99, CPU per call, bytes per call in the page cache and on the device, and memory.
type figures [7]float64

const (
	figureRate   = 0
	figureP99    = 2
	figureCPU    = 3
	figureMemory = 6
)

// aftermath is how long the sweeper and the inventory may take to process the last certificates. That work is counted too.
const aftermath = 10 * time.Second

// compare gives each contender turns of [arena.request]. It prints their figures, with the ratios to the first.
func (a *arena) compare(b *testing.B, way string, clients int, all ...*contender) []figures {
	loads, before, memory := make([]meter.Load, len(all)), make([]meter.Usage, len(all)), make([]int64, len(all))
	disk := make([]int64, len(all)) // true only on a quiet machine
	for round := range a.rounds {
		for i, c := range all {
			if round == 0 {
				before[i] = meter.Of(c.pids...)
			}

			disk[i] -= meter.Disk(os.TempDir())
			if err := loads[i].Turn(clients, a.turn, func(caller int) error { return a.request(c, way, caller) }); err != nil {
				b.Fatalf("a turn of %s: %v", c.name, err)
			}

			disk[i] += meter.Disk(os.TempDir())
			memory[i] = max(memory[i], meter.Of(c.pids...).Memory)
		}
	}

	time.Sleep(aftermath)
	fmt.Printf("\n%-22s %16s %16s %16s %16s %16s %16s %16s\n", fmt.Sprintf("%s, clients: %d", way, clients),
		"per second", "p50 ms", "p99 ms", "CPU ms", "dirtied kB", "disk kB", "memory MB")

	out := make([]figures, len(all))
	for i, c := range all {
		l, used := &loads[i], meter.Of(c.pids...).Since(before[i])
		calls := float64(l.Calls())
		out[i] = figures{l.Rate(), l.Percentile(50).Seconds() * 1e3, l.Percentile(99).Seconds() * 1e3,
			used.CPU.Seconds() * 1e3 / calls, float64(used.Written) / 1e3 / calls, float64(disk[i]) / 1e3 / calls, float64(memory[i]) / 1e6}
		fmt.Printf("%-22s", c.name)
		for j, f := range out[i] {
			fmt.Printf(" %9.2f %5.2f×", f, f/out[0][j])
		}
		fmt.Println()
	}

	return out
}

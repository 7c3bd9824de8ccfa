package test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/test/kit/await"
	"chancery/test/kit/loopback"
)

// relayed is the setting with which a program reaches the agent through a relay, as the manual has it.
func (p *pkcs11Page) relayed() string {
	p.do("test -e chancery || cp " + chancery + " chancery") // where nginx's workers may run it
	return strings.ReplaceAll(p.block("relay"), "/usr/local/bin", p.dir)
}

// offload starts an nginx whose key is behind PKCS #11, after some shell lines. It returns a function that makes one full
// handshake and a request.
func (p *pkcs11Page) offload(t testing.TB, name string, workers int, setup, server string) (handshake func() error) {
	socket := filepath.Join(p.dir, name+".sock")
	config := fmt.Sprintf("daemon off; worker_processes %d; error_log stderr; pid %s.pid; env SOFTHSM2_CONF;\n%s\nevents {}\nhttp {\n",
		workers, name, p.block("main"))
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path temp;\n"
	}
	config += "access_log off; ssl_protocols TLSv1.3; server { listen unix:" + socket + " ssl;\n" + server + "return 200 ok; } }\n"
	if os.Getuid() == 0 {
		config = "user " + p.worker + ";\n" + config
	}
	for file, text := range map[string]string{name + ".conf": config, "openssl.cnf": p.block("engine")} {
		if err := os.WriteFile(filepath.Join(p.dir, file), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	box := loopback.Start(t, loopback.Script{Dir: p.dir, Env: p.env,
		Text: setup + "\nOPENSSL_CONF=$PWD/openssl.cnf exec nginx -c " + name + ".conf -p $PWD"})
	// The handshake's signature is verified all the same. Checking the chain too would only add the same cost to all setups.
	client := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
	handshake = func() error {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: await.Patience}, "unix", socket, client)
		if err != nil {
			return err
		}
		defer conn.Close()
		fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
		_, err = io.Copy(io.Discard, conn)
		return err
	}
	box.Until("nginx listens", func() bool {
		conn, err := net.Dial("unix", socket)
		return err == nil && conn.Close() == nil
	})
	return handshake
}

// restarts has one nginx keep its key across agents that stop, crash and serve other keys.
func (p *pkcs11Page) restarts(t *testing.T, agent string) {
	agent = "sh -c 'echo $$ > agent.pid; exec \"$@\"' - " + agent + " --batch web"
	_, end := p.serve(agent, "Programs find it")
	defer func() { end() }()
	handshake := p.offload(t, "restarts", 2, p.relayed(), p.block("server"))
	before := p.auditVerify().Uses
	const each = 12
	for round := range 3 {
		switch round {
		case 1:
			end()
			_, end = p.serve(agent, "Programs find it")
		case 2:
			p.do("kill -KILL $(cat agent.pid)")
			end()
			_, end = p.serve(strings.ReplaceAll(agent, "=program", "=web"), "Programs find it")
		}
		if _, err := concurrently(4, each, handshake); err != nil {
			t.Fatalf("with agent %d: %v", round+1, err)
		}
	}
	if n := p.auditVerify().Uses - before; n != 3*each {
		t.Errorf("%d handshakes left %d uses in the ledger", 3*each, n)
	}
}

// concurrently has callers share n calls, and returns how long each took, sorted.
func concurrently(callers, n int, call func() error) ([]time.Duration, error) {
	var next atomic.Int64
	var g errgroup.Group
	times := make([]time.Duration, n)
	for range callers {
		g.Go(func() error {
			for i := next.Add(1); i <= int64(n); i = next.Add(1) {
				began := time.Now()
				if err := call(); err != nil {
					return err
				}
				times[i-1] = time.Since(began)
			}
			return nil
		})
	}
	err := g.Wait()
	slices.Sort(times)
	return times, err
}

// turnResult is how one of several rivals did.
type turnResult struct{ rate, p50, p99 float64 } // per second; in ms

// inTurns shares b.N among rounds in which the rivals alternate, as the machine is not always equally fast.
func inTurns(b *testing.B, callers int, rivals ...func() error) []turnResult {
	const rounds = 5
	took, times := make([]time.Duration, len(rivals)), make([][]time.Duration, len(rivals))
	for range rounds {
		for i, call := range rivals {
			began := time.Now()
			each, err := concurrently(callers, max(callers, b.N/rounds), call)
			if err != nil {
				b.Fatal(err)
			}
			took[i], times[i] = took[i]+time.Since(began), append(times[i], each...)
		}
	}
	var out []turnResult
	for i, all := range times {
		slices.Sort(all)
		out = append(out, turnResult{float64(len(all)) / took[i].Seconds(), all[len(all)/2].Seconds() * 1e3,
			all[len(all)*99/100].Seconds() * 1e3})
	}
	return out
}

// BenchmarkOffload compares full TLS handshakes of nginx with a key in the cluster, and with a key in SoftHSM directly. A worker
// blocks while its key signs, so the cluster gets 32 of them; SoftHSM is fastest with one for each core.
func BenchmarkOffload(b *testing.B) {
	s := newSite(b)
	s.start()
	p := newPKCS11Page(s)
	p.worker = "root" // so that workers can read the token; ignored for other users
	kinds := []struct{ algorithm, keyType, options string }{
		{"P-256", "EC:prime256v1", ""},
		{"RSA-PSS-2048", "rsa:2048", "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"},
	}
	for i, k := range kinds {
		s.decided("key", "generate", fmt.Sprint("web", i), "--purpose", "digest", "--algorithm", k.algorithm)
	}
	p.do("chancery machine new-token agent --role signer --out agent.token --dir " + s.dir)
	p.serve(fmt.Sprintf("chancery agent --dir %s --token-file agent.token --socket %s/agent.sock --allow %d=web0,web1 --batch web0,web1",
		s.dir, p.dir, os.Getuid()), "Programs find it")
	for i, k := range kinds {
		start := func(name string, workers int, setup, key string) func() error {
			name += strconv.Itoa(i)
			return p.offload(b, name, workers,
				fmt.Sprintf("%s\nopenssl req -x509 -engine pkcs11 -keyform engine -key '%s' %s -subj /CN=www -out %s.pem",
					setup, key, k.options, name), fmt.Sprintf(`ssl_certificate %s.pem; ssl_certificate_key "engine:pkcs11:%s";`, name, key))
		}
		direct := start("direct", runtime.NumCPU(), fmt.Sprintf(`mkdir tokens%[1]d
			export PKCS11_MODULE_PATH=%[2]s SOFTHSM2_CONF=$PWD/softhsm%[1]d.conf
			echo directories.tokendir = $PWD/tokens%[1]d > $SOFTHSM2_CONF
			softhsm2-util --init-token --free --label direct --pin 1234 --so-pin 5678
			pkcs11-tool --module %[2]s --login --pin 1234 --keypairgen --key-type %[3]s --label web --id 01`, i, softHSMModule, k.keyType),
			"pkcs11:token=direct;object=web;type=private;pin-value=1234")
		key := fmt.Sprintf("pkcs11:token=chancery;object=web%d;type=private", i)
		rivals := []func() error{direct, start("socket", 32, "", key), start("relay", 32, p.relayed(), key)}
		for _, connections := range []int{100, 1} {
			b.Run(fmt.Sprintf("%s/connections=%d", k.algorithm, connections), func(b *testing.B) {
				r := inTurns(b, connections, rivals...)
				b.ReportMetric(r[0].rate, "direct/s")
				for i, name := range []string{"agent", "relay"} {
					b.ReportMetric(r[i+1].rate, name+"/s")
					b.ReportMetric(r[i+1].rate/r[0].rate, name+"÷direct")
					b.ReportMetric(r[i+1].p50-r[0].p50, name+"-added-ms")
				}
			})
		}
	}
}

package bench

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"chancery/test/kit/site"
)

// turnResult is how one of several rivals did.
type turnResult struct{ rate, p50, p99 float64 } // per second; in ms

// inTurns shares b.N among rounds in which the rivals alternate, as the machine is not always equally fast.
func inTurns(b *testing.B, callers int, rivals ...func() error) []turnResult {
	const rounds = 5
	took, times := make([]time.Duration, len(rivals)), make([][]time.Duration, len(rivals))
	for range rounds {
		for i, call := range rivals {
			began := time.Now()
			each, err := site.Concurrently(callers, max(callers, b.N/rounds), call)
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
	s := site.New(b)
	s.Start()
	p := site.NewPKCS11Page(s)
	p.Worker = "root" // so that workers can read the token; ignored for other users

	kinds := []struct{ algorithm, keyType, options string }{
		{"P-256", "EC:prime256v1", ""},
		{"RSA-PSS-2048", "rsa:2048", "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"},
	}
	for i, k := range kinds {
		s.Decided("key", "create", fmt.Sprint("web", i), "--purpose", "digest", "--algorithm", k.algorithm)
	}

	p.Do("chancery service-account create agent --role signer --out agent.token --dir " + s.Dir)
	p.Serve(fmt.Sprintf("chancery agent --dir %s --token-file agent.token --socket %s/agent.sock --allow %d=web0,web1 --batch web0,web1",
		s.Dir, p.Dir, os.Getuid()), "Programs find it")

	for i, k := range kinds {
		start := func(name string, workers int, setup, key string) func() error {
			name += strconv.Itoa(i)
			return p.Offload(b, name, workers,
				fmt.Sprintf("%s\nopenssl req -x509 -engine pkcs11 -keyform engine -key '%s' %s -subj /CN=www -out %s.pem",
					setup, key, k.options, name), fmt.Sprintf(`ssl_certificate %s.pem; ssl_certificate_key "engine:pkcs11:%s";`, name, key))
		}

		direct := start("direct", runtime.NumCPU(), fmt.Sprintf(`mkdir tokens%[1]d
			export PKCS11_MODULE_PATH=%[2]s SOFTHSM2_CONF=$PWD/softhsm%[1]d.conf
			echo directories.tokendir = $PWD/tokens%[1]d > $SOFTHSM2_CONF
			softhsm2-util --init-token --free --label direct --pin 1234 --so-pin 5678
			pkcs11-tool --module %[2]s --login --pin 1234 --keypairgen --key-type %[3]s --label web --id 01`, i, site.SoftHSMModule,
			k.keyType),
			"pkcs11:token=direct;object=web;type=private;pin-value=1234")

		key := fmt.Sprintf("pkcs11:token=chancery;object=web%d;type=private", i)
		rivals := []func() error{direct, start("socket", 32, "", key), start("relay", 32, p.Relayed(), key)}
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

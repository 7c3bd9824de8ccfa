package bench

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/test/kit/site"
)

// BenchmarkEncryption seals and opens over TLS with 32 callers: by the AWS API, and by Vault's in turns with Vault itself.
func BenchmarkEncryption(b *testing.B) {
	s := site.NewKMS(b, "", "")
	s.Generate("orders", "sealing", "HMAC-256")
	app := s.Machine("app", "sealer", "opener")
	b.Run("seal", func(b *testing.B) {
		measure(s.Site, b, 32, func(int) error { return caller(app, "Encrypt", site.ToEncrypt)() })
	})

	open := caller(app, "Decrypt", site.ToDecrypt(app.Seals(1)))
	b.Run("open", func(b *testing.B) { measure(s.Site, b, 32, func(int) error { return open() }) })
	if _, err := exec.LookPath("vault"); err != nil {
		b.Log("there is no vault to compare with; make bench installs it")
		return
	}

	vault, _ := auditedVault(b, memoryStorage, "vault secrets enable transit")
	plain := members{"plaintext": site.Plaintext}
	for _, operation := range []string{"encrypt", "decrypt"} {
		var rivals []func() error
		for _, c := range []site.KMSClient{app, vault} {
			in := plain
			if sealed := c.Do("transit/encrypt/orders", plain); operation == "decrypt" {
				in = members{"ciphertext": sealed.Data["ciphertext"]}
			}
			rivals = append(rivals, caller(c, "transit/"+operation+"/orders", in))
		}

		b.Run(operation, func(b *testing.B) {
			r := inTurns(b, 32, rivals...)
			for unit, value := range map[string]float64{
				"op/s": r[0].rate, "p99-ms": r[0].p99, "vault/s": r[1].rate, "vault-p99-ms": r[1].p99, "÷vault": r[0].rate / r[1].rate,
			} {
				b.ReportMetric(value, unit)
			}
		})
	}
}

func caller(c site.KMSClient, operation string, in members) func() error {
	return func() error { _, err := c.Send(operation, in); return err }
}

// BenchmarkUseSize reports how the database and the journals grow when requests come at a steady rate, which decides how many
// share a batch. The busy cases send ten uses in a request, so that a small machine reaches the rate. It ignores b.N.
func BenchmarkUseSize(b *testing.B) {
	s := site.NewKMS(b, "", "")
	s.Generate("orders", "sealing", "HMAC-256")
	app := s.Machine("app", "sealer", "opener")
	sizes := func() map[string]int64 {
		s.Stop() // which empties SQLite's log
		app.HTTP.CloseIdleConnections()
		defer s.Start()

		sum := map[string]int64{}
		s.Check(filepath.Walk(s.Dir, func(path string, f fs.FileInfo, err error) error {
			if err == nil && strings.HasPrefix(f.Name(), "chancery.db") {
				sum["database"] += f.Size()
			} else if err == nil && strings.Contains(path, "journal") {
				sum["journals"] += f.Size()
			}
			return err
		}))

		return sum
	}

	const busy, seconds = 1800, 6
	sealed, order := make([]any, seconds*busy), rand.Perm(seconds*busy)
	own := func(int) members { return members{"plaintext": "", "context": fmt.Append(nil, rand.IntN(1e9))} }
	same := func(int) members { return members{"plaintext": "", "context": "c2hvcA=="} }
	for _, c := range []struct {
		name, operation string
		rate, together  int
		item            func(i int) members
	}{
		{"contexts", "encrypt", busy, 10, own},
		{"seal", "encrypt", busy, 10, same},
		// of the previous
		{"open", "decrypt", busy, 10, func(i int) members { return site.ButWith(same(i), "ciphertext", sealed[order[i]]) }},
		{"alone", "encrypt", 20, 1, same},
	} {
		b.Run(c.name, func(b *testing.B) {
			var sent atomic.Int64
			before, began, n := sizes(), time.Now(), seconds*c.rate
			_, err := site.Concurrently(32, n/c.together, func() error {
				first, items := int(sent.Add(1)-1)*c.together, make([]members, c.together)
				for i := range items {
					items[i] = c.item(first + i)
				}

				time.Sleep(time.Until(began.Add(time.Duration(first) * time.Second / time.Duration(c.rate))))
				got, err := app.Send("transit/"+c.operation+"/orders", members{"batch_input": items})
				if err == nil && c.operation == "encrypt" {
					for i, r := range got.Data["batch_results"].([]any) {
						sealed[first+i] = r.(members)["ciphertext"]
					}
				}

				return err
			})
			s.Check(err)

			b.ReportMetric(float64(n)/time.Since(began).Seconds(), "op/s")
			for name, size := range sizes() {
				b.ReportMetric(float64(size-before[name])/float64(n), name+"-B/use")
			}
		})
	}
}

package bench

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"testing"

	"chancery/test/kit/meter"
	"chancery/test/kit/site"
)

// BenchmarkPeers compares Chancery with step-ca, each on its embedded database and each on PostgreSQL, and with Vault's PKI
// engine. CPU, writes and memory include the HSM and the database.
func BenchmarkPeers(b *testing.B) {
	b.Run("embedded", func(b *testing.B) {
		a := newArena(b)
		a.comparePeers(a.stepCA("step-ca, Badger", nil), a.chancery("Chancery, SQLite", nil, a.start(site.New(b))))
	})
	b.Run("postgres", func(b *testing.B) {
		a := newArena(b)
		peer, pg := a.stepCA("step-ca, PostgreSQL", a.postgres()), a.postgres()
		a.comparePeers(peer, a.chancery("Chancery, PostgreSQL", pg, a.start(site.NewOn(b, pg.Database()))))
	})
	b.Run("vault", compareWithVault)
}

func (a *arena) comparePeers(peer, ours *contender) {
	workers := func() float64 { return (meter.Of(ours.pids[0]).CPU - meter.Alone(ours.pids[0]).CPU).Seconds() }
	for _, way := range []string{"ACME", "API"} {
		for _, clients := range []int{1, 32, mostClients} {
			a.b.Run(fmt.Sprintf("%s/clients=%d", way, clients), func(b *testing.B) {
				hsm, all := workers(), meter.Of(ours.pids...)
				cpu := a.compare(b, way, clients, peer, ours)[1][figureCPU]
				fmt.Printf("HSM workers: %.2f ms of ours\n", cpu*(workers()-hsm)/meter.Of(ours.pids...).Since(all).CPU.Seconds())
				if way == "API" {
					alone := certificateCryptography(b)
					fmt.Printf("cryptography alone: %.2f ms; ours is %.1f× that\n", alone, cpu/alone)
				}
			})
		}
	}
}

// certificateCryptography returns the ms of CPU that no certificate can do without: verifying the request, signing, and
// verifying that signature. It signs in Go, which is cheaper than any HSM.
func certificateCryptography(b *testing.B) float64 {
	const n = 2000
	key, digest := newP256(), sha256.Sum256(nil)
	before := meter.Alone(os.Getpid())
	for range n {
		sig := must1(ecdsa.SignASN1(rand.Reader, key, digest[:]))
		for range 2 {
			if !ecdsa.VerifyASN1(&key.PublicKey, digest[:], sig) {
				b.Fatal("the signature does not verify")
			}
		}
	}
	return meter.Alone(os.Getpid()).Since(before).CPU.Seconds() * 1e3 / n
}

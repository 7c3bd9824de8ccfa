package bench

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"

	"chancery/test/kit/meter"
	"chancery/test/kit/site"
)

// BenchmarkPeers compares Chancery with step-ca, each on its embedded database and each on PostgreSQL, and with Vault's PKI
// engine. CPU, writes and memory include the HSM and the database.
func BenchmarkPeers(b *testing.B) {
	b.Run("embedded", func(b *testing.B) {
		a := newArena(b)
		printGoals(a.comparePeers(a.stepCA("step-ca, Badger", nil), a.chancery("Chancery, SQLite", nil, a.start(site.New(b)))))
	})
	b.Run("postgres", func(b *testing.B) {
		a := newArena(b)
		peer, pg := a.stepCA("step-ca, PostgreSQL", a.postgres()), a.postgres()
		a.comparePeers(peer, a.chancery("Chancery, PostgreSQL", pg, a.start(site.NewOn(b, pg.Database()))))
	})
	b.Run("vault", compareWithVault)
}

// BenchmarkBuilds runs other builds beside this one and step-ca, which tells a slower build from a slower machine.
func BenchmarkBuilds(b *testing.B) {
	if *benchBuilds == "" {
		b.Skip("-builds names no other build")
	}

	a := newArena(b)
	all := []*contender{a.stepCA("step-ca, Badger", nil), a.chancery("this build", nil, a.start(site.New(b)))}
	for path := range strings.SplitSeq(*benchBuilds, ",") {
		s := site.New(b)
		s.Program = path
		all = append(all, a.chancery(fmt.Sprint("other build ", len(all)-1), nil, a.start(s)))
	}

	for _, way := range []string{"ACME", "API"} {
		b.Run(way, func(b *testing.B) { a.compare(b, way, goalClients, all...) })
	}
}

// goalClients is the load under which the goals apply.
const goalClients = 32

// printGoals takes the figures of step-ca and of Chancery, by way.
func printGoals(measured map[string][]figures) {
	fmt.Printf("\n%-38s %9s %9s %6s %6s\n", fmt.Sprintf("SQLite, clients: %d", goalClients), "Chancery", "step-ca", "ratio", "goal")
	for _, goal := range []struct {
		way, what string
		figure    int
		most      float64
	}{
		{"API", "CPU ms", figureCPU, 0.85},
		{"API", "p99 ms", figureP99, 1},
		{"API", "memory MB (PSS, with workers)", figureMemory, 1},
		{"ACME", "CPU ms", figureCPU, 0.6},
		{"ACME", "p99 ms", figureP99, 1},
		{"ACME", "memory MB (PSS, with workers)", figureMemory, 1},
	} {
		both := measured[goal.way]
		if both == nil { // -bench has left it out
			continue
		}

		peer := both[0][goal.figure]
		ours := both[1][goal.figure]
		ratio := ours / peer
		fmt.Printf("%-5s %-32s %9.2f %9.2f %6.2f %6.2f %s\n", goal.way, goal.what, ours, peer, ratio, goal.most, verdict(ratio, goal.most))
	}
}

func verdict(ratio, most float64) string {
	if ratio > most {
		return "MISSED"
	}
	return "met"
}

// comparePeers returns the figures under goalClients, by way.
func (a *arena) comparePeers(peer, ours *contender) map[string][]figures {
	measured := map[string][]figures{}
	workers := func() float64 { return (meter.Of(ours.pids[0]).CPU - meter.Alone(ours.pids[0]).CPU).Seconds() }
	for _, way := range []string{"ACME", "API"} {
		for _, clients := range []int{1, goalClients, mostClients} {
			a.b.Run(fmt.Sprintf("%s/clients=%d", way, clients), func(b *testing.B) {
				hsm, all := workers(), meter.Of(ours.pids...)
				both := a.compare(b, way, clients, peer, ours)
				if clients == goalClients {
					measured[way] = both
				}

				cpu := both[1][figureCPU]
				fmt.Printf("HSM workers: %.2f ms of ours\n", cpu*(workers()-hsm)/meter.Of(ours.pids...).Since(all).CPU.Seconds())
				if way == "API" {
					alone := certificateCryptography(b)
					fmt.Printf("cryptography alone: %.2f ms; ours is %.1f× that\n", alone, cpu/alone)
				}
			})
		}
	}

	return measured
}

// certificateCryptography returns the ms of CPU that no certificate can do without: verifying the request, signing, and
// verifying that signature. It signs in Go, which is cheaper than any HSM.
func certificateCryptography(b *testing.B) float64 {
	const n = 500
	client, issuer, digest := newP256(), newIssuerKey(), sha256.Sum256(nil)
	request := must1(ecdsa.SignASN1(rand.Reader, client, digest[:]))
	before := meter.Alone(os.Getpid())

	for range n {
		sig := must1(ecdsa.SignASN1(rand.Reader, issuer, digest[:]))
		if !ecdsa.VerifyASN1(&client.PublicKey, digest[:], request) || !ecdsa.VerifyASN1(&issuer.PublicKey, digest[:], sig) {
			b.Fatal("a signature does not verify")
		}
	}

	return meter.Alone(os.Getpid()).Since(before).CPU.Seconds() * 1e3 / n
}

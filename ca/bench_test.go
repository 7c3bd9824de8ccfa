package ca_test

import (
	"context"
	"syscall"
	"testing"
	"time"

	"chancery/ca"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
)

// BenchmarkPrepare measures everything before the intent: CSR, names, key, TBS, lint.
func BenchmarkPrepare(b *testing.B) {
	h := home(b)
	of := map[string]csrtest.Request{
		"P-256": csrtest.Asking(csrtest.DNS("www.lab.example")), "RSA-2048": {Signer: csrtest.RSAKey(),
			Attrs: csrtest.Asking(csrtest.DNS("www.lab.example")).Attrs},
	}
	for _, name := range []string{"P-256", "RSA-2048"} {
		csr := of[name].DER()
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			used := cpuTime()
			for b.Loop() {
				if err := h.Prepare(csr); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64((cpuTime()-used).Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkIssue measures a certificate from the CSR to the commit of its row, by callers in parallel, on two SoftHSM members
// and SQLite with full durability; alone, and while the inventory follows, as it does in service.
func BenchmarkIssue(b *testing.B) {
	h := home(b)
	csr := csrtest.Good()
	for _, followed := range []bool{false, true} {
		b.Run(map[bool]string{false: "alone", true: "followed"}[followed], func(b *testing.B) {
			if followed {
				defer catest.Background(h.Authority.Inventory.RunInventory)()
			}

			used := cpuTime()
			b.SetParallelism(16)

			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					p, err := h.Authority.Prepare(context.Background(),
						ca.Request{Profile: "tls-server", CSR: csr, Requester: "bench", Client: "192.0.2.1"})
					if err != nil {
						b.Error(err)
						return
					}
					if _, err := h.Authority.Issue(context.Background(), p, ca.RowChanges{}); err != nil {
						b.Error(err)
						return
					}
				}
			})

			b.ReportMetric(float64((cpuTime()-used).Microseconds())/float64(b.N), "cpu-µs/cert") // without the HSM's workers
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "certs/s")
		})
	}
}

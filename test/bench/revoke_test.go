package bench

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/site"
)

// BenchmarkRevokeAPI revokes through a whole server, which also writes each revocation to its decision journal.
func BenchmarkRevokeAPI(b *testing.B) {
	databases(b, func(b *testing.B, s *site.Site) {
		s.Start()
		client, token := s.Client(), s.Token()
		for _, clients := range []int{1, 32} {
			b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
				serials := issueMany(b, s, b.N)
				var next atomic.Int64
				measure(s, b, clients, func(int) error {
					path := "/api/v1/certificates/" + serials[next.Add(1)-1] + "/revoke"
					_, err := s.API(client, token, "POST", path, api.RevokeRequest{Reason: "superseded"}, nil)
					return err
				})
			})
		}
	})
}

// BenchmarkMassRevocation revokes certificates by lists of a thousand serials, one request after the other. Each certificate has its own
// name and key, and the search knows it already, as after a real incident.
func BenchmarkMassRevocation(b *testing.B) {
	const certificates, inOneList = 5000, 1000

	databases(b, func(b *testing.B, s *site.Site) {
		s.Profiled()
		s.Start()
		client, token := s.Client(), s.Token()

		var took time.Duration
		for b.Loop() {
			serials := issueMany(b, s, certificates)
			awaitInventory(b, s)

			began := time.Now()
			for some := range slices.Chunk(serials, inOneList) {
				var result api.BulkResult
				_, err := s.API(client, token, "POST", "/api/v1/revocations", api.BulkRequest{Serials: some, Reason: "superseded"}, &result)
				if err != nil {
					b.Fatal(err)
				}
				if result.Revoked != len(some) {
					b.Fatalf("%d of %d were revoked", result.Revoked, len(some))
				}
			}
			took += time.Since(began)
		}

		b.ReportMetric(float64(b.N*certificates)/took.Seconds(), "revocations/s")
	})
}

// issueMany returns the serials of n new certificates, each for a name of its own.
func issueMany(b *testing.B, s *site.Site, n int) []string {
	client, token := s.Client(), s.Token()
	serials := make([]string, n)

	var next atomic.Int64
	_, err := site.Concurrently(goalClients, n, func() error {
		one, err := s.Issue(client, token, newHostName())
		serials[next.Add(1)-1] = one.Serial
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return serials
}

// awaitInventory waits until the tables of the search have all certificates.
func awaitInventory(b *testing.B, s *site.Site) {
	await.Until(b, "the inventory has caught up", func() bool {
		snapshot := s.Database()
		defer snapshot.Close()

		const unknown = "SELECT count(*) FROM certificate WHERE done > (SELECT done FROM inventory_mark)"
		var behind int
		err := snapshot.DB().One(b.Context(), []any{&behind}, unknown)
		return err == nil && behind == 0
	})
}

package bench

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"chancery/api"
	"chancery/test/kit/site"
)

// BenchmarkRevokeAPI revokes through a whole server, which also writes each revocation to its decision journal.
func BenchmarkRevokeAPI(b *testing.B) {
	databases(b, func(b *testing.B, s *site.Site) {
		s.Start()
		client, token := s.Client(), s.Token()
		issue := func(b *testing.B) []string {
			serials := make([]string, b.N)
			for i := range serials {
				one, err := s.Issue(client, token, "bench.example.lab")
				if err != nil {
					b.Fatal(err)
				}
				serials[i] = one.Serial
			}
			return serials
		}

		for _, clients := range []int{1, 32} {
			b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
				serials := issue(b)
				var next atomic.Int64
				measure(s, b, clients, func(int) error {
					path := "/api/v1/certificates/" + serials[next.Add(1)-1] + "/revoke"
					_, err := s.API(client, token, "POST", path, api.RevokeRequest{Reason: "superseded"}, nil)
					return err
				})
			})
		}

		b.Run("list", func(b *testing.B) {
			serials := issue(b)
			b.ResetTimer()

			for some := range slices.Chunk(serials, 1000) {
				var result api.BulkResult
				_, err := s.API(client, token, "POST", "/api/v1/revocations", api.BulkRequest{Serials: some, Reason: "superseded"}, &result)
				if err != nil {
					b.Fatal(err)
				}
				if result.Revoked != len(some) {
					b.Fatalf("%d of %d were revoked", result.Revoked, len(some))
				}
			}

			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "op/s")
		})
	})
}

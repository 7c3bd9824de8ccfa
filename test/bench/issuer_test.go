package bench

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/test/kit/site"
)

// BenchmarkIssuers is a certificate through the API at 32 clients by issuers of both kinds of keys, with
// how often an HSM was used for each.
func BenchmarkIssuers(b *testing.B) {
	s := site.New(b)
	s.Start()
	file := filepath.Join(b.TempDir(), "c.yaml")
	if err := os.WriteFile(file, []byte(
		"ceremony: RSA\nsteps:\n- intermediate: {name: rsa, issuer: root, algorithm: RSA-3072, subject: {O: Lab, CN: Lab RSA}}\n"),
		0o600); err != nil {
		b.Fatal(err)
	}

	s.Approve(s.Waiting("ceremony", "run", file))
	s.Command(0, "ceremony", "run", file, "--transcript", filepath.Join(b.TempDir(), "t.json"))
	client, token := s.Client(), s.Token()
	csr, err := site.NewCSR("bench.example.lab")
	if err != nil {
		b.Fatal(err)
	}

	for name, issuer := range map[string]string{"P-384": "issuing", "RSA-3072": "rsa"} {
		b.Run(name, func(b *testing.B) {
			before := uses(s)
			measure(s, b, 32, func(int) error {
				_, err := s.API(client, token,
					"POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server", "issuer": issuer}, nil)
				return err
			})
			b.ReportMetric(float64(uses(s)-before)/float64(b.N), "hsm-ops/op")
		})
	}
}

// uses counts what the HSMs have signed under intents, by the journals of their workers.
func uses(s *site.Site) (n int) {
	s.T.Helper()

	for _, member := range []string{"alpha", "beta"} {
		records, err := journal.Read(filepath.Join(s.Dir, "journal", "hsm-"+member+".journal"))
		if err != nil {
			s.T.Fatalf("journal of %s: %v", member, err)
		}
		for _, r := range records {
			if r.Kind == journal.KindIntent {
				n++
			}
		}
	}

	return n
}

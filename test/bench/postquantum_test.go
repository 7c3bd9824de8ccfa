package bench

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/ca/csr"
	"chancery/test/kit/meter"
	"chancery/test/kit/site"
)

// BenchmarkPostQuantum gives size, rate and CPU of certificates whose key and issuer have one algorithm, as ratios to P-256. The
// algorithms take turns, on one HSM.
func BenchmarkPostQuantum(b *testing.B) {
	const turns, each, callers = 4, 150, 16
	algorithms := []string{"P-256", "ML-DSA-44", "ML-DSA-65", "ML-DSA-87"}
	s := site.NewKMS(b, "", "")
	s.GainMLDSA()
	ceremony := "ceremony: Benchmark\nsteps:\n"
	for _, name := range algorithms {
		ceremony += fmt.Sprintf("- intermediate: {name: %s, issuer: root, algorithm: %s, members: [alpha], subject: {CN: %[2]s}}\n",
			strings.ToLower(name), name)
	}

	s.RunCeremony(s.TempFile("bench.yaml", ceremony))
	client, token := s.Client(), s.Token()
	took, cpu, size := map[string]time.Duration{}, map[string]time.Duration{}, map[string]int{}
	for range turns {
		for _, name := range algorithms {
			key, err := csr.GenerateKey(name)
			s.Check(err)
			der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"bench.example.lab"}}, key)
			s.Check(err)

			request := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
			asked := map[string]string{"csr": string(request), "profile": "tls-server", "issuer": strings.ToLower(name)}
			var first site.Issued
			_, err = s.API(client, token, "POST", "/api/v1/certificates", asked, &first)
			s.Check(err)

			block, _ := pem.Decode([]byte(first.Certificate))
			size[name] = len(block.Bytes)
			before, began := meter.Of(s.Cmd.Process.Pid), time.Now()
			_, err = site.Concurrently(callers, each, func() error {
				_, err := s.API(client, token, "POST", "/api/v1/certificates", asked, nil)
				return err
			})
			s.Check(err)

			took[name] += time.Since(began)
			cpu[name] += meter.Of(s.Cmd.Process.Pid).Since(before).CPU
		}
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(turns*each/took["P-256"].Seconds(), "P-256-per-s")
	for _, name := range algorithms {
		b.ReportMetric(float64(size[name]), name+"-bytes")
	}
	for _, name := range algorithms[1:] {
		b.ReportMetric(float64(took["P-256"])/float64(took[name]), name+"-rate/P-256")
		b.ReportMetric(float64(cpu[name])/float64(cpu["P-256"]), name+"-cpu/P-256")
	}
}

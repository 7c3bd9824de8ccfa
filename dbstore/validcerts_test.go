package dbstore_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore/tables"
	"chancery/ops/algorithms"
	"chancery/ops/keys"
)

// storeWithValid has an issuer "corp" with n valid certificates, an expired one and a revoked one.
func storeWithValid(t testing.TB, n int, der []byte) *tables.Store {
	t.Helper()

	s, err := tables.Open(t.Context(), database(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })

	issuer := [32]byte{1}
	all := []audit.RowChange{ca.PutIssuer{Name: "corp", SPKI: issuer, KeyName: "corp", Parent: "corp", DER: der}}
	for i := range n + 2 {
		c := ca.PutCertificate{
			Issuer: issuer, Serial: binary.BigEndian.AppendUint32([]byte{1}, uint32(i)), Intent: uint64(2*i + 10),
			Profile: "tls-server", NotAfter: benchNow, DER: der,
		}
		if i == 0 {
			c.NotAfter = benchNow.Add(-time.Second)
		}

		all = append(all, ca.ReserveSerial{Issuer: issuer, Serial: c.Serial, NotAfter: c.NotAfter}, c)
		if i == 1 {
			all = append(all, ca.RevokeSerial{Issuer: issuer, Serial: c.Serial, Reason: ca.Superseded, At: benchNow})
		}
	}

	applyAll(t, s, all...)
	return s
}

func applyAll(t testing.TB, s *tables.Store, all ...audit.RowChange) {
	t.Helper()

	at := uint64(1)
	for some := range slices.Chunk(all, 10_000) {
		err := s.Update(t.Context(), func(tx audit.Tx) error {
			for _, p := range some {
				if c, ok := p.(ca.PutCertificate); ok {
					at = c.Intent + 1
				}
				if err := tx.Apply(p, &audit.StoredLeaf{Index: at}); err != nil {
					return err
				}
				at++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Each valid certificate is read once, over several batches, whether it was issued here or imported.
func TestValidCertificates(t *testing.T) {
	const n = 2100
	s := storeWithValid(t, n, []byte("issued"))
	imported := func(issuer byte, n int) ca.PutForeign {
		p := ca.PutForeign{Issuer: [32]byte{issuer}}
		for i := range n {
			c := ca.ForeignCertificate{Serial: binary.BigEndian.AppendUint32([]byte{2}, uint32(i)), NotAfter: benchNow, DER: []byte("old")}
			switch i {
			case 0:
				c.NotAfter = benchNow.Add(-time.Second)
			case 2:
				c.DER = nil
			}
			p.Certificates = append(p.Certificates, c)
			p.Rows = append(p.Rows, ca.InventoryRow{Issuer: p.Issuer, Serial: c.Serial, NotAfter: c.NotAfter})
		}
		return p
	}

	const withoutIssuer = 0
	ours := imported(1, n+3)
	applyAll(t, s, imported(withoutIssuer, 5), ours, ca.CarryRevocation{
		Issuer: ours.Issuer, Serial: ours.Certificates[1].Serial, Reason: ca.Superseded, At: benchNow, NotAfter: benchNow, Foreign: true,
	})

	got := map[string]int{}
	err := s.CA().Valid().Walk(t.Context(), benchNow, func(issuer, profile string, _ time.Time, der []byte) {
		got[issuer+"/"+profile+"/"+string(der)]++
	})
	if want := map[string]int{"corp/tls-server/issued": n, "corp//old": n, "corp//": 1}; err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v; want %v", got, err, want)
	}
}

// BenchmarkAlgorithms counts 200,000 valid certificates by algorithm.
func BenchmarkAlgorithms(b *testing.B) {
	const n = 200_000
	classical, err1 := ecdsa.GenerateKey(elliptic.P256(), nil)
	postQuantum, err2 := mldsa.GenerateKey(mldsa.MLDSA65())
	if err := errors.Join(err1, err2); err != nil {
		b.Fatal(err)
	}

	kind, _, _ := strings.Cut(database(b), ":")
	for name, key := range map[string]crypto.Signer{"P-256": classical, "ML-DSA-65": postQuantum} {
		b.Run(kind+"/"+name, func(b *testing.B) {
			template := &x509.Certificate{
				SerialNumber: big.NewInt(1), NotAfter: benchNow, DNSNames: []string{"www.corp.example", "corp.example"},
				KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
				CRLDistributionPoints: []string{"http://ca.corp.example/crl"}, IssuingCertificateURL: []string{"http://ca.corp.example/ca"},
			}

			der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
			if err != nil {
				b.Fatal(err)
			}

			s := storeWithValid(b, n, der)
			used := cpuTime()
			for b.Loop() {
				service := &algorithms.Service{
					Certificates: s.CA().Valid(), Now: func() time.Time { return benchNow },
					Issuers: func(context.Context) ([]ca.IssuerInfo, error) { return nil, nil },
					Keys:    func(context.Context) ([]keys.Key, error) { return nil, nil },
				}

				var r *algorithms.Report
				for err = algorithms.ErrCounting; errors.Is(err, algorithms.ErrCounting); {
					r, err = service.Report(b.Context(), admin.Principal{Kind: admin.ByAdminToken})
				}
				if err != nil || r.Certificates != n {
					b.Fatalf("Report = %+v, %v; want %d certificates", r, err, n)
				}
			}

			b.ReportMetric((cpuTime()-used).Seconds()/float64(b.N), "cpu-s/op")
		})
	}
}

package adopt_test

import (
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/entryforms"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/tier"
)

// adoptable returns an issuer for the spare key, below a new root.
func adoptable(t *testing.T, h *catest.CA) adopt.Issuer {
	request := must(x509.ParseCertificateRequest(must(h.Authority.CreateCSR(t.Context(), "spare", nil, "test"))))
	root := csrtest.NewExternalCA(h.Now())
	der := root.Sign(request, func(*x509.Certificate) {})
	return adopt.Issuer{Name: "outer", KeyName: "spare", DER: der, Above: [][]byte{root.Cert.Raw}}
}

func TestAdoptionReportsEachFault(t *testing.T) {
	tier.WithoutRace(t)
	h := catest.New(t)
	ctx := inject.Ledger(t.Context())

	for _, isDryRun := range []bool{true, false} {
		var result adopt.ImportResult
		err := inject.EachFault(t, "ImportCertificates", func() (err error) {
			result, err = h.Adoptions.ImportCertificates(ctx, adopt.ImportRequest{
				Issuer: inject.Name("spare"), Requester: "test", Evidence: [32]byte{1}, DryRun: isDryRun,
				Certificates: []ca.ForeignCertificate{{Serial: []byte{1}, NotAfter: h.Now(), Revoked: &ca.Revocation{At: h.Now()}}},
			})
			return err
		})
		expect.ErrorIs(t, "ImportCertificates", err, nil)
		expect.Equal(t, "the result", result, adopt.ImportResult{Kept: 1, Revoked: 1})
	}

	for _, renews := range []bool{false, true} {
		good := adoptable(t, h)
		good.Renews = renews
		act := must(good.Act())

		// Loading is retried in the background.
		err := inject.EachFault(t, "Adopt", func() error {
			in := good
			in.KeyName, in.DER, in.Above = inject.Name(in.KeyName), inject.DER(in.DER), [][]byte{inject.DER(in.Above[0])}
			return h.Adoptions.Adopt(ctx, must(admin.Genesis(audit.Head{}, []string{inject.Input(act, "something else")})), in)
		}, "(*Registry).Load")
		expect.ErrorIs(t, "Adopt", err, nil)
	}

	entryforms.Expect(t, h.DB)
}

func TestRestorationReportsEachFault(t *testing.T) {
	tier.WithoutRace(t)
	h := catest.New(t)
	ctx := inject.Ledger(t.Context())
	from := adopt.Predecessor{Origin: "lost.example", Manifest: [32]byte{1}, Grant: [32]byte{2}}

	// An issuer can be restored only once, so each run has its own.
	var carried uint64
	err := inject.EachFault(t, "RestoreIssuers", func() (err error) {
		root, name := csrtest.NewExternalCA(h.Now()), rand.Text()
		crl := must(x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
			Number: big.NewInt(7), ThisUpdate: h.Now(), NextUpdate: h.Now().Add(time.Hour),
			RevokedCertificateEntries: []x509.RevocationListEntry{
				{SerialNumber: big.NewInt(1), RevocationTime: h.Now(), ReasonCode: int(ca.KeyCompromise)},
				{SerialNumber: big.NewInt(2), RevocationTime: h.Now(), ReasonCode: int(ca.CertificateHold)},
			},
		}, root.Cert, root.Key))

		carried, err = adopt.RestoreIssuers(ctx, h.Ledger, from, []adopt.RestoredIssuer{{
			Name: name, KeyName: name, Parent: inject.Name(name), DER: inject.DER(root.Cert.Raw),
			CRL: inject.DER(crl), CRLNumber: inject.Input[uint64](7, 6),
		}})
		return err
	})
	expect.ErrorIs(t, "RestoreIssuers", err, nil)
	expect.Equal(t, "the revocations carried over", carried, 2)

	err = inject.EachFault(t, "CarryBlocked", func() error {
		return adopt.CarryBlocked(ctx, h.Ledger, from, []ca.BlockedKey{{SPKI: [32]byte{3}, Reason: "keyCompromise", At: h.Now()}})
	})
	expect.ErrorIs(t, "CarryBlocked", err, nil)

	entryforms.Expect(t, h.DB)
}

func TestAdoptionLimits(t *testing.T) {
	h := catest.Shared(t)
	good := adoptable(t, h)
	check := func(change func(*adopt.Issuer)) error {
		in := good
		change(&in)
		_, err := h.Adoptions.Adoptable(t.Context(), in)
		return err
	}
	checkURL := func(path string) error {
		return check(func(in *adopt.Issuer) { in.Points = []string{"http://a/" + path} })
	}

	expect.Boundary(t, "the CRL number", 1<<62-1, 1<<62, func(n uint64) error {
		return check(func(in *adopt.Issuer) { in.CRLNumber = n })
	})
	expect.Boundary(t, "the last character for a URL", "~", "\x7f", checkURL)
	expect.Boundary(t, "the length of a URL", 500, 501, func(n int) error { return checkURL(strings.Repeat("a", n-len("http://a/"))) })

	checkImport := func(serialLength int, notAfter int64) error {
		c := ca.ForeignCertificate{Serial: []byte(strings.Repeat("a", serialLength)), NotAfter: time.Unix(notAfter, 0)}
		request := adopt.ImportRequest{Issuer: "spare", DryRun: true, Certificates: []ca.ForeignCertificate{c}}
		if refused := must(h.Adoptions.ImportCertificates(t.Context(), request)).Refused; len(refused) > 0 {
			return refused[0].Why
		}
		return nil
	}
	expect.Boundary(t, "the length of a serial", 20, 21, func(n int) error { return checkImport(n, 1) })
	expect.Boundary(t, "the expiry", 1, 0, func(notAfter int64) error { return checkImport(1, notAfter) })
}

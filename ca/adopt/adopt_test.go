package adopt_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/lostissuer"
	"chancery/dbstore/certificates"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// An issuer's key asks another CA for exactly its own name; what comes back is adopted only if it is
// for that key, leads to a root, and brings all that was revoked.
func TestAdoptable(t *testing.T) {
	h := catest.Shared(t)
	ctx := t.Context()
	der, err := h.Authority.CreateCSR(ctx, "spare", nil, "test")
	if err != nil {
		t.Fatal(err)
	}

	r := must(x509.ParseCertificateRequest(der))
	if err := r.CheckSignature(); err != nil {
		t.Errorf("the request's signature: %v", err)
	}
	expect.Equal(t, "the request's common name", r.Subject.CommonName, "Spare")
	expect.Equal(t, "the number of its extensions", len(r.Extensions), 0)

	root, other := csrtest.NewExternalCA(h.Now()), csrtest.NewExternalCA(h.Now())
	as := func(*x509.Certificate) {}
	good := adopt.Issuer{Name: "taken-over", KeyName: "spare", DER: root.Sign(r, as), Above: [][]byte{root.Cert.Raw}}
	if _, err := h.Adoptions.Adoptable(ctx, good); err != nil {
		t.Fatal(err)
	}

	for what, change := range map[string]func(s *adopt.Issuer){
		"a name that is taken": func(s *adopt.Issuer) { s.Name = "issuing" },
		"a name with a slash":  func(s *adopt.Issuer) { s.Name = "../x" },
		"no certificate":       func(s *adopt.Issuer) { s.DER = []byte{0x30} },
		"another key":          func(s *adopt.Issuer) { s.KeyName = "odd" },
		"no CA":                func(s *adopt.Issuer) { s.DER = root.Sign(r, func(c *x509.Certificate) { c.IsCA = false }) },
		"another name": func(s *adopt.Issuer) {
			s.DER = root.Sign(r, func(c *x509.Certificate) { c.RawSubject, c.Subject = nil, pkix.Name{CommonName: "Else"} })
		},
		"one that has ended": func(s *adopt.Issuer) {
			s.DER = root.Sign(r, func(c *x509.Certificate) { c.NotAfter = h.Now().Add(-time.Minute) })
		},
		"no root":                      func(s *adopt.Issuer) { s.Above = nil },
		"another root of that name":    func(s *adopt.Issuer) { s.Above = [][]byte{other.Cert.Raw} },
		"revocations that are missing": func(s *adopt.Issuer) { s.Revoked = 9 },
		"a CRL of tomorrow":            func(s *adopt.Issuer) { s.CRLThis = h.Now().AddDate(0, 0, 1) },
		"a URL with a blank":           func(s *adopt.Issuer) { s.Points = []string{"http://a/b c"} },
		"a CRL number without more":    func(s *adopt.Issuer) { s.CRLNumber = 1 << 62 },
	} {
		s := good
		change(&s)
		h.Refuses(t, what, func() error {
			_, err := h.Adoptions.Adoptable(context.Background(), s)
			return err
		}, refusal.BadProfile)
	}

	// Only its own key may have the name of a CA that was not restored.
	for _, lost := range [][]byte{good.DER, other.Cert.Raw} {
		cfg := h.Config("issuing", h.Now, h.DB.CA())
		cfg.Keyless = must(lostissuer.Load([]lostissuer.Record{{Name: good.Name, Certificate: lost}}))
		_, err := adopt.New(h.Authority.Registry, cfg).Adoptable(ctx, good)
		if refusal.Is(err, refusal.BadProfile) == slices.Equal(lost, good.DER) {
			t.Errorf("under the name of a lost CA: %v", err)
		}
	}

	h.Untouched(t, func() {
		if err := h.Adoptions.Adopt(ctx, nil, good); !errors.Is(err, quorum.ErrNotGranted) {
			t.Errorf("without officers: %v", err)
		}
	})

	h.Refuses(t, "a request by a key that is no issuer's", func() error {
		_, err := h.Authority.CreateCSR(context.Background(), "nobody", nil, "test")
		return asRefusal(err)
	}, refusal.NotFound)
}

// adopted is a database that has an issuer whose certificate another CA has signed.
type adopted struct {
	*certificates.Reader
	is ca.IssuerRecord
}

func (s adopted) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	all, err := s.Reader.Issuers(ctx)
	return append(all, s.is), err
}

// The next certificate of such an issuer is for the same key and names it the same; the previous chain is published until it
// expires.
func TestRenewable(t *testing.T) {
	h := catest.Shared(t)
	r := must(x509.ParseCertificateRequest(must(h.Authority.CreateCSR(t.Context(), "spare", nil, "test"))))
	first, next := csrtest.NewExternalCA(h.Now()), csrtest.NewExternalCA(h.Now())
	as := func(*x509.Certificate) {}
	was := first.Sign(r, as)
	rec := ca.IssuerRecord{
		SPKI: sha256.Sum256(r.RawSubjectPublicKeyInfo), Name: "outer", KeyName: "spare", Parent: "outer", DER: was,
		Adoption: &ca.Adoption{Above: [][]byte{first.Cert.Raw}},
	}
	_, adoptions := node(t, h, "issuing", adopted{h.DB.CA(), rec})
	good := adopt.Issuer{Name: "outer", KeyName: "spare", DER: next.Sign(r, as), Above: [][]byte{next.Cert.Raw}, Renews: true}
	if _, err := adoptions.Adoptable(t.Context(), good); err != nil {
		t.Fatal(err)
	}
	if act, err := good.Act(); err != nil || !strings.HasPrefix(act, "renew-issuer outer ") {
		t.Errorf("Act = %q, %v; want renew-issuer outer", act, err)
	}

	for what, tc := range map[string]struct {
		change func(*adopt.Issuer)
		reason string
	}{
		"as a new one":         {func(s *adopt.Issuer) { s.Renews = false }, "issuer outer exists"},
		"the same certificate": {func(s *adopt.Issuer) { s.DER, s.Above = was, rec.Adoption.Above }, "already has it"},
		"another key identifier": {func(s *adopt.Issuer) {
			s.DER = next.Sign(r, func(c *x509.Certificate) { c.SubjectKeyId = []byte{9} })
		}, "its subject key identifier is 09"},
		"no root":             {func(s *adopt.Issuer) { s.Above = nil }, "does not end with a root"},
		"the key of another":  {func(s *adopt.Issuer) { s.KeyName = "issuing" }, "for a key other than issuing"},
		"a local issuer":      {func(s *adopt.Issuer) { s.Name = "issuing" }, "issuer issuing signs with key"},
		"a CRL number":        {func(s *adopt.Issuer) { s.CRLNumber = 7 }, "do not supply a CRL"},
		"an issuer of nobody": {func(s *adopt.Issuer) { s.Name = "none" }, `there is no issuer "none"`},
	} {
		t.Run(what, func(t *testing.T) {
			s := good
			tc.change(&s)
			_, err := adoptions.Adoptable(t.Context(), s)
			if refusal.As(err) == nil {
				t.Fatalf("Adoptable = %v, want a refusal", err)
			}
			expect.Error(t, "Adoptable", err, tc.reason)
		})
	}

	rec.DER, rec.Adoption = good.DER, &ca.Adoption{Above: good.Above}
	rec.Cross = []ca.CrossCertificate{{DER: was, Above: [][]byte{first.Cert.Raw}}}
	now := h.Now()
	a := h.Another(t, "issuing", func() time.Time { return now }, adopted{h.DB.CA(), rec})
	for range 2 {
		chains, err := a.Registry.Chains("outer")
		ended := now.After(first.Cert.NotAfter)
		if err != nil || len(chains) != map[bool]int{false: 2, true: 1}[ended] || string(chains[0][0]) != string(good.DER) ||
			!ended && string(chains[1][0]) != string(was) {
			t.Errorf("ended %v: %d chains, %v", ended, len(chains), err)
		}

		roots := a.Registry.Roots()
		if there := slices.ContainsFunc(roots, func(der []byte) bool { return string(der) == string(first.Cert.Raw) }); there == ended {
			t.Errorf("ended %v: the previous root is published: %v", ended, there)
		}
		now = first.Cert.NotAfter.Add(time.Second)
	}
}

// asRefusal treats a missing key as a refusal, as the edge does.
func asRefusal(err error) error {
	var r *refusal.Error
	if err != nil && !errors.As(err, &r) {
		return &refusal.Error{Code: refusal.NotFound, Field: "key", Detail: "there is no such key"}
	}
	return err
}

func (k keptCA) Foreign(_ context.Context, _ [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	return &ca.StoredCertificate{Serial: serial, NotAfter: k.cert.NotAfter, DER: k.cert.Raw}, nil
}

// An issuer is in service as soon as its adoption is recorded, and so is its next certificate, beside the previous one.
func TestAdoptAndRenew(t *testing.T) {
	tier.Real(t)

	h := catest.New(t)
	r := must(x509.ParseCertificateRequest(must(h.Authority.CreateCSR(t.Context(), "spare", nil, "test"))))
	var want [][]byte // its certificates, newest first
	for _, renews := range []bool{false, true} {
		root := csrtest.NewExternalCA(h.Now())
		in := adopt.Issuer{
			Name: "outer", KeyName: "spare", DER: root.Sign(r, func(*x509.Certificate) {}), Above: [][]byte{root.Cert.Raw}, Renews: renews,
		}
		if err := h.Adoptions.Adopt(t.Context(), must(admin.Genesis(audit.Head{}, []string{must(in.Act())})), in); err != nil {
			t.Fatal(err)
		}

		want = slices.Insert(want, 0, in.DER)
		chains := must(h.Authority.Registry.Chains("outer"))
		if !slices.EqualFunc(chains, want, func(chain [][]byte, der []byte) bool { return bytes.Equal(chain[0], der) }) {
			t.Errorf("renews %v: %d chains that do not begin with its %d certificates", renews, len(chains), len(want))
		}
		if !slices.ContainsFunc(h.Authority.Registry.Roots(), func(der []byte) bool { return bytes.Equal(der, root.Cert.Raw) }) {
			t.Errorf("renews %v: its root is not published", renews)
		}
	}

	h.FreshCRLs(t, h.Authority)
	crl := must(x509.ParseRevocationList(must(h.Authority.Publisher.CRL(t.Context(), "outer", 0, false)).DER))
	if lasts := crl.NextUpdate.Sub(crl.ThisUpdate); lasts > 25*time.Hour {
		t.Errorf("its CRL lasts %v, as if it were a root", lasts)
	}
}

// 0.2.0 recorded an issuer with name constraints that it could not apply, and then did not start.
func TestConstraintsThatCannotBeApplied(t *testing.T) {
	h := catest.Shared(t)
	r := must(x509.ParseCertificateRequest(must(h.Authority.CreateCSR(t.Context(), "spare", nil, "test"))))
	root := csrtest.NewExternalCA(h.Now())
	// permittedSubtrees with the directoryName O=C and the maximum 1, which must be absent (RFC 5280 §4.2.1.10)
	directory := pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 30}, Critical: true,
		Value: must(hex.DecodeString("3017a0153013a40e300c310a3008060355040a0c0143810101"))}
	bound := root.Sign(r, func(c *x509.Certificate) { c.ExtraExtensions = []pkix.Extension{directory} })
	in := adopt.Issuer{Name: "outer", KeyName: "spare", DER: bound, Above: [][]byte{root.Cert.Raw}}
	_, err := h.Adoptions.Adoptable(t.Context(), in)
	expect.Error(t, "Adoptable, before the vote", err, "minimum or maximum")

	rec := ca.IssuerRecord{
		SPKI: sha256.Sum256(r.RawSubjectPublicKeyInfo), Name: "outer", KeyName: "spare", Parent: "outer", DER: bound,
		Adoption: &ca.Adoption{Above: in.Above},
	}
	a, adoptions := node(t, h, "issuing", adopted{h.DB.CA(), rec})
	h.Issue(t, a, csrtest.Good())
	h.Refuses(t, "a certificate under constraints that are not applied", func() error {
		_, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", Issuer: "outer", CSR: csrtest.Good()})
		return err
	}, refusal.IssuerUnavailable)
	in.DER = root.Sign(r, func(*x509.Certificate) {})
	in.Renews = true
	if _, err := adoptions.Adoptable(t.Context(), in); err != nil {
		t.Errorf("the way out, another certificate: %v", err)
	}
}

package ca_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/internal/refusal"
)

// outer is an external CA that signs certificates for issuers of ours.
type outer struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

func newOuter(now time.Time) outer {
	k := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Outer Root"}, NotBefore: now.Add(-time.Hour),
		NotAfter: now.AddDate(9, 0, 0), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	return outer{k, must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, tmpl, tmpl, k.Public(), k))))}
}

// sign answers a request as such a CA does.
func (o outer) sign(r *x509.CertificateRequest, change func(*x509.Certificate)) []byte {
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(2), RawSubject: r.RawSubject, NotBefore: o.cert.NotBefore, NotAfter: o.cert.NotAfter, IsCA: true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign, SubjectKeyId: []byte{1, 2, 3},
	}
	change(tmpl)
	return must(x509.CreateCertificate(rand.Reader, tmpl, o.cert, r.PublicKey, o.key))
}

// An issuer's key asks another CA for exactly its own name; what comes back is adopted only if it is
// for that key, leads to a root, and brings all that was revoked.
func TestAdoptable(t *testing.T) {
	h := home(t)
	ctx := t.Context()
	der, err := h.authority.AskFor(ctx, "spare", nil, "test")
	if err != nil {
		t.Fatal(err)
	}
	r := must(x509.ParseCertificateRequest(der))
	if err := r.CheckSignature(); err != nil || r.Subject.CommonName != "Spare" || len(r.Extensions) > 0 {
		t.Errorf("%v %v", r.Subject, err)
	}
	root, other := newOuter(h.now()), newOuter(h.now())
	as := func(*x509.Certificate) {}
	good := ca.AdoptedIssuer{Name: "taken-over", KeyName: "spare", DER: root.sign(r, as), Above: [][]byte{root.cert.Raw}}
	if _, err := h.authority.Registry.Adoptable(ctx, good); err != nil {
		t.Fatal(err)
	}
	for what, change := range map[string]func(s *ca.AdoptedIssuer){
		"a name that is taken": func(s *ca.AdoptedIssuer) { s.Name = "issuing" },
		"a name with a slash":  func(s *ca.AdoptedIssuer) { s.Name = "../x" },
		"no certificate":       func(s *ca.AdoptedIssuer) { s.DER = []byte{0x30} },
		"another key":          func(s *ca.AdoptedIssuer) { s.KeyName = "odd" },
		"no CA":                func(s *ca.AdoptedIssuer) { s.DER = root.sign(r, func(c *x509.Certificate) { c.IsCA = false }) },
		"another name": func(s *ca.AdoptedIssuer) {
			s.DER = root.sign(r, func(c *x509.Certificate) { c.RawSubject, c.Subject = nil, pkix.Name{CommonName: "Else"} })
		},
		"one that has ended": func(s *ca.AdoptedIssuer) {
			s.DER = root.sign(r, func(c *x509.Certificate) { c.NotAfter = h.now().Add(-time.Minute) })
		},
		"no root":                      func(s *ca.AdoptedIssuer) { s.Above = nil },
		"another root of that name":    func(s *ca.AdoptedIssuer) { s.Above = [][]byte{other.cert.Raw} },
		"revocations that are missing": func(s *ca.AdoptedIssuer) { s.Revoked = 9 },
		"a CRL of tomorrow":            func(s *ca.AdoptedIssuer) { s.CRLThis = h.now().AddDate(0, 0, 1) },
		"a URL with a blank":           func(s *ca.AdoptedIssuer) { s.Points = []string{"http://a/b c"} },
		"a CRL number without more":    func(s *ca.AdoptedIssuer) { s.CRLNumber = 1 << 62 },
	} {
		s := good
		change(&s)
		h.refuses(t, what, func() error {
			_, err := h.authority.Registry.Adoptable(context.Background(), s)
			return err
		}, refusal.BadProfile)
	}
	h.untouched(t, func() {
		if err := h.authority.Registry.Adopt(ctx, nil, good); !errors.Is(err, admin.ErrNotGranted) {
			t.Errorf("without officers: %v", err)
		}
	})
	h.refuses(t, "a request by a key that is no issuer's", func() error {
		_, err := h.authority.AskFor(context.Background(), "nobody", nil, "test")
		return asRefusal(err)
	}, refusal.NotFound)
}

// adopted is a database that has an issuer whose certificate another CA has signed.
type adopted struct {
	*dbstore.CAReader
	is ca.IssuerRecord
}

func (s adopted) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	all, err := s.CAReader.Issuers(ctx)
	return append(all, s.is), err
}

// The next certificate of such an issuer is for the same key and names it the same; the previous chain is published until it
// expires.
func TestRenewable(t *testing.T) {
	h := home(t)
	r := must(x509.ParseCertificateRequest(must(h.authority.AskFor(t.Context(), "spare", nil, "test"))))
	first, next := newOuter(h.now()), newOuter(h.now())
	as := func(*x509.Certificate) {}
	was := first.sign(r, as)
	rec := ca.IssuerRecord{
		SPKI: sha256.Sum256(r.RawSubjectPublicKeyInfo), Name: "outer", KeyName: "spare", Parent: "outer", DER: was,
		Adoption: &ca.Adoption{Above: [][]byte{first.cert.Raw}},
	}
	a := h.another(t, "issuing", h.now, adopted{h.db.CA(), rec})
	good := ca.AdoptedIssuer{Name: "outer", KeyName: "spare", DER: next.sign(r, as), Above: [][]byte{next.cert.Raw}, Renews: true}
	if _, err := a.Registry.Adoptable(t.Context(), good); err != nil {
		t.Fatal(err)
	}
	if act, err := good.Act(); err != nil || !strings.HasPrefix(act, "renew-issuer outer ") {
		t.Errorf("%q %v", act, err)
	}
	for what, change := range map[string]func(s *ca.AdoptedIssuer){
		"as a new one":         func(s *ca.AdoptedIssuer) { s.Renews = false },
		"the same certificate": func(s *ca.AdoptedIssuer) { s.DER, s.Above = was, rec.Adoption.Above },
		"another key identifier": func(s *ca.AdoptedIssuer) {
			s.DER = next.sign(r, func(c *x509.Certificate) { c.SubjectKeyId = []byte{9} })
		},
		"no root":             func(s *ca.AdoptedIssuer) { s.Above = nil },
		"the key of another":  func(s *ca.AdoptedIssuer) { s.KeyName = "issuing" },
		"a local issuer":      func(s *ca.AdoptedIssuer) { s.Name = "issuing" },
		"a CRL number":        func(s *ca.AdoptedIssuer) { s.CRLNumber = 7 },
		"an issuer of nobody": func(s *ca.AdoptedIssuer) { s.Name = "none" },
	} {
		s := good
		change(&s)
		_, err := a.Registry.Adoptable(t.Context(), s)
		var denial *refusal.Error
		if !errors.As(err, &denial) {
			t.Errorf("%s: %v", what, err)
		}
	}

	rec.DER, rec.Adoption = good.DER, &ca.Adoption{Above: good.Above}
	rec.Cross = []ca.CrossCertificate{{DER: was, Above: [][]byte{first.cert.Raw}}}
	now := h.now()
	a = h.another(t, "issuing", func() time.Time { return now }, adopted{h.db.CA(), rec})
	for range 2 {
		chains, err := a.Registry.Chains("outer")
		ended := now.After(first.cert.NotAfter)
		if err != nil || len(chains) != map[bool]int{false: 2, true: 1}[ended] || string(chains[0][0]) != string(good.DER) ||
			!ended && string(chains[1][0]) != string(was) {
			t.Errorf("ended %v: %d chains, %v", ended, len(chains), err)
		}
		roots := a.Registry.Roots()
		if there := slices.ContainsFunc(roots, func(der []byte) bool { return string(der) == string(first.cert.Raw) }); there == ended {
			t.Errorf("ended %v: the previous root is published: %v", ended, there)
		}
		now = first.cert.NotAfter.Add(time.Second)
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

// What another CA issued is accepted on its signature or on the importer's word; what was issued here, or by others, is not.
func TestForeign(t *testing.T) {
	h := home(t)
	c := h.issue(t, h.authority, good())
	end := h.now().AddDate(1, 0, 0).Truncate(time.Second)
	revoked := &ca.Revocation{Reason: 10, At: h.now().Add(-time.Hour).Truncate(time.Second)}
	root := newOuter(h.now())
	res, err := h.authority.Revoker.Foreign(t.Context(),
		ca.ForeignRequest{Issuer: "spare", Requester: "test", Evidence: [32]byte{1}, Certificates: []ca.ForeignCertificate{
			{Serial: []byte{0x71}, NotAfter: end, Revoked: revoked},
			{Serial: []byte{0x72}},
			{Serial: []byte{0, 1}, NotAfter: end},
			{DER: root.cert.Raw},
			{DER: []byte{1}},
			{Serial: []byte{0x73}, NotAfter: end, Revoked: &ca.Revocation{At: h.now().Add(time.Hour)}},
			{Serial: []byte{0x74}, NotAfter: end, Revoked: &ca.Revocation{At: time.Unix(1, 0)}}, // no CRL could be made any more
		}})
	if err != nil || res.Kept != 1 || res.Revoked != 1 || len(res.Refused) != 6 {
		t.Errorf("%+v %v", res, err)
	}
	res, err = h.authority.Revoker.Foreign(t.Context(), ca.ForeignRequest{
		Issuer: "spare", Requester: "test", Evidence: [32]byte{1},
		Certificates: []ca.ForeignCertificate{{Serial: []byte{0x71}, Revoked: revoked}},
	})
	if err != nil || res.Already != 1 || res.Revoked != 0 {
		t.Errorf("again: %+v %v", res, err)
	}
	serial := unhex(t, c.Serial)
	h.untouched(t, func() {
		res, err = h.authority.Revoker.Foreign(t.Context(), ca.ForeignRequest{
			Issuer: "issuing", Requester: "test",
			Certificates: []ca.ForeignCertificate{{Serial: serial, NotAfter: end, Revoked: revoked}, {DER: c.DER}},
		})
		if err != nil || len(res.Refused) != 2 {
			t.Errorf("what was issued here: %+v %v", res, err)
		}
	})
	h.refuses(t, "no issuer", func() error {
		_, err := h.authority.Revoker.Foreign(context.Background(), ca.ForeignRequest{Issuer: "nobody"})
		return err
	}, refusal.NotFound)
	h.verify(t)
}

// Someone who may revoke certificates but is not an officer cannot revoke a CA by its serial alone, or put unissued serials
// on the CRL of an issuer that was created here.
func TestAttackForeignRevokesCA(t *testing.T) {
	h := home(t)
	issuing := must(x509.ParseCertificate(must(h.authority.Registry.IssuerCertificate("issuing"))))
	end, revoked := issuing.NotAfter, &ca.Revocation{Reason: ca.CessationOfOperation, At: h.now().Add(-time.Minute).Truncate(time.Second)}
	restored := h.another(t, "issuing", h.now, forgetful{h.db.CA()})
	bring := func(what string, c ca.ForeignCertificate) {
		t.Helper()
		h.untouched(t, func() {
			res, err := restored.Revoker.Foreign(t.Context(),
				ca.ForeignRequest{Issuer: "root", Requester: "test", DryRun: true, Certificates: []ca.ForeignCertificate{c}})
			if err != nil || len(res.Refused) != 1 {
				t.Errorf("ATTACK WORKED: %s: %+v %v", what, res, err)
			}
		})
	}
	bring("a serial of nobody", ca.ForeignCertificate{Serial: []byte{0x66}, NotAfter: end, Revoked: revoked})
	restored.CameFromElsewhere("root")
	bring("the serial of an issuer", ca.ForeignCertificate{Serial: issuing.SerialNumber.Bytes(), NotAfter: end, Revoked: revoked})
	bring("the certificate of an issuer", ca.ForeignCertificate{DER: issuing.Raw, Revoked: revoked})
	restored = h.another(t, "issuing", h.now, keptCA{forgetful{h.db.CA()}, issuing})
	restored.CameFromElsewhere("root")
	bring("the serial of a CA whose certificate was brought before", ca.ForeignCertificate{Serial: []byte{0x67}, Revoked: revoked})
}

// An importer states when certificates expire, but cannot take a revocation off the CRL that way.
func TestAttackForeignEndsEarly(t *testing.T) {
	h := home(t)
	h.odd(t)
	a := h.another(t, "odd", h.now, h.db.CA())
	a.CameFromElsewhere("odd")
	bring := func(serial byte, end time.Duration) ca.ForeignResult {
		t.Helper()
		v := &ca.Revocation{Reason: ca.KeyCompromise, At: h.now().Add(-time.Hour).Truncate(time.Second)}
		res, err := a.Revoker.Foreign(t.Context(), ca.ForeignRequest{
			Issuer: "odd", Requester: "test", Evidence: [32]byte{1}, Certificates: []ca.ForeignCertificate{
				{Serial: []byte{serial}, NotAfter: h.now().Add(end).Truncate(time.Second), Revoked: v},
			},
		})
		if err != nil || len(res.Refused) > 0 {
			t.Fatalf("%+v %v", res, err)
		}
		return res
	}
	if res := bring(0x81, -time.Hour); res.Revoked != 1 {
		t.Error("ATTACK WORKED: a wrong date leaves a revocation out")
	}
	bring(0x81, time.Hour)
	bring(0x82, time.Minute)
	for serial := range byte(2) { // an entry stays for one CRL after expiry
		h.pass(2 * time.Minute)
		h.freshBy(t, a)
		bring(0x90+serial, time.Hour)
	}
	h.freshBy(t, a)
	listed := map[string]bool{}
	for _, e := range must(x509.ParseRevocationList(must(a.Publisher.CRL(t.Context(), "odd", 0, false)).DER)).RevokedCertificateEntries {
		listed[e.SerialNumber.Text(16)] = true
	}
	if !listed["81"] || !listed["82"] {
		t.Errorf("ATTACK WORKED: the CRL has only %v", listed)
	}
	h.verify(t)
}

// keptCA is a database that has the certificate of a CA as that of another CA, under serial 67.
type keptCA struct {
	forgetful
	cert *x509.Certificate
}

func (k keptCA) Foreign(_ context.Context, _ [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	return &ca.StoredCertificate{PutCertificate: ca.PutCertificate{Serial: serial, NotAfter: k.cert.NotAfter, DER: k.cert.Raw}}, nil
}

// A profile in the shadow of another CA says what it would refuse and what it would do differently.
func TestShadow(t *testing.T) {
	h := home(t)
	c := h.issue(t, h.authority, good())
	if s, err := h.authority.Shadow(t.Context(), "tls-server", nil, "", c.DER); err != nil || s.Refused != nil || len(s.Differs) > 0 {
		t.Errorf("its own certificate: %+v %v", s, err)
	}
	root := newOuter(h.now())
	issue := func(change func(*x509.Certificate)) []byte {
		tmpl := &x509.Certificate{
			SerialNumber: big.NewInt(3), DNSNames: []string{"a.example.org"}, NotBefore: h.now(), NotAfter: h.now().AddDate(1, 0, 0),
			KeyUsage: x509.KeyUsageDigitalSignature,
		}
		change(tmpl)
		return must(x509.CreateCertificate(rand.Reader, tmpl, root.cert, ecKey().Public(), root.key))
	}
	s, err := h.authority.Shadow(t.Context(), "tls-server", nil, "", issue(func(*x509.Certificate) {}))
	var members []string
	for _, d := range s.Differs {
		members = append(members, d.Member)
	}
	if err != nil || s.Refused != nil || !strings.Contains(strings.Join(members, " "), "validity ext_key_usage") {
		t.Errorf("%+v %v", s, err)
	}
	for what, change := range map[string]func(*x509.Certificate){
		"a name that is none": func(c *x509.Certificate) { c.DNSNames = []string{"a_b.example.org"} },
		"a CA":                func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true },
	} {
		if s, err := h.authority.Shadow(t.Context(), "tls-server", nil, "", issue(change)); err != nil || s.Refused == nil {
			t.Errorf("%s: %+v %v", what, s, err)
		}
	}
	h.refuses(t, "no profile", func() error {
		_, err := h.authority.Shadow(context.Background(), "none", nil, "", c.DER)
		return err
	}, refusal.BadProfile)
}

package ca_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/dbstore/certificates"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func (h *fixture) asks(r ca.Request) func() error {
	r.Requester = "test"
	return func() error { _, err := h.Authority.Prepare(context.Background(), r); return err }
}

// One person with a role that issues must not be able to have a root sign (P7).
//
// Threat (certificates): Profile used to reach a root or another issuer. Defence: the role must cover the actual issuer. See also
// TestIssuerOfProfileNeedsRole.
func TestRootSignsNoRequests(t *testing.T) {
	h := home(t)
	ask := h.asks(ca.Request{Profile: "tls-server", Issuer: "root", CSR: csrtest.Good("a.lab")})
	h.Refuses(t, "a root asked for by name", ask, refusal.BadProfile)
	defer hooks(h.Authority).SwapProfile("tls-server", func(p *certprofile.Spec) { p.Issuers = []string{"root"} })()
	if err := ask(); err != nil {
		t.Errorf("a root that officers chose: %v", err)
	}
}

// Names that replace the CSR's each appear once, and the CN is one of them.
func TestNamesInstead(t *testing.T) {
	h := home(t)
	defer hooks(h.Authority).SwapProfile("tls-client", func(p *certprofile.Spec) {
		p.Subject = certprofile.SubjectSpec{Take: []string{"CN"}}
	})()

	name := san.Name{Kind: san.DNS, Value: "b.lab"}
	r := ca.Request{Profile: "tls-client",
		CSR: csrtest.Good("a.lab"), Names: []san.Name{name, name}, OverrideNames: true, Requester: "test"}
	if c := parseTBS(t, ca.TBSForTest(must(h.Authority.Prepare(t.Context(), r)))); len(c.DNSNames) != 1 || c.DNSNames[0] != "b.lab" {
		t.Errorf("names %v", c.DNSNames)
	}

	r.CSR = csrtest.WithSubject(pkix.Name{CommonName: "admin.lab"}, x509.CertificateRequest{DNSNames: []string{"admin.lab"}})
	h.Refuses(t, "a CN that is no name of it", h.asks(r), refusal.BadCSR)

	r.CSR = csrtest.WithSubject(pkix.Name{CommonName: "B.lab"}, x509.CertificateRequest{DNSNames: []string{"b.lab"}})
	if c := parseTBS(t, ca.TBSForTest(must(h.Authority.Prepare(t.Context(), r)))); c.Subject.CommonName != "b.lab" {
		t.Errorf("CN %q", c.Subject.CommonName)
	}
}

// What a rule denies is denied however it is written.
func TestDeniedNamesWrittenOtherwise(t *testing.T) {
	h := home(t)
	defer hooks(h.Authority).SwapProfile("tls-client", func(p *certprofile.Spec) {
		p.Names.Deny = []certprofile.NameRule{
			must(certprofile.ParseNameRule("uri:https://lab.internal/admin")), must(certprofile.ParseNameRule("email:root@lab.internal")),
		}
	})()

	for _, u := range []string{
		"https://lab.internal/admin", "https://lab.internal/%61dmin", "https://lab.internal/admin?x", "https://lab.internal//admin",
		"https://lab.internal:443/admin", "https://lab.internal:/admin", "https://lab.internal/x%2fy",
	} {
		h.Refuses(t, u, h.asks(ca.Request{Profile: "tls-client", CSR: csrtest.Asking([]csrtest.GeneralName{{Tag: 6, Value: u}}).DER()}),
			refusal.BadName, refusal.BadCSR)
	}

	h.Refuses(t, "mail", h.asks(ca.Request{Profile: "tls-client",
		CSR: csrtest.Asking([]csrtest.GeneralName{{Tag: 1, Value: "Root@lab.internal"}}).DER()}), refusal.BadName)

	for _, u := range []string{"https://lab.internal/administration", "https://lab.internal:8443/a%2Fb?c=%20"} {
		if err := h.asks(ca.Request{Profile: "tls-client",
			CSR: csrtest.Asking([]csrtest.GeneralName{{Tag: 6, Value: u}}).DER()})(); err != nil {
			t.Errorf("a request for %s: %v", u, err)
		}
	}
}

// What a template cannot handle is the requester's mistake, not the server's.
func TestTemplateRefuses(t *testing.T) {
	h := home(t)
	defer hooks(h.Authority).SwapProfile("smime", func(p *certprofile.Spec) {
		p.Template = `{{ if eq .Subject.CommonName "root" }}{{ fail "no root" }}{{ end }}{"subject": {"commonName": "{{ ` +
			`.Subject.CommonName }}"}, "extKeyUsage": ["emailProtection"]}`
	})()

	for _, cn := range []string{"a\nb", "root", strings.Repeat("x", 20_000)} {
		h.Refuses(t, "a CN that the template does not take", h.asks(ca.Request{
			Profile: "smime", CSR: csrtest.WithSubject(pkix.Name{CommonName: cn},
				x509.CertificateRequest{EmailAddresses: []string{"a@lab.internal"}}),
		}), refusal.BadCSR)
	}
}

// Renewal cannot change a certificate's subject, names, extensions or lifetime.
//
// Threat (certificates): Renewal adds rights, or uses a revoked issuer. Defence: content copied; issuer checked. See also
// TestNoRenewalByRevokedIssuer.
func TestRenewalSaysNothingNew(t *testing.T) {
	h := home(t)
	id := asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 99999, 9}
	defer hooks(h.Authority).SwapProfile("tls-client", func(p *certprofile.Spec) {
		p.Subject = certprofile.SubjectSpec{Take: []string{"CN"}}
		p.Names.Kinds, p.Names.Min, p.CSRExtensions = []san.Kind{san.Email}, new(int), []string{id.String()}
	})()

	with := func(cn, value string, mail ...string) []byte {
		return csrtest.WithSubject(pkix.Name{CommonName: cn}, x509.CertificateRequest{
			EmailAddresses: mail, ExtraExtensions: []pkix.Extension{{Id: id, Value: append([]byte{12, byte(len(value))}, value...)}},
		})
	}

	end := h.Now().Add(24 * time.Hour).Truncate(time.Second)
	first := must(h.Authority.Prepare(t.Context(),
		ca.Request{Profile: "tls-client", CSR: with("alice", "one"), Requester: "test", NotAfter: end}))
	old := must(x509.ParseCertificate(must(h.Authority.Issue(t.Context(), first, ca.RowChanges{})).DER))
	r := ca.Request{Profile: "tls-client", CSR: with("admin", "two"), Renews: old}
	got := parseTBS(t, ca.TBSForTest(must(h.Authority.Prepare(t.Context(), r))))
	if got.Subject.CommonName != "alice" || got.NotAfter.Sub(got.NotBefore) > old.NotAfter.Sub(old.NotBefore) {
		t.Errorf("renewed: %s, %s long", got.Subject, got.NotAfter.Sub(got.NotBefore))
	}

	for _, e := range got.Extensions {
		if e.Id.Equal(id) && string(e.Value[2:]) != "one" {
			t.Errorf("extension %q", e.Value)
		}
	}

	r.CSR = with("alice", "one", "admin@lab.internal")
	h.Refuses(t, "a name where there was none", h.asks(r), refusal.BadCSR)
}

// Someone who can write to the database cannot get a CA of their own by faking a certificate left pending by a crash (P7).
//
// Threat (certificates): Forged unfinished CA in the database. Defence: must match a generated issuer key.
func TestForgedPendingIssuer(t *testing.T) {
	h := home(t)
	root, spare := must(h.HSM.Key("root")), must(h.HSM.Key("spare"))
	own := must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))
	serial := ca.NewSerial()
	above := must(x509.ParseCertificate(must(h.Authority.Registry.IssuerCertificate("root"))))
	tmpl := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial), RawSubject: spare.Subject(), NotBefore: h.Now(), NotAfter: h.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}

	forged := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, tmpl,
		&x509.Certificate{RawSubject: above.RawSubject, SubjectKeyId: above.SubjectKeyId}, own.Public(), own)))).RawTBSCertificate
	op, err := root.Begin(t.Context(),
		hsmstore.SignRequest{Op: audit.OpCertificate, Message: forged, Issuer: root.SPKIHash(), Serial: serial, Requester: "ceremony",
			RowChanges: []audit.RowChange{ca.ReserveSerial{Issuer: root.SPKIHash(), Serial: serial, NotAfter: tmpl.NotAfter}}})
	if err != nil {
		t.Fatal(err)
	}

	signed := h.Signatures(t)
	h.Authority.Hierarchy.FinishIssuers(t.Context(), []ca.PendingIssuer{
		{Intent: op.Index(), Name: "evil", KeyName: "spare", Parent: "root", Profile: "issuing", Requester: "ceremony", TBS: forged},
	})
	if n := h.Signatures(t) - signed; n != 0 {
		t.Errorf("%d signatures for a key of somebody else", n)
	}

	for _, o := range must(h.Ledger.OpenIntents(t.Context())) {
		if o.Index == op.Index() {
			t.Error("its intent stays open")
		}
	}
}

// parted returns issuer certificates that differ from the database's.
type parted struct {
	*certificates.Reader
	issuers []ca.IssuerRecord
}

func (p parted) Issuers(context.Context) ([]ca.IssuerRecord, error) { return p.issuers, nil }

// The path length of an issuer binds all that are below it, not only the next (RFC 5280 §4.2.1.9).
func TestPathLengthOfIssuerAbove(t *testing.T) {
	h := home(t)
	own := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	certificate := func(name string, pathLen int) ca.IssuerRecord {
		key := must(h.HSM.Key(name))
		tmpl := &x509.Certificate{
			SerialNumber: big.NewInt(7), RawSubject: key.Subject(), NotBefore: h.Now().Add(-time.Hour),
			NotAfter: h.Now().Add(100_000 * time.Hour), IsCA: true, BasicConstraintsValid: true, MaxPathLen: pathLen,
		}
		return ca.IssuerRecord{
			Name: name, KeyName: name, Parent: "root", SPKI: sha256.Sum256(key.SPKI()),
			DER: must(x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), own)),
		}
	}

	a := h.Another(t, "issuing", h.Now, parted{h.DB.CA(), []ca.IssuerRecord{certificate("root", 1), certificate("issuing", -1)}})
	below := catest.SpareSpec
	below.Parent = "issuing"
	r := h.Refuses(t, "a CA too deep", func() error {
		_, err := a.Hierarchy.PrepareIssuer(context.Background(), h.Grant, below)
		return err
	}, refusal.IssuerUnavailable)
	expect.Error(t, "a CA too deep", r, "pathLen")
}

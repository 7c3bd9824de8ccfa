package ca_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"math/big"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/revocation"
	"chancery/dbstore/certificates"
	"chancery/hsmstore"
	"chancery/hsmstore/journal"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// parseTBS reads a TBSCertificate by wrapping it into a certificate with an empty signature.
func parseTBS(t testing.TB, tbs []byte) *x509.Certificate {
	t.Helper()
	alg := csrtest.Unhex(t, "300a06082a8648ce3d040302") // ecdsa-with-SHA256
	var out csrtest.Builder
	csrtest.Seq(&out, func(b *csrtest.Builder) { b.AddBytes(tbs); b.AddBytes(alg); b.AddASN1BitString([]byte{0}) })
	c, err := x509.ParseCertificate(out.BytesOrPanic())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Threat CA-14 (certificates): Sub-CA exceeds its parent. Defence: rejected.
func TestAttack_CA_14_SubCAExceedsParent(t *testing.T) {
	h := home(t)
	issuer := func(g *admin.Grant, spec ca.IssuerSpec) func() error {
		return func() error { _, err := h.Authority.Hierarchy.PrepareIssuer(context.Background(), g, spec); return err }
	}
	change := func(f func(*ca.IssuerSpec)) ca.IssuerSpec { s := catest.SpareSpec; f(&s); return s }
	tooDeep := change(func(s *ca.IssuerSpec) { s.Parent = "issuing" })
	expect.Error(t, "a CA too deep", h.Refuses(t, "below pathLen 0", issuer(h.Grant, tooDeep), refusal.IssuerUnavailable), "pathLen")

	for what, s := range map[string]ca.IssuerSpec{
		"leaf profile":              change(func(s *ca.IssuerSpec) { s.Profile = "tls-server" }),
		"profile root below a root": change(func(s *ca.IssuerSpec) { s.Profile = "root" }),
		"profile issuing on itself": change(func(s *ca.IssuerSpec) { s.Parent = "spare" }),
		"name that exists":          change(func(s *ca.IssuerSpec) { s.Name = "issuing" }),
		"name with a path":          change(func(s *ca.IssuerSpec) { s.Name = "../x" }),
		"no name":                   change(func(s *ca.IssuerSpec) { s.Name = "" }),
		"long name":                 change(func(s *ca.IssuerSpec) { s.Name = strings.Repeat("x", 65) }),
		"key of another issuer":     change(func(s *ca.IssuerSpec) { s.KeyName, s.Subject = "issuing", catest.IssuingSubject }),
		"key of another purpose":    change(func(s *ca.IssuerSpec) { s.KeyName = "checkpoint-m1" }),
		"subject of another key":    change(func(s *ca.IssuerSpec) { s.Subject = catest.RootSubject }),
	} {
		h.Refuses(t, what, issuer(h.Grant, s), refusal.BadProfile)
	}

	h.Refuses(t, "no such parent", issuer(h.Grant, change(func(s *ca.IssuerSpec) { s.Parent = "nobody" })), refusal.NotFound)
	h.Untouched(t, func() {
		for what, g := range map[string]*admin.Grant{"no grant": nil, "empty grant": {}, "other acts": h.Grant} {
			expect.ErrorIs(t, "PrepareIssuer with "+what, issuer(g, catest.SpareSpec)(), quorum.ErrNotGranted)
		}
		keyless := change(func(s *ca.IssuerSpec) { s.KeyName = "nothing" })
		expect.ErrorIs(t, "PrepareIssuer with an unknown key", issuer(h.Grant, keyless)(), hsmstore.ErrNoKey)
	})

	// After 21 years the root of 20 covers no CA.
	late := h.Another(t, "issuing", func() time.Time { return h.Now().AddDate(21, 0, 0) }, h.DB.CA())
	h.Refuses(t, "its issuer has expired", func() error {
		_, err := late.Hierarchy.PrepareIssuer(context.Background(), h.Grant, catest.SpareSpec)
		return err
	}, refusal.IssuerUnavailable)
}

// Threat CA-15 (certificates): Issuer is invalid or expires first. Defence: issuer validity checked.
func TestAttack_CA_15_InvalidIssuer(t *testing.T) {
	h := home(t)
	issuing := must(x509.ParseCertificate(must(h.Authority.Registry.IssuerCertificate("issuing"))))
	for what, now := range map[string]time.Time{
		"ended":      issuing.NotAfter.Add(time.Second),
		"not begun":  issuing.NotBefore.Add(-time.Second),
		"long ended": time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), "long before": time.Date(1950, 1, 1, 0, 0, 0, 0, time.UTC),
	} {
		a := h.Another(t, "issuing", func() time.Time { return now }, h.DB.CA())
		h.Refuses(t, what, func() error {
			_, err := a.Prepare(context.Background(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
			return err
		}, refusal.IssuerUnavailable)
	}
	at := issuing.NotAfter.Add(-90*24*time.Hour + 4*time.Minute)
	a := h.Another(t, "issuing", func() time.Time { return at }, h.DB.CA())
	if _, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()}); err != nil {
		t.Error("the last one that fits:", err)
	}
	h.Refuses(t, "no such issuer", func() error {
		_, err := h.Another(t, "nobody",
			h.Now, h.DB.CA()).Prepare(context.Background(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
		return err
	}, refusal.NotFound)

	// An issuer that is revoked issues nothing any more: not what was prepared before,
	// not on a node that learns of it later, not after a restart.
	odd, other := h.Ensure(t, catest.OddSpec), h.Ensure(t, catest.OddSpec)
	prepared, err := odd.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
	if err != nil {
		if already := new(refusal.Error); errors.As(err, &already) && strings.Contains(already.Detail, "revoked") {
			t.Skip("revoked by an earlier run of this test in the same fixture")
		}
		t.Fatalf("Prepare before the revocation: %v", err)
	}
	serial := hex.EncodeToString(must(x509.ParseCertificate(must(odd.Registry.IssuerCertificate("odd")))).SerialNumber.Bytes())
	if err := odd.Revoker.Revoke(t.Context(),
		revocation.Request{Issuer: "root", Serial: serial, Reason: ca.CessationOfOperation}); err != nil {
		t.Fatal(err)
	}
	h.Refuses(t, "prepared before", func() error {
		_, err := odd.Issue(context.Background(), prepared, ca.RowChanges{})
		return err
	}, refusal.IssuerUnavailable)
	if err := other.Publisher.FreshCRLs(t.Context()); err != nil {
		t.Fatal(err)
	}
	for what, a := range map[string]*catest.Node{
		"same node": odd, "another node": other, "after a restart": h.Another(t, "odd", h.Now, h.DB.CA()),
	} {
		h.Refuses(t, what, func() error {
			_, err := a.Prepare(context.Background(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
			return err
		}, refusal.IssuerUnavailable)
	}
}

// border shows one issuer as another certificate of the same key would be.
type border struct {
	*certificates.Reader
	name string
	der  []byte
}

func (b border) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	recs, err := b.Reader.Issuers(ctx)
	for i := range recs {
		if recs[i].Name == b.name {
			recs[i].DER = b.der
			recs[i].Parent, recs[i].Adoption = b.name, &ca.Adoption{} // it outlives the root
		}
	}
	return recs, err
}

// lasting is storage in which the issuing CA is valid from 2040 to 2070.
func (h *fixture) lasting(t testing.TB) catest.Rows {
	t.Helper()

	k, err := h.HSM.Key("issuing")
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), RawSubject: k.Subject(), NotBefore: time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter: time.Date(2070, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA:     true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, SubjectKeyId: []byte{1, 2, 3},
	}

	parent := &x509.Certificate{Subject: pkix.Name{CommonName: "somebody"}}
	return border{h.DB.CA(), "issuing", must(x509.CreateCertificate(nil, tmpl, parent, k.Public(), csrtest.ECKey()))}
}

// Threat CA-16 (certificates): Off-by-one validity, date boundaries. Defence: exact, inclusive end.
func TestAttack_CA_16_ValidityBoundaries(t *testing.T) {
	h := home(t)
	st := h.lasting(t)
	const utc, generalized = 0x17, 0x18
	for _, tc := range []struct {
		now         time.Time
		from, until byte
	}{
		{time.Date(2049, 6, 1, 12, 0, 0, 999_999_999, time.UTC), utc, utc},
		{time.Date(2049, 10, 3, 0, 5, 0, 0, time.UTC), utc, utc}, // expires 2049-12-31 23:59:59
		{time.Date(2049, 10, 3, 0, 5, 1, 0, time.UTC), utc, generalized},
		{time.Date(2049, 12, 31, 23, 59, 59, 0, time.FixedZone("far", -12*3600)), generalized, generalized},
		{time.Date(2050, 1, 1, 0, 4, 59, 0, time.UTC), utc, generalized},
		{time.Date(2050, 1, 1, 0, 5, 0, 0, time.UTC), generalized, generalized},
		{time.Date(2048, 2, 29, 0, 0, 0, 0, time.UTC), utc, utc},
		{time.Date(2045, 6, 30, 23, 59, 60, 0, time.UTC), utc, utc}, // a leap second
	} {
		a := h.Another(t, "issuing", func() time.Time { return tc.now }, st)
		p, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
		if err != nil {
			t.Errorf("Prepare at %v: %v", tc.now, err)
			continue
		}

		c := parseTBS(t, ca.TBSForTest(p))
		if got := c.NotAfter.Sub(c.NotBefore); got != 90*24*time.Hour-time.Second {
			t.Errorf("at %v: the certificate is valid for %v, want a second less than 90 days", tc.now, got)
		}
		if want := tc.now.UTC().Truncate(time.Second).Add(-5 * time.Minute); !c.NotBefore.Equal(want) || !p.NotBefore().Equal(want) ||
			!p.NotAfter().Equal(c.NotAfter) {
			t.Errorf("%v: notBefore %v", tc.now, c.NotBefore)
		}

		form := func(at time.Time) []byte {
			if at.Year() >= 2050 {
				return append([]byte{generalized, 15}, at.UTC().Format("20060102150405Z")...)
			}
			return append([]byte{utc, 13}, at.UTC().Format("060102150405Z")...)
		}

		validity := append(form(c.NotBefore), form(c.NotAfter)...)
		i := bytes.Index(ca.TBSForTest(p), validity)
		if i < 0 || ca.TBSForTest(p)[i] != tc.from || ca.TBSForTest(p)[i+len(form(c.NotBefore))] != tc.until {
			t.Errorf("%v: validity is not encoded as RFC 5280 §4.1.2.5 says: %x", tc.now, ca.TBSForTest(p))
		}
	}
}

// No request carries a validity; that leaves a wrong CA clock and wrong templates.
//
// Threat CA-17 (certificates): Absurd dates from a clock or template. Defence: rejected.
func TestAttack_CA_17_AbsurdDates(t *testing.T) {
	h := home(t)
	st := h.lasting(t)
	for _, now := range []time.Time{
		{}, time.Unix(0, 0), time.Unix(-1<<40, 0), time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC),
		time.Date(2070, 1, 1, 0, 0, 1, 0, time.UTC),
	} {
		a := h.Another(t, "issuing", func() time.Time { return now }, st)
		h.Refuses(t, now.String(), func() error {
			_, err := a.Prepare(context.Background(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
			return err
		}, refusal.IssuerUnavailable)
	}

	for what, change := range map[string]func(*x509.Certificate){
		"negative":      func(c *x509.Certificate) { c.NotAfter = c.NotBefore.Add(-time.Second) },
		"zero":          func(c *x509.Certificate) { c.NotAfter = c.NotBefore },
		"one second":    func(c *x509.Certificate) { c.NotAfter = c.NotAfter.Add(time.Second) },
		"year 10000":    func(c *x509.Certificate) { c.NotAfter = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC) },
		"no end":        func(c *x509.Certificate) { c.NotAfter = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) },
		"10 years back": func(c *x509.Certificate) { c.NotBefore = c.NotBefore.AddDate(-10, 0, 0) },
		"fraction":      func(c *x509.Certificate) { c.NotBefore = c.NotBefore.Add(500 * time.Millisecond) },
	} {
		h.Untouched(t, func() {
			p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
			if err != nil {
				t.Fatal(err)
			}
			reason := "unexpected validity"
			if what == "year 10000" {
				reason = "as GeneralizedTime"
			}
			expect.Error(t, "encoding a wrong validity: "+what, ca.ReencodeForTest(p, change), reason)
		})
	}
}

// Threat CA-22 (certificates): Predictable serials. Defence: 126 random bits.
func TestAttack_CA_22_PredictableSerials(t *testing.T) {
	const n = 100_000
	seen := make(map[[16]byte]bool, n)
	var ones [128]int
	for range n {
		s := ca.NewSerial()
		if len(s) != 16 || s[0] < 0x40 || s[0] > 0x7f {
			t.Fatalf("serial %x: want 16 bytes that are positive without a 17th", s)
		}
		if seen[[16]byte(s)] {
			t.Fatalf("serial %x twice", s)
		}

		seen[[16]byte(s)] = true
		for i := range ones {
			ones[i] += int(s[i/8] >> (7 - i%8) & 1)
		}
	}

	// 126 bits are random: each is one about half of the time (6 sigma are 950).
	for i := 2; i < 128; i++ {
		if d := ones[i] - n/2; d < -950 || d > 950 {
			t.Errorf("bit %d is one in %d of %d serials", i, ones[i], n)
		}
	}
}

// take reserves a serial as another node would.
func (h *fixture) take(ctx context.Context, serial string, issuer [32]byte) error {
	b, err := hex.DecodeString(serial)
	if err != nil {
		return err
	}
	_, err = h.Ledger.Append(ctx, audit.Event(audit.OpConfig, nil), ca.ReserveSerial{Issuer: issuer, Serial: b, NotAfter: h.Now()})
	return err
}

func (h *fixture) spki(t testing.TB, name string) [32]byte {
	t.Helper()
	k, err := h.HSM.Key(name)
	if err != nil {
		t.Fatal(err)
	}
	return k.SPKIHash()
}

// Threat CA-23 (certificates): Duplicate serial. Defence: reserved before signing.
func TestAttack_CA_23_DuplicateSerial(t *testing.T) {
	h := home(t)
	issuing := h.spki(t, "issuing")
	prepare := func() *ca.Prepared {
		p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}

	// Taken: a new one is generated, and the whole certificate made and linted again.
	p := prepare()
	first := p.Serial()
	if err := h.take(t.Context(), first, issuing); err != nil {
		t.Fatal(err)
	}

	signed := h.Signatures(t)
	c, err := h.Authority.Issue(t.Context(), p, ca.RowChanges{})
	if err != nil {
		t.Fatal(err)
	}

	cert := must(x509.ParseCertificate(c.DER))
	if c.Serial == first || c.Serial != p.Serial() || hex.EncodeToString(cert.SerialNumber.Bytes()) != c.Serial ||
		h.Signatures(t) != signed+1 {
		t.Errorf("serial %s after %s, %d signatures", c.Serial, first, h.Signatures(t)-signed)
	}

	// The caller's row changes may name the serial: they are never committed with another.
	p = prepare()
	if err := h.take(t.Context(), p.Serial(), issuing); err != nil {
		t.Fatal(err)
	}

	h.Untouched(t, func() {
		mine := ca.PutSetting{Name: "order-" + p.Serial(), Value: []byte(p.Serial())}
		if _, err := h.Authority.Issue(t.Context(), p, ca.RowChanges{Intent: []audit.RowChange{mine}}); !errors.Is(err,
			ca.ErrSerialTaken) {
			t.Errorf("issued beside projections that name another serial: %v", err)
		}
		if _, err := h.DB.Setting(t.Context(), mine.Name); !errors.Is(err, audit.ErrNotFound) {
			t.Error("the caller's projection was committed")
		}
	})

	// A random source that only repeats itself ends in an error.
	repair := catest.BreakOn[ca.ReserveSerial](t, h.CA, ca.ErrSerialTaken)
	h.Untouched(t, func() {
		_, err := h.Authority.Issue(t.Context(), prepare(), ca.RowChanges{})
		expect.ErrorIs(t, "Issue while every serial is taken", err, ca.ErrSerialTaken)
	})

	repair()

	// Many nodes take one serial at once: one gets it.
	serial := hex.EncodeToString(ca.NewSerial())
	var wg sync.WaitGroup
	var mu sync.Mutex

	got, refused := 0, 0
	for range 8 {
		wg.Go(func() {
			err := h.take(context.Background(), serial, issuing)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				got++
			} else if errors.Is(err, ca.ErrSerialTaken) {
				refused++
			}
		})
	}

	wg.Wait()
	if got != 1 || refused != 7 {
		t.Errorf("%d got the serial, %d were refused", got, refused)
	}
	if err := h.take(t.Context(), serial, h.spki(t, "root")); err != nil {
		t.Error("the same serial of another issuer:", err)
	}
}

// Threat CA-24 (certificates): Profile changes during issuance. Defence: the linted bytes are signed.
func TestAttack_CA_24_ProfileChangesDuringIssuance(t *testing.T) {
	h := home(t)
	p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
	if err != nil {
		t.Fatal(err)
	}
	tbs := bytes.Clone(ca.TBSForTest(p))

	// A reload in the middle makes another profile of the same name.
	restore := hooks(h.Authority).SwapProfile("tls-server", func(p *certprofile.Spec) {
		p.Validity, p.KeyUsage = certprofile.Duration(400*24*time.Hour), []string{"keyEncipherment", "contentCommitment"}
	})
	c, err := h.Authority.Issue(t.Context(), p, ca.RowChanges{})
	restore()
	if err != nil {
		t.Fatal(err)
	}

	cert := must(x509.ParseCertificate(c.DER))
	if !bytes.Equal(cert.RawTBSCertificate, tbs) {
		t.Error("signed were other bytes than linted")
	}

	stored, err := h.DB.CA().Certificate(t.Context(), h.spki(t, "issuing"), cert.SerialNumber.Bytes())
	if err != nil {
		t.Fatal(err)
	}

	intent, err := h.Ledger.Leaf(t.Context(), stored.Intent)
	if err != nil {
		t.Fatal(err)
	}
	if sum, _ := intent.Hash(audit.TagTBSHash); sum != sha256.Sum256(tbs) {
		t.Error("the intent names other bytes")
	}

	found := 0
	for _, m := range h.HSMs {
		recs, err := journal.Read(m.JournalPath)
		if err != nil {
			t.Fatal(err)
		}

		for _, r := range recs {
			if r.Kind == journal.KindIntent && r.Number == stored.Intent {
				found++
				if r.SHA256 != sha256.Sum256(tbs) {
					t.Error("the worker signed other bytes")
				}
			}
		}
	}

	if found != 1 {
		t.Errorf("%d signatures under one intent", found)
	}
}

// Text from a requester is data, never structure.
//
// Threat CA-27 (certificates): Template injection. Defence: input is data, never structure.
func TestAttack_CA_27_TemplateInjection(t *testing.T) {
	h := home(t)
	h.Ensure(t, catest.OddSpec)
	k, err := h.HSM.Key("odd")
	if err != nil {
		t.Fatal(err)
	}

	cert := must(x509.ParseCertificate(must(h.Authority.Registry.IssuerCertificate("odd"))))
	if !bytes.Equal(cert.RawSubject, k.Subject()) || cert.Subject.CommonName != catest.OddName || len(cert.DNSNames) != 0 ||
		cert.MaxPathLen != 0 || !cert.MaxPathLenZero {
		t.Errorf("subject %v, names %v", cert.Subject, cert.DNSNames)
	}

	huge := catest.SpareSpec
	huge.Subject.CommonName = strings.Repeat("x", 10<<20)
	h.Refuses(t, "10 MB", func() error {
		_, err := h.Authority.Hierarchy.PrepareIssuer(context.Background(), h.Grant, huge)
		return err
	}, refusal.BadProfile)

	requester := catest.OddName + "\x00\n"
	p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good(), Requester: requester})
	if err != nil {
		t.Fatal(err)
	}
	if tbs := parseTBS(t, ca.TBSForTest(p)); len(tbs.DNSNames) != 1 || len(tbs.Subject.Names) != 0 {
		t.Errorf("names %v", tbs.DNSNames)
	}
	if _, err := h.Authority.Issue(t.Context(), p, ca.RowChanges{}); err != nil {
		t.Errorf("a requester of odd characters: %v", err)
	}
}

// Threat CA-28 (certificates): Invalid or repeated revocation. Defence: validated and idempotent.
func TestAttack_CA_28_InvalidOrRepeatedRevocation(t *testing.T) {
	h := home(t)
	a := h.Authority
	c := h.Issue(t, a, csrtest.GoodWithNewKey("lost.lab.example"))
	revoke := func(r revocation.Request) func() error {
		return func() error { return a.Revoker.Revoke(context.Background(), r) }
	}
	for what, tc := range map[string]struct {
		req  revocation.Request
		code refusal.Code
	}{
		"unknown serial":   {revocation.Request{Serial: hex.EncodeToString(ca.NewSerial())}, refusal.NotFound},
		"other issuer":     {revocation.Request{Serial: c.Serial, Issuer: "root"}, refusal.NotFound},
		"no such issuer":   {revocation.Request{Serial: c.Serial, Issuer: "nobody"}, refusal.NotFound},
		"no serial":        {revocation.Request{}, refusal.NotFound},
		"upper case":       {revocation.Request{Serial: strings.ToUpper(c.Serial) + "AA"}, refusal.NotFound},
		"no hex":           {revocation.Request{Serial: "' OR 1=1 --"}, refusal.NotFound},
		"zero":             {revocation.Request{Serial: "00"}, refusal.NotFound},
		"another in front": {revocation.Request{Serial: "01" + c.Serial}, refusal.NotFound},
		"21 octets":        {revocation.Request{Serial: strings.Repeat("11", 21)}, refusal.NotFound},
		"reason 7":         {revocation.Request{Serial: c.Serial, Reason: 7}, refusal.BadReason},
		"reason 11":        {revocation.Request{Serial: c.Serial, Reason: 11}, refusal.BadReason},
		"reason -1":        {revocation.Request{Serial: c.Serial, Reason: -1}, refusal.BadReason},
		"removeFromCRL":    {revocation.Request{Serial: c.Serial, Reason: 8}, refusal.BadReason},
		"aACompromise":     {revocation.Request{Serial: c.Serial, Reason: 10}, refusal.BadReason},
		"cACompromise":     {revocation.Request{Serial: c.Serial, Reason: ca.CACompromise}, refusal.BadReason},
		"reason 2^40":      {revocation.Request{Serial: c.Serial, Reason: 1 << 40}, refusal.BadReason},
	} {
		h.Refuses(t, what, revoke(tc.req), tc.code)
	}

	h.Revoke(t, c.Serial, ca.Superseded)
	first, err := a.Inventory.Certificate(t.Context(), c.Serial)
	if err != nil || first.Revoked == nil || first.Revoked.Reason != ca.Superseded {
		t.Fatalf("Certificate = %+v, %v; want it revoked as superseded", first, err)
	}

	h.Advance(time.Hour)
	h.Refuses(t, "a second time", revoke(revocation.Request{Serial: c.Serial, Reason: ca.AffiliationChanged}), refusal.AlreadyRevoked)

	h.Revoke(t, c.Serial, ca.KeyCompromise)
	h.Refuses(t, "after a compromise", revoke(revocation.Request{Serial: c.Serial, Reason: ca.Superseded}), refusal.AlreadyRevoked)
	h.Refuses(t, "the compromise again", revoke(revocation.Request{Serial: c.Serial, Reason: ca.KeyCompromise}), refusal.AlreadyRevoked)

	last, err := a.Inventory.Certificate(t.Context(), c.Serial)
	if err != nil || last.Revoked == nil {
		t.Fatalf("Certificate = %+v, %v; want it revoked", last, err)
	}
	expect.Equal(t, "the reason at the end", last.Revoked.Reason, ca.KeyCompromise)
	expect.Equal(t, "the time of the revocation at the end", last.Revoked.At, first.Revoked.At)
}

// Names outside of an issuer's constraints are refused before anything is signed; one inside, however it is written, makes a
// chain that all verifiers accept.
//
// Threat CA-13 (certificates): Evading name constraints. Defence: checked before signing.
func TestAttack_CA_13_NameConstraints(t *testing.T) {
	h := home(t)
	ask := func(profile string, r csrtest.Request) func() error {
		return func() error {
			_, err := h.Authority.Prepare(context.Background(),
				ca.Request{Profile: profile, Issuer: "limited", CSR: r.DER(), Requester: "test"})
			return err
		}
	}
	in := csrtest.DNS("a.lab.internal")
	for what, r := range map[string]csrtest.Request{
		"ends alike":           csrtest.Asking(csrtest.DNS("evillab.internal")),
		"begins alike":         csrtest.Asking(csrtest.DNS("lab.internal.evil.com")),
		"dot in front":         csrtest.Asking(csrtest.DNS(".lab.internal")),
		"one of two":           csrtest.Asking(append(in, csrtest.DNS("evil.example")...)),
		"wildcard above":       csrtest.Asking(csrtest.DNS("*.internal")),
		"denied":               csrtest.Asking(csrtest.DNS("secret.lab.internal")),
		"below a denied one":   csrtest.Asking(csrtest.DNS("a.SECRET.lab.internal")),
		"wildcard over denied": csrtest.Asking(csrtest.DNS("*.lab.internal")),
		"address":              csrtest.Asking(append(in, csrtest.IP("10.21.0.1")...)),
		"denied address":       csrtest.Asking(append(in, csrtest.IP("10.20.30.1")...)),
		"IPv6":                 csrtest.Asking(append(in, csrtest.IP("::ffff:10.20.0.1")...)),
		"UPN":                  csrtest.Asking(append(in, csrtest.GeneralName{Tag: 0, Value: "\x06\x03\x2a\x03\x04\xa0\x03\x0c\x01a"})),
		"CN only":              {Subject: csrtest.Subject("evil.example")},
		"CN besides":           {Subject: csrtest.Subject("evil.example"), Attrs: csrtest.Asking(in).Attrs},
	} {
		h.Refuses(t, what, ask("tls-server", r), refusal.BadName, refusal.BadCSR)
	}
	mail := func(address string) csrtest.Request {
		return csrtest.Request{Subject: csrtest.Subject("A"), Attrs: csrtest.Asking([]csrtest.GeneralName{{Tag: 1, Value: address}}).Attrs}
	}
	h.Refuses(t, "mailbox", ask("smime", mail("a@lab.example")), refusal.BadName)
	h.Refuses(t, "mailbox at the domain itself", ask("smime", mail("a@lab.internal")), refusal.BadName)
	if err := ask("smime", mail("a@b.lab.internal"))(); err != nil {
		t.Error(err)
	}
	host := mail("a@b.lab.internal")
	host.Subject = csrtest.Subject("evil.example")
	h.Refuses(t, "host as the common name of a person", ask("smime", host), refusal.BadName)
	host.Subject = csrtest.Subject("b.lab.internal")
	if err := ask("smime", host)(); err != nil {
		t.Error(err)
	}
	h.Refuses(t, "URI", ask("mtls", csrtest.Asking([]csrtest.GeneralName{{Tag: 6, Value: "spiffe://evil.example/a"}})), refusal.BadName,
		refusal.BadCSR)

	now := h.Another(t, "issuing", time.Now, h.DB.CA())
	p, err := now.Prepare(t.Context(),
		ca.Request{Profile: "tls-server", Issuer: "limited", CSR: csrtest.Asking(csrtest.DNS("A.LAB.INTERNAL")).DER(), Requester: "test"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := now.Issue(t.Context(), p, ca.RowChanges{})
	if err != nil {
		t.Fatal(err)
	}
	root, limited := must(now.Registry.IssuerCertificate("root")), must(now.Registry.IssuerCertificate("limited"))
	rootFile, between := catest.WritePEM(t, "root.pem", "CERTIFICATE", root), catest.WritePEM(t, "limited.pem", "CERTIFICATE", limited)
	catest.RunTool(t, true, "openssl", "verify", "-x509_strict", "-CAfile", rootFile, "-untrusted", between,
		catest.WritePEM(t, "leaf.pem", "CERTIFICATE", c.DER))
	catest.RunTool(t, true, "certtool", "--verify", "--load-ca-certificate", rootFile,
		"--infile", catest.WritePEM(t, "chain.pem", "CERTIFICATE", c.DER, limited))
	roots, issuers := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(must(x509.ParseCertificate(root)))
	issuers.AddCert(must(x509.ParseCertificate(limited)))
	if _, err := must(x509.ParseCertificate(c.DER)).
		Verify(x509.VerifyOptions{DNSName: "a.lab.internal", Roots: roots, Intermediates: issuers}); err != nil {
		t.Error(err)
	}
}

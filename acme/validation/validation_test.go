package validation_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"chancery/acme/validation"
	"chancery/test/fake/nameserver"
	"chancery/test/kit/tier"
)

const (
	token   = "evaGxfADs6pSRb2LAv9IZf17Dt3juxGJ-PCt92wr-oA"
	keyAuth = token + ".9jg46WB3rR_AHD-EBXdN7cBkH1WOu0tA3M9fm21mqTI"
)

type bench struct {
	t   *testing.T
	dns *nameserver.Server
	cfg validation.Config
}

func newBench(t *testing.T) *bench {
	b := &bench{t: t, dns: nameserver.New(t)}
	b.cfg = validation.Config{
		Resolvers: []string{b.dns.Addr}, AllowNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
	}
	return b
}

func (b *bench) validator() *validation.Validator {
	b.t.Helper()
	v, err := validation.New(b.cfg)
	if err != nil {
		b.t.Fatal(err)
	}
	return v
}

// fails checks how a validation ends; "" means success.
func (b *bench) fails(kind validation.Kind, r validation.Report) {
	b.t.Helper()
	if r.Failure == nil && kind != "" || r.Failure != nil && r.Failure.Kind != kind {
		b.t.Errorf("%v instead of %q; steps: %+v", r.Failure, kind, r.Steps)
	}
	if len(r.Steps) == 0 {
		b.t.Error("nothing tells what was done")
	}
}

// Requirement (RFC 8555 §11.2, SHOULD): DNS is queried over TCP. DIFFERS: UDP first, TCP for long answers: the resolvers are the
// operator's own and nearby.
//
// Requirement (RFC 8555 §11.2, SHOULD): resolvers validate DNSSEC. They are configurable; a bogus answer fails validation.
func TestDNS01(t *testing.T) {
	tier.Slow(t)
	t.Parallel()

	b := newBench(t)
	sum := sha256.Sum256([]byte(keyAuth))
	right := base64.RawURLEncoding.EncodeToString(sum[:])
	b.dns.Add(t, "_acme-challenge.good.lab. TXT old", "_acme-challenge.good.lab. TXT "+right,
		"_acme-challenge.wrong.lab. TXT "+keyAuth,
		"_acme-challenge.elsewhere.lab. CNAME proof.zone.lab.", "proof.zone.lab. TXT "+right,
		"_acme-challenge.halves.lab. TXT "+right[:20]+" "+right[20:])
	for range 30 { // too many for one UDP answer
		b.dns.Add(t, "_acme-challenge.many.lab. TXT "+strings.Repeat("x", 100))
	}

	b.dns.Add(t, "_acme-challenge.many.lab. TXT "+right)
	b.dns.Set("_acme-challenge.gone.lab", "NXDOMAIN")
	b.dns.Set("_acme-challenge.broken.lab", "SERVFAIL")

	for host, kind := range map[string]validation.Kind{"good.lab": "", "elsewhere.lab": "", "halves.lab": "", "many.lab": "",
		"wrong.lab": validation.IncorrectResponse, "none.lab": validation.Unauthorized, "gone.lab": validation.Unauthorized,
		"broken.lab": validation.DNS} {
		b.fails(kind, b.validator().
			Validate(t.Context(), validation.Task{Method: validation.DNS01, Host: host, Token: token, KeyAuthorization: keyAuth}))
	}

	// The label of the draft's example (§3.1).
	b.dns.Add(t, "_ujmmovf2vn55tgye._acme-challenge.example.org. TXT "+right)
	task := validation.Task{
		Method: validation.DNSAccount01, Host: "example.org", Token: token, KeyAuthorization: keyAuth,
		Accounts: []string{"https://example.com/acme/acct/ExampleAccount"},
	}
	b.fails("", b.validator().Validate(t.Context(), task))

	// The account had this URL before the server got another name.
	task.Accounts = append([]string{"https://new.example/acme/acct/ExampleAccount"}, task.Accounts...)
	b.fails("", b.validator().Validate(t.Context(), task))
	task.Accounts = task.Accounts[:1]
	b.fails(validation.Unauthorized, b.validator().Validate(t.Context(), task))
	task.Accounts = nil // as if a caller had forgotten it
	if r := b.validator().Validate(t.Context(), task); r.Failure == nil {
		t.Error("proved without a label")
	}
}

// A record that comes a moment late is found; a name server that stays down is not queried forever.
//
// Requirement (RFC 8555 §8.2, SHOULD): a failed query is retried.
func TestRetry(t *testing.T) {
	tier.Slow(t)
	t.Parallel()

	b := newBench(t)
	v := b.validator()
	sum := sha256.Sum256([]byte(keyAuth))
	b.dns.AddLate(t, "_acme-challenge.late.lab. TXT "+base64.RawURLEncoding.EncodeToString(sum[:]))
	b.fails("", v.Validate(t.Context(), validation.Task{Method: validation.DNS01, Host: "late.lab", KeyAuthorization: keyAuth}))
	if n := b.dns.Asked()["_acme-challenge.late.lab TXT"]; n != 2 {
		t.Errorf("asked %d times for a record that came late", n)
	}

	b.dns.Set("_acme-challenge.never.lab", "SERVFAIL")
	b.fails(validation.DNS,
		v.Validate(t.Context(), validation.Task{Method: validation.DNS01, Host: "never.lab", KeyAuthorization: keyAuth}))
	if n := b.dns.Asked()["_acme-challenge.never.lab TXT"]; n != 3 {
		t.Errorf("asked %d times", n)
	}
}

// Only the certificate that RFC 8737 §3 describes proves a name.
//
// Threat ACME-23 (ACME): Flawed tls-alpn-01 certificate. Defence: all RFC 8737 checks.
//
// Requirement (RFC 8737 §3, MUST): the certificate has exactly one name and the critical digest of RFC 8737.
//
// Requirement (RFC 8737 §3, MUST): names are compared without regard to case.
//
// Requirement (RFC 8738 §6, MUST): the certificate of tls-alpn-01 has exactly one iPAddress.
func TestAttack_ACME_23_WrongALPNCertificate(t *testing.T) {
	t.Parallel()

	sum := sha256.Sum256([]byte(keyAuth))
	id := func(digest []byte, critical bool, oid ...int) pkix.Extension {
		der, _ := asn1.Marshal(digest)
		return pkix.Extension{Id: oid, Critical: critical, Value: der}
	}
	right := id(sum[:], true, 1, 3, 6, 1, 5, 5, 7, 1, 31)
	self := x509.Certificate{DNSNames: []string{"a.lab"}, ExtraExtensions: []pkix.Extension{right}}
	with := func(change func(*x509.Certificate)) x509.Certificate {
		c := self
		change(&c)
		return c
	}

	ca, caKey := x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ca"}}, newKey(t)
	for name, c := range map[string]struct {
		host   string
		cert   x509.Certificate
		byCA   bool
		config func(*tls.Config)
		kind   validation.Kind
	}{
		"right": {cert: self},
		"an address": {
			host: "127.0.0.1", cert: with(func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, []net.IP{net.IPv4(127, 0, 0, 1)} }),
		},
		"another address": {
			host: "127.0.0.1", kind: validation.Unauthorized,
			cert: x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 2)}, ExtraExtensions: self.ExtraExtensions},
		},
		"upper case": {cert: with(func(c *x509.Certificate) { c.DNSNames = []string{"A.Lab"} })},
		"TLS 1.1": {
			cert: self, config: func(c *tls.Config) {
				c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
			}, kind: validation.TLS,
		},
		"no ALPN":          {cert: self, config: func(c *tls.Config) { c.NextProtos = nil }, kind: validation.Unauthorized},
		"another protocol": {cert: self, config: func(c *tls.Config) { c.NextProtos = []string{"h2"} }, kind: validation.TLS},
		"the draft's OID": {cert: with(func(c *x509.Certificate) {
			c.ExtraExtensions = []pkix.Extension{id(sum[:], true, 1, 3, 6, 1, 5, 5, 7, 1, 30, 1)}
		}), kind: validation.Unauthorized},
		"not critical": {
			cert: with(func(c *x509.Certificate) { c.ExtraExtensions = []pkix.Extension{id(sum[:], false, right.Id...)} }),
			kind: validation.Unauthorized,
		},
		"two names": {
			cert: with(func(c *x509.Certificate) { c.DNSNames = []string{"a.lab", "b.lab"} }), kind: validation.Unauthorized,
		},
		"a name and an email": {
			cert: with(func(c *x509.Certificate) { c.EmailAddresses = []string{"a@b.c"} }), kind: validation.Unauthorized,
		},
		"another name": {cert: with(func(c *x509.Certificate) { c.DNSNames = []string{"b.lab"} }), kind: validation.Unauthorized},
		"no name":      {cert: with(func(c *x509.Certificate) { c.DNSNames = nil }), kind: validation.Unauthorized},
		"wrong digest": {cert: with(func(c *x509.Certificate) {
			c.ExtraExtensions = []pkix.Extension{id(make([]byte, 32), true, right.Id...)}
		}), kind: validation.Unauthorized},
		"no extension": {cert: with(func(c *x509.Certificate) { c.ExtraExtensions = nil }), kind: validation.Unauthorized},
		"by a CA":      {cert: self, byCA: true, kind: validation.Unauthorized},
		"address by its name": {
			host: "127.0.0.1", cert: with(func(c *x509.Certificate) { c.DNSNames = []string{"127.0.0.1"} }), kind: validation.Unauthorized,
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			key := newKey(t)
			c.cert.SerialNumber, c.cert.NotAfter = big.NewInt(2), time.Now().Add(time.Hour)
			parent, signer := &c.cert, key
			if c.byCA {
				parent, signer = &ca, caKey
			}

			der, err := x509.CreateCertificate(rand.Reader, &c.cert, parent, key.Public(), signer)
			if err != nil {
				t.Fatal(err)
			}

			servers := make(chan string, 8)
			cfg := &tls.Config{NextProtos: []string{"acme-tls/1"}, GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
				servers <- h.ServerName
				return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
			}}
			if c.config != nil {
				c.config(cfg)
			}

			l, err := tls.Listen("tcp", "127.0.0.1:0", cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()

			go func() {
				for {
					conn, err := l.Accept()
					if err != nil {
						return
					}
					go func() { _ = conn.(*tls.Conn).Handshake(); _, _ = conn.Read(make([]byte, 1)); conn.Close() }()
				}
			}()

			b.cfg.TLSPort = netip.MustParseAddrPort(l.Addr().String()).Port()
			want := "a.lab"
			if c.host == "" {
				c.host = "a.lab"
			} else {
				want = "1.0.0.127.in-addr.arpa" // RFC 8738 §6
			}

			b.fails(c.kind, b.validator().
				Validate(t.Context(), validation.Task{Method: validation.TLSALPN01, Host: c.host, Token: token, KeyAuthorization: keyAuth}))
			if c.kind != validation.TLS {
				if got := <-servers; got != want {
					t.Errorf("SNI %q", got)
				}
			}
		})
	}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// Any doubt leads to a refusal.
//
// Threat ACME-25 (ACME): CAA bypass. Defence: fails closed.
func TestAttack_ACME_25_DoubtfulCAA(t *testing.T) {
	t.Parallel()

	b := newBench(t)
	const account = "https://ca.example/acme/account/1"
	for i, c := range []struct {
		records []string // at the name
		above   []string // at the parent domain
		wild    bool
		ok      bool
	}{
		{ok: true},
		{records: []string{`0 issue "ca.example"`}, ok: true},
		{records: []string{`0 issue "CA.Example"`}, ok: true},
		{records: []string{`0 ISSUE " ca.example ; "`}, ok: true},
		{records: []string{`0 issue "other.example"`}},
		{records: []string{`0 issue "other.example"`, `0 issue "ca.example"`}, ok: true},
		{records: []string{`0 issue ";"`}},
		{records: []string{`0 issue ""`}},
		{records: []string{`0 issue "%%%"`}},
		{records: []string{`0 iodef "mailto:a@b.c"`}, ok: true},
		{records: []string{`128 tbs "x"`}},
		{records: []string{`128 tbs "x"`, `0 issue "ca.example"`}},
		{records: []string{`0 tbs "x"`}, ok: true},
		{records: []string{`0 issuewild ";"`}, ok: true},
		{records: []string{`0 issuewild ";"`, `0 issue "ca.example"`}, wild: true},
		{records: []string{`0 issuewild "ca.example"`, `0 issue ";"`}, wild: true, ok: true},
		{records: []string{`0 issue "ca.example"`}, wild: true, ok: true},
		{above: []string{`0 issue "other.example"`}},
		{above: []string{`0 issue "other.example"`}, records: []string{`0 issue "ca.example"`}, ok: true},
		{records: []string{`0 issue "ca.example; accounturi=` + account + `"`}, ok: true},
		{records: []string{`0 issue "ca.example; accounturi=` + account + `2"`}},
		{records: []string{`0 issue "ca.example; accounturi=` + account + `; accounturi=` + account + `"`}},
		{records: []string{`0 issue "ca.example; validationmethods=http-01,dns-01"`}, ok: true},
		{records: []string{`0 issue "ca.example; validationmethods=http-01"`}},
		{records: []string{`0 issue "ca.example; validationmethods=dns-01; accounturi=x"`}},
		{records: []string{`0 issue "ca.example; unheard=of"`}},
		{records: []string{`0 issue "ca.example; dns-01"`}},
	} {
		domain := "zone" + string(rune('a'+i)) + ".lab"
		for _, r := range c.records {
			b.dns.Add(t, "host."+domain+". CAA "+r)
		}
		for _, r := range c.above {
			b.dns.Add(t, domain+". CAA "+r)
		}

		r := b.validator().CheckCAA(t.Context(), validation.CAAQuery{
			Domain: "host." + domain, Wildcard: c.wild, Issuers: []string{"ca.example"}, Accounts: []string{account},
			Method: validation.DNS01,
		})
		refused := r.Failure != nil && r.Failure.Kind == validation.CAA
		if c.ok && r.Failure != nil || !c.ok && !refused {
			t.Errorf("CheckCAA of %q below %q, wildcard %t = %v; want a refusal by CAA: %t", c.records, c.above, c.wild, r.Failure, !c.ok)
		}
	}

	b.dns.Set("broken.lab", "SERVFAIL")
	b.fails(validation.CAA,
		b.validator().CheckCAA(t.Context(), validation.CAAQuery{Domain: "a.broken.lab", Issuers: []string{"ca.example"}}))
}

// A zone has resolvers of its own, and its networks open nothing that is closed.
//
// Requirement (RFC 8555 §10.2, SHOULD): names are validated from several network vantage points. DIFFERS: a private CA validates from
// inside the network that it serves; each zone has its own resolvers.
func TestZone(t *testing.T) {
	t.Parallel()

	b := newBench(t)
	other := nameserver.New(t)
	other.Set("a.lab", "10.1.1.1")

	z := validation.Zone{Resolvers: []string{other.Addr}, Networks: []netip.Prefix{netip.MustParsePrefix("169.254.0.0/16")}}
	v := b.validator().In(z)
	b.fails(validation.Connection, v.Validate(t.Context(), validation.Task{Method: validation.HTTP01, Host: "a.lab", Token: token}))
	if len(b.dns.Asked()) != 0 || other.Asked()["a.lab A"] != 1 {
		t.Error("another resolver was asked")
	}
	if v.Unreachable(netip.MustParseAddr("169.254.1.1")) == "" || v.Unreachable(netip.MustParseAddr("127.0.0.1")) == "" {
		t.Error("a network that is closed, or outside the zone, can be reached")
	}
}

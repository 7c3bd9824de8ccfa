package signlimit_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/internal/period"
	"chancery/test/kit/expect"
)

const (
	day        = 24 * time.Hour
	serverAuth = "1.3.6.1.5.5.7.3.1"
	clientAuth = "1.3.6.1.5.5.7.3.2"
)

var (
	now   = time.Date(2030, 6, 1, 12, 0, 0, 0, time.UTC)
	clock = signlimit.SignerClock(now)
	key   = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func entry(allowances ...signlimit.Allowance) signlimit.Entry {
	return signlimit.Entry{Version: 1, Allowances: allowances}
}

func profile(lifetime time.Duration, usage string, more func(*signlimit.Certificates)) signlimit.Allowance {
	c := &signlimit.Certificates{
		Lifetime: period.Duration(lifetime), Backdate: period.Duration(time.Hour),
		KeyUsage: []string{"digitalSignature"}, ExtKeyUsage: []string{usage},
	}
	more(c)
	return signlimit.Allowance{Certificates: c}
}

// lab has an allowance of each kind.
func lab() signlimit.Entries {
	issuer := func(name string, root bool) signlimit.Entry {
		ca := &signlimit.CA{Name: name, Root: root, CRLValidity: period.Duration(day)}
		return entry(signlimit.Allowance{Keys: []string{name}, PerHour: 500, CA: ca})
	}

	web := profile(90*day, serverAuth, func(c *signlimit.Certificates) {
		c.Names = signlimit.Rules{Permit: []string{"dns:lab.example", "ip:10.0.0.0/8"}, Deny: []string{"dns:vault.lab.example"}}
		c.Subject.Permit = []string{"2.5.4.3=*"}
		c.CommonName = signlimit.RepeatsName
		c.Wildcards = true
	})
	users := profile(365*day, clientAuth, func(c *signlimit.Certificates) {
		c.Names.Permit = []string{"email:lab.example", "uri:spiffe://lab/build"}
		c.Subject = signlimit.Rules{Permit: []string{"2.5.4.3=*", "2.5.4.10=Lab"}, Deny: []string{"2.5.4.3=system:*"}}
		c.Extensions = []string{"1.2.3.4"}
	})
	voted := profile(day, serverAuth, func(c *signlimit.Certificates) { c.Names.Permit = []string{"dns:*"} })
	voted.Approval = true
	mesh := profile(7*day, serverAuth, func(c *signlimit.Certificates) {
		c.Issuers = []string{"root"}
		c.KeyUsage = []string{"keyCertSign"}
		c.Constraints = &signlimit.Rules{Permit: []string{"dns:mesh.example", "ip:10.0.0.0/8"}, Deny: []string{"ip:::/0"}}
	})

	role := &signlimit.SSH{
		Lifetime:   period.Duration(8 * time.Hour),
		Principals: signlimit.Rules{Permit: []string{"app-*", "ip:10.0.0.0/8"}, Deny: []string{"app-admin"}},
		Required:   []signlimit.Option{{Name: "force-command", Value: "ls *"}},
		Extensions: []signlimit.Option{{Name: "permit-pty"}, {Name: "login@example.com", AnyValue: true}},
	}
	ofKey := func(name string, a signlimit.Allowance) signlimit.Entry {
		a.Keys = []string{name}
		a.PerHour = 100
		return entry(a)
	}

	return signlimit.Entries{
		"issuer issuing": issuer("issuing", false),
		"issuer root":    issuer("root", true),
		"profile web":    entry(web),
		"profile people": entry(users),
		"profile voted":  entry(voted),
		"profile code":   entry(profile(day, "1.3.6.1.5.5.7.3.3", func(*signlimit.Certificates) {})),
		"mount mesh":     entry(mesh),
		"ssh default":    ofKey("ssh", signlimit.Allowance{SSH: role}),
		"responder ocsp": ofKey("ocsp", signlimit.Allowance{OCSP: &signlimit.OCSP{Validity: period.Duration(day)}}),
		"signing tsa":    ofKey("tsa", signlimit.Allowance{Timestamps: &signlimit.Timestamps{Distance: period.Duration(time.Minute)}}),
		"encryption db":  ofKey("db", signlimit.Allowance{Use: signlimit.Encryption}),
		"signing release": ofKey("release", signlimit.Allowance{
			Use: signlimit.Signatures, Approval: true, Approvers: &quorum.Panel{People: []string{"rita"}, Need: 1},
		}),
	}
}

// tbs returns a certificate that fits the profile web, after a change.
func tbs(change func(*x509.Certificate)) []byte {
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: now.Add(-5 * time.Minute), NotAfter: now.Add(90 * day),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames: []string{"www.lab.example"}, BasicConstraintsValid: true, CRLDistributionPoints: []string{"http://ca.example/1.crl"},
	}
	change(c)

	// The certificate is taken apart by hand, because crypto/x509 refuses to read some of these.
	var whole struct{ TBS, Algorithm, Signature asn1.RawValue }
	must(asn1.Unmarshal(must(x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)), &whole))
	return whole.TBS.FullBytes
}

func check(key string, form signlimit.Form, message []byte) (signlimit.Verdict, error) {
	return must(signlimit.NewSet(lab())).Check(signlimit.Request{Key: key, Form: form, Messages: [][]byte{message}}, clock)
}

func person(c *x509.Certificate) {
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	c.DNSNames = nil
	c.EmailAddresses = []string{"jane@lab.example"}
}

func asPerson(change func(*x509.Certificate)) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		person(c)
		change(c)
	}
}

func withURI(uri string) func(*x509.Certificate) {
	return asPerson(func(c *x509.Certificate) { c.URIs = []*url.URL{must(url.Parse(uri))} })
}

func withHost(host string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.DNSNames = append(c.DNSNames, host) }
}

func withExtensions(id asn1.ObjectIdentifier, values ...string) func(*x509.Certificate) {
	return asPerson(func(c *x509.Certificate) {
		for _, value := range values {
			c.ExtraExtensions = append(c.ExtraExtensions, pkix.Extension{Id: id, Value: []byte(value)})
		}
	})
}

func TestCertificateMustFitOneAllowanceWholly(t *testing.T) {
	type cert = x509.Certificate
	for _, c := range []struct {
		name    string
		change  func(*cert)
		refusal string
	}{
		{"as the profile has it", func(*cert) {}, ""},
		{"a later start", func(c *cert) { c.NotBefore, c.NotAfter = now.Add(10*day), now.Add(100*day) }, ""},
		{"a hundred years", func(c *cert) { c.NotAfter = now.AddDate(100, 0, 0) }, "its end"},
		{"the lifetime of another profile", func(c *cert) { c.NotAfter = now.Add(365 * day) }, "its end"},
		{"backdated by a day", func(c *cert) { c.NotBefore = now.Add(-day) }, "its time or start"},
		{"a start in ten years", func(c *cert) { c.NotBefore, c.NotAfter = now.Add(3650*day), now.Add(3651*day) }, "its time or start"},

		{"a wildcard", withHost("*.eu.lab.example"), ""},
		{"a foreign name", withHost("bank.example"), `the name "bank.example"`},
		{"a name that only ends alike", withHost("evillab.example"), `the name "evillab.example"`},
		{"a denied name in capitals", withHost("VAULT.lab.example"), `the name "vault.lab.example"`},
		{"a wildcard over a denied name", withHost("*.lab.example"), `the name "*.lab.example"`},
		{"a zero byte in a name", withHost("bank.example\x00.lab.example"), "the name"},
		{"an address in the network", func(c *cert) { c.IPAddresses = []net.IP{{10, 1, 2, 3}} }, ""},
		{"a foreign address", func(c *cert) { c.IPAddresses = []net.IP{{11, 1, 2, 3}} }, `the name "11.1.2.3"`},
		{"the names of another profile", func(c *cert) { c.EmailAddresses = []string{"jane@lab.example"} }, "the name"},
		{"a mailbox", person, ""},
		{"two at signs", asPerson(func(c *cert) { c.EmailAddresses = []string{"a@bank.example@lab.example"} }), "the name"},
		{"a URI below the prefix", withURI("spiffe://lab/build/7"), ""},
		{"a URI beside the prefix", withURI("spiffe://lab/builder"), "the name"},
		{"a URI that leaves the prefix", withURI("spiffe://lab/build/%2e%2e/admin"), "the name"},
		{"a directory name", withExtensions(asn1.ObjectIdentifier{2, 5, 29, 17}, "\x30\x04\xa4\x02\x30\x00"), "the name"},

		{"a CN that repeats a name", func(c *cert) { c.Subject.CommonName = "WWW.lab.example" }, ""},
		{"a foreign CN", func(c *cert) { c.Subject.CommonName = "bank.example" }, `attribute "bank.example"`},
		{"a fixed attribute", asPerson(func(c *cert) { c.Subject.Organization = []string{"Lab"} }), ""},
		{"another value of it", asPerson(func(c *cert) { c.Subject.Organization = []string{"Bank"} }), `attribute "Bank"`},
		{"another attribute", asPerson(func(c *cert) { c.Subject.Country = []string{"DE"} }), `attribute "DE"`},
		{"a zero byte in a CN", asPerson(func(c *cert) { c.Subject.CommonName = "jane\x00" }), "attribute"},
		{"a denied CN", asPerson(func(c *cert) { c.Subject.CommonName = "System:admin" }), `attribute "System:admin"`},

		{"two usages", func(c *cert) { c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth) }, "its usages"},
		{"no extended usage", func(c *cert) { c.ExtKeyUsage = nil }, "its usages"},
		{"no key usage", func(c *cert) { c.KeyUsage = 0 }, "its usages"},
		{"another key usage", func(c *cert) { c.KeyUsage |= x509.KeyUsageKeyAgreement }, "its usages"},

		{"a listed extension", withExtensions(asn1.ObjectIdentifier{1, 2, 3, 4}, "\x05\x00"), ""},
		{"another extension", withExtensions(asn1.ObjectIdentifier{1, 2, 3, 5}, "\x05\x00"), `option "1.2.3.5"`},
		{"an extension twice", withExtensions(asn1.ObjectIdentifier{2, 5, 29, 19}, "\x30\x00", "\x30\x00"), "there twice"},
		{"cA in BER", withExtensions(asn1.ObjectIdentifier{2, 5, 29, 19}, "\x30\x03\x01\x01\x01"), "malformed"},
	} {
		v, err := check("issuing", signlimit.OfCertificate, tbs(c.change))
		expect.Outcome(t, c.name, err, c.refusal)
		expect.Equal(t, "the warrants for "+c.name, len(v.SignedApprovals), 0)
	}
}

func TestRootsAndUnknownKeysSignNoRequests(t *testing.T) {
	for _, key := range []string{"root", "stranger", "db"} {
		_, err := check(key, signlimit.OfCertificate, tbs(func(*x509.Certificate) {}))
		expect.ErrorIs(t, "a certificate by key "+key, err, signlimit.ErrExceeded)
	}
}

func TestNamesOfAnIssuerBoundEveryProfile(t *testing.T) {
	entries := lab()
	entries["issuer issuing"].Allowances[0].CA.Names = []string{"dns:lab.example", "email:lab.example"}
	entries["profile any"] = entry(profile(90*day, serverAuth, func(c *signlimit.Certificates) {
		c.Names.Permit = []string{"dns:*", "ip:*"}
		c.Subject.Permit = []string{"*"}
		c.Wildcards = true
	}))
	set := must(signlimit.NewSet(entries))

	onlyCN := func(cn string) func(*x509.Certificate) {
		return func(c *x509.Certificate) {
			c.DNSNames = nil
			c.Subject.CommonName = cn
		}
	}
	inSubject := func(address string) func(*x509.Certificate) {
		return func(c *x509.Certificate) {
			c.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, Value: address}}
		}
	}

	for what, c := range map[string]struct {
		change  func(*x509.Certificate)
		refusal string
	}{
		"a title as its only name": {onlyCN("Billing service"), ""},
		"its own host as a CN":     {onlyCN("www.lab.example"), ""},
		"a short host as a CN":     {onlyCN("vault"), "vault"},
		"a host with other dots":   {onlyCN("bank\u3002example"), "bank"},
		"its own mailbox":          {inSubject("jane@lab.example"), ""},
		"a foreign mailbox":        {inSubject("ceo@bank.example"), "ceo@bank.example"},
		"its own host":             {withHost("*.lab.example"), ""},
		"a person with a dot":      {asPerson(func(c *x509.Certificate) { c.Subject.CommonName = "jane.doe" }), ""},
		"a foreign host":           {withHost("bank.example"), `issuer issuing does not allow the name "bank.example"`},
		"a foreign host as a CN":   {func(c *x509.Certificate) { c.Subject.CommonName = "bank.example" }, "bank.example"},
		"a kind without a rule":    {func(c *x509.Certificate) { c.IPAddresses = []net.IP{{10, 0, 0, 1}} }, "10.0.0.1"},
	} {
		_, err := set.Check(signlimit.Request{Key: "issuing", Form: signlimit.OfCertificate, Messages: [][]byte{tbs(c.change)}}, clock)
		expect.Outcome(t, "a certificate for "+what, err, c.refusal)
	}
}

func TestAllowanceForOwnKeysServesNoOthers(t *testing.T) {
	entries := lab()
	entries["profile scep-ra"] = entry(profile(90*day, serverAuth, func(c *signlimit.Certificates) {
		c.OwnKeys = true
		c.Names.Permit = []string{"dns:*"}
	}))
	set := must(signlimit.NewSet(entries))

	for host, signedApprovals := range map[string]int{"www.lab.example": 0, "bank.example": 1} {
		v := must(set.Check(signlimit.Request{
			Key: "issuing", Form: signlimit.OfCertificate, Messages: [][]byte{tbs(withHost(host))},
		}, clock))
		expect.Equal(t, "the warrants for "+host, len(v.SignedApprovals), signedApprovals)
	}
}

func TestSignerWithoutSigningLimitsSignsOnlyFixedMessages(t *testing.T) {
	for form := signlimit.Fixed; form <= signlimit.OfEncryption; form++ {
		q := signlimit.Request{Key: "issuing", Form: form, Messages: [][]byte{tbs(func(*x509.Certificate) {})}}
		_, err := signlimit.Nothing.Check(q, clock)
		expect.Equal(t, "whether a message is signed", err == nil, form == signlimit.Fixed)
	}
}

func TestCheckSaysWhatNeedsASignedApproval(t *testing.T) {
	type cert = x509.Certificate
	network := func(text string) []*net.IPNet {
		_, n, _ := net.ParseCIDR(text)
		return []*net.IPNet{n}
	}
	meshCA := func(change func(*cert)) func(*cert) {
		return func(c *cert) {
			*c = cert{
				SerialNumber: c.SerialNumber, NotBefore: now, NotAfter: now.Add(day), ExtKeyUsage: c.ExtKeyUsage,
				KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
				PermittedDNSDomainsCritical: true, PermittedDNSDomains: []string{"mesh.example"},
				PermittedIPRanges: network("10.0.0.0/8"), ExcludedIPRanges: network("::/0"),
			}
			change(c)
		}
	}
	forADay := func(change func(*cert)) func(*cert) {
		return func(c *cert) {
			c.NotAfter = now.Add(day)
			c.DNSNames = nil
			change(c)
		}
	}

	for _, c := range []struct {
		name, key string
		change    func(*cert)
		want      signlimit.Cause
	}{
		{"a short-lived CA", "root", meshCA(func(*cert) {}), 0},
		{"one by another issuer", "issuing", meshCA(func(*cert) {}), signlimit.IsCA},
		{"one for a year", "root", meshCA(func(c *cert) { c.NotAfter = now.Add(365 * day) }), signlimit.IsCA},
		{"one that signs CAs", "root", meshCA(func(c *cert) { c.MaxPathLen, c.MaxPathLenZero = 1, false }), signlimit.IsCA},
		{"one for any host", "root", meshCA(func(c *cert) { c.PermittedDNSDomains = nil }), signlimit.IsCA},
		{"one without the exclusions", "root", meshCA(func(c *cert) { c.ExcludedIPRanges = nil }), signlimit.IsCA},
		{"one whose constraints may be ignored", "root", meshCA(func(c *cert) { c.PermittedDNSDomainsCritical = false }), signlimit.IsCA},
		{"a signer of CRLs", "issuing", func(c *cert) { c.KeyUsage |= x509.KeyUsageCRLSign }, signlimit.IsCA},
		{"a name that only a vote gives", "issuing", forADay(withHost("bank.example")), signlimit.NeedsApproval},
		{"a name that needs none", "issuing", forADay(withHost("www.lab.example")), 0},
		{
			"code signing", "issuing", forADay(func(c *cert) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning} }),
			signlimit.SensitiveUsage,
		},
	} {
		v, err := check(c.key, signlimit.OfCertificate, tbs(c.change))
		expect.Outcome(t, c.name, err, "")

		var got signlimit.Cause
		for _, w := range v.SignedApprovals {
			got = w.Because
		}
		expect.Equal(t, "why "+c.name+" needs a warrant", got, c.want)
	}

	v := must(check("release", signlimit.OfSignature, nil))
	expect.Equal(t, "the approvers of a release", v.SignedApprovals[0].Allowance.Approvers.People, []string{"rita"})
}

func sshCertificate(change func(*ssh.Certificate)) []byte {
	public := must(ssh.NewPublicKey(key.Public()))
	c := &ssh.Certificate{
		Key: public, SignatureKey: public, CertType: ssh.UserCert, ValidPrincipals: []string{"app-1"},
		ValidAfter: uint64(now.Unix()), ValidBefore: uint64(now.Add(8 * time.Hour).Unix()),
	}
	c.CriticalOptions = map[string]string{"force-command": "ls *"}
	c.Extensions = map[string]string{"permit-pty": "", "login@example.com": "jane"}
	change(c)

	unsigned := c.Marshal()
	return unsigned[:len(unsigned)-4]
}

func TestSSHCertificates(t *testing.T) {
	type cert = ssh.Certificate
	also := func(principal string) func(*cert) {
		return func(c *cert) { c.ValidPrincipals = append(c.ValidPrincipals, principal) }
	}

	for _, c := range []struct {
		name    string
		change  func(*cert)
		refusal string
	}{
		{"as the role has it", func(*cert) {}, ""},
		{"an address", also("10.0.0.7"), ""},
		{"root", also("root"), `the name "root"`},
		{"a denied principal", also("app-Admin"), `the name "app-Admin"`},
		{"no principal", func(c *cert) { c.ValidPrincipals = nil }, "no principal"},
		{"for ever", func(c *cert) { c.ValidBefore = 1<<63 - 1 }, "its end"},
		{"since 1970", func(c *cert) { c.ValidAfter = 0 }, "its time or start"},
		{"without its command", func(c *cert) { c.CriticalOptions = nil }, `its constraints "force-command"`},
		{"another command", func(c *cert) { c.CriticalOptions["force-command"] = "ls ; sh" }, `option "force-command"`},
		{"another extension", func(c *cert) { c.Extensions["permit-port-forwarding"] = "" }, `option "permit-port-forwarding"`},
	} {
		_, err := check("ssh", signlimit.OfSSH, sshCertificate(c.change))
		expect.Outcome(t, c.name, err, c.refusal)
	}
}

func crl(next time.Time) []byte {
	issuer := &x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
	der := must(x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1), NextUpdate: next}, issuer, key))
	return must(x509.ParseRevocationList(der)).RawTBSRevocationList
}

// ocspResponse returns a ResponseData with a response for each nextUpdate (RFC 6960 §4.2.1).
func ocspResponse(nextUpdates ...time.Time) []byte {
	type single struct {
		ID     struct{}
		Good   asn1.Flag `asn1:"tag:0"`
		This   time.Time `asn1:"generalized"`
		Update time.Time `asn1:"generalized,explicit,tag:0,optional"`
	}
	data := struct {
		Responder []byte    `asn1:"explicit,tag:2"`
		Produced  time.Time `asn1:"generalized"`
		Responses []single
	}{Produced: now}

	for _, next := range nextUpdates {
		data.Responses = append(data.Responses, single{Good: true, This: now, Update: next})
	}
	return must(asn1.Marshal(data))
}

// stamp returns the signed attributes and the TSTInfo of a timestamp (RFC 3161 §2.4.2).
func stamp(genTime string) (attributes, info []byte) {
	at := asn1.RawValue{Tag: asn1.TagGeneralizedTime, Bytes: []byte(genTime)}
	info = must(asn1.Marshal([]any{1, asn1.ObjectIdentifier{1, 2, 3}, struct{}{}, 7, at}))

	type attribute struct {
		ID     asn1.ObjectIdentifier
		Values [][]byte `asn1:"set"`
	}
	digest := sha256.Sum256(info)
	messageDigest := attribute{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 4}, [][]byte{digest[:]}}
	return must(asn1.MarshalWithParams([]attribute{messageDigest}, "set")), info
}

func TestStatusAndUses(t *testing.T) {
	for _, c := range []struct {
		name, key string
		form      signlimit.Form
		message   []byte
		refusal   string
	}{
		{"a CRL", "root", signlimit.OfCRL, crl(now.Add(day)), ""},
		{"a CRL for a year", "root", signlimit.OfCRL, crl(now.Add(365 * day)), "its end"},
		{"a response", "ocsp", signlimit.OfOCSP, ocspResponse(now.Add(day)), ""},
		{"a long one among them", "ocsp", signlimit.OfOCSP, ocspResponse(now.Add(9*day), now.Add(day)), "its end"},
		{"one without an end", "ocsp", signlimit.OfOCSP, ocspResponse(time.Time{}), "without a nextUpdate"},
		{"encryption", "db", signlimit.OfEncryption, nil, ""},
		{"a signature by that key", "db", signlimit.OfSignature, nil, "no allowance for such messages"},
		{"a key that no allowance names", "db.v2", signlimit.OfEncryption, nil, "no allowance for such messages"},
		{"a key proof by it", "db.v2", signlimit.Fixed, nil, ""},
		{"a kind of message that is new", "db", 0, nil, "no allowance is for such messages"},
		{"a timestamp without its content", "tsa", signlimit.OfTimestamp, nil, "must come with its TSTInfo"},
	} {
		_, err := check(c.key, c.form, c.message)
		expect.Outcome(t, c.name, err, c.refusal)
	}
}

func TestTimestampsAreJudgedByTheirContent(t *testing.T) {
	current, currentInfo := stamp("20300601120000.25Z")
	old, oldInfo := stamp("20290601120000Z")
	for _, c := range []struct {
		name             string
		attributes, info []byte
		refusal          string
	}{
		{"now", current, currentInfo, ""},
		{"last year", old, oldInfo, "its time or start"},
		{"last year, with the content of now", old, currentInfo, "must come with its TSTInfo"},
	} {
		q := signlimit.Request{Key: "tsa", Form: signlimit.OfTimestamp, Messages: [][]byte{c.attributes}, Contents: [][]byte{c.info}}
		_, err := must(signlimit.NewSet(lab())).Check(q, clock)
		expect.Outcome(t, c.name, err, c.refusal)
	}
}

func TestCRLsCountApartFromCertificates(t *testing.T) {
	ofCertificate := must(check("issuing", signlimit.OfCertificate, tbs(func(*x509.Certificate) {})))
	expect.Equal(t, "the verdict on a certificate", ofCertificate, signlimit.Verdict{Counter: "issuing", PerHour: 500})
	expect.Equal(t, "the counter of a CRL", must(check("issuing", signlimit.OfCRL, crl(now))).Counter, "issuing (CRLs)")
}

func TestRatesAreThoseOfTheVerdicts(t *testing.T) {
	rates := must(signlimit.NewSet(lab())).Rates()
	ofCRL := must(check("issuing", signlimit.OfCRL, crl(now)))

	expect.Equal(t, "the rate of certificates", rates["issuing"], 500)
	expect.Equal(t, "the rate of CRLs", rates[ofCRL.Counter], ofCRL.PerHour)
	expect.Equal(t, "the number of rates without ceilings", len((*signlimit.Set)(nil).Rates()), 0)
}

func TestOnlyHigherVersionsReplace(t *testing.T) {
	wide := signlimit.Needs{"encryption db": lab()["encryption db"].Allowances, "signing tsa": lab()["signing tsa"].Allowances}
	first := signlimit.Entries{}.ChangeTo(wide)
	second := first.ChangeTo(signlimit.Needs{"signing tsa": wide["signing tsa"]})
	expect.Equal(t, "the change that ends an allowance", second, signlimit.Entries{"encryption db": {Version: 2}})

	inForce := first.With(second)
	expect.Equal(t, "the digest after a replay", inForce.With(first).Digest(), inForce.Digest())
	expect.Equal(t, "the change that brings it back", inForce.ChangeTo(wide)["encryption db"].Version, 3)
	expect.Equal(t, "the change of a request that does not concern it", inForce.ChangeBetween(wide, wide), signlimit.Entries{})
}

func TestVersionThatCouldNotBeRaisedIsRefused(t *testing.T) {
	_, err := signlimit.NewSet(signlimit.Entries{"profile web": {Version: 1 << 53}})
	expect.Error(t, "NewSet", err, "its version is above")
}

func TestAllowancesThatCannotBeShownAreRefused(t *testing.T) {
	keys := []string{"k"}
	certificates := func(change func(*signlimit.Certificates)) signlimit.Allowance {
		return profile(day, serverAuth, change)
	}
	for reason, a := range map[string]signlimit.Allowance{
		"exactly one known kind": {Keys: keys, PerHour: 10, Use: signlimit.Encryption, OCSP: &signlimit.OCSP{}},
		"known kind":             {Keys: keys, PerHour: 10, Use: "export"},
		"needs keys and a rate":  {Keys: keys, Use: signlimit.Encryption},
		"cannot be given":        {Keys: keys, PerHour: 10, Use: signlimit.Signatures, Checked: true},
		"rates of its issuers":   {Keys: keys, Certificates: &signlimit.Certificates{}},
		"not a rule for names":   certificates(func(c *signlimit.Certificates) { c.Names.Deny = []string{"host:a"} }),
		"not an OID":             certificates(func(c *signlimit.Certificates) { c.Subject.Deny = []string{"CN=a"} }),
		"needs name constraints": certificates(func(c *signlimit.Certificates) { c.Constraints = &signlimit.Rules{} }),
	} {
		_, err := signlimit.NewSet(signlimit.Entries{"x": entry(a)})
		expect.Error(t, "NewSet", err, reason)
	}
}

func TestWords(t *testing.T) {
	words := map[string]string{}
	for _, w := range lab().With(signlimit.Entries{"profile code": {Version: 2}}).Words() {
		words[w.Entry] = strings.Join(w.Allowances, "\n")
	}

	for name, want := range map[string]string{
		"profile web": "certificates for up to 90d, backdated by up to 1h, from every CA but roots; usages digitalSignature, " +
			"serverAuth; names dns:lab.example, ip:10.0.0.0/8; except dns:vault.lab.example; wildcards too; subject CN=*; " +
			"the CN repeats a name",
		"ssh default": "key ssh signs SSH certificates for up to 8h, backdated by up to 0s; principals app-*, ip:10.0.0.0/8; except " +
			`app-admin; always with "force-command=ls *"; extensions permit-pty, "login@example.com with any value"; at most 100 an hour`,
		"signing release": "key release signs files or digests; at most 100 an hour; each approved by 1 of rita",

		"profile code (version 2)": "nothing",
	} {
		expect.Equal(t, "the words for "+name, words[name], want)
	}
}

// Whatever passes as a certificate that needs no signed approval is not a CA and has no foreign host, as crypto/x509 reads it.
func FuzzCheck(f *testing.F) {
	attributes, info := stamp("20300601120000Z")
	f.Add(tbs(func(*x509.Certificate) {}), []byte{})
	f.Add(tbs(withURI("spiffe://lab/build/7")), []byte{})
	f.Add(sshCertificate(func(*ssh.Certificate) {}), []byte{})
	f.Add(crl(now), []byte{})
	f.Add(ocspResponse(now), []byte{})
	f.Add(attributes, info)

	set := must(signlimit.NewSet(lab()))
	f.Fuzz(func(t *testing.T, message, content []byte) {
		q := signlimit.Request{Messages: [][]byte{message}, Contents: [][]byte{content}}
		others := map[string]signlimit.Form{
			"root": signlimit.OfCRL, "ocsp": signlimit.OfOCSP, "ssh": signlimit.OfSSH, "tsa": signlimit.OfTimestamp,
		}
		for q.Key, q.Form = range others {
			if _, err := set.Check(q, clock); err != nil {
				expect.ErrorIs(t, "the refusal", err, signlimit.ErrExceeded)
			}
		}

		q.Key = "issuing"
		q.Form = signlimit.OfCertificate
		v, refused := set.Check(q, clock)
		ed25519ID := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 3, 101, 112}}
		whole, _ := asn1.Marshal([]any{asn1.RawValue{FullBytes: message}, ed25519ID, asn1.BitString{}})
		c, unreadable := x509.ParseCertificate(whole)
		if refused != nil || unreadable != nil || len(v.SignedApprovals) > 0 {
			return
		}

		expect.Equal(t, "whether it is a CA", c.IsCA, false)
		for _, host := range c.DNSNames {
			if !strings.HasSuffix("."+strings.ToLower(host), ".lab.example") {
				t.Errorf("the host %q has passed", host)
			}
		}
	})
}

func BenchmarkCheckCertificate(b *testing.B) {
	// The allowance that fits comes after twenty others, as it does among the built-in profiles.
	entries := lab()
	for _, letter := range "abcdefghijklmnopqrst" {
		entries["profile "+string(letter)] = entries["profile people"]
	}

	set := must(signlimit.NewSet(entries))
	q := signlimit.Request{Key: "issuing", Form: signlimit.OfCertificate, Messages: [][]byte{tbs(func(*x509.Certificate) {})}}
	b.ReportAllocs()
	for b.Loop() {
		must(set.Check(q, clock))
	}
}

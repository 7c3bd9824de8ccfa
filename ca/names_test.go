package ca_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/certsearch"
	"chancery/ca/csr"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

const aSID = "S-1-5-21-1-2-3-1104"

// typed returns the request that the command line makes.
func typed(names, subject string) []byte {
	return must(csr.Sample(must(csr.Template(names, must(dn.Parse(subject))))))
}

// draft returns a profile for clients with more members.
func draft(members string) []byte {
	return []byte(`{"keys": ["P-256", "Ed25519"], "validity": "30d", "key_usage": ["digitalSignature"], ` + members + `}`)
}

const forClients = `"ext_key_usage": ["clientAuth"], `

func subjectOf(c *x509.Certificate) string { return must(dn.FromDER(c.RawSubject)).Slashed() }

func TestSubjectsAndNames(t *testing.T) {
	h := home(t)
	const dns = `"names": {"kinds": ["dns", "uri"]`
	for _, c := range []struct{ members, names, subject, want, leftOut, refused string }{
		{members: `"subject": {"take": ["O", "CN"]}`, subject: "/O=b/O=a/CN=j", want: "/O=b/O=a/CN=j"},
		{members: `"subject": {"take": ["O", "CN"]}`, subject: "/CN=j/L=x/O=a", want: "/O=a/CN=j", leftOut: "L=x order=request"},
		{members: `"subject": {"take": ["O", "CN"], "order": "request"}`, subject: "/CN=j/O=a", want: "/CN=j/O=a"},
		{members: `"subject": {"take": ["dc", "CN"]}`, subject: "CN=j,CN=Users,DC=b,DC=a", want: "/DC=a/DC=b/CN=Users/CN=j"},
		{members: `"subject": {"take": ["CN"], "fixed": "DC=a,DC=b,OU=c"}`, subject: "CN=j", want: "/DC=a/DC=b/OU=c/CN=j"},
		{members: `"subject": {"take": ["1.2.3", "E", "CN"]}`, subject: "/1.2.3=x+CN=j/E=a@b", want: "/1.2.3=x+CN=j/emailAddress=a@b"},
		{
			members: `"subject": {"take": ["E"]}, "names": {"kinds": ["email"], "permit": ["email:a.lab"]}`,
			names:   "j@a.lab", subject: "E=j@b.lab", refused: "no rule permits",
		},
		{members: `"subject": {"take": ["CN"], "permit": ["CN=app-*"]}`, subject: "/CN=postgres/CN=app-1", refused: "app-*"},
		{members: `"subject": {"take": ["O"], "deny": ["O=system:*"]}`, subject: "/O=a/O=System:masters", refused: "deny O=system:*"},
		{members: `"subject": {"take": ["O"]}`, subject: "CN=j", refused: "would name nobody"},
		{members: dns + `}`, names: "a.lab", leftOut: "CN=a.lab"},
		{members: `"subject": {"common_name": "name"}, ` + dns + `}`, names: "a.lab", subject: "CN=A.lab", want: "/CN=a.lab"},
		{members: `"subject": {"common_name": "name"}, ` + dns + `}`, names: "a.lab", subject: "CN=J D", refused: "use a profile"},
		{members: `"subject": {"common_name": "any", "require": ["CN"]}, "names": {"kinds": ["email"]}`, names: "j@a", want: "/CN=j@a"},
		{members: dns + `}`, names: "db_1.lab", refused: "names.underscores"},
		{members: dns + `}`, names: "spiffe://a_b.lab/x", refused: "names.underscores"},
		{members: dns + `}`, names: "urn:a:B", refused: "names.urns"},
		{members: `"names": {"kinds": ["uri", "upn"], "urns": false}`, names: "urn:a:B", refused: "names.urns"},
		{members: dns + `, "underscores": true}`, names: "_a.b_c.d_e spiffe://a_b.lab/x", leftOut: "CN=_a.b_c.d_e"},
		{members: dns + `, "urns": true, "permit": ["uri:urn:a"]}`, names: "urn:a:B%20c"},
		{members: dns + `, "urns": true, "permit": ["uri:urn:a"]}`, names: "urn:ab:c", refused: "no rule permits"},
		{members: dns + `, "urns": true, "deny": ["uri:urn:a:b"]}`, names: "URN:A:B", refused: "deny"},
		{members: `"names": {"kinds": ["upn", "sid"], "permit": ["upn:a.lab", "sid:S-1-5-21-1-2-3"]}`, names: "upn:zoë@A.lab sid:" + aSID},
		{members: `"names": {"kinds": ["upn", "sid"], "permit": ["upn:a.lab"]}`, names: "upn:j@a.lab sid:" + aSID, refused: "no rule"},
		{
			members: dns + `, "permit": ["dns:a.lab"]}, "csr_extensions": ["1.3.6.1.4.1.311.25.2"]`,
			names:   "a.lab sid:" + aSID, leftOut: "CN=a.lab",
		},
		{members: `"names": {"kinds": ["upn"], "deny": ["upn:admin@a.lab"]}`, names: "upn:Admin@a.lab", refused: "deny"},
		{members: `"names": {"kinds": ["upn", "sid"], "permit": ["sid:S-1-5-21-1-2-33"]}`, names: "sid:" + aSID, refused: "no rule"},
		{members: `"names": {"kinds": ["upn", "sid"]}`, names: "upn:j@a.lab sid:S-1-5-7 sid:" + aSID, refused: "only one SID"},
		{members: `"subject": {"take": ["CN"]}`, subject: "CN=A &amp; B", refused: "e_subj_contains_html_entities"},
	} {
		what := fmt.Sprint(c)
		r := ca.Request{CSR: typed(c.names, c.subject)}
		p, err := h.Authority.Preview(t.Context(), "draft", draft(forClients+c.members), r)
		if c.refused != "" {
			if refusal.As(err) == nil || !strings.Contains(err.Error(), c.refused) {
				t.Errorf("%s: Preview = %v, want a refusal that says %q", what, err, c.refused)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: Preview: %v", what, err)
			continue
		}

		got := must(x509.ParseCertificate(p.DER))
		left := strings.Join(certprofile.LeftOut(r.CSR, p.DER).Texts(), " ")
		expect.Equal(t, what+": the subject", subjectOf(got), c.want)
		expect.Equal(t, what+": what was left out", left, c.leftOut)
		if want := must(csr.Names(c.names)); !slices.Equal(san.Of(got), want) {
			t.Errorf("%s: the names are %v, want %v", what, san.Of(got), want)
		}
	}
}

// Profiles that officers approved under release 0.2.0 are named by these digests in its ledgers.
func TestDigestsOfEarlierProfiles(t *testing.T) {
	p := must(certprofile.Read("web", []byte(`{"keys": ["P-256"], "validity": "30d", "key_usage": ["digitalSignature"],
		"subject": {"take": ["CN"], "fixed": {"O": "A & B", "C": "DE", "OU": "x"}},
		"names": {"kinds": ["dns"], "permit": ["dns:a.lab"]}}`)))
	if got := fmt.Sprintf("%x", p.Digest()); got != "8039d67f2df912921c783319bee4a7657bf2702cae9f7fb3cda8de342d5c8d05" {
		t.Errorf("digest %s", got)
	}
}

// A CN that is any text gets nobody past the rules for names, or past what they proved.
func TestFreeCommonNameOfServers(t *testing.T) {
	h := home(t)
	defer hooks(h.Authority).SwapProfile("service", func(p *certprofile.Spec) {
		p.Names.Permit = []certprofile.NameRule{must(certprofile.ParseNameRule("dns:a.lab"))}
	})()

	for _, cn := range []string{
		"bank.example", "bank.example.", "bank。example", "bücher.example", "*.a.lab", "system:node:a", "ab--c.bank.example",
	} {
		h.Refuses(t, cn, h.asks(ca.Request{Profile: "service", CSR: typed("", "CN="+cn)}), refusal.BadName)
	}

	proved := must(csr.Names("db.a.lab"))
	for _, subject := range []string{"CN=postgres", "/CN=postgres/CN=db.a.lab"} {
		h.Refuses(t, subject, h.asks(ca.Request{Profile: "service", CSR: typed("db.a.lab", subject), Names: proved}), refusal.BadCSR)
	}
	if err := h.asks(ca.Request{Profile: "service", CSR: typed("db.a.lab", "CN=postgres")})(); err != nil {
		t.Error(err)
	}
}

func TestAddressesAsCommonNames(t *testing.T) {
	h := home(t)
	const server = `"ext_key_usage": ["serverAuth"], "subject": {"common_name": "any"}, "names": {"min": 0, `
	for rules, allowed := range map[string]bool{
		`"kinds": ["dns", "ip"], "permit": ["dns:a.lab"]}`:    false,
		`"kinds": ["dns", "ip"], "deny": ["ip:127.0.0.0/8"]}`: false,
		`"kinds": ["dns"]}`:                            false,
		`"kinds": ["ip"], "permit": ["ip:127.0.0.1"]}`: true,
	} {
		for _, cn := range []string{"127.0.0.1", "127.1", "0x7f000001", "[::ffff:127.0.0.1]"} {
			_, err := h.Authority.Preview(t.Context(), "draft", draft(server+rules), ca.Request{CSR: typed("", "CN="+cn)})
			if allowed && err != nil || !allowed && !strings.Contains(fmt.Sprint(err), "as the address 127.0.0.1") {
				t.Errorf("%s under %s: %v", cn, rules, err)
			}
		}
	}

	r := ca.Request{Profile: "service", Issuer: "limited", CSR: typed("", "CN=::1")}
	h.Refuses(t, "outside the name constraints", h.asks(r), refusal.BadName)
}

func TestSlipsAreRefusedWithTheirRemedy(t *testing.T) {
	h := home(t)
	const inDirectory = "CN=jane,CN=Users,DC=corp,DC=example"
	for _, c := range []struct {
		ca.Request
		want string
	}{
		{ca.Request{Profile: "vpn", CSR: typed("", inDirectory)}, "takes one"},
		{ca.Request{Profile: "wifi", CSR: typed("", "/CN=a+CN=b")}, "takes one"},
		{ca.Request{Profile: "service", CSR: typed("", "/CN=postgres/CN=jane")}, "takes one"},
		{ca.Request{Profile: "wifi", CSR: typed(aSID, "")}, "write sid:"},
		{ca.Request{Profile: "person", CSR: typed("sid:"+aSID, "")}, "cannot stand in"},
		{ca.Request{Profile: "person", CSR: typed(strings.Repeat("j", 60)+"@a.lab", "")}, "more than 64"},
		{ca.Request{Profile: "vpn", CSR: typed("a.lab", ""), Renews: &x509.Certificate{}}, "leave the names out"},
	} {
		if err := h.asks(c.Request)(); refusal.As(err) == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s, want %q: %v", c.Profile, c.want, err)
		}
	}

	if why := (dn.Attribute{Type: "C", Value: "Germany"}).Problem(); !strings.Contains(why, "such as DE") {
		t.Errorf("a country's name: %s", why)
	}
}

func TestEveryCommonNameIsShownAndFound(t *testing.T) {
	h := home(t)
	r := ca.Request{Profile: "person", CSR: typed("", "/CN=postgres/CN=jane"), Requester: "test"}
	issued := must(h.Authority.Issue(t.Context(), must(h.Authority.Prepare(t.Context(), r)), ca.RowChanges{}))
	if got := certfile.CommonName(issued.DER); got != "postgres, jane" {
		t.Errorf("shown as %q", got)
	}

	for _, text := range []string{"postgres", "cn:jane"} {
		if q := (ca.Query{Terms: must(certsearch.Parse(text, issued.NotBefore))}); !q.Matches(issued) {
			t.Errorf("%s does not find it", text)
		}
	}
}

// Names given instead of the request's were accepted with any CN before the built-in profiles kept it.
func TestPartialWildcardAsCommonName(t *testing.T) {
	h := home(t)
	r := ca.Request{Profile: "service", CSR: typed("", "CN=w*.bank.test"), Requester: "api:test"}
	_, err := h.Authority.Prepare(t.Context(), r)
	expect.Error(t, "Prepare", err, "take it for a wildcard")
}

// Some tools write _ into a PrintableString.
func TestLooseSubjectIsKept(t *testing.T) {
	loose := asn1.RawValue{Tag: asn1.TagPrintableString, Bytes: []byte("My_Corp")}
	subject := must(asn1.Marshal(pkix.RDNSequence{{{Type: []int{2, 5, 4, 10}, Value: loose}}, {{Type: []int{2, 5, 4, 3}, Value: "jane"}}}))
	csr := csrtest.WithSubject(pkix.Name{}, x509.CertificateRequest{RawSubject: subject})
	h := home(t)
	p := must(h.Authority.Prepare(t.Context(), ca.Request{Profile: "person", CSR: csr, Requester: "api:test"}))
	issued := must(h.Authority.Issue(t.Context(), p, ca.RowChanges{}))
	expect.Equal(t, "the subject", subjectOf(must(x509.ParseCertificate(issued.DER))), "/O=My_Corp/CN=jane")
}

func TestOtherNamesDropTheCommonName(t *testing.T) {
	r := ca.Request{Profile: "tls-server", CSR: typed("a.lab", ""), Names: must(csr.Names("b.lab")), OverrideNames: true}
	if c := parseTBS(t, ca.TBSForTest(must(home(t).Authority.Prepare(t.Context(), r)))); subjectOf(c) != "" {
		t.Errorf("subject %s", c.Subject)
	}
}

// Threat (certificates): A request names somebody else's Windows account (UPN or SID). Defence: the requester must be entitled to it,
// or officers must approve.
func TestNobodyWritesThemselvesAnAccount(t *testing.T) {
	h := home(t)
	const requester = "machine:web/admin-token"
	sid := san.AccountExtensions(must(csr.Names("sid:"+aSID)), false)[0]
	inURI := csrtest.WithSubject(pkix.Name{CommonName: "j"},
		x509.CertificateRequest{URIs: []*url.URL{must(url.Parse(san.SIDInURI + aSID))}})
	for what, r := range map[string]ca.Request{
		"UPN":          {CSR: typed("upn:j@a.lab", "CN=j")},
		"SID":          {CSR: typed("sid:"+aSID, "CN=j")},
		"SID as a URI": {CSR: inURI},
		"other names":  {CSR: typed("", "CN=j"), Names: must(csr.Names("upn:j@a.lab")), OverrideNames: true},
		"proved host":  {CSR: typed("a.lab upn:j@a.lab", ""), Names: must(csr.Names("a.lab"))},
		"renewal":      {CSR: typed("sid:"+aSID, "CN=j"), Renews: &x509.Certificate{}},
	} {
		r.Profile, r.Requester = "wifi", requester
		h.Refuses(t, what, h.asks(r), refusal.BadName, refusal.BadCSR)
	}

	for what, c := range map[string]struct {
		change func(*certprofile.Spec)
		names  string
	}{
		"no such kind": {func(*certprofile.Spec) {}, "a.lab sid:" + aSID},
		"copied":       {func(p *certprofile.Spec) { p.CSRExtensions = []string{sid.Id.String()} }, "a.lab sid:" + aSID},
		"any requester": {func(p *certprofile.Spec) {
			p.Requesters, p.Names.Kinds = []string{"*"}, []san.Kind{san.UPN}
		}, "upn:j@a.lab"},
		"template": {func(p *certprofile.Spec) {
			p.Template = fmt.Sprintf(`{"extensions": [{"id": "%s", "value": "%s"}]}`, sid.Id, base64.StdEncoding.EncodeToString(sid.Value))
		}, "a.lab"},
	} {
		restore := hooks(h.Authority).SwapProfile("tls-client", c.change)
		r := ca.Request{Profile: "tls-client", CSR: typed(c.names, ""), Requester: requester}
		h.Refuses(t, what, h.asks(r), refusal.BadName, refusal.BadCSR)
		restore()
	}
}

func TestEntitledAccountsAreKeptAndRenewed(t *testing.T) {
	h := home(t)
	defer hooks(h.Authority).SwapProfile("smartcard-logon", func(p *certprofile.Spec) { p.Names.Entitled = []string{"machine:mdm/*"} })()

	const subject = "/DC=lab/DC=a/OU=Users/CN=j@a.lab"
	accounts := must(csr.Names("upn:j@a.lab sid:" + aSID))
	asking := typed("upn:j@a.lab sid:"+aSID, subject)
	for what, r := range map[string]ca.Request{
		"entitled":    {CSR: asking, Requester: "machine:mdm/admin-token"},
		"admin token": {CSR: asking, Requester: "api:" + quorum.AdminToken},
		"vouched for": {CSR: typed("", subject), Names: accounts, Requester: "test"},
	} {
		r.Profile = "smartcard-logon"
		issued := must(h.Authority.Issue(t.Context(), must(h.Authority.Prepare(t.Context(), r)), ca.RowChanges{}))
		if stored := must(h.Authority.Inventory.CertificateByDER(t.Context(), issued.DER)); !slices.Equal(stored.Names, accounts) {
			t.Errorf("%s: stored with %v", what, stored.Names)
		}

		r = ca.Request{Profile: r.Profile, CSR: typed("", "CN=admin"), Renews: must(x509.ParseCertificate(issued.DER))}
		c := parseTBS(t, ca.TBSForTest(must(h.Authority.Prepare(t.Context(), r))))
		if !slices.Equal(san.Of(c), accounts) || subjectOf(c) != subject {
			t.Errorf("%s: renewed as %s with %v", what, subjectOf(c), san.Of(c))
		}
	}
}

func TestEd25519Keys(t *testing.T) {
	h := home(t)
	defer hooks(h.Authority).SwapProfile("tls-server", func(p *certprofile.Spec) { p.Keys = []certprofile.KeyAlgorithm{"Ed25519"} })()
	der := must(x509.CreateCertificateRequest(rand.Reader, must(csr.Template("a.lab", nil)), must(csr.GenerateKey(csr.Ed25519))))
	if c := must(x509.ParseCertificate(h.Issue(t, h.Authority, der).DER)); c.PublicKeyAlgorithm != x509.Ed25519 {
		t.Errorf("the key is %s", c.PublicKeyAlgorithm)
	}
	identity := append([]byte{1}, make([]byte, ed25519.PublicKeySize-1)...)
	weak := csrtest.WithKey(csrtest.OtherSPKI(identity, asn1.ObjectIdentifier{1, 3, 101, 112}))
	h.Refuses(t, "a point of small order", func() error { return h.Prepare(weak) }, refusal.BadPublicKey)
}

func TestLintsAreFoundBeforeTheVote(t *testing.T) {
	h := home(t)
	for _, p := range certprofile.Builtin() {
		if err := h.Authority.TryProfile(t.Context(), p); err != nil {
			t.Errorf("TryProfile of %s: %v", p.Name, err)
		}
	}

	const server, commonName = `"ext_key_usage": ["serverAuth"], `, "e_subject_common_name_not_exactly_from_san"
	const ownKeys = `"certifies": ["cluster-keys"], "key_purpose": "code", `
	for members, lint := range map[string]string{
		server + `"subject": {"take": ["CN"]}`:                                            commonName,
		server + `"subject": {"take": ["CN"]}, "names": {"kinds": ["uri"]}`:               commonName,
		server + `"subject": {"fixed": {"CN": "Web"}}, "names": {"kinds": ["dns"]}`:       commonName,
		server + `"subject": {"common_name": "any"}`:                                      "",
		server + `"subject": {"take": ["CN"]}, "lints": {"skip": ["` + commonName + `"]}`: "",
		`"subject": {"take": ["CN"], "fixed": {"serialNumber": "a_b"}}`:                   "e_subject_dn_serial_number",
		ownKeys + `"ext_key_usage": ["any"], "ext_key_usage_critical": true`:              "w_eku_critical",
	} {
		err := h.Authority.TryProfile(t.Context(), must(certprofile.Read("draft", draft(members))))
		switch {
		case lint == "" && err != nil:
			t.Errorf("TryProfile with %s: %v", members, err)
		case lint == "":
		case refusal.As(err) == nil:
			t.Errorf("TryProfile with %s = %v, want a refusal", members, err)
		default:
			expect.Error(t, "TryProfile with "+members, err, lint)
			expect.Error(t, "TryProfile with "+members, err, "lints.skip")
		}
	}
}

func TestSubjectsOfCAsAreTriedBeforeTheVote(t *testing.T) {
	h := home(t)
	for parent, profile := range map[string]string{"new": "root", "root": "issuing"} {
		try := func(subject string) error {
			spec := ca.IssuerSpec{Name: "new", Parent: parent, Profile: profile, RawSubject: must(must(dn.Parse(subject)).DER())}
			return h.Authority.Hierarchy.MayMakeIssuer(t.Context(), spec, "P-384")
		}
		if err := try("E=pki@corp.test,CN=CA,OU=a,OU=b,DC=corp,DC=test"); err != nil {
			t.Errorf("MayMakeIssuer with the profile %s: %v", profile, err)
		}
		h.Refuses(t, profile, func() error { return try("CN=CA,serialNumber=a_b") }, refusal.BadProfile)
	}
}

// OpenSSL reads such a CN as a host, which the issuer's name constraints do not permit.
func TestConstraintsDropAnOptionalCommonName(t *testing.T) {
	r := ca.Request{Profile: "tls-server", Issuer: "limited", CSR: typed("10.20.0.1", "CN=10.20.0.1")}
	p := must(home(t).Authority.Preview(t.Context(), r.Profile, nil, r))
	if left := certprofile.LeftOut(r.CSR, p.DER).Texts(); !slices.Equal(left, []string{"CN=10.20.0.1"}) {
		t.Errorf("left out: %q", left)
	}
}

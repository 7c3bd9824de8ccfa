package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"chancery/internal/certfile"
	"chancery/test/fake/idp"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// vaultAnswer has the members of Vault's answers that these tests read.
type vaultAnswer struct {
	Status   int
	Errors   []string
	Warnings []string
	Auth     struct {
		Token string `json:"client_token"`
	}
	Data struct {
		Certificate string
		Chain       []string `json:"ca_chain"`
		Serial      string   `json:"serial_number"`
		Key         string   `json:"private_key"`
	}
}

func (a vaultAnswer) failure() error {
	if a.Status/100 == 2 {
		return nil
	}
	return fmt.Errorf("%d %s", a.Status, a.Errors)
}

func (a vaultAnswer) certificate() *x509.Certificate {
	return must1(x509.ParseCertificate(must1(certfile.Certificates([]byte(a.Data.Certificate)))[0]))
}

func writeVault(c *http.Client, base, token, path string, in members) (a vaultAnswer) {
	r := must1(http.NewRequest(http.MethodPut, base+"/v1/"+path, bytes.NewReader(must1(json.Marshal(in)))))
	r.Header.Set("X-Vault-Token", token)
	response, err := c.Do(r)
	if err != nil {
		return vaultAnswer{Errors: []string{err.Error()}}
	}
	defer response.Body.Close()
	_ = json.NewDecoder(response.Body).Decode(&a) // 204 has no body
	a.Status = response.StatusCode
	return a
}

func csrOf(t testing.TB, r x509.CertificateRequest) string {
	der := must1(x509.CreateCertificateRequest(rand.Reader, &r, newECDSA(t)))
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
}

const podAudience = "https://ca.example"

// loginOf is the policy of a cluster whose pods may enrol, and encrypt with the key orders.
func loginOf(i *idp.Issuer, namespaces string) string {
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must1(x509.MarshalPKIXPublicKey(i.Key.Public()))})
	return fmt.Sprintf(`{"method": "kubernetes", "issuer": %q, "keys": [%q], "audiences": [%q], "roles": {"web":
		{"namespaces": [%s], "service_accounts": ["*"], "grants": ["enroller", "encrypt,key=orders"]}}}`,
		i.URL, public, podAudience, namespaces)
}

// programs is a CA with a cluster, two mounts, and the port for client certificates.
type programs struct {
	*site.KMS
	cluster *idp.Issuer
	port    string // of listen.programs
	admin   string // of listen.admin
	http    *http.Client
}

func newPrograms(t testing.TB) *programs {
	p := &programs{cluster: idp.New(t), port: ports.Addr(t), admin: ports.Addr(t)}
	p.KMS = site.NewKMS(t, "", "listen:\n  programs: "+p.port+"\n  admin: "+p.admin+"\n")
	p.http = p.Client()
	p.Generate("orders", "sealing", "HMAC-256")

	rules := `"requesters": ["login:k8s/web/*"], "max_ttl": "30d", "generate_key": "P-256", "names": ["dns:*.{namespace}.svc",
		"ip:10.0.0.0/8", "email:*@{namespace}.example", "uri:spiffe://example.org/ns/{namespace}/sa/{account}"`
	p.PutInForce(map[string]string{
		"logins/k8s": loginOf(p.cluster, `"*"`),
		"profiles/wide": `{"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"], "ext_key_usage": ["clientAuth"],
			"subject": {"common_name": "any", "take": ["O", "OU", "emailAddress"]},
			"names": {"kinds": ["dns", "ip", "email", "uri"], "min": 0}}`,
		"mounts/pki": `{"path": "pki/k8s", "roles": {"web": {` + rules + `]},
			"wide": {"profile": "wide", ` + rules + `, "subject:O={namespace}"]},
			"csr": {"requesters": ["login:k8s/web/*"], "names": ["*"]}}}`,
		"mounts/mesh": `{"issuer": "root", "intermediate": {"requesters": ["login:k8s/web/spire/server"], "max_ttl": "2d",
			"permit": ["uri:example.org"]}}`,
		"mounts/tenants": `{"type": "transit"}`,
	})

	return p
}

func (p *programs) jwt(namespace, account string) string {
	p.cluster.Claims = idp.Pod(podAudience, namespace, account)
	return p.cluster.Token()
}

// write ends the test unless the answer has that status.
func (p *programs) write(status int, token, path string, in members) vaultAnswer {
	p.T.Helper()
	a := writeVault(p.http, p.URL(""), token, path, in)
	if a.Status != status {
		p.T.Fatalf("%s with %v: %d %s, want %d", path, in, a.Status, a.Errors, status)
	}
	return a
}

func (p *programs) logIn(namespace, account string) string {
	return p.write(200, "", "auth/k8s/login", members{"role": "web", "jwt": p.jwt(namespace, account)}).Auth.Token
}

func (p *programs) contains(text string, parts ...string) {
	p.T.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			p.T.Errorf("%q is not in\n%s", part, text)
		}
	}
}

func TestProgramsLogInAndEnrol(whole *testing.T) {
	whole.Parallel()

	t := story.Of(whole)
	p := newPrograms(t)
	t.Step("no caller gets the name of another namespace", p.namesStayInTheirNamespace)
	t.Step("a certificate is shortened, recorded and revoked", p.lifetimeOfACertificate)
	t.Step("a mesh gets a narrow CA", p.meshGetsANarrowCA)
	t.Step("the token works at every API", p.oneTokenForAllAPIs)
	t.Step("a client certificate logs in", p.certificateLogsIn)
	t.Step("refusals are explained", p.refusalsAreExplained)
	t.Step("what cannot work is not put to the vote", p.doomedPolicies)
	t.Step("a request waits while no HSM answers", p.outageIsRiddenOut)
	p.AuditVerify()
}

func (p *programs) namesStayInTheirNamespace() {
	token := p.logIn("shop", "api")
	asks := func(namespace string) map[string]members {
		host, own := "db."+namespace+".svc", []string{"api.shop.svc"}
		uri, mailbox := "spiffe://example.org/ns/"+namespace+"/sa/api", "a@"+namespace+".example"
		address := map[string]string{"shop": "10.0.0.1", "blog": "192.0.2.1"}[namespace]
		email := []pkix.AttributeTypeAndValue{{Type: []int{1, 2, 840, 113549, 1, 9, 1}, Value: mailbox}}
		organization := pkix.Name{Organization: []string{namespace}}
		csr := func(r x509.CertificateRequest) string { return csrOf(p.T, r) }
		return map[string]members{
			"common_name":         {"common_name": host},
			"only in the subject": {"common_name": host, "alt_names": own, "exclude_cn_from_sans": true},
			"in capitals":         {"common_name": strings.ToUpper(host), "alt_names": own, "exclude_cn_from_sans": "true"},
			"alt_names":           {"common_name": own[0], "alt_names": own[0] + ", " + host},
			"a wildcard":          {"common_name": own[0], "alt_names": "*." + namespace + ".svc"},
			"a mailbox":           {"common_name": own[0], "alt_names": mailbox},
			"ip_sans":             {"common_name": own[0], "ip_sans": []string{address}},
			"uri_sans":            {"common_name": own[0], "uri_sans": uri},
			"CSR, host":           {"csr": csr(x509.CertificateRequest{DNSNames: []string{own[0], host}}), "common_name": own[0]},
			"CSR, address":        {"csr": csr(x509.CertificateRequest{DNSNames: own, IPAddresses: []net.IP{net.ParseIP(address)}})},
			"CSR, URI":            {"csr": csr(x509.CertificateRequest{URIs: []*url.URL{must1(url.Parse(uri))}})},
			"CSR, mailbox":        {"csr": csr(x509.CertificateRequest{DNSNames: own, EmailAddresses: []string{mailbox}})},
			"CSR, CN": {
				"csr": csr(x509.CertificateRequest{DNSNames: own, Subject: pkix.Name{CommonName: host}}), "exclude_cn_from_sans": true,
			},
			"CN beside a CSR": {"csr": csr(x509.CertificateRequest{DNSNames: own}), "common_name": host, "exclude_cn_from_sans": true},
			"names beside a CSR": {
				"csr": csr(x509.CertificateRequest{DNSNames: own}), "alt_names": host, "ip_sans": address, "uri_sans": uri,
			},
			"CSR, O":            {"csr": csr(x509.CertificateRequest{DNSNames: own, Subject: organization})},
			"CSR, emailAddress": {"csr": csr(x509.CertificateRequest{DNSNames: own, Subject: pkix.Name{ExtraNames: email}})},
		}
	}

	for _, role := range []string{"web", "wide"} {
		for _, namespace := range []string{"shop", "blog"} {
			for name, in := range asks(namespace) {
				path := map[bool]string{true: "pki/k8s/issue/", false: "pki/k8s/sign/"}[in["csr"] == nil] + role
				a := writeVault(p.http, p.URL(""), token, path, in)
				switch {
				case namespace == "shop" && a.Status != 200 && (role != "wide" || name != "a wildcard"):
					p.T.Errorf("%s, %s: its own name is refused: %s", role, name, a.Errors)
				case a.Status == 200 && (bytes.Contains(bytes.ToLower(a.certificate().RawTBSCertificate), []byte("blog")) ||
					strings.Contains(fmt.Sprint(a.certificate().IPAddresses), "192.")):
					p.T.Errorf("ATTACK WORKED: %s, %s:\n%s", role, name, a.Data.Certificate)
				case a.Status != 200 && a.Status != 400:
					p.T.Errorf("%s, %s: got %v, want the status 200 or 400", role, name, a.failure())
				}
			}
		}
	}

	csr := csrOf(p.T, x509.CertificateRequest{DNSNames: []string{"db.blog.svc"}})
	for _, path := range []string{"pki/k8s/sign/web/../csr", "pki/k8s/sign/web/%2e%2e/csr", "pki/k8s/./sign/csr"} {
		if writeVault(p.http, p.URL(""), token, path, members{"csr": csr}).Status == 200 { // a proxy may allow only the role web
			p.T.Errorf("ATTACK WORKED: %s reaches the role csr", path)
		}
	}

	p.write(403, token, "pki/k8s/sign-verbatim", members{"csr": csr})
	p.write(403, token, "pki/k8s/root/sign-intermediate", members{"csr": csr})
	p.write(400, token, "pki/k8s/issue/web", members{"common_name": "a.shop.svc", "other_sans": "1.3.6.1.4.1.311.20.2.3;UTF8:a@blog"})
	p.write(400, token, "pki/k8s/issue/csr", members{"common_name": "a.shop.svc"})
	p.write(403, p.Machine("other", "enroller", "sealer").Token, "pki/k8s/sign/csr", members{"csr": csr})
	if status, _ := p.API(p.http, token, "POST", "/api/v1/certificates", members{"profile": "workload", "csr": csr}, nil); status != 403 {
		p.T.Errorf("ATTACK WORKED: the REST API answers an enroller with %d", status)
	}
}

func (p *programs) lifetimeOfACertificate() {
	token := p.logIn("shop", "api")
	a := p.write(200, token, "pki/k8s/issue/web", members{"common_name": "api.shop.svc", "ttl": "2160h0m0s"})
	cert := a.certificate()
	if life := time.Until(cert.NotAfter); life > 30*day || life < 30*day-time.Minute || len(a.Warnings) != 1 {
		p.T.Errorf("it lasts %s, with the warnings %q", life, a.Warnings)
	}

	serial := strings.ReplaceAll(a.Data.Serial, ":", "")
	var evidence json.RawMessage
	must1(p.API(p.http, p.Token(), "GET", "/api/v1/certificates/"+serial+"/evidence", nil, &evidence))
	p.contains(string(evidence), "login:k8s/web/shop/api", "pod=api-1", "generated by the server")
	p.contains(p.Command(0, "audit", "why", serial, "--config", p.OverlayFile), "pod=api-1")
	if p.write(200, token, "pki/k8s/issue/web", members{"common_name": "10.0.0.1"}).certificate().IPAddresses == nil {
		p.T.Error("an address as the common name is not among the names")
	}
	p.contains(p.Command(0, "cert", "list", "acct:login:k8s/web/*", "--json"), serial)

	await.Until(p.T, "the activity of the issuer's key lists the pod's account", func() bool {
		return strings.Contains(p.Command(0, "audit", "list", "--summary", "--key", "issuing", "--csv"),
			"login:k8s/web/shop/api,certificate,")
	})

	secret := strings.Split(a.Data.Key, "\n")[1]
	for _, name := range must1(filepath.Glob(filepath.Join(p.Dir, "chancery.db*"))) {
		if bytes.Contains(must1(os.ReadFile(name)), []byte(secret)) {
			p.T.Errorf("the generated key is in %s", name)
		}
	}

	p.cannotRenewItself(a)
	p.write(403, p.logIn("blog", "api"), "pki/k8s/revoke", members{"serial_number": a.Data.Serial})
	p.write(200, token, "pki/k8s/revoke/", members{"serial_number": a.Data.Serial})
	p.write(200, token, "pki/k8s/revoke", members{"certificate": a.Data.Certificate})
	p.AwaitRevoked(serial)
	other := must1(p.Issue(p.http, p.Token(), "private.example.org"))
	if status, _ := p.Get(p.http, "/v1/pki/k8s/cert/"+other.Serial); status != 404 {
		p.T.Errorf("strangers read a certificate of another profile: %d", status)
	}
}

// cannotRenewItself shows that a certificate does not outlast the withdrawal of its requester's access.
func (p *programs) cannotRenewItself(a vaultAnswer) {
	config := &tls.Config{RootCAs: certfile.Pool([]byte(p.Read("root.pem"))), ServerName: "localhost"}
	config.Certificates = []tls.Certificate{must1(tls.X509KeyPair([]byte(a.Data.Certificate), []byte(a.Data.Key)))}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	body := must1(json.Marshal(members{"csr": csrOf(p.T, x509.CertificateRequest{DNSNames: a.certificate().DNSNames})}))
	renew := func() string {
		header := http.Header{"Content-Type": {"application/json"}}
		return fmt.Sprint(exchange(client, "POST", "https://"+p.admin+"/api/v1/renew", body, header))
	}
	p.contains(renew(), "request the next certificate there")

	p.MayAlarm = "tables=serial"
	p.SQL("CREATE TABLE kept AS SELECT intent, evidence FROM serial; UPDATE serial SET evidence = NULL")
	p.contains(renew(), "gone from the database")
	p.SQL("UPDATE serial SET evidence = kept.evidence FROM kept WHERE kept.intent = serial.intent; DROP TABLE kept")
}

// outageIsRiddenOut matters to cert-manager, which takes any error as final.
func (p *programs) outageIsRiddenOut() {
	token := p.logIn("shop", "api")
	for _, pid := range p.Workers() {
		p.Check(syscall.Kill(pid, syscall.SIGKILL))
	}
	p.write(200, token, "pki/k8s/issue/web", members{"common_name": "api.shop.svc"})
}

func (p *programs) meshGetsANarrowCA() {
	key := newECDSA(p.T)
	ask := func(uri string) members { // as SPIRE does
		der := must1(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
			Subject: pkix.Name{Country: []string{"US"}, Organization: []string{"SPIFFE"}}, URIs: []*url.URL{must1(url.Parse(uri))},
		}, key))
		return members{"csr": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})),
			"common_name": "", "organization": "SPIFFE", "country": "US", "uri_sans": uri, "ttl": "8640000"}
	}

	const path = "mesh/root/sign-intermediate"
	token := p.logIn("spire", "server")
	p.write(403, p.logIn("shop", "server"), path, ask("spiffe://example.org"))
	p.write(400, token, path, ask("spiffe://other.org"))
	p.write(400, token, path, site.ButWith(ask("spiffe://example.org"), "max_path_length", 1))
	p.write(200, token, path, ask("spiffe://example.org")) // a repeat with the same key works

	a := p.write(200, token, path, ask("spiffe://example.org"))
	mesh := a.certificate()
	if !mesh.IsCA || !mesh.MaxPathLenZero || time.Until(mesh.NotAfter) > 2*day {
		p.T.Errorf("want a CA with a path length of 0 that ends within two days, got:\n%s", a.Data.Certificate)
	}

	for name, leaf := range map[string]x509.Certificate{
		"within":       {URIs: []*url.URL{must1(url.Parse("spiffe://example.org/web"))}},
		"another URI":  {URIs: []*url.URL{must1(url.Parse("spiffe://other.org/web"))}},
		"a host":       {DNSNames: []string{"www.example.org"}},
		"an IP number": {IPAddresses: []net.IP{net.ParseIP("10.0.0.1")}},
	} {
		leaf.NotBefore = mesh.NotBefore
		leaf.NotAfter = mesh.NotAfter
		signed := must1(x509.ParseCertificate(must1(x509.CreateCertificate(rand.Reader, &leaf, mesh, newECDSA(p.T).Public(), key))))
		_, err := signed.Verify(x509.VerifyOptions{
			Roots: certfile.Pool([]byte(a.Data.Chain[len(a.Data.Chain)-1])), Intermediates: certfile.Pool([]byte(a.Data.Certificate)),
		})

		reason := "not authorized to sign for this name"
		if name == "within" {
			reason = ""
		}
		expect.Outcome(p.T, "verifying a certificate for "+name, err, reason)
	}

	serial := strings.ReplaceAll(a.Data.Serial, ":", "")
	p.Command(0, "cert", "revoke", serial, "--cause", "keyCompromise")
	p.contains(p.write(400, token, path, ask("spiffe://example.org")).Errors[0], "blocked")
	await.Until(p.T, "the CA is on the root's CRL", func() bool { return p.OnCRL("root", serial) })
}

func (p *programs) oneTokenForAllAPIs() {
	logIn := []string{"workload", "token", "k8s", "--role", "web",
		"--jwt-file", p.TempFile("pod.jwt", "\ufeff"+p.jwt("shop", "api")+"\r\n"),
		"--server", p.URL(""), "--roots", filepath.Join(p.Dir, "root.pem")}
	token := strings.TrimSpace(program.Must(p.T, nil, program.Chancery, logIn...))
	p.contains(p.Command(0, "whoami", "--token-file", p.TempFile("token", token)), "login:k8s/web/shop/api")

	p.write(200, token, "tenants/encrypt/orders", members{"plaintext": "aGk="})
	var credentials aws.Credentials
	p.Check(json.Unmarshal([]byte(program.Must(p.T, nil, program.Chancery, append(logIn, "--aws")...)), &struct {
		AccessKeyID                   *string `json:"AccessKeyId"`
		SecretAccessKey, SessionToken *string
	}{&credentials.AccessKeyID, &credentials.SecretAccessKey, &credentials.SessionToken}))

	client := site.KMSClient{T: p.T, HTTP: p.http, Base: p.URL(""), Credentials: credentials}
	client.Seals(1)
	p.Command(1, "workload", "revoke", "machine:nobody", "--reason", "leaked")
	p.Command(0, "workload", "revoke", "login:k8s/web", "--reason", "leaked")
	p.write(403, token, "transit/encrypt/orders", members{"plaintext": "aGk="})
	_, err := client.Send("Encrypt", members{"KeyId": "orders", "Plaintext": "aGk="})
	expect.Error(p.T, "a revoked token at the AWS API", err, "revoked")

	token = p.logIn("shop", "api")
	for _, namespaces := range []string{`"blog"`, `"*"`} { // it stays ended when the change is undone
		p.PutInForce(map[string]string{"logins/k8s": loginOf(p.cluster, namespaces)})
		p.write(403, token, "transit/encrypt/orders", members{"plaintext": "aGk="})
	}

	token = p.logIn("shop", "api")
	p.Generate("aws-access", "secret", "HMAC-256")
	p.write(403, token, "transit/encrypt/orders", members{"plaintext": "aGk="}) // the database's secret no longer suffices
	p.write(200, p.logIn("shop", "api"), "transit/encrypt/orders", members{"plaintext": "aGk="})
}

func (p *programs) certificateLogsIn() {
	base := "https://localhost:" + strings.Split(p.port, ":")[1]
	holder := func(name string) (*http.Client, string) {
		out := filepath.Join(p.T.TempDir(), name)
		p.Command(0, "cert", "issue", name+".example.org", "--profile", "tls-client", "--out", out)
		p.Command(0, "service-account", "add-certificate", name, "--cert", out+".pem", "--role", "encrypt")
		config := &tls.Config{RootCAs: certfile.Pool([]byte(p.Read("root.pem")))}
		config.Certificates = []tls.Certificate{must1(tls.LoadX509KeyPair(out+".pem", out+".key"))}
		return &http.Client{Transport: &http.Transport{TLSClientConfig: config}}, out + ".pem"
	}

	own, file := holder("app")
	other, _ := holder("second")
	p.contains(fmt.Sprint(writeVault(own, p.URL(""), "", "auth/cert/login", nil).failure()), "400", "listen.programs")
	p.contains(fmt.Sprint(writeVault(other, base, "", "auth/cert/login", members{"name": "app"}).failure()), "400")

	a := writeVault(own, base, "", "auth/cert/login", members{"name": "app"})
	p.Check(a.failure())
	p.Check(writeVault(p.http, base, a.Auth.Token, "transit/encrypt/orders", members{"plaintext": "aGk="}).failure())
	p.Check(writeVault(own, base, a.Auth.Token, "auth/token/renew-self", nil).failure())
	p.contains(fmt.Sprint(writeVault(other, base, a.Auth.Token, "auth/token/renew-self", nil).failure()), "400")

	p.Command(0, "cert", "revoke", file, "--cause", "superseded")
	p.write(403, a.Auth.Token, "transit/encrypt/orders", members{"plaintext": "aGk="})
	p.contains(fmt.Sprint(writeVault(own, base, "", "auth/cert/login", nil).failure()), "400")
}

func (p *programs) refusalsAreExplained() {
	var id []string
	await.Until(p.T, "a refusal is kept, which not all of a burst are", func() bool {
		a := p.write(400, "", "auth/k8s/login", members{"role": "wbe", "jwt": p.jwt("shop", "api")})
		id = regexp.MustCompile(`chancery workload refusals ([\w-]+)`).FindStringSubmatch(a.Errors[0])
		return id != nil
	})

	p.contains(p.Command(0, "workload", "refusals", id[1]), `invalid role name "wbe"`, `has the roles ["web"]`, "shop/api")
	p.contains(p.Command(0, "workload", "refusals"), "not allowed by this role")
	p.contains(p.Command(0, "workload", "list"), "auth/k8s", "pki/k8s", "(intermediate)", "auth/approle")

	p.cluster.Close()
	p.PutInForce(map[string]string{
		"logins/away": `{"method": "jwt", "issuer": "` + p.cluster.URL + `", "roles": {"a": {"claims": {"sub": ["a"]}}}}`,
	})
	await.Until(p.T, "the status names the login, though nobody has tried it", func() bool {
		out, _ := p.Try("status")
		return strings.Contains(out, "The login away cannot get the keys")
	})
	p.write(400, "", "auth/k8s/login", members{"jwt": strings.Repeat("x", 70000)})
	p.write(400, "", "auth/k8s/login", members{"jwt": json.RawMessage(strings.Repeat("[", 5000) + strings.Repeat("]", 5000))})
}

func (p *programs) doomedPolicies() {
	const role = `"roles": {"a": {"requesters": ["*"], "names": ["*"]`
	for _, c := range []struct{ mount, want string }{
		{`{"path": "pki/k8s/a", ` + role + `}}}`, "overlaps"},
		{`{"path": "orders", ` + role + `}}}`, "the key orders"},
		{`{"path": "sys/a", ` + role + `}}}`, "taken"},
		{`{"issuer": "root", ` + role + `}}}`, "is a root"},
		{`{` + role + `, "profile": "none"}}}`, "no profile"},
		{`{` + role + `, "profile": "vote"}}}`, "approval"},
		{`{` + role + `, "profile": "wide", "generate_key": "RSA-2048"}}}`, "does not allow the key"},
		{`{"issuer": "issuing", "intermediate": {"requesters": ["machine:a/*"], "permit": ["dns:a.example"]}}`, "intermediate: "},
		{`{"issuer": "root", "intermediate": {"requesters": ["*"], "permit": ["dns:a.example"]}}`, "must name"},
	} {
		dir := p.T.TempDir()
		write(p.T, dir, "mounts/odd.json", []byte(c.mount))
		write(p.T, dir, "profiles/vote.json", []byte(profileOf(`, "approval": true`)))
		if out, code := p.Try("apply", "-f", dir); code == 0 || code == 5 || !strings.Contains(out, c.want) {
			p.T.Errorf("%s: exit code %d, and no %q in\n%s", c.mount, code, c.want, out)
		}
	}
}

// programThings are the kinds that this file is about, for TestTheLifeOfEveryThing.
func (p *past) programThings() []thing {
	cluster := idp.New(p.T)
	cluster.Claims = idp.Pod(podAudience, "shop", "api")
	cluster.Claims["exp"] = time.Now().AddDate(3, 0, 0).Unix()

	logIn := func(on *site.KMS, name string) vaultAnswer {
		return writeVault(on.Client(), on.URL(""), "", "auth/"+name+"/login", members{"role": "web", "jwt": cluster.Token()})
	}
	mount := func(name, requester string) {
		p.PutInForce(map[string]string{"mounts/pki-" + name: `{"roles": {"web": {"requesters": ["` + requester + `"], "names": ["*"],
			"generate_key": "P-256"}}}`})
	}

	tokens := map[string]string{}
	return []thing{{
		kind: "login of programs", covers: []string{"login"},
		create: func(name string) { p.PutInForce(map[string]string{"logins/" + name: loginOf(cluster, `"shop"`)}) },
		works:  func(on *site.KMS, name string) error { return logIn(on, name).failure() },
		doomed: p.applying("logins/odd", `{"method": "approle", "path": "kept"}`),
		ends:   never,
		stop:   func() { p.PutInForce(map[string]string{"logins/gone": loginOf(cluster, `"blog"`)}) },
		missed: unmissed, restored: true, exported: "policies/login/gone.json",
	}, {
		kind: "mount", covers: []string{"mount"},
		create: func(name string) { mount(name, "admin-token") },
		works: func(on *site.KMS, name string) error {
			return writeVault(on.Client(), on.URL(""), on.Token(), "pki-"+name+"/issue/web", members{"common_name": "a"}).failure()
		},
		doomed: p.applying("mounts/odd", `{"roles": {"web": {"profile": "root", "requesters": ["*"], "names": ["*"]}}}`),
		ends:   never,
		stop:   func() { mount("gone", "nobody") },
		missed: unmissed, restored: true, exported: "policies/mount/pki-gone.json",
	}, {
		kind: "short token", covers: []string{"short tokens of programs, and the list of their refusals"},
		create: func(name string) { tokens[name] = logIn(p.KMS, "kept").Auth.Token },
		works: func(on *site.KMS, name string) error {
			return writeVault(on.Client(), on.URL(""), tokens[name], "auth/token/lookup-self", nil).failure()
		},
		ends: byDesign,
		stop: func() {
			p.Check(writeVault(p.Client(), p.URL(""), tokens["gone"], "auth/token/revoke-self", nil).failure())
		},
		missed: unmissed, fleeting: true, exported: "policies/login/gone.json", // it is stored nowhere
	}}
}

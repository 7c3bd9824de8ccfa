package interop

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json/v2"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	gossh "golang.org/x/crypto/ssh"

	"chancery/sshca/sshapi"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// TestVaultIssuesAsWeDo is TestVaultAnswersAsWeDo for logins, tokens, and the PKI and SSH engines.
func TestVaultIssuesAsWeDo(t *testing.T) {
	tier.Real(t)

	needPrograms(t, "vault")
	t.Parallel()

	jobs := must1(rsa.GenerateKey(rand.Reader, 2048))
	jobsPEM := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must1(x509.MarshalPKIXPublicKey(jobs.Public()))})
	shared := pkiValues(jobs)
	original := vaultWithPKI(t, jobsPEM, maps.Clone(shared))
	ours := chanceryWithPKI(t, jobsPEM, maps.Clone(shared))
	c := comparison{t: t, original: original.send, ours: ours.send, observed: map[string][2]int{}}
	c.compare(loginRequests)
	c.compare(pkiRequests)
	c.compare(sshRequests)
	c.checkPage("certificates/vault.md")
}

// chanceryWithPKI has the mounts pki, with an issuing CA, and top, with the root above it, the login ci, and an SSH CA.
func chanceryWithPKI(t *testing.T, jobsPEM []byte, values map[string]string) *pkiPeer {
	s := site.NewKMS(t, "", "")
	app := s.Machine("app", "enroller")
	const role = `"requesters": ["machine:app/*", "login:ci/*"], "ttl": "72h", "max_ttl": "30d",
		"names": ["dns:**.example.org", "ip:10.0.0.0/8", "uri:spiffe://example.org/**"]`
	s.PutInForce(map[string]string{
		"mounts/pki": `{"issuer": "issuing", "roles": {"web": {"generate_key": "P-256", ` + role + `},
			"rsa": {"generate_key": "RSA-2048", ` + role + `}}}`,
		"mounts/top": `{"issuer": "root", "intermediate": {"requesters": ["machine:app/*"], "permit": ["uri:example.org"]}}`,
		"logins/ci": fmt.Sprintf(`{"method": "jwt", "issuer": "https://ci.example.org", "keys": [%q], "audiences": ["ca"],
			"roles": {"job": {"claims": {"sub": ["main"]}, "ttl": "1h", "max_ttl": "4h"}}}`, jobsPEM),
		"logins/approle": `{"method": "approle", "ttl": "1h", "max_ttl": "4h"}`,
	})

	s.Decided("connect", "default", "--for", "ssh", "--file", s.TempFile("ssh.json", `{
		"users": {"roles": {
			"apps": {"requesters": ["machine:app/*"], "principals": ["deploy", "app-*"], "ttl": "2h", "max_ttl": "4h",
				"extensions": ["permit-pty", "permit-user-rc"]}}},
		"hosts": {"roles": {"web": {"requesters": ["machine:app/*"], "principals": ["dns:**.example.org"], "ttl": "72h"}}}}`))

	values["SECRET"] = app.Token
	return &pkiPeer{&vaultPeer{t: t, client: app.HTTP, base: app.Base, token: app.Token}, values}
}

// vaultWithPKI is set up like chanceryWithPKI.
func vaultWithPKI(t *testing.T, jobsPEM []byte, values map[string]string) *pkiPeer {
	p := startVault(t)
	limited := p.token
	p.token = "root"
	post := func(path, body string, args ...any) members {
		answer, _ := p.must("POST "+path, fmt.Sprintf(body, args...)).(members)
		data, _ := answer["data"].(members)
		return data
	}

	for _, mount := range []string{"top", "pki"} {
		post("sys/mounts/"+mount, `{"type": "pki", "config": {"max_lease_ttl": "3650d"}}`)
		post(mount+"/config/urls", `{"issuing_certificates": "http://ca.example.org/ca"}`) // or each answer warns
	}

	const early = `"not_before_duration": "1h"`
	post("top/root/generate/internal", `{"common_name": "Root", "key_type": "ec", "ttl": "3650d", `+early+`}`)
	csr := post("pki/intermediate/generate/internal", `{"common_name": "Issuing CA", "key_type": "ec"}`)["csr"]
	signed := post("top/root/sign-intermediate", `{"csr": %q, "ttl": "1800d", `+early+`}`, csr)
	post("pki/intermediate/set-signed", `{"certificate": %q}`, fmt.Sprint(signed["certificate"], "\n", signed["issuing_ca"]))
	for role, key := range map[string]string{"web": "ec", "rsa": "rsa"} {
		post("pki/roles/"+role, `{"allowed_domains": "example.org", "allow_subdomains": true, "allowed_uri_sans": "spiffe://example.org/*",
			"require_cn": false, "key_type": %q, "ttl": "72h", "max_ttl": "30d"}`, key)
	}

	for _, mount := range []string{"ssh", "ssh-host"} {
		post("sys/mounts/"+mount, `{"type": "ssh"}`)
		post(mount+"/config/ca", `{"key_type": "ec"}`)
	}

	post("ssh/roles/apps", `{"key_type": "ca", "allow_user_certificates": true, "allowed_users": "deploy,app-1", "default_user": "deploy",
		"allowed_extensions": "permit-pty,permit-user-rc", "default_extensions": {"permit-pty": "", "permit-user-rc": ""},
		"ttl": "2h", "max_ttl": "4h"}`)
	post("ssh-host/roles/web", `{"key_type": "ca", "allow_host_certificates": true, "allowed_domains": "example.org",
		"allow_subdomains": true, "ttl": "72h"}`)

	const tokens = `"token_policies": "all", "token_ttl": "1h", "token_max_ttl": "4h"`
	post("sys/auth/approle", `{"type": "approle"}`)
	post("auth/approle/role/app", `{"role_id": "app", `+tokens+`}`)
	values["SECRET"] = post("auth/approle/role/app/secret-id", `{}`)["secret_id"].(string)
	post("sys/auth/ci", `{"type": "jwt"}`)
	post("auth/ci/config", `{"bound_issuer": "https://ci.example.org", "jwt_validation_pubkeys": [%q]}`, jobsPEM)
	post("auth/ci/role/job", `{"role_type": "jwt", "user_claim": "sub", "bound_subject": "main", "bound_audiences": "ca", `+tokens+`}`)
	p.token = limited
	return &pkiPeer{p, values}
}

// pkiValues returns the CSRs, JWTs and keys that both servers get.
func pkiValues(jobs *rsa.PrivateKey) map[string]string {
	csr := func(r x509.CertificateRequest) string {
		der := must1(x509.CreateCertificateRequest(rand.Reader, &r, must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	}

	jwt := func(subject, audience string, left time.Duration) string {
		encode := base64.RawURLEncoding.EncodeToString
		end := time.Now().Add(left).Unix()
		claims := fmt.Appendf(nil, `{"iss": "https://ci.example.org", "sub": %q, "aud": %q, "iat": %d, "exp": %d}`,
			subject, audience, end-3600, end)
		signed := encode([]byte(`{"alg": "RS256"}`)) + "." + encode(claims)
		digest := sha256.Sum256([]byte(signed))
		return signed + "." + encode(must1(rsa.SignPKCS1v15(nil, jobs, crypto.SHA256, digest[:])))
	}

	web := pkix.Name{CommonName: "www.example.org"}
	mesh := pkix.Name{CommonName: "Mesh", Organization: []string{"SPIFFE"}}
	domain := []*url.URL{{Scheme: "spiffe", Host: "example.org"}}
	return map[string]string{
		"CSR":           csr(x509.CertificateRequest{Subject: web, DNSNames: []string{"www.example.org", "api.example.org"}}),
		"CSR_CN":        csr(x509.CertificateRequest{Subject: web}),
		"CSR_SAN":       csr(x509.CertificateRequest{DNSNames: []string{"api.example.org"}, IPAddresses: []net.IP{{10, 0, 0, 1}}}),
		"CSR_EMPTY":     csr(x509.CertificateRequest{}),
		"CSR_FOREIGN":   csr(x509.CertificateRequest{Subject: web, DNSNames: []string{"www.example.com"}}),
		"CSR_CA":        csr(x509.CertificateRequest{Subject: mesh, URIs: domain}),
		"JWT":           jwt("main", "ca", time.Hour),
		"JWT_BRANCH":    jwt("branch", "ca", time.Hour),
		"JWT_ELSEWHERE": jwt("main", "cloud", time.Hour),
		"JWT_EXPIRED":   jwt("main", "ca", -time.Hour),
		"SSH_KEY":       string(gossh.MarshalAuthorizedKey(must1(gossh.NewPublicKey(jobs.Public())))),
		"TOMORROW":      time.Now().Add(24 * time.Hour).UTC().Format(time.RFC3339),
	}
}

// pkiPeer is one of the two servers. It replaces $NAME in requests by its values.
type pkiPeer struct {
	*vaultPeer
	values map[string]string
}

var variable = regexp.MustCompile(`\$[A-Z_]+`)

// send returns the answer with descriptions in place of what is each server's own.
func (p *pkiPeer) send(in vaultRequest) (status int, answer any) {
	p.t.Helper()

	for _, part := range []*string{&in.line, &in.body, &in.header} {
		*part = variable.ReplaceAllStringFunc(*part, func(name string) string { return strings.ReplaceAll(p.values[name[1:]], "\n", `\n`) })
	}

	resp, body := p.exchange(in)
	if kind := resp.Header.Get("Content-Type"); json.Unmarshal(body, &answer) != nil {
		if len(body) == 0 {
			return resp.StatusCode, nil
		}
		return resp.StatusCode, members{"type": kind, "body": describeText(string(body))}
	}

	p.remember(in, answer)
	return resp.StatusCode, describe("", answer)
}

// remember keeps the last token of a login, the last child token, and the last certificate that was issued.
func (p *pkiPeer) remember(in vaultRequest, answer any) {
	auth, _ := answer.(members)["auth"].(members)
	data, _ := answer.(members)["data"].(members)
	switch {
	case auth != nil && strings.HasSuffix(in.line, "/login"):
		p.values["LOGIN"] = auth["client_token"].(string)
	case auth != nil && strings.HasSuffix(in.line, "/create"):
		p.values["CHILD"] = auth["client_token"].(string)
	case data["certificate"] != nil && data["serial_number"] != nil:
		p.values["SERIAL"] = data["serial_number"].(string)
		p.values["HYPHENS"] = strings.ReplaceAll(p.values["SERIAL"], ":", "-")
		p.values["CERTIFICATE"] = data["certificate"].(string)
	}
}

var (
	pemBlock   = regexp.MustCompile(`(?s)-----BEGIN .*?-----END [A-Z0-9 ]+-----`)
	pairsOfHex = regexp.MustCompile(`^[0-9a-f]{2}(:[0-9a-f]{2})+$`)
)

// describe rewrites a JSON value, given the name of its member.
func describe(name string, value any) any {
	switch name {
	case "client_token", "accessor", "entity_id", "policies", "token_policies", "warnings":
		return fmt.Sprintf("%T", value)
	case "metadata", "meta": // notes of each login method
		return nil
	}

	switch v := value.(type) {
	case members:
		if signed, ok := v["signed_key"].(string); ok {
			v["serial_number"] = v["serial_number"] == fmt.Sprintf("%x", must1(sshapi.ReadCertificate([]byte(signed))).Serial)
		}
		for name := range v {
			v[name] = describe(name, v[name])
		}
	case []any:
		for i := range v {
			v[i] = describe(name, v[i])
		}
	case string:
		return describeText(v)
	case float64:
		if v > 1e9 {
			return fromNow(time.Unix(int64(v), 0))
		}
		return (time.Duration(v) * time.Second).Round(time.Hour / 2).String() // other numbers are periods, which run meanwhile
	}

	return value
}

func fromNow(t time.Time) string { return "in " + time.Until(t).Round(time.Hour).String() }

// describeText keeps what stands around PEM blocks, such as line breaks.
func describeText(text string) string {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return fromNow(t)
	}
	if key, _, _, _, err := gossh.ParseAuthorizedKey([]byte(text)); err == nil {
		return strings.Replace(text, sshapi.Line(key), describeSSH(key), 1)
	}

	if der, err := base64.StdEncoding.DecodeString(text); err == nil && len(der) > 100 {
		return "Base64 of " + describeDER(der)
	}
	if strings.HasPrefix(text, "\x30\x82") || strings.HasPrefix(text, "\x30\x81") {
		return describeDER([]byte(text))
	}

	return pemBlock.ReplaceAllStringFunc(pairsOfHex.ReplaceAllString(text, "a serial"), func(text string) string {
		block, _ := pem.Decode([]byte(text))
		if block.Type == "OPENSSH PRIVATE KEY" {
			return block.Type
		}
		return "<" + block.Type + ": " + describeDER(block.Bytes) + ">"
	})
}

func describeSSH(key gossh.PublicKey) string {
	c, ok := key.(*gossh.Certificate)
	if !ok {
		return key.Type()
	}
	return fmt.Sprintf("%s of type %d for %v, %v, ends %s", c.Type(), c.CertType, slices.Sorted(slices.Values(c.ValidPrincipals)),
		c.Permissions, fromNow(time.Unix(int64(c.ValidBefore), 0)))
}

func describeDER(der []byte) string {
	if _, err := x509.ParseRevocationList(der); err == nil {
		return "a CRL"
	}
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return fmt.Sprintf("PKCS #8 of %T", key)
	}

	if _, err := x509.ParseECPrivateKey(der); err == nil {
		return "SEC 1"
	}
	if _, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return "PKCS #1"
	}

	c := must1(x509.ParseCertificate(der))
	switch {
	case bytes.Equal(c.RawSubject, c.RawIssuer):
		return "the root"
	case strings.Contains(c.Subject.CommonName, "Issuing CA"):
		return "the issuer"
	}

	return fmt.Sprintf("%q %v %v %v, %v for %v, CA: %v %d %v, ends %s", c.Subject, slices.Sorted(slices.Values(c.DNSNames)), c.IPAddresses,
		c.URIs, c.PublicKeyAlgorithm, c.ExtKeyUsage, c.IsCA, pathLength(c), c.PermittedURIDomains, fromNow(c.NotAfter))
}

func pathLength(c *x509.Certificate) int {
	if !c.IsCA {
		return -1
	}
	return c.MaxPathLen
}

package interop

import (
	"bytes"
	"crypto/tls"
	"encoding/asn1"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// What the programs and networks of a company expect of a CA.
func TestCompanyNetwork(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	s, admin, dir := site.New(t), ports.Addr(t), t.TempDir()
	asked := make(chan string, 100)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r.Method + " " + r.Host + " " + r.Header.Get("Proxy-Authorization")
		if r.Method == http.MethodConnect {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer proxy.Close()
	s.Overlay("listen: {admin: '" + admin + "'}\n" +
		"proxy: {url: '" + proxy.URL + "', username: ca, password: 'file:" + s.TempFile("proxy", "word") + "'}\n" +
		"notices: {targets: [{name: chat, url: 'https://chat.localhost/hook', format: slack, events: [certificate.expired]}]}\n")
	s.Start()
	at, root := func(name string) string { return filepath.Join(dir, name) }, filepath.Join(s.Dir, "root.pem")
	password := s.TempFile("password", "changeit")
	s.Command(0, "cert", "issue", "www.corp.test", "--out", at("www"), "--p12-password-file", password)
	s.Command(0, "cert", "issue", "mail.corp.test", "--out", at("mail"), "--p12-password-file", password, "--p12-encryption", "modern")

	t.Run("server and commands use the proxy", func(t *testing.T) {
		out, _ := s.Try("notices", "test", "chat")
		if len(asked) != 1 || <-asked != "CONNECT chat.localhost:443 Basic Y2E6d29yZA==" || !strings.Contains(out, "403 Forbidden") {
			t.Errorf("the server must ask the proxy once, with its password, and pass its 403 on: %s", out)
		}
		out, _ = program.Run(t, []string{"HTTPS_PROXY=" + proxy.URL, "NO_PROXY=other.test"}, program.Chancery, "whoami",
			"--server", "https://ca.localhost", "--roots", root, "--token-file", password)
		if len(asked) != 1 || !strings.Contains(out, "list the host in NO_PROXY") {
			t.Errorf("the command must ask the proxy once, and advise NO_PROXY: %s", out)
		}
	})
	t.Run("Java keeps two PKCS #12 files apart", func(t *testing.T) {
		for _, name := range []string{"www", "mail"} {
			program.Must(t, nil, "keytool", "-importkeystore", "-noprompt", "-srckeystore", at(name+".p12"), "-srcstorepass", "changeit",
				"-destkeystore", at("all.p12"), "-deststorepass", "changeit", "-srcalias", name+".corp.test")
			out := program.Must(t, nil, "openssl", "pkcs12", "-in", at(name+".p12"), "-passin", "pass:changeit", "-nodes")
			expect.Contains(t, "openssl pkcs12", out, "friendlyName: "+name+".corp.test")
		}
	})
	t.Run("certificates of servers renew themselves, and identify nobody", func(t *testing.T) {
		csr := program.Must(t, nil, "openssl", "req", "-new", "-key", at("www.key"), "-subj", "/",
			"-addext", "subjectAltName=DNS:www.corp.test")
		body := s.TempFile("body", `{"csr": "`+strings.ReplaceAll(csr, "\n", `\n`)+`"}`)
		_, port, _ := net.SplitHostPort(admin)
		curl := func(path string, args ...string) string {
			return program.Must(t, nil, "curl", append(args, "-sS", "--noproxy", "*", "-w", "%{http_code}", "--cacert", root,
				"--cert", at("www.pem"), "--key", at("www.key"), "https://localhost:"+port+"/api/v1/"+path)...)
		}
		if out := curl("renew", "--json", "@"+body); !strings.HasSuffix(out, "201") {
			t.Errorf("renew with a server's certificate = %s, want 201", out)
		}
		if out := curl("whoami"); !strings.HasSuffix(out, "401") {
			t.Errorf("whoami with a server's certificate = %s, want 401", out)
		}
	})
	t.Run("an endpoint without its intermediate", func(t *testing.T) {
		pair := must1(tls.LoadX509KeyPair(at("mail.pem"), at("mail.key")))
		for sent, want := range map[int]string{1: "incomplete-chain", 2: "good"} {
			host := httptest.NewUnstartedServer(nil)
			host.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: pair.Certificate[:sent], PrivateKey: pair.PrivateKey}}}
			host.StartTLS()
			out := s.Command(2-sent, "cert", "look", s.TempFile("list", host.Listener.Addr().String()+" mail.corp.test\n"))
			host.Close()
			expect.Contains(t, fmt.Sprintf("cert look at a host that sends %d certificates", sent), out, want)
		}
	})
	t.Run("Go reads the policy of timestamps", func(t *testing.T) {
		policyOf := func(args ...string) string {
			program.Must(t, nil, "openssl", append([]string{"ts", "-query", "-data", root, "-sha256", "-out", at("query")}, args...)...)
			resp := must1(s.Client().Post(s.URL("/tsa"), "application/timestamp-query", bytes.NewBufferString(s.ReadFile(at("query")))))
			defer resp.Body.Close()
			reply := s.TempFile("reply", string(must1(io.ReadAll(resp.Body))))
			return regexp.MustCompile(`(?m)^Policy OID: (.*)|\z`).FindStringSubmatch(
				program.Must(t, nil, "openssl", "ts", "-reply", "-in", reply, "-text"))[1]
		}

		policy := policyOf()
		program.Must(t, nil, "openssl", "asn1parse", "-genstr", "OID:"+policy, "-out", at("oid"))
		var arcs asn1.ObjectIdentifier
		if _, err := asn1.Unmarshal([]byte(s.ReadFile(at("oid"))), &arcs); err != nil || len(arcs) != 14 {
			t.Fatalf("the policy %s has %d arcs, %v; want 14", policy, len(arcs), err)
		}

		uuid := new(big.Int)
		for i, octets := range []uint{2, 2, 2, 2, 2, 3, 3} {
			uuid.Lsh(uuid, 8*octets).Add(uuid, big.NewInt(int64(arcs[7+i])))
		}
		if earlier := "2.25." + uuid.String(); policyOf("-tspolicy", earlier) != earlier || policyOf("-tspolicy", "2.25.1") != "" {
			t.Error("the earlier default, and no other policy, must be served on request")
		}
	})
	t.Run("built-in profiles do not undo the officers' limits", func(t *testing.T) {
		s.Command(0, "cert", "issue", "--profile", "service", "www.bank.test", "--out", at("before"))
		s.PutInForce(map[string]string{"profiles/mtls": `{"keys": ["P-256"], "validity": "30d", "key_usage": ["digitalSignature"],
			"names": {"kinds": ["dns"], "permit": ["dns:corp.test"]}, "ext_key_usage": ["serverAuth", "clientAuth"]}`})
		s.Command(5, "cert", "issue", "--profile", "service", "www.bank.test", "--out", at("after"))
		s.PutInForce(map[string]string{
			"profiles/service": strings.Replace(s.Command(0, "profile", "show", "service"), `"approval": true`, `"approval": false`, 1),
		})
		s.Command(0, "cert", "issue", "--profile", "service", "www.bank.test", "--out", at("opened"))
	})
	t.Run("lists say whose certificate it is", func(t *testing.T) {
		s.PutInForce(map[string]string{"profiles/laptops": `{"keys": ["P-256"], "validity": "30d", "subject": {"take": ["CN"]},
			"key_usage": ["digitalSignature"], "ext_key_usage": ["clientAuth"]}`})
		s.Command(0, "cert", "issue", "--profile", "laptops", "--subject", "CN=laptop-jane", "--out", at("jane"))
		for _, command := range []string{"list", "export"} {
			expect.Contains(t, "cert "+command, s.Command(0, "cert", command, "profile:laptops"), "laptop-jane")
		}
	})
}

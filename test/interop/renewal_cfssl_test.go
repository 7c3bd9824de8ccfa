package interop

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cloudflare/cfssl/api/client"
	"github.com/cloudflare/cfssl/signer"

	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// A certificate is asked for again with the same key, renewed by showing it, and signed for the
// real cfssl, by client certificate and by auth key.
func TestRenewalAndCfsslClients(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	door := ports.Addr(t)
	overlay, err := os.OpenFile(s.OverlayFile, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(overlay, "listen:\n  admin: "+door+"\ncfssl_auth: true\n")
	overlay.Close()
	s.Start()
	dir := t.TempDir()
	file := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	var (
		c     *http.Client
		token string
	)
	t.Step("a repeated request gives one certificate", func() {
		// The same request with the same Idempotency-Key is the same certificate, also at once.
		c, token = s.Client(), s.Token()
		csr, err := site.NewCSR("once.example.lab")
		if err != nil {
			t.Fatal(err)
		}

		ask := func(profile string) (int, string) {
			body, err := json.Marshal(map[string]string{"csr": csr, "profile": profile})
			if err != nil {
				t.Error(err)
			}
			req, err := http.NewRequest("POST", s.URL("/api/v1/certificates"), bytes.NewReader(body))
			if err != nil {
				t.Error(err)
			}

			req.Header = http.Header{
				"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"},
				"Idempotency-Key": {"8e03978e-40d5-43e8-bc93-6894a57f9324"},
			}

			resp, err := c.Do(req)
			if err != nil {
				t.Error(err)
				return 0, ""
			}
			defer resp.Body.Close()

			var out struct{ Serial string }
			if err := json.NewDecoder(resp.Body).Decode(&out); err != nil {
				t.Error(err)
			}

			return resp.StatusCode, out.Serial
		}

		serials := make(chan string, 8)
		for range 8 {
			go func() {
				for {
					status, serial := ask("tls-server")
					if status != http.StatusServiceUnavailable { // one is in progress: again
						serials <- serial
						return
					}
				}
			}()
		}

		first := <-serials
		for range 7 {
			if again := <-serials; again != first || first == "" {
				t.Errorf("one key, two certificates: %q and %q", first, again)
			}
		}

		if status, _ := ask("tls-client"); status != http.StatusConflict {
			t.Errorf("another request with the same key: %d", status)
		}
	})

	var (
		key    *ecdsa.PrivateKey
		keyPEM []byte
		shown  *http.Client
	)
	request := func(name string) string {
		der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{name}}, key)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	}
	var own site.Issued
	t.Step("a client certificate renews itself", func() {
		// A client certificate renews itself, for its own names only.
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.API(c, token,
			"POST", "/api/v1/certificates", map[string]string{"csr": request("host.example.lab"),
				"profile": "tls-client"}, &own); err != nil {
			t.Fatal(err)
		}

		keyDER, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			t.Fatal(err)
		}

		keyPEM = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
		pair, err := tls.X509KeyPair([]byte(own.Certificate+own.Chain), keyPEM)
		if err != nil {
			t.Fatal(err)
		}

		shown = &http.Client{
			Transport: &http.Transport{
				TLSClientConfig: &tls.Config{
					RootCAs: c.Transport.(*http.Transport).TLSClientConfig.RootCAs, Certificates: []tls.Certificate{pair},
				},
			},
		}

		renew := func(name string) (int, site.Issued) {
			body, _ := json.Marshal(map[string]string{"csr": request(name)})
			resp, err := shown.Post("https://"+door+"/api/v1/renew", "application/json", bytes.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			var out site.Issued
			_ = json.NewDecoder(resp.Body).Decode(&out)
			return resp.StatusCode, out
		}

		if status, next := renew("host.example.lab"); status != http.StatusCreated || next.Serial == own.Serial {
			t.Errorf("the renewal = %d %+v, want 201 and a new serial", status, next)
		}
		if status, _ := renew("other.example.lab"); status != http.StatusBadRequest {
			t.Errorf("renewal for another name: %d", status)
		}
	})

	var (
		text    string
		trusted []string
		config  string
		wrong   string
	)
	signed := func(out string) {
		t.Helper()

		var answer struct{ Cert string }
		if err := json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &answer); err != nil {
			t.Fatalf("%v in %s", err, out)
		}

		block, _ := pem.Decode([]byte(answer.Cert))
		got, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatalf("the certificate from cfssl: %v", err)
		}
		if len(got.DNSNames) != 1 {
			t.Fatalf("the certificate from cfssl: got %d DNS names, want 1: %+v", len(got.DNSNames), got.DNSNames)
		}
		expect.Equal(t, "the certificate from cfssl: its name", got.DNSNames[0], "cfssl.example.lab")
		expect.Equal(t, "the certificate from cfssl: its issuer", got.Issuer.CommonName, "Chancery Issuing CA")
	}
	t.Step("the cfssl of Debian gets certificates", func() {
		cert := file("client.pem", []byte(own.Certificate+own.Chain))
		s.Command(0, "service-account", "add-certificate", "robot", "--cert", file("one.pem", []byte(own.Certificate)),
			"--role", "registration-officer")
		private := file("client-key.pem", keyPEM)
		roots := filepath.Join(s.Dir, "root.pem")
		text = file("cfssl.csr", []byte(request("cfssl.example.lab")))
		// Debian's client cannot show a certificate of its own: its request by hand.
		byCertificate := func(body map[string]any) {
			t.Helper()

			b, _ := json.Marshal(body)
			out := program.Must(t, nil, "curl", "-sS", "--cacert", roots, "--cert", cert, "--key", private, "-H",
				"Content-Type: application/json",
				"-d", string(b), "https://"+door+"/api/v1/cfssl/sign")
			var answer struct {
				Success bool
				Result  struct{ Certificate string }
			}
			if err := json.Unmarshal([]byte(out), &answer); err != nil || !answer.Success {
				t.Fatalf("cfssl's sign: %v; want an answer of success: %s", err, out)
			}

			cert, _ := json.Marshal(map[string]string{"cert": answer.Result.Certificate})
			signed(string(cert))
		}
		byCertificate(map[string]any{"certificate_request": request("cfssl.example.lab"), "profile": "tls-server"})
		byCertificate(map[string]any{
			"certificate_request": request("asked.example.lab"), "hosts": []string{"cfssl.example.lab"}, "profile": "tls-server",
		})

		s.Command(0, "service-account", "create", "old-tool", "--role", "registration-officer", "--out", filepath.Join(dir, "token"))
		auth := strings.TrimSpace(program.Must(t, nil, program.Chancery, "service-account", "cfssl-key", "--token-file",
			filepath.Join(dir, "token")))
		trusted = []string{"SSL_CERT_FILE=" + roots}
		config = file("cfssl.json",
			[]byte(`{"signing": {"default": {"auth_remote": {"auth_key": "ca", "remote": "chancery"}}}, "auth_keys": {"ca": {"type": `+
				`"standard", "key": "`+auth+`"}}, "remotes": {"chancery": "https://`+s.HTTPS+`"}}`))
		signed(program.Must(t, trusted, "cfssl", "sign", "-config", config, text))
		wrong = file("wrong.json", bytes.Replace([]byte(s.ReadFile(config)), []byte(auth[:8]), []byte("00000000"), 1))
		if out, code := program.Run(t, trusted, "cfssl", "sign", "-config", wrong, text); code == 0 {
			t.Errorf("a wrong auth key: %s", out)
		}
	})

	t.Step("the current cfssl gets certificates", func() {
		// cfssl as it is today: its program takes an auth key, programs built with its client can show a certificate.
		current := currentCfssl(t)
		signed(program.Must(t, trusted, current, "sign", "-config", config, text))
		if out, code := program.Run(t, trusted, current, "sign", "-config", wrong, text); code == 0 {
			t.Errorf("a wrong auth key: %s", out)
		}
		if out := program.Must(t, trusted, current, "info", "-remote", "https://"+s.HTTPS,
			"-profile", "tls-client"); !strings.Contains(out, "client auth") {
			t.Errorf("cfssl info must list client auth: %s", out)
		}

		order, err := json.Marshal(signer.SignRequest{
			Request: request("asked.example.lab"), Hosts: []string{"cfssl.example.lab"}, Profile: "tls-server",
			Metadata: map[string]any{"team": "a"},
		})
		if err != nil {
			t.Fatal(err)
		}

		answer, err := client.NewServerTLS("https://"+door, shown.Transport.(*http.Transport).TLSClientConfig).Sign(order)
		if err != nil {
			t.Fatal(err)
		}

		certText, _ := json.Marshal(map[string]string{"cert": string(answer)})
		signed(string(certText))
		s.AuditVerify()
	})
}

// currentCfssl builds cfssl of the version whose types the server is built with. What it needs besides
// stays out of our go.mod.
func currentCfssl(t testing.TB) string {
	t.Helper()

	dir := t.TempDir()
	for _, name := range []string{"go.mod", "go.sum"} {
		b, err := os.ReadFile("../../" + name)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	cfssl := filepath.Join(dir, "cfssl")
	program.Must(t, nil, "go", "build", "-modfile="+filepath.Join(dir, "go.mod"), "-mod=mod", "-o", cfssl,
		"github.com/cloudflare/cfssl/cmd/cfssl")
	return cfssl
}

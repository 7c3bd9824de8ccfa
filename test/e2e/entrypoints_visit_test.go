package e2e

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"strings"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/ssh"

	"chancery/internal/certfile"
	"chancery/test/fake/device"
	"chancery/test/kit/site"
)

// visit is one client at one entry point. It has keys and names of its own, so a rule that is applied to it leaves the others alone.
type visit struct {
	ca         *fullCA
	entryPoint *entryPoint

	// What it asks for.
	key       crypto.Signer // to be certified
	host      string
	principal string
	profile   string
	tenant    string // whose keys encrypt: ours or theirs
	keyStore  string // of XKS

	// What it shows. [visit.equip] obtains all but the first two.
	caller
	holder         crypto.Signer // proves who it is
	certificate    *x509.Certificate
	spare          *x509.Certificate // another one for the same key
	sshCertificate *ssh.Certificate
	passwords      []string
	externalKeys   []*acme.ExternalAccountBinding
	acme           *acme.Client
	aws            site.KMSClient
	boundAccount   string

	// What it got last.
	issued    *x509.Certificate
	issuedSSH *ssh.Certificate

	entriesBefore uint64 // the index of the newest entry before its last request
}

func (c *fullCA) newVisit(at *entryPoint, who caller) *visit {
	c.visits++
	v := &visit{
		ca: c, entryPoint: at, caller: who,
		host: fmt.Sprintf("h%d.%s.example", c.visits, who.name), principal: "ci-" + who.name,
		profile: "doors", tenant: "ours", keyStore: who.name,
	}
	v.key = v.newKey()
	v.holder = v.newKey()
	return v
}

func (v *visit) newKey() crypto.Signer {
	if v.entryPoint != nil && v.entryPoint.needsRSA {
		return must1(rsa.GenerateKey(rand.Reader, 2048))
	}
	return newECDSA(v.ca.t)
}

func (v *visit) equip() error {
	if v.entryPoint.equip == nil {
		return nil
	}
	return v.entryPoint.equip(v)
}

func (v *visit) csr(key crypto.Signer, challenge string) []byte {
	return device.CSR(key, device.Named(v.host, v.host), challenge)
}

func (v *visit) csrPEM(key crypto.Signer) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: v.csr(key, "")}))
}

func firstCertificate(text string) *x509.Certificate {
	return must1(x509.ParseCertificate(must1(certfile.Certificates([]byte(text)))[0]))
}

func sshSigner(key crypto.Signer) ssh.Signer { return must1(ssh.NewSignerFromSigner(key)) }

// presenting returns a client that shows a certificate for the holder's key.
func (v *visit) presenting(certificate *x509.Certificate) *http.Client {
	client := v.ca.front.Client()
	transport := client.Transport.(*http.Transport)
	transport.DisableKeepAlives = true
	chain := [][]byte{certificate.Raw}
	transport.TLSClientConfig.Certificates = []tls.Certificate{{Certificate: chain, PrivateKey: v.holder}}
	return client
}

func urlAt(listener, path string) string { return "https://localhost" + port(listener) + path }

// post sends JSON to the front node with a token, in the header that the path's API expects.
func (v *visit) post(token, path string, in, out any) error {
	return send(v.ca.web, newPost(v.ca.front.URL(path), token, "application/json", must1(json.Marshal(in))), out)
}

func newPost(url, token, contentType string, body []byte) *http.Request {
	r := must1(http.NewRequest(http.MethodPost, url, bytes.NewReader(body)))
	r.Header.Set("Content-Type", contentType)
	switch {
	case token == "":
	case strings.HasPrefix(r.URL.Path, "/v1/"):
		r.Header.Set("X-Vault-Token", token)
	default:
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return r
}

// send decodes the answer into out, unless that is nil. A request that waits for officers, 202, has got nothing, and is an error.
func send(client *http.Client, r *http.Request, out any) error {
	answer, err := client.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()

	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK && answer.StatusCode != http.StatusCreated {
		return fmt.Errorf("%s %s", answer.Status, bytes.TrimSpace(body))
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(body, out)
}

// explain adds to a refusal what the server has logged under its ID. Some entry points tell strangers no more than that.
func (c *fullCA) explain(refusal error) string {
	told := refusal.Error()
	id := requestID.FindString(told)
	if id == "" {
		return told
	}

	for line := range strings.Lines(c.front.Log.String()) {
		if strings.Contains(line, id) {
			told += "\n\t" + strings.TrimSpace(line)
		}
	}
	return told
}

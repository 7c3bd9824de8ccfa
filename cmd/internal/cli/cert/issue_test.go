package cert

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"chancery/ca/csr"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/internal/p12"
	"chancery/internal/certfile"
	"chancery/test/kit/expect"
)

// A new key stays whenever the server may have issued a certificate for it.
func TestIssueKeepsKeyOfLostAnswer(t *testing.T) {
	unavailable := func(kind string) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintf(w, `{"type": "https://ca.example.lab/problems/%s", "title": "Later", "detail": "try again"}`, kind)
		}
	}

	for name, c := range map[string]struct {
		answer func(http.ResponseWriter) // nil: the server is not trusted
		kept   bool
	}{
		"connection cut":  {func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, true},
		"half an answer":  {func(w http.ResponseWriter) { w.Header().Set("Content-Length", "99"); fmt.Fprint(w, "{") }, true},
		"proxy timed out": {func(w http.ResponseWriter) { w.WriteHeader(http.StatusGatewayTimeout) }, true},
		"refused":         {func(w http.ResponseWriter) { w.WriteHeader(http.StatusUnprocessableEntity) }, false},
		"timed out":       {unavailable("timed-out"), true},
		"busy":            {unavailable("busy"), false},
		"never sent":      {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				c.answer(w)
			}))
			defer s.Close()

			dir := t.TempDir()
			is := issuance{out: dir + "/www",
				API: client.Remote{Server: s.URL, TokenFile: dir + "/token", Roots: dir + "/roots.pem"}}
			if c.answer == nil {
				is.API.Server = strings.Replace(s.URL, "127.0.0.1", "localhost", 1) // not a name in its certificate
			}

			key, err := csr.GenerateKey("P-256")
			if err := errors.Join(err, os.WriteFile(is.API.TokenFile, []byte("t"), 0o600),
				os.WriteFile(is.API.Roots, certfile.PEM(s.Certificate().Raw), 0o600)); err != nil {
				t.Fatal(err)
			}

			_, err = is.submit(t.Context(), []string{"www.example.lab"}, key, true)
			_, missing := os.Stat(is.out + ".key")
			if err == nil || (missing == nil) != c.kept || strings.Contains(err.Error(), "its key stays in") != c.kept {
				t.Errorf("submit = %v, and Stat of the key = %v; want an error, and the key kept and named in it: %t",
					err, missing, c.kept)
			}
		})
	}
}

func TestThePasswordIsTheFirstLine(t *testing.T) {
	for _, c := range []struct{ file, password, warning string }{
		{"two words \r\n\r\n", "two words ", ""},
		{"first\r\nsecond\r\n", "first", "several lines"},
		{"grün\n", "grün", "keytool"},
		{"\nsecond\n", "", ""},
	} {
		is := issuance{passwordFile: t.TempDir() + "/password"}
		if err := os.WriteFile(is.passwordFile, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}

		password, err := is.password()
		if password != c.password || (err != nil) != (c.password == "") {
			t.Errorf("the password in %q = %q, %v; want %q, or an error if that is empty", c.file, password, err, c.password)
		}
		if said := strings.Join(is.fileWarnings, "\n"); !strings.Contains(said, c.warning) || (said == "") != (c.warning == "") {
			t.Errorf("the warnings about %q are %q, want %q", c.file, said, c.warning)
		}
	}
}

func selfSigned(t *testing.T, key crypto.Signer, isCA bool) *x509.Certificate {
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IsCA: isCA, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	expect.ErrorIs(t, "creating a certificate", err, nil)
	cert, err := x509.ParseCertificate(der)
	expect.ErrorIs(t, "parsing it", err, nil)
	return cert
}

func TestIssueReplacesOnlyAnEarlierCertificate(t *testing.T) {
	key, errKey := csr.GenerateKey("P-256")
	otherKey, errOther := csr.GenerateKey("P-256")
	keyDER, errDER := x509.MarshalPKCS8PrivateKey(key)
	expect.ErrorIs(t, "generating keys", errors.Join(errKey, errOther, errDER), nil)

	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	leaf := selfSigned(t, key, false)
	root := selfSigned(t, otherKey, true)
	archive, errArchive := p12.Schemes["modern"].Encode(key, []*x509.Certificate{leaf}, "secret", "")
	otherArchive, errOther := p12.Schemes["modern"].Encode(otherKey, []*x509.Certificate{root}, "secret", "")
	expect.ErrorIs(t, "encoding PKCS #12", errors.Join(errArchive, errOther), nil)

	for name, c := range map[string]struct {
		extension         string
		content           []byte
		password, refusal string
	}{
		"a certificate with its chain":  {".pem", certfile.PEM(leaf.Raw, root.Raw), "", ""},
		"an officer's key":              {".pem", keyPEM, "", "has a private key"},
		"a certificate with its key":    {".pem", append(certfile.PEM(leaf.Raw), keyPEM...), "", "has a private key"},
		"a key in DER":                  {".pem", keyDER, "", "is not an end-entity certificate"},
		"a root":                        {".pem", certfile.PEM(root.Raw), "", "is not an end-entity certificate"},
		"PKCS #12 of the key":           {".p12", archive, "secret", ""},
		"PKCS #12 of another key":       {".p12", otherArchive, "secret", "the same key"},
		"PKCS #12 without its password": {".p12", archive, "", "would keep the old certificate"},
	} {
		is := issuance{out: t.TempDir() + "/www"}
		expect.ErrorIs(t, "writing "+name, os.WriteFile(is.out+c.extension, c.content, 0o600), nil)
		expect.Outcome(t, "checkFiles over "+name, is.checkFiles(key, false, c.password), c.refusal)
	}
}

func TestIssueKeepsACertificateAndItsKeyTogether(t *testing.T) {
	key, errKey := csr.GenerateKey("P-256")
	otherKey, errOther := csr.GenerateKey("P-256")
	keyDER, errDER := x509.MarshalPKCS8PrivateKey(key)
	expect.ErrorIs(t, "generating keys", errors.Join(errKey, errOther, errDER), nil)

	is := issuance{out: t.TempDir() + "/www"}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	expect.ErrorIs(t, "writing the key", os.WriteFile(is.out+".key", keyPEM, 0o600), nil)
	expect.ErrorIs(t, "writing the certificate", os.WriteFile(is.out+".pem", certfile.PEM(selfSigned(t, key, false).Raw), 0o600), nil)

	for refusal, signer := range map[string]crypto.Signer{"": key, "would no longer match": otherKey} {
		request, err := is.certificateRequest([]string{"www.example"}, signer)
		expect.ErrorIs(t, "certificateRequest", err, nil)
		expect.Outcome(t, "checkKeyBeside", is.checkKeyBeside(request), refusal)
	}
}

package renew

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"chancery/ca/pkcs7"
	"chancery/cmd/internal/cli/internal/p12"
	"chancery/internal/certfile"
	"chancery/test/kit/expect"
)

// rotation is a certificate whose successor comes from another issuer under the same root.
type rotation struct {
	key                                   *ecdsa.PrivateKey
	keyPEM                                string
	root, oldIssuer, newIssuer, old, next *x509.Certificate
}

// newRotation runs the test in a folder that has www.key.
func newRotation(t *testing.T) rotation {
	sign := func(name string, key *ecdsa.PrivateKey, parent *x509.Certificate, by *ecdsa.PrivateKey) *x509.Certificate {
		template := &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, IsCA: name != "www", BasicConstraintsValid: true,
			NotBefore: time.Now().Truncate(time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		}
		if parent == nil {
			parent = template
		}

		der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), by)
		expect.ErrorIs(t, "creating "+name, err, nil)
		cert, err := x509.ParseCertificate(der)
		expect.ErrorIs(t, "parsing "+name, err, nil)
		return cert
	}

	rootKey := newKey(t)
	oldKey := newKey(t)
	nextKey := newKey(t)
	r := rotation{key: newKey(t), root: sign("root", rootKey, nil, rootKey)}
	r.oldIssuer = sign("issuing", oldKey, r.root, rootKey)
	r.newIssuer = sign("issuing-2", nextKey, r.root, rootKey)
	r.old = sign("www", r.key, r.oldIssuer, oldKey)
	r.next = sign("www", r.key, r.newIssuer, nextKey)

	der, err := x509.MarshalPKCS8PrivateKey(r.key)
	expect.ErrorIs(t, "encoding the key", err, nil)
	r.keyPEM = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))

	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"www.key": r.keyPEM})
	return r
}

func (r rotation) server(t *testing.T, dueIn time.Duration) http.HandlerFunc {
	return answering(t, time.Now().Add(dueIn), asPEM(r.next), asPEM(r.newIssuer))
}

func (r rotation) pkcs12(t *testing.T, scheme string, chain ...*x509.Certificate) string {
	der, err := p12.Schemes[scheme].Encode(r.key, chain, "secret", "tomcat")
	expect.ErrorIs(t, "encoding PKCS #12", err, nil)
	return string(der)
}

func asPEM(certs ...*x509.Certificate) string { return string(certfile.PEM(rawOf(certs)...)) }

func asPKCS7(t *testing.T, certs ...*x509.Certificate) string {
	der, err := pkcs7.CertsOnly(rawOf(certs)...)
	expect.ErrorIs(t, "encoding PKCS #7", err, nil)
	return string(der)
}

func writeFiles(t *testing.T, files map[string]string) {
	for name, content := range files {
		expect.ErrorIs(t, "writing "+name, os.WriteFile(name, []byte(content), 0o600), nil)
	}
}

func TestEveryFileOfTheCertificateIsUpdated(t *testing.T) {
	r := newRotation(t)
	files := map[string][2]string{
		"www.pem":           {asPEM(r.old), asPEM(r.next)},
		"www-chain.pem":     {asPEM(r.oldIssuer, r.root), asPEM(r.newIssuer, r.root)},
		"www.fullchain.crt": {asPEM(r.old, r.oldIssuer), asPEM(r.next, r.newIssuer)},
		"www.der":           {string(r.old.Raw), string(r.next.Raw)},
		"www.p7c":           {asPKCS7(t, r.old, r.oldIssuer), asPKCS7(t, r.next, r.newIssuer)},
		"postfix.pem":       {r.keyPEM + asPEM(r.old, r.oldIssuer), r.keyPEM + asPEM(r.next, r.newIssuer)},
		"www.old.pem":       {asPEM(r.old), asPEM(r.old)},
		"www.cer":           {asPEM(r.root), asPEM(r.root)},
	}
	for name, content := range files {
		writeFiles(t, map[string]string{name: content[0]})
	}

	expect.ErrorIs(t, "cert renew", renewAt(t, r.server(t, -time.Hour), "www.pem", "--also", "postfix.pem"), nil)
	for name, content := range files {
		expect.Equal(t, name, readFile(t, name), content[1])
	}
}

func TestTimerOfACopyReloadsAfterAnotherHasRenewedIt(t *testing.T) {
	r := newRotation(t)
	writeFiles(t, map[string]string{"www.pem": asPEM(r.old), "www-combined.pem": asPEM(r.old) + r.keyPEM})
	expect.ErrorIs(t, "cert renew", renewAt(t, r.server(t, -time.Hour), "www.pem"), nil)

	err := renewAt(t, r.server(t, time.Hour), "www-combined.pem", "--reload", "echo done >log")
	expect.ErrorIs(t, "cert renew of the copy", err, nil)
	expect.Equal(t, "the output of the reload", readFile(t, "log"), "done\n")
}

func TestCertificateWithoutAChainGetsThatOfANewIssuer(t *testing.T) {
	r := newRotation(t)
	writeFiles(t, map[string]string{"www.pem": asPEM(r.old)})

	expect.ErrorIs(t, "cert renew", renewAt(t, r.server(t, -time.Hour), "www.pem"), nil)
	expect.Equal(t, "www.pem", readFile(t, "www.pem"), asPEM(r.next, r.newIssuer))
}

func TestPKCS12KeepsItsPasswordAliasAndEncryption(t *testing.T) {
	for scheme := range p12.Schemes {
		r := newRotation(t)
		archive := r.pkcs12(t, scheme, r.old, r.oldIssuer)
		writeFiles(t, map[string]string{"www.pem": asPEM(r.old), "www.p12": archive, "password": "secret\n"})
		expect.ErrorIs(t, "cert renew", renewAt(t, r.server(t, -time.Hour), "www.pem", "--p12-password-file", "password"), nil)

		got, err := p12.Decode([]byte(readFile(t, "www.p12")), "secret", r.key.Public())
		expect.ErrorIs(t, "Decode", err, nil)
		expect.Equal(t, "the chain", asPEM(got.Chain...), asPEM(r.next, r.newIssuer))
		expect.Equal(t, "the alias", got.Alias, "tomcat")
		expect.Equal(t, "the encryption is "+scheme, got.Scheme == p12.Schemes[scheme], true)
	}
}

func TestFileThatWasLeftBehindMakesTheRenewalDue(t *testing.T) {
	r := newRotation(t)
	writeFiles(t, map[string]string{"www.pem": asPEM(r.next, r.newIssuer), "www.crt": asPEM(r.old, r.oldIssuer)})

	expect.ErrorIs(t, "cert renew", renewAt(t, r.server(t, time.Hour), "www.pem"), nil)
	expect.Equal(t, "www.crt", readFile(t, "www.crt"), asPEM(r.next, r.newIssuer))
}

func TestOnlyAChainOfTheSameRootIsReplaced(t *testing.T) {
	partner := newRotation(t)
	r := newRotation(t)
	writeFiles(t, map[string]string{
		"www.pem": asPEM(r.next, r.newIssuer), "www-chain.pem": asPEM(r.oldIssuer), "www.chain.pem": asPEM(partner.oldIssuer),
	})

	expect.ErrorIs(t, "cert renew", renewAt(t, r.server(t, time.Hour), "www.pem"), nil)
	expect.Equal(t, "the predecessor's chain", readFile(t, "www-chain.pem"), asPEM(r.newIssuer))
	expect.Equal(t, "another root's chain", readFile(t, "www.chain.pem"), asPEM(partner.oldIssuer))
}

func TestFileThatCannotBeUpdatedIsRefusedBeforeTheRenewal(t *testing.T) {
	withPassword := []string{"--p12-password-file", "password"}
	for _, c := range []struct {
		file, password string
		flags          []string
		reason         string
	}{
		{"www.p12", "", nil, "add --p12-password-file"},
		{"www.pfx", "wrong", withPassword, "cannot be updated"},
		{"other.p12", "secret", withPassword, "specify the PKCS #12 file with --also"},
		{"www.jks", "", nil, "a format that cannot be updated"},
		{"other.p12", "", []string{"--also", "password"}, "neither this certificate nor its chain"},
	} {
		r := newRotation(t)
		content := r.pkcs12(t, "modern", r.old)
		if c.file == "www.jks" {
			content = "\xfe\xed\xfe\xed" + string(r.old.Raw)
		}
		writeFiles(t, map[string]string{"www.pem": asPEM(r.old), c.file: content, "password": c.password})

		server := func(w http.ResponseWriter, request *http.Request) {
			expect.Equal(t, "the method", request.Method, http.MethodGet)
			r.server(t, time.Hour)(w, request)
		}
		expect.Error(t, "cert renew", renewAt(t, server, slices.Concat([]string{"www.pem"}, c.flags)...), c.reason)
	}
}

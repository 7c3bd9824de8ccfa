package softsigner

import (
	"crypto"
	"crypto/mldsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/timestamp"
)

// authority stamps the time with openssl, so that the tokens are not our own work either. With ML-DSA, which Debian's
// openssl lacks, it stamps as the server does.
type authority struct {
	dir   string
	key   crypto.Signer
	chain []*x509.Certificate
}

const authorityConfig = `[tsa]
serial = serial
default_policy = 1.2.3.4
digests = sha256
signer_digest = sha256
accuracy = secs:1
ess_cert_id_alg = sha256
`

func newAuthority(t testing.TB, own crypto.Signer, root *x509.Certificate, rootKey crypto.Signer, dir string) *authority {
	t.Helper()

	timeStamping := asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 8}
	cert := issue(t, x509.Certificate{
		KeyUsage:        x509.KeyUsageDigitalSignature,
		ExtraExtensions: []pkix.Extension{criticalUsage(t, timeStamping)},
	},
		"Test Time", own.Public(), root, rootKey)

	writePEM(t, filepath.Join(dir, "tsa.pem"), "CERTIFICATE", cert.Raw)
	writeKey(t, filepath.Join(dir, "tsa.key"), own)

	for name, content := range map[string]string{"tsa.cnf": authorityConfig, "serial": "01\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	return &authority{dir, own, []*x509.Certificate{cert, root}}
}

// token stamps a signature's value (RFC 3161).
func (a *authority) token(t testing.TB, value []byte) []byte {
	t.Helper()
	sum := sha256.Sum256(value)
	return a.over(t, sum[:])
}

// over stamps a SHA-256 digest.
func (a *authority) over(t testing.TB, digest []byte) []byte {
	t.Helper()

	if _, ok := a.key.(*mldsa.PrivateKey); ok {
		return a.ownToken(t, digest)
	}

	Must(t, a.dir, "openssl", "ts", "-query", "-digest", hex.EncodeToString(digest), "-sha256", "-cert", "-out", "query")
	Must(t, a.dir, "openssl", "ts", "-reply", "-config", "tsa.cnf", "-section", "tsa", "-queryfile", "query", "-signer", "tsa.pem",
		"-inkey", "tsa.key", "-token_out", "-out", "token")
	token, err := os.ReadFile(filepath.Join(a.dir, "token"))
	if err != nil {
		t.Fatal(err)
	}

	return token
}

func (a *authority) ownToken(t testing.TB, digest []byte) []byte {
	t.Helper()

	policy, err := x509.ParseOID("1.2.3.4")
	if err != nil {
		t.Fatal(err)
	}

	info, err := timestamp.Info(policy, timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: digest}}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	content, err := asn1.Marshal(info)
	if err != nil {
		t.Fatal(err)
	}

	sum := sha512.Sum512(info)
	frame := &formats.CMS{ContentType: timestamp.ContentType, Content: content, Digest: sum[:]}
	return encode(t, sign(t, a.key, a.chain, frame, crypto.SHA512))
}

// Token returns a time-stamp over a SHA-256 digest.
func (s *Signer) Token(t testing.TB, digest []byte) []byte {
	t.Helper()
	return s.stamp.over(t, digest)
}

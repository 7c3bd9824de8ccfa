package signedtext_test

import (
	"bytes"
	"strings"
	"testing"

	"chancery/internal/signedtext"
)

// texts has one good message of each kind.
func texts(t testing.TB) map[string][]byte {
	t.Helper()

	must := func(b []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return b
	}

	detached := false
	return map[string][]byte{
		"dsse":   must(signedtext.DSSE("application/vnd.in-toto+json", []byte("{} {}"))),
		"sshsig": must(signedtext.SSH("git", "sha512", make([]byte, 64))),
		"jws": must(signedtext.JWS(signedtext.Header{Algorithm: "ES256", Type: "JOSE", KeyID: "k",
			Plain: &detached, Critical: []string{"b64"}},
			[]byte("a.b"))),
		"cose": signedtext.COSE(must(signedtext.COSEProtected(signedtext.COSERS256, "text/plain")), bytes.Repeat([]byte("x"), 300)),
		"xml":  must(signedtext.XML(signedtext.SignedInfo{Algorithm: "ecdsa-sha256", Hash: "sha256", Digest: make([]byte, 32)})),
	}
}

// No text is taken for one of another kind, nor is anything else that keys sign.
func TestAttack_SIG_13_TextOfAnotherKind(t *testing.T) {
	others := texts(t)
	others[""] = nil
	others["a certificate"] = []byte{0x30, 0x82, 1, 0, 0xa0, 3, 2, 1, 2}
	others["signed attributes"] = []byte{0x31, 0x10, 0x30, 0x0e}
	others["a digest"] = make([]byte, 32)
	others["SSH login"] = []byte("\x00\x00\x00\x20 session id and a request\x32\x00\x00\x00\x04root")

	for kind := range texts(t) {
		for name, message := range others {
			if err := signedtext.Check(kind, message); (err == nil) != (kind == name) {
				t.Errorf("%s as %s: %v", name, kind, err)
			}
		}
	}

	if signedtext.Check("pgp", []byte("x")) == nil {
		t.Error("an unknown kind is taken")
	}
}

// A signature of a file must not grant access: tokens are signed by other keys.
func TestAttack_SIG_13_Token(t *testing.T) {
	for _, typ := range []string{
		"", "JWT", "jwt", "at+jwt", "application/at+JWT", "dpop+jwt", "a b", "vc+sd-jwt", strings.Repeat("x", 200),
	} {
		if _, err := signedtext.JWS(signedtext.Header{Algorithm: "ES256", Type: typ}, []byte("{}")); err == nil {
			t.Errorf("typ %q is signed", typ)
		}
	}

	for _, algorithm := range []string{"", "none", "HS256", "RS1"} {
		if _, err := signedtext.JWS(signedtext.Header{Algorithm: algorithm, Type: "JOSE"}, []byte("{}")); err == nil {
			t.Errorf("alg %q is signed", algorithm)
		}
	}

	if _, err := signedtext.COSEProtected(signedtext.COSEES256, "application/cwt"); err == nil {
		t.Error("a CWT is signed")
	}
}

func TestCheckRefusesOtherWaysToWrite(t *testing.T) {
	for kind, message := range texts(t) {
		for i := range min(len(message), 30) {
			changed := bytes.Clone(message)
			changed[i] ^= 0x80
			if signedtext.Check(kind, changed) == nil && kind != "sshsig" { // there the digest may be any
				t.Errorf("%s: octet %d is changed", kind, i)
			}
		}
	}

	for kind, message := range map[string]string{
		"dsse":   "DSSEv1 03 a/b 1 x",
		"jws":    "eyJ0eXAiOiJKT1NFIiwiYWxnIjoiRVMyNTYifQ.e30", // typ before alg
		"sshsig": "SSHSIG\x00\x00\x00\x03git\x00\x00\x00\x01x\x00\x00\x00\x06sha256\x00\x00\x00\x20" + strings.Repeat("x", 32),
		"cose":   "\x84\x6aSignature1\x44\xa1\x01\x26\x00\x40\x40",
	} {
		if signedtext.Check(kind, []byte(message)) == nil {
			t.Errorf("%s: %q is taken", kind, message)
		}
	}
}

func FuzzCheck(f *testing.F) {
	for kind, message := range texts(f) {
		f.Add(kind, message)
	}

	f.Fuzz(func(t *testing.T, kind string, message []byte) {
		if signedtext.Check(kind, message) != nil {
			return
		}
		for other := range texts(t) {
			if other != kind && signedtext.Check(other, message) == nil {
				t.Errorf("both %s and %s: %q", kind, other, message)
			}
		}
	})
}

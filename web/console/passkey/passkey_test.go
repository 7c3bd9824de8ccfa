package passkey_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"slices"
	"testing"

	"github.com/go-webauthn/webauthn/protocol/webauthncbor"

	"chancery/admin/quorum"
	"chancery/test/kit/expect"
	"chancery/web/console/passkey"
)

var (
	rp   = passkey.RP{ID: "ca.example", Origins: []string{"https://ca.example"}}
	user = passkey.User{Handle: []byte("0123456789abcdef"), Name: "ada"}
	b64  = base64.RawURLEncoding
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// made is what a browser and an authenticator say when a passkey is made.
type made struct {
	typ, origin, rp string
	challenge       []byte
	flags           byte
	curve           int
	cross           bool
}

// attest returns the response to [passkey.RP.CreationOptions] of a software authenticator, and its key.
func attest(m made) (response []byte, key *ecdsa.PrivateKey) {
	key = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	point := must(key.PublicKey.Bytes())
	cose := must(webauthncbor.Marshal(map[int]any{1: 2, 3: -7, -1: m.curve, -2: point[1:33], -3: point[33:]}))
	client := must(json.Marshal(map[string]any{
		"type": m.typ, "challenge": b64.EncodeToString(m.challenge), "origin": m.origin, "crossOrigin": m.cross,
	}))

	sum := sha256.Sum256([]byte(m.rp))
	id := []byte("credential-of-16")
	data := slices.Concat(sum[:], []byte{m.flags, 0, 0, 0, 0}, make([]byte, 16), []byte{0, byte(len(id))}, id, cose)
	object := must(webauthncbor.Marshal(map[string]any{"fmt": "none", "attStmt": map[string]any{}, "authData": data}))
	return must(json.Marshal(map[string]any{
		"id": b64.EncodeToString(id), "rawId": b64.EncodeToString(id), "type": "public-key", "clientExtensionResults": map[string]any{},
		"response": map[string]any{"clientDataJSON": b64.EncodeToString(client), "attestationObject": b64.EncodeToString(object)},
	})), key
}

// A passkey comes in with its own public key, and only if it was made for this challenge, for
// this host, from our pages, with its user verified.
func TestCreated(t *testing.T) {
	challenge := make([]byte, 56)
	rand.Read(challenge)
	good := made{typ: "webauthn.create", origin: "https://ca.example", rp: "ca.example", challenge: challenge, flags: 0x45, curve: 1}
	response, _ := attest(good)
	k, err := rp.VerifyCreation(user, challenge, response)
	if err != nil {
		t.Fatalf("VerifyCreation: %v", err)
	}
	if err := k.Check(); err != nil {
		t.Errorf("Check of the new passkey: %v", err)
	}
	expect.Equal(t, "its ID", string(k.ID), "credential-of-16")

	if got, err := passkey.Challenge(response); err != nil || string(got) != string(challenge) {
		t.Errorf("Challenge = %x, %v; want %x", got, err, challenge)
	}

	for name, edit := range map[string]func(*made){
		"another challenge": func(m *made) { m.challenge = make([]byte, 56) },
		"another origin":    func(m *made) { m.origin = "https://evil.example" },
		"another port":      func(m *made) { m.origin = "https://ca.example:8443" },
		"another RP":        func(m *made) { m.rp = "evil.example" },
		"an assertion":      func(m *made) { m.typ = "webauthn.get" },
		"not verified":      func(m *made) { m.flags = 0x41 },
		"nobody there":      func(m *made) { m.flags = 0x44 },
		"no credential":     func(m *made) { m.flags = 0x05 },
		"another curve":     func(m *made) { m.curve = 2 },
		"framed by others":  func(m *made) { m.cross = true },
	} {
		t.Run(name, func(t *testing.T) {
			m := good
			edit(&m)
			response, _ := attest(m)
			if k, err := rp.VerifyCreation(user, challenge, response); err == nil {
				t.Errorf("VerifyCreation = %+v, want an error", k)
			}
		})
	}
}

// What a browser must ask for: a passkey that stays in the authenticator, with its user verified, without attestation, and
// none that is already there.
func TestCreationOptions(t *testing.T) {
	b, err := rp.CreationOptions(user, [][]byte{[]byte("have")}, []byte("0123456789abcdef"))
	if err != nil {
		t.Fatal(err)
	}

	var o struct {
		Attestation            string
		AuthenticatorSelection struct{ ResidentKey, UserVerification string }
		ExcludeCredentials     []struct{ ID string }
		Challenge              string
		RP                     struct{ ID string }
	}

	if err := json.Unmarshal(b, &o); err != nil {
		t.Fatalf("the options of creation: %v", err)
	}
	if o.Attestation != "none" && o.Attestation != "" {
		t.Errorf("the options of creation: Attestation is %q, want none", o.Attestation)
	}
	expect.Equal(t, "the options of creation: AuthenticatorSelection.ResidentKey", o.AuthenticatorSelection.ResidentKey, "required")
	expect.Equal(t, "the options of creation: AuthenticatorSelection.UserVerification",
		o.AuthenticatorSelection.UserVerification, "required")
	if len(o.ExcludeCredentials) != 1 {
		t.Fatalf("the options of creation: got %d excluded credentials, want 1: %+v",
			len(o.ExcludeCredentials), o.ExcludeCredentials)
	}
	expect.Equal(t, "the options of creation: the excluded credential", o.ExcludeCredentials[0].ID,
		b64.EncodeToString([]byte("have")))
	expect.Equal(t, "the options of creation: Challenge", o.Challenge, b64.EncodeToString([]byte("0123456789abcdef")))
	expect.Equal(t, "the options of creation: RP.ID", o.RP.ID, "ca.example")
}

// Whatever a browser sends is parsed or refused, and nobody is signed in by it.
func FuzzResponse(f *testing.F) {
	response, _ := attest(made{
		typ: "webauthn.create", origin: "https://ca.example", rp: "ca.example", challenge: make([]byte, 56), flags: 0x45, curve: 1,
	})
	f.Add(response)
	f.Add([]byte(
		`{"id":"AA","rawId":"AA","type":"public-key","response":{"clientDataJSON":"e30","authenticatorData":"AA",` +
			`"signature":"AA","userHandle":"AA"}}`))
	f.Add([]byte(`{"response":{"clientDataJSON":"e30"}}`))
	f.Add([]byte(`[]`))

	f.Fuzz(func(t *testing.T, response []byte) {
		_, _ = passkey.Challenge(response)
		if id, a, err := passkey.ParseVote(response); err == nil && (len(id) == 0 || len(a.Encode()) == 0) {
			t.Error("a vote without a credential")
		}

		_, _ = rp.VerifyCreation(user, make([]byte, 56), response)
		_, err := rp.VerifyAssertion(make([]byte, 56), response, func([]byte) (passkey.User, quorum.Passkey, bool) {
			return passkey.User{}, quorum.Passkey{}, false
		})
		if err == nil {
			t.Error("nobody signed in")
		}
	})
}

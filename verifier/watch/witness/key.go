package witness

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// cosignatureEd25519 is the signature type of C2SP tlog-cosignature.
const cosignatureEd25519 = 0x04

// privatePrefix begins a private key, which is written like the keys of golang.org/x/mod/sumdb/note.
const privatePrefix = "PRIVATE+KEY+"

// key is the name and the key of a witness.
type key struct {
	name    string
	private ed25519.PrivateKey
}

func generateKey(name string) (key, error) {
	if err := checkName(name); err != nil {
		return key{}, err
	}
	_, private, err := ed25519.GenerateKey(rand.Reader)
	return key{name: name, private: private}, err
}

// checkName is stricter than C2SP signed-note, so that the name needs no quoting in settings and policies.
func checkName(name string) error {
	forbidden := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`+#"'`, r) }
	if name == "" || len(name) > 255 || strings.ContainsFunc(name, forbidden) {
		return errors.New("the name of a witness has up to 255 ASCII characters without spaces, quotes, + and #, like witness.example.org")
	}
	return nil
}

func parseKey(text string) (key, error) {
	malformed := errors.New("it is not the private key of a witness")
	text = strings.TrimSpace(text)

	parts := strings.SplitN(strings.TrimPrefix(text, privatePrefix), "+", 3)
	if len(parts) != 3 || checkName(parts[0]) != nil {
		return key{}, malformed
	}
	seed, err := base64.StdEncoding.DecodeString(parts[2])
	if err != nil || len(seed) != 1+ed25519.SeedSize {
		return key{}, malformed
	}

	// The comparison covers the prefix, the type and the ID, which a damaged seed does not have.
	k := key{name: parts[0], private: ed25519.NewKeyFromSeed(seed[1:])}
	if k.privateText() != text {
		return key{}, malformed
	}
	return k, nil
}

func (k key) public() []byte {
	return append([]byte{cosignatureEd25519}, k.private.Public().(ed25519.PublicKey)...)
}

func (k key) id() []byte {
	sum := sha256.Sum256(append([]byte(k.name+"\n"), k.public()...))
	return sum[:4]
}

// publicText returns the verifier key of C2SP signed-note.
func (k key) publicText() string {
	return fmt.Sprintf("%s+%x+%s", k.name, k.id(), base64.StdEncoding.EncodeToString(k.public()))
}

func (k key) privateText() string {
	seed := append([]byte{cosignatureEd25519}, k.private.Seed()...)
	return fmt.Sprintf("%s%s+%x+%s", privatePrefix, k.name, k.id(), base64.StdEncoding.EncodeToString(seed))
}

// cosign returns the signature line for the text of a checkpoint (C2SP tlog-cosignature, "Ed25519 signed message").
func (k key) cosign(text string, now time.Time) string {
	seconds := uint64(now.Unix())
	signature := ed25519.Sign(k.private, fmt.Appendf(nil, "cosignature/v1\ntime %d\n%s", seconds, text))
	value := slices.Concat(k.id(), binary.BigEndian.AppendUint64(nil, seconds), signature)
	return signatureLine(k.name, base64.StdEncoding.EncodeToString(value))
}

func signatureLine(name, value string) string { return "\u2014 " + name + " " + value + "\n" }

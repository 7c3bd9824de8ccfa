package sets

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"filippo.io/age"

	"chancery/test/kit/expect"
)

func TestNewKeyIsHybridAndWorksBesideAClassicKey(t *testing.T) {
	private, public, err := NewKey()
	expect.Outcome(t, "NewKey", err, "")
	expect.Equal(t, "whether the public key is hybrid", strings.HasPrefix(string(public), "age1pq1"), true)

	alone, err := ParsePublicKeys(string(public))
	expect.Outcome(t, "ParsePublicKeys(the new key)", err, "")
	expect.Equal(t, "HasClassic(the new key)", Keys{Recipients: alone}.HasClassic(), false)

	old, err := age.GenerateX25519Identity() //nolint:staticcheck // as earlier releases made them
	expect.Outcome(t, "GenerateX25519Identity", err, "")
	both, err := ParsePublicKeys(string(public) + old.Recipient().String())
	expect.Outcome(t, "ParsePublicKeys(both keys)", err, "")
	expect.Equal(t, "HasClassic(both keys)", Keys{Recipients: both}.HasClassic(), true)

	var encrypted bytes.Buffer
	w, err := encrypt(&encrypted, both)
	expect.Outcome(t, "encrypt(both keys)", err, "")
	_, _ = io.WriteString(w, "a backup")
	expect.Outcome(t, "Close", w.Close(), "")

	for name, text := range map[string]string{"new": string(private), "old": old.String()} {
		keys, err := ParseKeys(text)
		expect.Outcome(t, "ParseKeys("+name+")", err, "")
		r, err := decrypt(bytes.NewReader(encrypted.Bytes()), keys)
		expect.Outcome(t, "decrypt("+name+")", err, "")
		plain, _ := io.ReadAll(r)
		expect.Equal(t, "what the "+name+" key decrypts", string(plain), "a backup")
	}
}

package sets

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/plugin"
	"filippo.io/age/tag"
)

// NewKey generates a hybrid post-quantum recovery key (ML-KEM-768 with X25519), and returns the contents of its two files.
// They have the form of age-keygen's.
func NewKey() (private, public []byte, err error) {
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		return nil, nil, err
	}

	private = fmt.Appendf(nil, "# The recovery key of Chancery's backups. Keep it away from the CA and from the backups.\n"+
		"# public key: %s\n%s\n", key.Recipient(), key)
	return private, fmt.Appendf(nil, "%s\n", key.Recipient()), nil
}

// The beginnings of age's private keys, and of its references to keys that a plugin holds (C2SP age and age-plugin).
const (
	privatePrefix = "AGE-SECRET-KEY-"
	pluginPrefix  = "AGE-PLUGIN-"
)

// keyLines returns the lines of a file of keys without comments, and without the spaces that copying leaves around them.
func keyLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

var errNoPublicKey = errors.New("it is not the public half of a recovery key, which begins with age1; chancery backup new-key makes one")

// ParsePublicKeys reads the public halves of recovery keys, one a line.
func ParsePublicKeys(text string) (keys []age.Recipient, err error) {
	if strings.Contains(strings.ToUpper(text), privatePrefix) {
		return nil, errors.New("it is the private key, which must not be on this machine; name the file that ends in .pub")
	}

	for _, line := range keyLines(text) {
		if !strings.HasPrefix(line, "age1") {
			return nil, errNoPublicKey
		}
		key, err := parsePublicKey(line)
		if err != nil {
			return nil, errors.New("the public key is mistyped, or needs a plugin; supported are age's own keys, " +
				"and for keys on hardware the tagged forms age1tag1… and age1tagpq1…")
		}
		keys = append(keys, key)
	}

	if len(keys) == 0 {
		return nil, errNoPublicKey
	}
	return keys, nil
}

// parsePublicKey accepts the types to which the server can encrypt without running a plugin.
func parsePublicKey(line string) (age.Recipient, error) {
	switch {
	case strings.HasPrefix(line, "age1tag1"), strings.HasPrefix(line, "age1tagpq1"):
		return tag.ParseRecipient(line) //nolint:staticcheck // keys on hardware are mostly P-256
	case strings.HasPrefix(line, "age1pq1"):
		return age.ParseHybridRecipient(line)
	}
	return age.ParseX25519Recipient(line) //nolint:staticcheck // existing recovery keys must keep working
}

// HasClassic reports whether a quantum computer could break one of the keys, and so decrypt what is encrypted to all of them.
func (k Keys) HasClassic() bool { return slices.ContainsFunc(k.Recipients, isClassic) }

func isClassic(key age.Recipient) bool {
	switch key := key.(type) {
	case *age.HybridRecipient:
		return false
	case *tag.Recipient:
		return !key.Hybrid()
	}
	return true
}

// encrypt is age.Encrypt for hybrid and classic keys together. age refuses that mix, so that nobody takes the file for quantum-safe. But
// backups must not stop because a CA adds a new key to an old one, or to one on hardware, and health reports [Keys.HasClassic] instead.
func encrypt(to io.Writer, keys []age.Recipient) (io.WriteCloser, error) {
	if !slices.ContainsFunc(keys, isClassic) {
		return age.Encrypt(to, keys...)
	}

	// The wrapper has only the method Wrap, and so hides the label "postquantum".
	var unlabelled []age.Recipient
	for _, key := range keys {
		unlabelled = append(unlabelled, struct{ age.Recipient }{key})
	}
	return age.Encrypt(to, unlabelled...)
}

// ParseKeys reads recovery keys. Its errors never repeat the text.
func ParseKeys(text string) (keys []age.Identity, err error) {
	if _, err := ParsePublicKeys(text); err == nil {
		return nil, errors.New("it is the public half; name the file without .pub")
	}

	// The key may have been typed from paper.
	lines := keyLines(strings.ToUpper(text))
	isKey := func(line string) bool {
		return strings.Contains(line, privatePrefix) || strings.Contains(line, pluginPrefix)
	}
	if !slices.ContainsFunc(lines, isKey) {
		return nil, errors.New("it is not a recovery key, which has a line that begins with " + privatePrefix + " or " + pluginPrefix)
	}

	for _, line := range lines {
		key, err := parseKey(line)
		if err != nil {
			return nil, errors.New("the key in it is damaged or mistyped: its checksum is wrong")
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// parseKey reads one key. A key on hardware is used through its plugin in PATH, which asks for its PIN on the terminal.
func parseKey(line string) (age.Identity, error) {
	switch {
	case strings.HasPrefix(line, pluginPrefix):
		show := log.New(os.Stderr, "", 0).Printf
		return plugin.NewIdentity(line, plugin.NewTerminalUI(show, show))
	case strings.HasPrefix(line, privatePrefix+"PQ-1"):
		return age.ParseHybridIdentity(line)
	}
	return age.ParseX25519Identity(line)
}

// ErrOtherKey means that a set was not encrypted to any of the keys.
var ErrOtherKey = errors.New("it was encrypted to another recovery key")

func decrypt(encrypted io.Reader, keys []age.Identity) (io.Reader, error) {
	plain, err := age.Decrypt(encrypted, keys...)
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return nil, ErrOtherKey
	}
	return plain, err
}

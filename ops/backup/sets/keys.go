package sets

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
)

// NewKey generates a recovery key, and returns the contents of its two files. They have the form of age-keygen's.
func NewKey() (private, public []byte, err error) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, nil, err
	}

	private = fmt.Appendf(nil, "# The recovery key of Chancery's backups. Keep it away from the CA and from the backups.\n"+
		"# public key: %s\n%s\n", key.Recipient(), key)
	return private, fmt.Appendf(nil, "%s\n", key.Recipient()), nil
}

// privatePrefix begins every private key of age.
const privatePrefix = "AGE-SECRET-KEY-"

// keyLines returns the lines of a file of keys without the spaces that copying leaves around them.
func keyLines(text string) io.Reader {
	var b bytes.Buffer
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimSpace(line) + "\n")
	}
	return &b
}

// ParsePublicKeys reads the public halves of recovery keys, one a line.
func ParsePublicKeys(text string) ([]age.Recipient, error) {
	if strings.Contains(strings.ToUpper(text), privatePrefix) {
		return nil, errors.New("it is the private key, which must not be on this machine; name the file that ends in .pub")
	}

	keys, err := age.ParseRecipients(keyLines(text))
	if err != nil {
		return nil, errors.New("it is not the public half of a recovery key, which begins with age1; chancery backup new-key makes one")
	}
	return keys, nil
}

// ParseKeys reads recovery keys. Its errors never repeat the text.
func ParseKeys(text string) ([]age.Identity, error) {
	// The key may have been typed from paper.
	keys, err := age.ParseIdentities(keyLines(strings.ToUpper(text)))
	switch {
	case err == nil:
		return keys, nil
	case strings.Contains(strings.ToUpper(text), privatePrefix):
		return nil, errors.New("the key in it is damaged or mistyped: its checksum is wrong")
	}

	if _, err := ParsePublicKeys(text); err == nil {
		return nil, errors.New("it is the public half; name the file without .pub")
	}
	return nil, errors.New("it is not a recovery key, which has a line that begins with " + privatePrefix)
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

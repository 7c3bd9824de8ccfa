package cert

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/ca"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
	"chancery/internal/serial"
)

// NameHelp is the sentence of a command's help that explains [Selection].
const NameHelp = "A NAME stands for the one certificate that has exactly that name. If several do, they are listed and none is chosen.\n" +
	"Looking up a name needs the permission certificates.read."

// Selection says which certificates a name can stand for in a command.
type Selection struct {
	noun         string
	admits       func(api.Summary) bool
	prefersValid bool // after a renewal, the name is meant for the certificate that is still in use
}

// Valid selects the certificates that are neither revoked nor expired.
var Valid = Selection{noun: "valid certificate", admits: isValid}

var (
	anyState = Selection{noun: "certificate", admits: func(api.Summary) bool { return true }, prefersValid: true}
	onHold   = Selection{noun: "certificate on hold", admits: isOnHold}

	// Revoked ones count too. Otherwise a name would hit the replacement, when the key of its predecessor turns out to have leaked.
	revocable = Selection{noun: "unexpired certificate", admits: func(s api.Summary) bool { return time.Now().Before(s.NotAfter) }}

	// A leak may be found only after the certificate has expired.
	compromised = Selection{noun: "certificate", admits: anyState.admits}
)

func isValid(s api.Summary) bool { return s.Revoked == nil && time.Now().Before(s.NotAfter) }

func isOnHold(s api.Summary) bool {
	return s.Revoked != nil && s.Revoked.Reason == ca.CertificateHold.String()
}

// Serial returns the serial that a word spells, or the serial of the certificate that it names or has in its file, in the API's form.
func (s Selection) Serial(c *cobra.Command, r *client.Remote, word string) (string, error) {
	// A file may be named after a host, as the configuration of a web server is. So a name comes first, unless it looks like a file.
	_, paths := files([]string{word})
	isFile := len(paths) > 0
	switch {
	case isFile && (!IsName(word) || fileForm.MatchString(word)):
		return serialInFile(word)
	case !IsName(word) && fileForm.MatchString(word):
		return "", fmt.Errorf("there is no file %s", plaintext.Visible(word))
	case !IsName(word):
		return client.PlainSerial(word)
	}

	listing := client.Listing[api.Summary]{Noun: s.noun, List: api.ListCertificates.Operation, Member: "certificates",
		Table: certificateTable}
	found, err := listing.Find(c, r, url.Values{"q": {`"` + word + `"`}}, func(one api.Summary) bool {
		return hasName(one, word) && s.admits(one)
	})
	if err != nil && !isFile && fileForm.MatchString(word) {
		return "", fmt.Errorf("there is no file %s, and it cannot be looked up as a name: %w", plaintext.Visible(word), err)
	}
	if err != nil {
		return "", err
	}

	if len(found) == 0 && isFile {
		return serialInFile(word)
	}
	if len(found) == 0 && fileForm.MatchString(word) {
		return "", fmt.Errorf("there is no file %s, and no %s with that name", plaintext.Visible(word), s.noun)
	}

	if s.prefersValid && slices.ContainsFunc(found, isValid) {
		found = slices.DeleteFunc(found, func(one api.Summary) bool { return !isValid(one) })
	}
	if s.prefersValid && slices.ContainsFunc(found, func(one api.Summary) bool { return !one.Renewed }) {
		found = slices.DeleteFunc(found, func(one api.Summary) bool { return one.Renewed })
	}

	one, err := listing.Choose(c, word, found)
	if err != nil {
		return "", err
	}

	plaintext.Printf(c.ErrOrStderr(), "Certificate %s is for %s.\n", one.Serial, client.Whose(one))
	return client.PlainSerial("0x" + one.Serial)
}

// fileForm matches the usual names of files with certificates.
var fileForm = regexp.MustCompile(`(?i)\.(pem|crt|cer|der|p7b|p7c)$`)

// serialInFile returns the serial of the one certificate in a file, apart from its chain.
func serialInFile(path string) (string, error) {
	serials, err := serialsOf([]string{path})
	if err != nil {
		return "", err
	}
	if len(serials) > 1 {
		return "", fmt.Errorf("%s has %d certificates besides their chains; give the serial of one: %s",
			path, len(serials), plaintext.Clip(strings.Join(serials, " "), 200))
	}
	return serials[0], nil
}

func hasName(s api.Summary, name string) bool {
	return strings.EqualFold(s.CommonName, name) ||
		slices.ContainsFunc(s.Names, func(n api.Name) bool { return strings.EqualFold(n.Value, name) })
}

var (
	nameForm       = regexp.MustCompile(`^[\pL\pN*][\pL\pN*.@:/_ -]*$`)
	mistypedSerial = regexp.MustCompile(`^[^.]*[0-9a-fA-F:]{8}[^.]*$`)
)

// IsName reports whether a word is meant as a name. A serial with a slip in it is not, so that its error still says what is wrong.
func IsName(word string) bool {
	_, err := serial.Parse(word)
	isSerial := err == nil || mistypedSerial.MatchString(word)
	isNumber := !strings.ContainsFunc(word, func(r rune) bool { return unicode.IsLetter(r) || r == '.' })
	return !isSerial && !isNumber && nameForm.MatchString(word)
}

// resolveName replaces a name with its serial, and asks at a terminal before a revocation that cannot be undone. Among several
// arguments a word is never a name: the server reports each that is not a serial, and revokes the others.
func (v *revoker) resolveName(c *cobra.Command, args []string) ([]string, error) {
	words, _ := files(args)
	if len(args) != 1 || len(words) != 1 || !IsName(words[0]) {
		return args, nil
	}

	candidates := revocable
	if v.reason == ca.KeyCompromise.String() {
		candidates = compromised
	}

	number, err := candidates.Serial(c, &v.r, words[0])
	if err != nil {
		return nil, err
	}

	isFinal := v.reason != ca.CertificateHold.String() && !command.IsDryRun(c.Context())
	if isFinal && command.AtTerminal(c.InOrStdin()) && !v.yes && !command.Confirm(c, "Revoke it permanently?") {
		return nil, errors.New("nothing was revoked")
	}
	return []string{number}, nil
}

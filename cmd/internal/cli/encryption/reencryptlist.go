package encryption

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/internal/textfile"
	"chancery/kms/blob"
)

const (
	maxLine   = 1 << 20 // bytes
	groupSize = 16      // lines that are converted at the same time
)

// listLine is one line of a list of ciphertexts.
type listLine struct {
	text       string
	ciphertext string // "": the line is blank
	binding    blob.Binding
	members    map[string]json.RawMessage // nil: the line is only the ciphertext
}

// parseLine checks as much as can be checked without a key.
func (m *resealer) parseLine(text string) (listLine, error) {
	text = strings.TrimSpace(text)
	l := listLine{text: text, ciphertext: text}
	if text == "" {
		return l, nil
	}

	if strings.HasPrefix(text, "{") {
		if err := l.readMembers(); err != nil {
			return l, err
		}
	}

	if l.members["context"] == nil {
		l.binding.Context = m.context
	}

	return l, m.checkCiphertext(l.ciphertext)
}

func (l *listLine) readMembers() error {
	if err := json.Unmarshal([]byte(l.text), &l.members); err != nil {
		return fmt.Errorf("each JSON object must be valid and fill one line: %w", err)
	}

	read := func(name string, into any) bool {
		return l.members[name] == nil || json.Unmarshal(l.members[name], into) == nil
	}
	l.ciphertext = ""
	if !read("ciphertext", &l.ciphertext) || l.ciphertext == "" {
		return errors.New(`the object has no text under "ciphertext"`)
	}

	var vaultContext, aad []byte
	if !read("associated_data", &aad) {
		return errors.New("associated_data is not a string in base64")
	}

	asForVault := read("context", &vaultContext)
	l.binding = blob.VaultBinding(vaultContext, aad)
	if !asForVault && !read("context", &l.binding.Context) {
		return errors.New(`context is neither {"name": "value"} nor, as for Vault, a string in base64`)
	}

	return nil
}

func (m *resealer) checkCiphertext(text string) error {
	switch {
	case strings.HasPrefix(m.fromName, atAWS):
		if _, err := base64.StdEncoding.DecodeString(text); err != nil {
			return errors.New("this is not a ciphertext of AWS KMS in base64")
		}
	case strings.HasPrefix(m.fromName, atVault):
		if !strings.HasPrefix(text, "vault:v") {
			return errors.New("this is not a ciphertext of Vault, which begins with vault:v")
		}
	default:
		if _, ok := blob.FromText(text); !ok {
			return exit.Errorf(exit.Verify,
				"this is not a ciphertext of Chancery; a list has no heading or other columns, and those of AWS KMS and Vault need --from")
		}
	}

	return nil
}

// replace puts a new ciphertext into the line.
func (l *listLine) replace(ciphertext string) error {
	if l.members == nil {
		l.text = ciphertext
		return nil
	}

	l.members["ciphertext"] = json.RawMessage(strconv.Quote(ciphertext))
	text, err := json.Marshal(l.members)
	if err != nil {
		return err
	}
	l.text = string(text)
	return nil
}

// eachGroup reads a list, and passes its lines to use with the number of the first.
func (m *resealer) eachGroup(in io.Reader, use func(first int, group []listLine) error) error {
	lines := bufio.NewScanner(textfile.Lines(in))
	lines.Buffer(nil, maxLine)
	first := 1

	var group []listLine
	for lines.Scan() && lines.Err() == nil { // after an error it returns a part of a line
		l, err := m.parseLine(lines.Text())
		if err != nil {
			return fmt.Errorf("line %d: %w", first+len(group), err)
		}
		group = append(group, l)
		if len(group) < groupSize {
			continue
		}
		if err := use(first, group); err != nil {
			return err
		}

		first += groupSize
		group = nil
	}

	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("line %d is longer than %d MiB, the limit for a ciphertext", first+len(group), maxLine>>20)
	}
	if lines.Err() != nil {
		return lines.Err()
	}

	return use(first, group)
}

// reencryptList checks every line before it sends the first. The list may be a pipe, so it is kept in a temporary file meanwhile.
func (m *resealer) reencryptList(c *cobra.Command, in io.Reader) error {
	list, err := os.CreateTemp("", "chancery-reseal-")
	if err != nil {
		return fmt.Errorf("%w; TMPDIR must name a folder with room for the list", err)
	}
	defer list.Close()

	if err := os.Remove(list.Name()); err != nil {
		return err
	}
	if err := m.checkList(io.TeeReader(in, list)); err != nil {
		return err
	}
	if m.dry {
		return plaintext.Printf(c.ErrOrStderr(),
			"every line has the form of a ciphertext; nothing was sent, and the key was not looked up\n")
	}

	if _, err := list.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if m.out != stdio && m.staysHere() {
		return m.convertKeepingPart(c, list)
	}

	fill := func(w io.Writer) error {
		_, err := m.convertList(c.Context(), w, list)
		return err
	}
	if m.out == stdio {
		return fill(c.OutOrStdout()) // even after a signal, so that no new ciphertext is lost
	}

	return writeOutput(c, m.out, fill)
}

func (m *resealer) checkList(in io.Reader) error {
	empty := true
	err := m.eachGroup(in, func(_ int, group []listLine) error {
		for _, l := range group {
			empty = empty && l.ciphertext == ""
		}
		return nil
	})
	if err == nil && empty {
		return exit.Errorf(exit.Usage, "the list is empty, so nothing was re-encrypted; give one ciphertext per line")
	}

	return err
}

// convertKeepingPart writes the file of --out. After a failure it keeps the new ciphertexts under another name, because the server no
// longer lists the old ciphertexts as pending.
func (m *resealer) convertKeepingPart(c *cobra.Command, list io.Reader) error {
	if err := secretFile(m.out).Check(); err != nil {
		return err
	}

	part, err := os.CreateTemp(filepath.Dir(m.out), filepath.Base(m.out)+".partial-")
	if err != nil {
		return err
	}

	converted, err := m.convertList(c.Context(), part, list)
	if err != nil && converted == 0 {
		return errors.Join(err, part.Close(), os.Remove(part.Name()))
	}
	if err != nil {
		kept := fmt.Errorf("%s has the list with %d new ciphertexts; keep it, because encryption pending no longer lists their old ones",
			part.Name(), converted)
		return errors.Join(err, part.Sync(), part.Close(), kept)
	}

	err = writeOutput(c, m.out, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(part, 0, math.MaxInt64))
		return err
	})
	if err != nil {
		return errors.Join(err, part.Sync(), part.Close(), fmt.Errorf("%s has the new list", part.Name()))
	}
	return errors.Join(part.Close(), os.Remove(part.Name()))
}

// convertList writes the list with new ciphertexts, and counts them. After a failure or a signal it sends no more. Between keys
// of this server it then copies the remaining lines, so that the output can replace the input, or be resealed in turn.
func (m *resealer) convertList(ctx context.Context, w io.Writer, list io.Reader) (converted int, _ error) {
	var failure error
	err := m.eachGroup(list, func(first int, group []listLine) error {
		if failure == nil {
			failure = interrupt.Err(ctx)
		}

		if failure == nil {
			var n int
			n, failure = m.convertGroup(ctx, first, group)
			converted += n
		}

		if failure != nil && (converted == 0 || !m.staysHere()) {
			return failure
		}

		var text strings.Builder
		for _, l := range group {
			text.WriteString(l.text + "\n")
		}

		_, err := io.WriteString(w, text.String())
		return err
	})
	if err != nil {
		return converted, err
	}

	return converted, failure
}

// convertGroup replaces the ciphertexts of all lines that succeed, and returns the error of the first that does not.
func (m *resealer) convertGroup(ctx context.Context, first int, group []listLine) (converted int, failure error) {
	if m.staysHere() {
		ctx = context.WithoutCancel(ctx) // the server may have resealed already: wait for its answers
	}

	errs := make([]error, len(group))
	var wg sync.WaitGroup
	for i, l := range group {
		if l.ciphertext == "" {
			continue
		}

		wg.Go(func() {
			ciphertext, err := m.convert(ctx, l.ciphertext, l.binding)
			if err == nil {
				err = group[i].replace(ciphertext)
			}
			errs[i] = err
		})
	}
	wg.Wait()

	for i, err := range errs {
		switch {
		case err == nil && group[i].ciphertext != "":
			converted++
		case err != nil && failure == nil:
			failure = fmt.Errorf("line %d: %w", first+i, err)
		}
	}

	return converted, failure
}

package encryption

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/kms/blob"
	"chancery/kms/envelope"
	"chancery/kms/externalkms"
	"chancery/kms/kmsapi"
)

// The prefixes of keys at other services.
const (
	atAWS   = "aws:"
	atVault = "vault:"
)

// resealer moves ciphertexts from one key to another.
type resealer struct {
	server           client.Remote
	fromName, toName string
	from, to         externalkms.Service
	context          map[string]string // of ciphertexts that come without one
	out              string
	dry              bool
}

// ReencryptCommand returns chancery reencrypt.
func ReencryptCommand() *cobra.Command {
	var m resealer
	c := &cobra.Command{
		Use:   "reencrypt FILE --to KEY",
		Short: "Move ciphertexts to a new version or key, or between here, AWS KMS and Vault",
		Example: "  chancery reencrypt report.pdf.sealed --to orders --out new.sealed\n" +
			"  chancery reencrypt ciphertexts.txt --from vault:transit/orders --to orders",
		Long: "FILE (- for standard input) is a file from chancery encrypt, one binary ciphertext, or a list. Each line of a list is a\n" +
			"ciphertext, or a JSON object with ciphertext and optionally context and associated_data; its other fields are kept.\n" +
			"The output has the same form with new ciphertexts. If a list fails between two keys of this server, OUT.partial-NUMBER\n" +
			"or standard output gets all its lines, with the new ciphertexts that were made.\n\n" +
			"A key is NAME, aws:KEY-ID or vault:MOUNT/NAME. AWS needs AWS_ENDPOINT_URL_KMS, AWS_REGION, and credentials where its\n" +
			"own tools find them: variables, a profile or a role. Vault needs VAULT_ADDR and VAULT_TOKEN. With either, plaintexts\n" +
			"pass through this process's memory.\n\n" +
			"Vault ignores the context of a key that is not derived; Chancery always binds it. If your program sends a context, put\n" +
			"it in the lines. The new ciphertexts are never convergent: a search for equal ciphertexts finds nothing.",
		RunE: func(c *cobra.Command, args []string) error {
			file, err := command.OneFile(c, args)
			if err != nil {
				return err
			}
			if err := m.connect(); err != nil {
				return exit.With(exit.Usage, err)
			}

			if m.dry {
				m.out = stdio
			}

			return withInput(c, file, func(in io.Reader) error { return m.run(c, in) })
		},
	}

	m.server.Flags(c)
	c.Flags().StringVar(&m.fromName, "from", "", "where the ciphertexts are from: aws: or vault:MOUNT/NAME; default here")
	c.Flags().StringVar(&m.toName, "to", "", "the key to encrypt with")
	encryptionContextFlag(c, &m.context, "encryption context, as `NAME=VALUE` pairs, for ciphertexts that have none in the input")
	c.Flags().StringVarP(&m.out, "out", "o", stdio, "new `FILE`, written only if every ciphertext succeeds")
	c.Flags().BoolVar(&m.dry, "dry-run", false, "check the form of the input, and send nothing")
	command.CompleteFlag(c, "to", encryptionNames)
	return command.Needs(c, rbac.EncryptData, rbac.DecryptData)
}

func isForeign(key string) bool {
	return strings.HasPrefix(key, atAWS) || strings.HasPrefix(key, atVault)
}

// staysHere reports whether the server itself reseals, and so takes the ciphertexts off its list of pending ones.
func (m *resealer) staysHere() bool { return !isForeign(m.fromName) && !isForeign(m.toName) }

func (m *resealer) connect() (err error) {
	if m.toName == "" {
		return errors.New("give --to NAME, aws:KEY-ID or vault:MOUNT/NAME")
	}

	if !isForeign(m.fromName) || !isForeign(m.toName) {
		if err := m.server.KeepConnections(); err != nil {
			return err
		}
	}

	if m.from, err = m.service(m.fromName); err != nil {
		return err
	}

	m.to, err = m.service(m.toName)
	return err
}

func (m *resealer) service(name string) (externalkms.Service, error) {
	open, variable := externalkms.AWS, externalkms.AWSAddress
	switch {
	case !isForeign(name):
		return ownKey{&m.server, name}, nil
	case strings.HasPrefix(name, atVault):
		open, variable = externalkms.Vault, externalkms.VaultAddress
	}

	if sameHost(os.Getenv(variable), m.server.Server) { // the shell is still set up for programs that use this server
		return nil, errors.New(variable + " names this Chancery server; set it, with the credentials and roots, for the other service")
	}

	_, key, _ := strings.Cut(name, ":")
	return open(key)
}

func sameHost(a, b string) bool {
	host := func(address string) string {
		u, err := url.Parse(address)
		if err != nil {
			return ""
		}
		return strings.TrimSuffix(strings.ToLower(u.Host), ":443")
	}
	return host(a) != "" && host(a) == host(b)
}

// run tells the kinds of input apart by their first bytes.
func (m *resealer) run(c *cobra.Command, file io.Reader) error {
	ctx := c.Context()
	in := bufio.NewReader(interrupt.Reader(ctx, file))
	head, err := in.Peek(blob.HeaderSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}

	_, binary := blob.Parse(head)
	if strings.HasPrefix(m.fromName, atAWS) && len(head) > 0 && head[0] == 1 { // AWS's own begin with this byte, and no text does
		binary = true
	}

	switch {
	case envelope.Begins(head):
		return writeOutput(c, m.out, func(w io.Writer) error { return m.reencryptFile(ctx, w, in) })
	case binary:
		return writeOutput(c, m.out, func(w io.Writer) error { return m.reencryptBinary(ctx, w, in) })
	}

	return m.reencryptList(c, in)
}

// reencryptFile gives a file of chancery encrypt a new header.
func (m *resealer) reencryptFile(ctx context.Context, w io.Writer, in io.Reader) error {
	if !m.staysHere() {
		return exit.Errorf(exit.Usage, "a file from chancery encrypt can be re-encrypted only between keys of this server; "+
			"decrypt it with chancery decrypt")
	}
	if m.dry {
		w = io.Discard
	}

	err := envelope.Reencrypt(w, in, func(h envelope.Header) ([]byte, error) {
		text, err := m.convert(ctx, base64.StdEncoding.EncodeToString(h.Key), blob.Binding{Context: h.Context})
		if err != nil {
			return nil, err
		}
		return base64.StdEncoding.DecodeString(text)
	})
	if errors.Is(err, envelope.ErrDamaged) {
		return exit.With(exit.Verify, err)
	}

	return err
}

// reencryptBinary converts one ciphertext as aws kms decrypt reads it. Vault's ciphertexts have no binary form.
func (m *resealer) reencryptBinary(ctx context.Context, w io.Writer, in io.Reader) error {
	encrypted, err := io.ReadAll(io.LimitReader(in, maxLine+1))
	if err != nil {
		return err
	}
	if len(encrypted) > maxLine {
		return exit.Errorf(exit.Verify, "the file begins like a ciphertext, but is larger than %d MiB", maxLine>>20)
	}
	if m.dry {
		return nil
	}

	text, err := m.convert(ctx, base64.StdEncoding.EncodeToString(encrypted), blob.Binding{Context: m.context})
	if err != nil {
		return err
	}

	var result io.Reader = strings.NewReader(text)
	if !strings.HasPrefix(text, atVault) {
		result = base64.NewDecoder(base64.StdEncoding, result)
	}

	_, err = io.Copy(w, result)
	return err
}

// convert returns the new form of one ciphertext.
func (m *resealer) convert(ctx context.Context, ciphertext string, b blob.Binding) (string, error) {
	if m.dry {
		return ciphertext, nil
	}

	out, err := m.move(ctx, ciphertext, b)
	if err != nil {
		return "", err
	}
	if out == "" {
		return "", errNoResult
	}

	encrypted, ours := blob.FromText(out)
	if ours && !isForeign(m.toName) && strings.HasPrefix(ciphertext, atVault) { // its reader speaks Vault's API
		return blob.VaultText(encrypted), nil
	}

	return out, nil
}

var errNoResult = errors.New("the service answered without a result")

func (m *resealer) move(ctx context.Context, ciphertext string, b blob.Binding) (string, error) {
	if m.staysHere() {
		return ownKey{&m.server, m.toName}.reencrypt(ctx, ciphertext, b)
	}

	plaintext, err := m.from.Decrypt(ctx, ciphertext, b)
	if err != nil {
		return "", err
	}
	if plaintext == nil {
		return "", errNoResult
	}

	return m.to.Encrypt(ctx, plaintext, b)
}

// ownKey is an encryption key of the server.
type ownKey struct {
	server *client.Remote
	name   string
}

func (k ownKey) request(ciphertext string, b blob.Binding) kmsapi.Request {
	encrypted, _ := blob.FromText(ciphertext) // its form has been checked
	return kmsapi.Request{Key: k.name, Ciphertext: encrypted, Context: b.Context, AAD: b.AAD}
}

func (k ownKey) Encrypt(ctx context.Context, plaintext []byte, b blob.Binding) (string, error) {
	r, err := k.server.Post(ctx, kmsapi.Encrypt, kmsapi.Request{Key: k.name, Plaintext: plaintext, Context: b.Context, AAD: b.AAD})
	return base64.StdEncoding.EncodeToString(r.Ciphertext), err
}

func (k ownKey) Decrypt(ctx context.Context, ciphertext string, b blob.Binding) ([]byte, error) {
	r, err := k.server.Post(ctx, kmsapi.Decrypt, k.request(ciphertext, b))
	return r.Plaintext, err
}

func (k ownKey) reencrypt(ctx context.Context, ciphertext string, b blob.Binding) (string, error) {
	r, err := k.server.Post(ctx, kmsapi.Reencrypt, k.request(ciphertext, b))
	return base64.StdEncoding.EncodeToString(r.Ciphertext), err
}

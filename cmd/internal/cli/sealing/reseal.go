package sealing

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/api"
	"chancery/internal/exit"
	"chancery/internal/textfile"
	"chancery/kms/blob"
	"chancery/kms/foreign"
)

// resealer moves ciphertexts from one key to another.
type resealer struct {
	server   client.Remote
	from, to foreign.Service
	dry      bool
}

// ResealCommand returns chancery reseal.
func ResealCommand() *cobra.Command {
	var m resealer
	var from, to, out string
	c := &cobra.Command{
		Use: "reseal FILE --to KEY", Short: "Move ciphertexts to a new version or key, or between here, AWS KMS and Vault",
		Long: "Each line of FILE (- for standard input) is a ciphertext, or a JSON object with ciphertext and optionally context and\n" +
			"associated_data; its other members are kept. The output has the same lines with new ciphertexts.\n\n" +
			"A key is NAME, aws:KEY-ID or vault:MOUNT/NAME. AWS needs AWS_ENDPOINT_URL_KMS, AWS_REGION, AWS_ACCESS_KEY_ID and\n" +
			"AWS_SECRET_ACCESS_KEY; Vault needs VAULT_ADDR and VAULT_TOKEN. With either, plaintexts pass through this process's memory.",
		RunE: func(c *cobra.Command, args []string) error {
			file, err := command.OneFile(c, args)
			if err != nil || to == "" {
				return cmp.Or(err, exit.Errorf(exit.Usage, "give --to NAME, aws:KEY-ID or vault:MOUNT/NAME"))
			}
			if m.from, err = m.service(from); err == nil {
				m.to, err = m.service(to)
			}
			if err != nil {
				return exit.With(exit.Usage, err)
			}
			if m.dry {
				out = "-"
			}
			return convertFile(c, file, out, func(w io.Writer, r io.Reader) error { return m.run(c.Context(), w, r) })
		},
	}
	m.server.Flags(c)
	c.Flags().StringVar(&from, "from", "", "where the ciphertexts are from: aws: or vault:MOUNT/NAME; default here")
	c.Flags().StringVar(&to, "to", "", "the key to seal with")
	c.Flags().StringVar(&out, "out", "-", "new file, written only if every line succeeds")
	c.Flags().BoolVar(&m.dry, "dry-run", false, "check the form of the lines, and send nothing")
	command.CompleteFlag(c, "to", sealingNames)
	return command.Needs(c, admin.SealData, admin.OpenData)
}

func (m *resealer) service(name string) (foreign.Service, error) {
	if key, ok := strings.CutPrefix(name, "aws:"); ok {
		return foreign.AWS(key)
	}
	if key, ok := strings.CutPrefix(name, "vault:"); ok {
		return foreign.Vault(key)
	}
	return ownKey{&m.server, name}, m.server.KeepConnections()
}

// run converts 16 lines at a time and keeps their order.
func (m *resealer) run(ctx context.Context, w io.Writer, r io.Reader) error {
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	number := 0
	for lines := range slices.Chunk(slices.Collect(strings.Lines(string(textfile.Text(text)))), 16) {
		errs := make([]error, len(lines))
		var wg sync.WaitGroup
		for i := range lines {
			wg.Go(func() { lines[i], errs[i] = m.convertLine(ctx, strings.TrimSpace(lines[i])) })
		}
		wg.Wait()
		for i, line := range lines {
			number++
			if errs[i] != nil {
				return fmt.Errorf("line %d: %w", number, errs[i])
			}
			if _, err := fmt.Fprintln(w, line); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *resealer) convertLine(ctx context.Context, line string) (string, error) {
	if !strings.HasPrefix(line, "{") {
		return m.convert(ctx, line, blob.Binding{})
	}
	var members map[string]json.RawMessage
	read := func(name string, into any) bool {
		return members[name] == nil || json.Unmarshal(members[name], into) == nil
	}
	var ciphertext string
	var vaultContext, aad []byte
	ok := json.Unmarshal([]byte(line), &members) == nil && read("ciphertext", &ciphertext) && read("associated_data", &aad)
	asForVault := read("context", &vaultContext)
	b := blob.VaultBinding(vaultContext, aad)
	if !ok || ciphertext == "" || !asForVault && !read("context", &b.Context) {
		return "", errors.New(`write {"ciphertext": "…", "context": {"name": "value"}}; a context of Vault is a string in base64`)
	}
	ciphertext, err := m.convert(ctx, ciphertext, b)
	if err != nil {
		return "", err
	}
	members["ciphertext"] = json.RawMessage(strconv.Quote(ciphertext))
	text, err := json.Marshal(members)
	return string(text), err
}

func (m *resealer) convert(ctx context.Context, ciphertext string, b blob.Binding) (out string, err error) {
	_, fromHere := m.from.(ownKey)
	to, toHere := m.to.(ownKey)
	var plaintext []byte
	switch {
	case ciphertext == "" || m.dry:
		return ciphertext, nil
	case fromHere && toHere:
		out, err = to.reseal(ctx, ciphertext, b)
	default:
		if plaintext, err = m.from.Decrypt(ctx, ciphertext, b); err == nil && plaintext != nil {
			out, err = m.to.Encrypt(ctx, plaintext, b)
		}
	}
	if err == nil && out == "" {
		err = errors.New("the service answered without a result")
	}
	if sealed, ok := blob.FromText(out); ok && toHere && strings.HasPrefix(ciphertext, "vault:") { // its reader speaks Vault's API
		out = blob.VaultText(sealed)
	}
	return out, err
}

// ownKey is a sealing key of the server.
type ownKey struct {
	server *client.Remote
	name   string
}

func (k ownKey) request(ciphertext string, b blob.Binding) api.SealRequest {
	sealed, _ := blob.FromText(ciphertext) // the server says what is wrong with it
	return api.SealRequest{Key: k.name, Ciphertext: sealed, Context: b.Context, AAD: b.AAD}
}

func (k ownKey) Encrypt(ctx context.Context, plaintext []byte, b blob.Binding) (string, error) {
	var r api.Sealed
	err := k.server.Post(ctx,
		"/api/v1/sealing/seal", api.SealRequest{Key: k.name, Plaintext: plaintext, Context: b.Context, AAD: b.AAD}, &r)
	return base64.StdEncoding.EncodeToString(r.Ciphertext), err
}

func (k ownKey) Decrypt(ctx context.Context, ciphertext string, b blob.Binding) ([]byte, error) {
	var r api.Sealed
	err := k.server.Post(ctx, "/api/v1/sealing/open", k.request(ciphertext, b), &r)
	return r.Plaintext, err
}

func (k ownKey) reseal(ctx context.Context, ciphertext string, b blob.Binding) (string, error) {
	var r api.Sealed
	err := k.server.Post(ctx, "/api/v1/sealing/reseal", k.request(ciphertext, b), &r)
	return base64.StdEncoding.EncodeToString(r.Ciphertext), err
}

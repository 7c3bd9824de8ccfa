package encryption

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/kms/envelope"
	"chancery/kms/kmsapi"
)

const encryptedEnding = ".sealed"

func requireKey(key string) error {
	if key == "" {
		return exit.Errorf(exit.Usage, "give --key NAME; chancery key list --usable shows the keys")
	}
	return nil
}

// stdio is the name of standard input and of standard output.
const stdio = "-"

// withInput passes a file, or standard input, to use.
func withInput(c *cobra.Command, file string, use func(io.Reader) error) error {
	if file == stdio {
		return use(c.InOrStdin())
	}
	f, err := interrupt.Call(c.Context(), func() (*os.File, error) { return os.Open(file) }) // a named pipe waits for its writer
	if err != nil {
		return err
	}
	defer f.Close()
	return use(f)
}

func secretFile(path string) userfile.Output {
	return userfile.Output{Path: path, Mode: userfile.Private}
}

// writeOutput has fill write a new file, or standard output. A file appears only if all went well.
func writeOutput(c *cobra.Command, out string, fill func(io.Writer) error) error {
	if out == stdio {
		return fill(interrupt.Writer(c.Context(), c.OutOrStdout()))
	}
	if err := secretFile(out).Stream(fill); err != nil {
		return err
	}

	return plaintext.Printf(c.OutOrStdout(), "wrote %s\n", out)
}

// convertFile writes one file from another. A signal ends it at once, and never counts as the end of the input.
func convertFile(c *cobra.Command, file, out string, convert func(io.Writer, io.Reader) error) error {
	return withInput(c, file, func(in io.Reader) error {
		return writeOutput(c, out, func(w io.Writer) error { return convert(w, interrupt.Reader(c.Context(), in)) })
	})
}

// encryptionContextFlag adds --encryption-context.
func encryptionContextFlag(c *cobra.Command, into *map[string]string, usage string) {
	c.Flags().StringToStringVar(into, "encryption-context", nil, usage)
	pairs := c.Flags().Lookup("encryption-context")
	pairs.DefValue = ""
	pairs.Value = distinctPairs{Value: pairs.Value, seen: map[string]string{}}
}

// distinctPairs refuses two values for one name, of which pflag would keep the last.
type distinctPairs struct {
	pflag.Value
	seen map[string]string
}

func (d distinctPairs) Set(text string) error {
	if err := d.Value.Set(text); err != nil {
		return err
	}

	pairs := []string{strings.Trim(text, `"`)}
	if strings.Count(text, "=") > 1 { // as pflag splits it
		pairs, _ = csv.NewReader(strings.NewReader(text)).Read() // pflag has read it
	}

	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		if earlier, ok := d.seen[name]; ok && earlier != value {
			return fmt.Errorf("%q has two values; give each name once", name)
		}
		d.seen[name] = value
	}

	return nil
}

// requireContext fails unless a file's context has all the expected pairs. The server refuses a context that was changed.
func requireContext(actual, expected map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(expected)) {
		if value, ok := actual[name]; !ok || value != expected[name] {
			return exit.Errorf(exit.Verify, "the file's encryption context does not have %q", name+"="+expected[name])
		}
	}
	return nil
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// EncryptCommand returns chancery encrypt.
func EncryptCommand() *cobra.Command {
	var r client.Remote
	var q kmsapi.Request
	var out string
	c := &cobra.Command{
		Use: "encrypt FILE --key NAME", Short: "Encrypt a file",
		Example: "  chancery encrypt report.pdf --key orders\n" +
			"  chancery encrypt - --key orders --encryption-context app=shop < dump.sql > dump.sealed",
		Long: "The file stays on this machine: the server provides a data key for it. FILE may be - for standard input.\n" +
			"If the program that writes to the pipe fails, the partial input is encrypted: check its exit code too.",
		RunE: func(c *cobra.Command, args []string) error {
			file, err := command.OneFile(c, args)
			if err = cmp.Or(err, requireKey(q.Key)); err != nil {
				return err
			}

			if out == "" && file != stdio {
				out = file + encryptedEnding
			}
			out = cmp.Or(out, stdio)
			if out == stdio && isTerminal(c.OutOrStdout()) {
				return exit.Errorf(exit.Usage, "the output is binary, and would go to the terminal; redirect it, or give --out FILE")
			}

			return convertFile(c, file, out, func(to io.Writer, from io.Reader) error {
				key, err := r.Post(c.Context(), kmsapi.GenerateDataKey, q)
				if err != nil {
					return err
				}
				return envelope.Encrypt(to, from, envelope.Header{Key: key.Ciphertext, Context: q.Context}, key.Plaintext)
			})
		},
	}

	r.Flags(c)
	c.Flags().StringVar(&q.Key, "key", "", "the encryption key")
	encryptionContextFlag(c, &q.Context, "`NAME=VALUE` pairs that are recorded with each use, and readable in the encrypted file")
	c.Flags().StringVarP(&out, "out", "o", "", "new file, or - for standard output; default FILE"+encryptedEnding)
	command.CompleteFlag(c, "key", encryptionNames)
	return command.Needs(c, rbac.EncryptData)
}

// DecryptCommand returns chancery decrypt.
func DecryptCommand() *cobra.Command {
	var r client.Remote
	var out string
	var expected map[string]string
	c := &cobra.Command{
		Use: "decrypt FILE", Short: "Decrypt a file that chancery encrypt wrote",
		Example: "  chancery decrypt report.pdf.sealed\n  chancery decrypt dump.sealed --out -",
		Long: "FILE may be - for standard input. Exit code 7 if the file was modified; " +
			"part of the plaintext may already have been written to standard output.",
		RunE: func(c *cobra.Command, args []string) error {
			file, err := command.OneFile(c, args)
			if err != nil {
				return err
			}

			err = convertFile(c, file, cmp.Or(out, strings.TrimSuffix(file, encryptedEnding)), func(to io.Writer, from io.Reader) error {
				return envelope.Open(to, from, func(h envelope.Header) ([]byte, error) {
					if err := requireContext(h.Context, expected); err != nil {
						return nil, err
					}
					key, err := r.Post(c.Context(), kmsapi.Decrypt, kmsapi.Request{Ciphertext: h.Key, Context: h.Context})
					return key.Plaintext, err
				})
			})
			if errors.Is(err, envelope.ErrDamaged) {
				return exit.With(exit.Verify, err)
			}

			return err
		},
	}

	r.Flags(c)
	encryptionContextFlag(c, &expected, "`NAME=VALUE` pairs that the file's context must have; exit code 7 if it lacks one")
	c.Flags().StringVarP(&out, "out", "o", "", "new file, or - for standard output; default FILE without "+encryptedEnding)
	return command.Needs(c, rbac.DecryptData)
}

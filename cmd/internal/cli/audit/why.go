package audit

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/api/whyapi"
	"chancery/cmd/internal/cli/auditwhy"
	"chancery/cmd/internal/cli/cert"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// whyFlags are the flags of chancery audit why.
type whyFlags struct {
	source    sourceFlags
	signature string
	asJSON    bool
}

func whyCommand(local Local) *cobra.Command {
	var w whyFlags
	c := &cobra.Command{
		Use:   "why FILE|SERIAL|NAME|CIPHERTEXT",
		Short: "Explain a certificate, signed file or ciphertext: who requested it, on what grounds, with which key, and the proof",
		Example: "  chancery audit why www.pem\n  chancery audit why setup.exe\n  chancery audit why notes.txt --sig notes.txt.asc\n" +
			"  chancery audit why id_ed25519-cert.pub\n  chancery audit why report.pdf.sealed",
		Long: "Finds the entries of an X.509 or SSH certificate, a signed file or a ciphertext in the audit log, checks them against\n" +
			"it, and proves that the newest signed checkpoint contains them. The content of a file is not sent anywhere. Exit code 7 if\n" +
			"one of this CA's keys made it and no entry records it.",
		RunE: w.run,
	}

	w.source.flags(c, local)
	c.Flags().StringVar(&w.signature, "sig", "", "`FILE` of a detached signature, if it is not named after the file")
	c.Flags().BoolVar(&w.asJSON, "json", false, "print the result as JSON")
	return command.Needs(c, rbac.ReadAuditLog)
}

func (w *whyFlags) run(c *cobra.Command, args []string) error {
	if len(args) != 1 {
		return exit.Errorf(exit.Usage, "give one file, serial or ciphertext; see chancery audit why --help")
	}
	ctx := c.Context()

	// Hashing a large file takes a while, and cannot be told to stop.
	subject, err := interrupt.Call(ctx, func() (auditwhy.Subject, error) { return auditwhy.Read(args[0], w.signature) })
	isName := errors.Is(err, fs.ErrNotExist) && w.signature == "" && cert.IsName(args[0])
	if err != nil && !isName {
		return err
	}

	log, err := w.source.open(c)
	if err != nil {
		return err
	}
	if isName {
		if subject, err = newestWithName(c, log, args[0]); err != nil {
			return err
		}
	}

	result, err := log.Explain(ctx, subject)
	if err != nil {
		return err
	}
	return w.print(c, args[0], result)
}

// newestWithName returns the newest certificate that has exactly a name.
func newestWithName(c *cobra.Command, log Log, name string) (auditwhy.Subject, error) {
	hasName := func(one string) bool {
		_, value, _ := strings.Cut(one, ":")
		return strings.EqualFold(one, name) || strings.EqualFold(value, name)
	}

	q := whyapi.EventQuery{Name: name, Op: "certificate", Limit: 100}
	for more := true; more; {
		page, err := log.Events(c.Context(), q)
		if err != nil {
			return auditwhy.Subject{}, err
		}
		for _, e := range page.Events {
			if e.Names.Serial != "" && slices.ContainsFunc(e.Names.Certificate, hasName) {
				plaintext.Printf(c.ErrOrStderr(), "The newest certificate for %s is %s.\n", name, e.Names.Serial)
				return auditwhy.OfSerial("0x" + e.Names.Serial), nil
			}
		}
		more = page.More
		q.Before = page.Before
	}

	return auditwhy.Subject{}, fmt.Errorf("there is no file %s, and no certificate with that name", plaintext.Visible(name))
}

func (w *whyFlags) print(c *cobra.Command, argument string, result auditwhy.Result) error {
	if w.asJSON {
		for _, report := range result.Reports {
			if err := plaintext.NewJSONEncoder(c.OutOrStdout()).Encode(report); err != nil {
				return err
			}
		}
	} else if err := auditwhy.Print(c.OutOrStdout(), result.Reports); err != nil {
		return err
	}

	const longestName = 200 // the argument can be a whole ciphertext
	name := plaintext.Clip(argument, longestName)
	for _, note := range result.Notes {
		plaintext.Printf(c.ErrOrStderr(), "Note: %s: %s\n", name, note)
	}

	if result.Err != nil {
		return fmt.Errorf("%s: %w", name, result.Err)
	}
	return nil
}

package status

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/ops/algorithms"
	"chancery/ops/opsapi"
	"chancery/web/problem"
)

// AlgorithmsCommand returns chancery algorithms.
func AlgorithmsCommand() *cobra.Command {
	var v client.View
	var cbom bool
	var out string
	c := &cobra.Command{
		Use: "algorithms", Short: "Show which algorithms certificates, CAs and keys use", Args: command.NoArgs,
		Example: "  chancery algorithms\n  chancery algorithms --cbom --out chancery.cdx.json",
		Long: "Counts the valid certificates, the CAs and the keys in the HSMs that you may read. A certificate is quantum-resistant\n" +
			"if its key and every signature up to its root are ML-DSA, and partly so if only some of them are.",
		RunE: func(c *cobra.Command, _ []string) error {
			op := opsapi.ShowAlgorithms
			if cbom {
				op.Operation = opsapi.ShowCBOM.Operation // it is printed as it comes
				v.JSON = true
			}
			if out == "" {
				return showAlgorithms(c, &v, op)
			}

			var file bytes.Buffer
			c.SetOut(&file)
			if err := showAlgorithms(c, &v, op); err != nil {
				return err
			}

			return userfile.Output{Path: out, Kind: algorithmsFile}.Write(file.Bytes())
		},
	}

	v.Flags(c)
	c.Flags().BoolVar(&cbom, "cbom", false, "print a cryptographic bill of materials (CycloneDX 1.6, JSON)")
	command.OutOrStdoutFlag(c, &out, "file to write; default standard output")
	return command.Needs(c, rbac.ReadCertificates)
}

// algorithmsFile is a report in any of the three forms. A bill of materials is recognized by its properties.
var algorithmsFile = userfile.Matching("a report of algorithms",
	`^\d+ of \d+ valid certificates|"partly_resistant":|"name":\s*"chancery:certificates"`)

// showAlgorithms asks until the server has finished counting.
func showAlgorithms(c *cobra.Command, v *client.View, op api.Query[*algorithms.Report]) error {
	for asked := 1; ; asked++ {
		err := v.Show(c, op, printAlgorithms)
		status, _ := errors.AsType[client.StatusError](err)
		if status.Kind != problem.Busy || asked == maxAttempts {
			return err
		}
		if asked == 1 {
			plaintext.Printf(c.ErrOrStderr(), "the server is counting certificates\n")
		}
		time.Sleep(time.Second)
	}
}

// maxAttempts take about 15 minutes.
const maxAttempts = 300

func printAlgorithms(w io.Writer, r *algorithms.Report) {
	plaintext.Printf(w, "%d of %d valid certificates are quantum-resistant, %d partly\n", r.Resistant, r.Certificates, r.Partly)
	if !r.LastClassical.IsZero() {
		plaintext.Printf(w, "the last certificate that depends on a classical algorithm expires on %s\n",
			r.LastClassical.Format(time.DateOnly))
	}

	plaintext.Printf(w, "\nKEY ALGORITHM\tRESISTANT\tCERTIFICATES\tCAS\tHSM KEYS\n")
	for _, u := range r.Algorithms {
		client.Row(w, u.Algorithm, string(u.Resistant), strconv.Itoa(u.Certificates), strconv.Itoa(u.CAs), strconv.Itoa(u.Keys))
	}

	plaintext.Printf(w, "\nISSUER\tPROFILE\tKEY\tSIGNATURE\tRESISTANT\tCERTIFICATES\tLAST EXPIRES\n")
	for _, g := range r.Groups {
		client.Row(w, g.Issuer, g.Profile, g.Key, g.Signature, string(g.Resistant), strconv.Itoa(g.Certificates),
			g.LastExpiry.Format(time.DateOnly))
	}

	plaintext.Printf(w, "\nCA\tKEY\tSIGNATURE\tRESISTANT\tEXPIRES\n")
	for _, c := range r.CAs {
		client.Row(w, c.Name, c.Key, c.Signature, string(c.Resistant), c.NotAfter.Format(time.DateOnly))
	}
}

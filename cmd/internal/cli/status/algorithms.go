package status

import (
	"bytes"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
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

	plaintext.Printf(w, "\n")
	algorithmTable.Print(w, r.Algorithms)
	plaintext.Printf(w, "\n")
	groupTable.Print(w, r.Groups)
	plaintext.Printf(w, "\n")
	caTable.Print(w, r.CAs)
}

var algorithmTable = cmdline.Table[algorithms.Use]{
	cmdline.Text("KEY ALGORITHM", func(u algorithms.Use) string { return u.Algorithm }),
	cmdline.Text("RESISTANT", func(u algorithms.Use) string { return string(u.Resistant) }),
	cmdline.Number("CERTIFICATES", func(u algorithms.Use) int { return u.Certificates }),
	cmdline.Number("CAS", func(u algorithms.Use) int { return u.CAs }),
	cmdline.Number("HSM KEYS", func(u algorithms.Use) int { return u.Keys }),
}

var groupTable = cmdline.Table[algorithms.Group]{
	cmdline.Text("ISSUER", func(g algorithms.Group) string { return g.Issuer }),
	cmdline.Text("PROFILE", func(g algorithms.Group) string { return g.Profile }).Minor(),
	cmdline.Text("KEY", func(g algorithms.Group) string { return g.Key }),
	cmdline.Text("SIGNATURE", func(g algorithms.Group) string { return g.Signature }),
	cmdline.Text("RESISTANT", func(g algorithms.Group) string { return string(g.Resistant) }),
	cmdline.Number("CERTIFICATES", func(g algorithms.Group) int { return g.Certificates }),
	cmdline.Text("LAST EXPIRES", func(g algorithms.Group) string { return g.LastExpiry.Format(time.DateOnly) }),
}

var caTable = cmdline.Table[algorithms.CA]{
	cmdline.Text("CA", func(c algorithms.CA) string { return c.Name }),
	cmdline.Text("KEY", func(c algorithms.CA) string { return c.Key }),
	cmdline.Text("SIGNATURE", func(c algorithms.CA) string { return c.Signature }),
	cmdline.Text("RESISTANT", func(c algorithms.CA) string { return string(c.Resistant) }),
	cmdline.Text("EXPIRES", func(c algorithms.CA) string { return c.NotAfter.Format(time.DateOnly) }),
}

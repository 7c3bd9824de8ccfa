// Package policies is chancery profile and chancery apply: certificate profiles and the other policies.
package policies

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/jsondoc"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/internal/textfile"
)

// Command returns chancery profile.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "profile", Short: "Manage profiles: what certificates contain and who gets them",
		Long: "A profile is a JSON document (docs/certificates/profiles.md). Create a profile by copying another. Or write your own,\n" +
			"preview the certificate that a request would produce, and ask the officers to activate it.",
		Example: "  chancery policy edit profile tls-server\n" +
			"  chancery profile show tls-server > web.json\n  chancery profile preview web --file web.json --csr request.pem\n" +
			"  chancery policy edit profile web --file web.json",
	}
	cmdline.Lacks(c, "create", "chancery policy edit profile NAME creates one")
	c.AddCommand(profileListCommand(), profileShowCommand(), profilePreviewCommand(), profileRetireCommand(), profileImportCommand())
	return c
}

type profileRow struct {
	policy adminapi.Policy
	spec   certprofile.Spec
}

var profileTable = cmdline.Table[profileRow]{
	cmdline.ID("NAME", func(r profileRow) string { return r.policy.Name }),
	cmdline.Text("VERSION", func(r profileRow) string { return versionOf(r.policy) }),
	cmdline.Text("VALIDITY", func(r profileRow) string { return r.spec.Validity.String() }),
	cmdline.Text("KEYS", func(r profileRow) string {
		var keys []string
		for _, k := range r.spec.Keys {
			keys = append(keys, string(k))
		}
		return strings.Join(keys, ", ")
	}),
	cmdline.Text("DESCRIPTION", func(r profileRow) string { return r.spec.Description }),
}

func profileListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List the active profiles",
		Example: "  chancery profile list",
	}

	return client.ListCommand(c, adminapi.ListPolicies, func(w io.Writer, list adminapi.PolicyList) {
		var rows []profileRow
		for _, p := range list.Policies {
			row := profileRow{policy: p}
			isReadable := p.Kind == ca.ProfilePolicy && json.Unmarshal(p.Document, &row.spec) == nil // a newer version may have written it
			if isReadable {
				rows = append(rows, row)
			}
		}
		profileTable.Print(w, rows)
	})
}

// fetchPolicy gets a version of a policy; 0: the version in force, or the newest.
func fetchPolicy(c *cobra.Command, r *client.Remote, kind, name string, version uint64) (adminapi.Policy, error) {
	list, err := r.Get(c.Context(), adminapi.ShowPolicy.For(kind, name))
	if err != nil {
		return adminapi.Policy{}, err
	}

	for _, p := range list.Policies {
		if version == 0 && p.State == policy.Active || version > 0 && p.Version == version {
			return p, nil
		}
	}

	if version == 0 && len(list.Policies) > 0 {
		return list.Policies[0], nil
	}

	return adminapi.Policy{}, fmt.Errorf("%s %s has no version %d", kind, plaintext.Visible(name), version)
}

func profileShowCommand() *cobra.Command {
	var r client.Remote
	var version uint64
	c := &cobra.Command{Use: "show NAME", Short: "Print a profile as JSON",
		Example: "  chancery profile show tls-server > web.json",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			p, err := fetchPolicy(c, &r, ca.ProfilePolicy, name, version)
			if err != nil {
				return err
			}
			return command.PrintJSON(c.OutOrStdout(), p.Document)
		})}

	r.Flags(c)
	c.Flags().Uint64Var(&version, "version", 0, "an older version or a draft; default: the one in force")
	command.CompleteArg(c, client.ProfileNames)
	return command.Needs(c, rbac.ReadPolicies)
}

// ReadFile reads a profile and checks it before it is sent.
func ReadFile(name, file string) (jsontext.Value, error) {
	v, err := command.ReadDocument(file)
	if err != nil {
		return nil, exit.With(exit.Usage, err)
	}
	if err := ca.CheckProfile(name, v); err != nil {
		return nil, exit.Errorf(exit.Usage, "%s: %w", file, err)
	}

	return v, nil
}

func profilePreviewCommand() *cobra.Command {
	var r client.Remote
	var file, csrFile, issuer string
	var asJSON bool
	c := &cobra.Command{
		Use: "preview NAME --csr FILE", Short: "Preview the certificate for a CSR; nothing is signed or stored",
		Example: "  chancery profile preview web --file web.json --csr request.pem",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			if csrFile == "" {
				return exit.Errorf(exit.Usage, "--csr is missing: give the file with the request to preview")
			}

			csr, err := readRequest(csrFile)
			if err != nil {
				return exit.Errorf(exit.Usage, "--csr: %w", err)
			}

			body := adminapi.PreviewRequest{CSR: csr, Issuer: issuer}
			if file != "" {
				doc, err := ReadFile(name, file)
				if err != nil {
					return err
				}
				body.Document = doc
			}

			reply, err := r.PostReply(c.Context(), adminapi.PreviewProfile.For(name), body)
			if err != nil {
				return err
			}
			if asJSON {
				return command.PrintJSON(c.OutOrStdout(), reply.JSON)
			}

			p := reply.Value

			return showCertificate(c, p)
		}),
	}

	r.Flags(c)
	c.Flags().StringVar(&csrFile, "csr", "", "`FILE` with the CSR, PEM")
	c.Flags().StringVarP(&file, "file", "f", "", "`FILE` with a profile that is not in force, JSON or YAML")
	c.Flags().StringVar(&issuer, "issuer", "", "issuer to use; default: the profile's")
	c.Flags().BoolVar(&asJSON, "json", false, "print the server's response")
	command.CompleteArg(c, client.ProfileNames)
	return command.Needs(c, rbac.ReadPolicies)
}

// readRequest reads a certification request in any form and returns it as PEM.
func readRequest(path string) (string, error) {
	b, err := command.ReadFile(path)
	if err != nil {
		return "", err
	}
	der, err := certfile.Request(b)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})), nil
}

// showCertificate prints what a certificate says, and the certificate.
func showCertificate(c *cobra.Command, p adminapi.Preview) error {
	block, _ := pem.Decode([]byte(p.Certificate))
	if block == nil {
		return errors.New("the server's response holds no certificate")
	}

	cert, err := certfile.Parse(block.Bytes)
	if err != nil {
		return fmt.Errorf("reading the certificate: %w", err)
	}

	w := cmdline.Align(c.OutOrStdout())
	var names []string
	for _, n := range san.Of(cert) {
		names = append(names, n.Typed())
	}

	for _, line := range [][2]string{{"issuer", p.Issuer}, {"subject", dn.Text(cert.RawSubject)}, {"names", strings.Join(names, " ")},
		{"valid", cert.NotBefore.Format(time.RFC3339) + " to " + cert.NotAfter.Format(time.RFC3339) + ", inclusive"},
		{"CRL", strings.Join(cert.CRLDistributionPoints, " ")}, {"OCSP", strings.Join(cert.OCSPServer, " ")},
		{"left out", strings.Join(p.LeftOut, ", ")}, {"lint notices", strings.Join(p.Notices, " ")}} {
		if line[1] != "" {
			plaintext.Printf(w, "%s\t%s\n", line[0], line[1])
		}
	}

	if err := w.Flush(); err != nil {
		return err
	}

	return pem.Encode(c.OutOrStdout(), block)
}

func profileRetireCommand() *cobra.Command {
	return Kind{Name: ca.ProfilePolicy, Noun: "profile"}.Retire(&cobra.Command{
		Use: "retire NAME", Short: "Ask the officers to deactivate a profile",
		Example: "  chancery profile retire web --reason \"replaced by tls-server\"",
		Long:    "If a built-in profile has the same name, it applies again.",
	})
}

func profileImportCommand() *cobra.Command {
	var out string
	c := &cobra.Command{
		Use: "import-cfssl FILE --out DIR", Short: "Convert a cfssl configuration to profiles",
		Long: "Each signing profile becomes a file profiles/NAME.json in DIR, ready for chancery apply. " +
			"Settings with no equivalent are reported.",
		Example: "  chancery profile import-cfssl ca-config.json --out policies && chancery apply -f policies --plan",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 || out == "" {
				return exit.Errorf(exit.Usage, "give one FILE and --out DIR")
			}

			b, err := command.ReadFile(args[0])
			if err != nil {
				return err
			}
			found, notes, err := certprofile.ImportCFSSL(textfile.Text(b))
			if err != nil {
				return exit.Errorf(exit.Usage, "%s: %w", args[0], cmp.Or(jsondoc.CheckSpaces(textfile.Text(b)), err))
			}

			dir := filepath.Join(out, "profiles")
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}

			for _, p := range found {
				file := userfile.Output{Path: filepath.Join(dir, p.Name+".json"), Kind: profileFile}
				if err := file.Write(p.JSON); err != nil {
					return err
				}
				plaintext.Printf(c.OutOrStdout(), "%s\n", plaintext.Verbatim(file.Path))
			}

			for _, n := range notes {
				plaintext.Printf(c.ErrOrStderr(), "%s\n", n)
			}

			return nil
		},
	}

	command.OutFlag(c, &out, "folder for the policies")
	return command.NeedsNone(c, "turns one file into others")
}

var profileFile = &userfile.Kind{Name: "a profile", Matches: func(text []byte) bool {
	_, err := certprofile.Read("existing", text)
	return err == nil
}}

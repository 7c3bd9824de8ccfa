package key

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/versions"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

func keyExportCommand() *cobra.Command {
	var g approve.Request
	var p admin.ExportParameters
	var to, id, out string
	c := &cobra.Command{
		Use:     "export NAME (--to FILE.pem [--wait --out FILE] | --request ID --out FILE)",
		Short:   "Ask the officers to export a key, encrypted for an RSA public key",
		Example: "  chancery key export release --to recipient.pem --wait --out release.wrapped",
		Long: "The holder of that RSA key can then use the key without any record in the audit log, so keys of CAs, OCSP responders\n" +
			"and timestamps need the server's setting hsm.export_ca_keys. The ceremony needs an HSM's SO PIN. With --wait the\n" +
			"wrapped key is written to --out; otherwise fetch it with --request once the officers have approved. NAME means the\n" +
			"current version; NAME.v1, NAME.v2 and so on mean a specific version. A rotated encryption key needs that form.",
		RunE: func(c *cobra.Command, args []string) (err error) {
			if p.Name, err = command.OneName(c, args); err != nil {
				return err
			}
			if (to == "") == (id == "") || (out != "") != (g.Wait || id != "") {
				return exit.Errorf(exit.Usage, "give --to FILE.pem, alone or with --wait --out FILE; or --request ID --out FILE")
			}
			if err := command.CheckOptional(exportFile(out)); err != nil { // before the officers are asked
				return exit.Errorf(exit.Usage, "--out: %w", err)
			}

			p.Mechanism = strings.ToUpper(p.Mechanism)
			p.Hash = strings.NewReplacer("SHA-", "SHA-", "SHA", "SHA-").Replace(strings.ToUpper(p.Hash))
			g.Done = func(a *approve.Proposal) error { return saveExport(c, a, p.Name, out) }

			if id != "" {
				a := new(approve.Proposal)
				a.Approval, err = g.API.Get(c.Context(), adminapi.ShowApproval.For(client.RequestID(id)))
				if err != nil {
					return err
				}
				if a.State == admin.Pending && !g.Wait {
					return exit.Errorf(exit.Pending, "%s waits for approval", plaintext.Visible(id))
				}

				a.ID = client.RequestID(id) // the proof must be for the request that the user named
				g.JSON = false              // the result is the file
				return g.Await(c, a)
			}

			if p.WrappingKey, err = publicKeyIn("--to", to); err != nil {
				return err
			}

			t, err := findTarget(c, &g.API, args)
			if err != nil {
				return err
			}
			if t.bare && t.several() && t.key.Is(audit.PurposeEncryption) { // key show takes it for version 1, and users for all
				return exit.Errorf(exit.Usage, "the versions of key %s are exported one by one: name one, such as %[1]s.v%d",
					plaintext.Visible(t.key.Name), t.key.Current)
			}

			p.Name = t.version.ClusterKey
			k, err := g.API.Get(c.Context(), hsmapi.ShowKey.For(p.Name))
			if err != nil {
				return err
			}

			if t.several() {
				plaintext.Printf(c.ErrOrStderr(), "note       This request is for version %d of %s (%s)\n",
					t.version.Number, t.key.Name, t.version.State)
			}

			p.SPKI = k.SPKI
			return g.Run(c, admin.ExportKey, p)
		},
	}

	g.Flags(c)
	f := c.Flags()
	f.StringVar(&to, "to", "", "`FILE` with the RSA public key or certificate to wrap to")
	f.StringVar(&p.Mechanism, "mechanism", hsmstore.ImportRSAAES,
		hsmstore.ImportRSAAES+", or for secret and encryption keys also "+hsmstore.ImportRSAOAEP)
	f.StringVar(&p.Hash, "hash", "", "hash of OAEP and MGF1, SHA-256 or SHA-1; default the best that the HSM has")
	f.StringVar(&id, "request", "", "fetch the result of this request")
	command.OutFlag(c, &out, "file for the wrapped key")
	command.CompleteArg(c, client.KeyNames(func(k hsmapi.Key) bool { return k.State == hsmstore.KeyUsable }))
	command.CompleteFlag(c, "mechanism", command.FixedWords(hsmstore.ImportRSAAES, hsmstore.ImportRSAOAEP))
	command.CompleteFlag(c, "hash", command.FixedWords("SHA-256", "SHA-1"))
	command.CompleteFlag(c, "request", command.NoWords)
	return command.Needs(c, rbac.ReadKeys, rbac.ReadApprovals, rbac.Propose)
}

// exportFile is never written over an earlier export, which may be the only copy of another key.
func exportFile(path string) userfile.Output {
	empty := &userfile.Kind{Name: "empty", Matches: func([]byte) bool { return false }}
	return userfile.Output{Path: path, Kind: empty, Mode: userfile.Private}
}

// saveExport writes the wrapped key of a finished request.
func saveExport(c *cobra.Command, a *approve.Proposal, name, path string) error {
	var asked admin.ExportParameters
	var got protocol.Exported
	err := errors.Join(json.Unmarshal(a.Parameters, &asked), json.Unmarshal(a.Result, &got))
	owner, number := versions.Split(asked.Name)
	meant := name == asked.Name || name == owner || name == asked.Name+".v1"
	if err != nil || a.Action != admin.ExportKey || !meant || len(got.Blob) == 0 {
		return exit.Errorf(exit.Usage, "request %s holds no export of key %s", plaintext.Visible(a.ID), plaintext.Visible(name))
	}

	if err := exportFile(path).Write(got.Blob); err != nil {
		return fmt.Errorf("%w; fetch it again with --request %s", err, plaintext.Visible(a.ID))
	}
	if number > 1 && name == owner {
		plaintext.Printf(c.ErrOrStderr(), "%s has version %d of %s\n", path, number, owner)
	}

	return plaintext.Printf(c.ErrOrStderr(), "%s: %s, OAEP and MGF1 with %s, empty label\n", path, asked.Mechanism, got.Hash)
}

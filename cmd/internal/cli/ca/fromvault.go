package ca

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
	"chancery/ca/oldca"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/oldvault"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/ops/cas"
)

// vaultMove is one run of chancery ca from-vault.
type vaultMove struct {
	r            client.Remote
	out, issuer  string
	requesters   []string
	dry, lenient bool

	c       *cobra.Command
	mount   *oldvault.Mount
	adopted map[*oldvault.Issuer]string // the names here of the issuers that were adopted
}

func caFromVaultCommand() *cobra.Command {
	var v vaultMove
	c := &cobra.Command{
		Use: "from-vault MOUNT --out FOLDER", Short: "Import a Vault PKI mount's certificates and revocations, and draft its roles",
		Long: "Connects to Vault with VAULT_ADDR, VAULT_TOKEN, VAULT_CACERT and VAULT_NAMESPACE, and changes nothing there. Writes\n" +
			"each issuer's files to FOLDER, and draft policies for chancery apply to FOLDER/policies. The records of each issuer\n" +
			"that was adopted here are imported. You can repeat the command with the same FOLDER: it fetches only what is new, and\n" +
			"keeps your drafts.",
		Example: "  chancery ca from-vault pki --out from-vault",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 || v.out == "" {
				return exit.Errorf(exit.Usage, "give the path of one MOUNT and --out FOLDER; see chancery ca from-vault --help")
			}
			v.c = c
			return v.run(args[0])
		},
	}

	v.r.Flags(c)
	command.OutFlag(c, &v.out, "`FOLDER` for the copy and the drafts, one for each mount")
	c.Flags().StringVar(&v.issuer, "issuer", "", "the Chancery issuer that the drafts use in place of Vault issuers that are not adopted")
	c.Flags().StringArrayVar(&v.requesters, "requester", nil, "who may use the drafted roles, such as login:k8s/web/*; repeatable")
	c.Flags().BoolVar(&v.dry, "dry-run", false, "write FOLDER and check the records, but import nothing")
	c.Flags().BoolVar(&v.lenient, "skip-mistakes", false, "skip records that cannot be imported")
	return command.Needs(c, rbac.ReadCertificates, rbac.RevokeCertificates)
}

func (v *vaultMove) say(format string, args ...any) {
	plaintext.Printf(v.c.OutOrStdout(), "%s\n", fmt.Sprintf(format, args...))
}

func (v *vaultMove) run(path string) error {
	ctx := v.c.Context()
	here, err := ceremony.FetchIssuers(ctx, &v.r)
	if err != nil {
		return err
	}
	if _, exists := here.Issuer(v.issuer); v.issuer != "" && !exists {
		return exit.Errorf(exit.Usage, "--issuer: there is no issuer %s; chancery ca list shows all", plaintext.Visible(v.issuer))
	}

	source, err := oldvault.FromEnvironment(os.Getenv)
	if err != nil {
		return exit.With(exit.Usage, err)
	}
	if v.mount, err = source.ReadMount(ctx, path); err != nil {
		return err
	}
	if err := v.findAdopted(*here); err != nil {
		return err
	}

	copied, err := source.Copy(ctx, v.mount, v.out)
	if err != nil {
		return err
	}
	v.say("%s: %d certificates in Vault, %d fetched", v.mount.Path, copied.Listed, copied.Fetched)
	if copied.Strays > 0 {
		v.say("%d are not signed by any issuer of the mount; they are in %s", copied.Strays, filepath.Join(v.out, oldvault.Strays))
	}

	if err := v.draft(); err != nil {
		return err
	}

	for _, i := range v.mount.Issuers {
		if v.adopted[i] == "" {
			v.explainAdoption(i)
		} else if err := v.importRecords(i); err != nil {
			return fmt.Errorf("issuer %s: %w", i.Name, err)
		}
	}

	return nil
}

// findAdopted recognizes an issuer by its key and subject, whatever it is named here.
func (v *vaultMove) findAdopted(here cas.Snapshot) error {
	v.adopted = map[*oldvault.Issuer]string{}
	for _, ours := range here.Issuers {
		cert, err := cas.ParseCertificate(ours.Certificate)
		if err != nil {
			return err
		}
		for _, theirs := range v.mount.Issuers {
			if theirs.IsSameCA(cert) {
				v.adopted[theirs] = ours.Name
			}
		}
	}

	return nil
}

func (v *vaultMove) draft() error {
	roles := v.mount.DraftRoles()
	for _, r := range roles {
		if r.Profile != nil {
			v.say("role %s: profile %s", r.Name, r.Profile.Name)
		} else {
			v.say("role %s:", r.Name)
		}
		for _, note := range r.Notes {
			v.say("  %s", note)
		}
	}

	files, err := v.mount.Policies(roles, oldvault.Destination{
		Issuer:     func(i *oldvault.Issuer) string { return cmp.Or(v.adopted[i], v.issuer, i.Name) },
		Requesters: v.requesters,
	})
	if err != nil {
		return err
	}

	folder := filepath.Join(v.out, "policies")
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := v.writeDraft(filepath.Join(folder, name), files[name]); err != nil {
			return err
		}
	}

	if len(files) > 0 {
		v.say("Review the drafts, above all their requesters, then: chancery apply -f %s", plaintext.ShellQuote(folder))
	}

	return nil
}

// writeDraft never replaces a file, which its reader may have edited.
func (v *vaultMove) writeDraft(file string, draft []byte) error {
	there, err := os.ReadFile(file)
	if err == nil && !bytes.Equal(there, draft) {
		v.say("%s is kept, although today's draft differs; delete it to get the new draft", file)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}

	return userfile.Output{Path: file}.Write(draft)
}

func (v *vaultMove) explainAdoption(i *oldvault.Issuer) {
	file := func(name string) string { return plaintext.ShellQuote(filepath.Join(i.Folder(v.out), name)) }

	line := "adopt " + i.Name + " --crl " + file(oldvault.CRLFile)
	if i.CRL == nil {
		line = "import " + i.Name
	}
	line += " --cert " + file(oldvault.CertificateFile)
	if len(i.Chain) > 0 {
		line += " --chain " + file(oldvault.ChainFile)
	}
	for _, url := range i.CRLURLs {
		if i.CRL != nil && plainURL.MatchString(url) {
			line += " --crl-url " + url
		}
	}
	v.say("issuer %s: not adopted here, so its certificates are copied but not imported. If you have its key, import that, then:", i.Name)
	v.say("  chancery ca %s", line)
}

// plainURL matches a URL that is safe to paste into a shell, and not a template of Vault.
var plainURL = regexp.MustCompile(`^https?://[\w.:/%-]+$`)

func (v *vaultMove) importRecords(i *oldvault.Issuer) error {
	im := importer{r: &v.r, issuer: v.adopted[i], kind: oldca.PEM, of: i.Certificate}
	im.path = filepath.Join(i.Folder(v.out), oldvault.Certificates)
	certificates, err := im.run(v.c, v.dry, v.lenient)
	if err != nil {
		return err
	}

	var revocations imported
	im.kind = oldca.CSV
	im.path = filepath.Join(i.Folder(v.out), oldvault.Revocations)

	if _, err := os.Stat(im.path); !errors.Is(err, fs.ErrNotExist) {
		if revocations, err = im.run(v.c, v.dry, v.lenient); err != nil {
			return err
		}
	}

	done := "issuer %s: %d certificates are imported into %s; %d revocations are new, %d were known; %d skipped"
	if v.dry {
		done = "issuer %s: %d certificates can be imported into %s; %d revocations are new, %d are known; %d cannot; nothing was done"
	}
	v.say(done, i.Name, certificates.kept, im.issuer, revocations.revoked, revocations.already, certificates.mistakes+revocations.mistakes)
	return nil
}

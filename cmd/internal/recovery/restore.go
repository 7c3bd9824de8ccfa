package local

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/feature"
	"chancery/internal/exit"
	"chancery/ops/backup"
	"chancery/ops/requests"
)

func hsmRestoreCommand() *cobra.Command {
	r := restore{requestFiles: &requestFiles{}}
	var replacements command.ReplacementKeys
	c := &cobra.Command{
		Use:   "restore --manifest FILE --ledger ID (--request FILE | --config NEW.yaml --warrant FILE)",
		Short: "Restore the keys of a backup into a new installation, with a new audit log",
		Example: "  chancery hsm restore --manifest manifest.json --ledger 4f2a… --request restore.json\n" +
			"  chancery hsm restore --manifest manifest.json --ledger 4f2a… --config new.yaml --warrant restore.json",
		Long: "First --request FILE writes the request for the old CA's officers; a quorum of them signs it without a server: chancery\n" +
			"approve sign --file FILE --officer NAME --officer-key FILE. Then --warrant FILE performs the restore. The configuration\n" +
			"file must name an empty database, and the backup HSM as the only HSM. A new audit log begins whose entry 0 names the\n" +
			"last checkpoint of the old one; the keys are unwrapped and verified; the CAs keep their certificates; their CRLs\n" +
			"continue in a new number range and list everything on the old CRLs. Retire the old cluster first if it still runs:\n" +
			"chancery hsm retire. If interrupted, start again with an empty database and journal. If only the HSMs are lost, keep\n" +
			"the database: chancery hsm replace.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if r.manifest == "" || (r.request == "") == (r.warrant == "") || r.warrant != "" && r.config == "" {
				return exit.Errorf(exit.Usage, "give --manifest FILE, and either --request FILE, or --config FILE and --warrant FILE")
			}

			m, err := backup.Read(features.All(), r.manifest)
			if err != nil {
				return err
			}
			if err := m.CheckLedger(r.ledger); err != nil {
				return err
			}

			if err := replacements.Check(m.Replacement); err != nil {
				return err
			}
			if err := r.checkAge(m, time.Now()); err != nil {
				return err
			}

			if err := r.begin(c); err != nil {
				return err
			}
			if r.request != "" {
				return r.writeRequest(m)
			}

			return r.run(c.Context(), m)
		},
	}

	c.Flags().StringVar(&r.manifest, "manifest", "", "the manifest; its proof must be in the same folder")
	c.Flags().StringVar(&r.ledger, "ledger", "", ledgerUsage)
	replacements.Flag(c)
	c.Flags().BoolVar(&r.oldOK, "old-manifest-ok", false, "accept a manifest that is older than two days")
	c.Flags().StringVar(&r.config, "config", "", "configuration file of the new CA")
	c.Flags().StringVar(&r.tokenFile, "admin-token", "admin.token", "`FILE` for the new admin token (0600); an existing one is reused")
	r.flags(c)
	return command.NeedsNone(c, "begins a ledger, with the officers' warrant")
}

// oldManifest is how old a manifest may be without explicit confirmation.
const oldManifest = 48 * time.Hour

// checkAge refuses an old manifest unless the user has confirmed it.
func (r *restore) checkAge(m *backup.Manifest, now time.Time) error {
	if age := now.Sub(m.Made); age > oldManifest && !r.oldOK {
		return exit.Errorf(exit.Usage,
			"the manifest is %s old: it lacks later revocations. Use a newer one, or pass --old-manifest-ok", age.Round(time.Hour))
	}
	return nil
}

type restore struct {
	manifest, ledger, config, tokenFile string

	oldOK bool
	*requestFiles

	lists, warnings []string // see [admin.RestoreParameters]

	token      string // the new admin token
	tokenIsNew bool
}

// notRestored says what a restore from this manifest does not bring back.
func notRestored(m *backup.Manifest) []string {
	return append(shortened(m.Lacks()), fates().GoneInRestore()...)
}

// parameters returns what the officers decide on.
func (r *restore) parameters(m *backup.Manifest) (parameters []byte, list []string, err error) {
	issuers, _ := m.RestorableIssuers()
	j, err := json.Marshal(admin.RestoreParameters{
		Manifest:    hex.EncodeToString(m.Hash[:]),
		Ledger:      m.Ledger,
		Made:        m.Made.UTC().Format(time.RFC3339),
		Size:        m.Size,
		Recipient:   m.Recipient.Name,
		Serial:      m.Recipient.Serial,
		Keys:        len(m.WrappedKeys),
		Issuers:     len(issuers),
		Revocations: m.Revoked,

		Policies:        len(m.Policies),
		ServiceAccounts: len(m.Machines),
		ACMEAccounts:    m.Count(feature.ACME),
		Replaced:        m.Replaced,
		NotBack:         notRestored(m),
		Lists:           r.lists,
		Warnings:        r.warnings,
	})
	if err != nil {
		return nil, nil, err
	}

	if parameters, err = quorum.CanonicalParameters(j); err != nil {
		return nil, nil, err
	}

	list, err = requests.Declared(features.All()).Derive(admin.Restore, parameters)
	return parameters, list, err
}

// writeRequest writes the request.
func (r *restore) writeRequest(m *backup.Manifest) error {
	parameters, _, err := r.parameters(m)
	if err != nil {
		return err
	}

	roster := m.Rosters.Current()
	w := &requests.WarrantFile{Parameters: parameters}
	if err := r.propose(w, admin.Restore, m.LedgerID, roster); err != nil {
		return err
	}
	if err := r.save(w); err != nil {
		return err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "The backup holds %d keys, %d CAs, %d revocations, %d policies, %d service accounts and %d ACME accounts.\n",
		len(m.WrappedKeys), len(m.RestoredIssuers), m.Revoked, len(m.Policies), len(m.Machines), m.Count(feature.ACME))
	writeList(&b, "Does not come back", append(m.Lacks(), fates().GoneInRestore()...))
	fmt.Fprintf(&b, "\nrequest %s\n", r.howToSign(roster))
	_, err = io.WriteString(r.out, b.String())
	return err
}

// run restores.
func (r *restore) run(ctx context.Context, m *backup.Manifest) error {
	if err := r.checkWarrant(m); err != nil {
		return err
	}
	cfg, err := config.LoadChecked(r.config)
	if err != nil {
		return err
	}

	if err := r.loadAdminToken(); err != nil {
		return err
	}
	if err := cfg.BecomeOperator(config.UserPIN, config.SOPIN); err != nil {
		return err
	}
	return r.restoreInto(ctx, cfg, m)
}

// checkWarrant checks that the officers signed for restoring exactly this manifest.
func (r *restore) checkWarrant(m *backup.Manifest) error {
	w := r.file
	parameters, want, err := r.parameters(m)
	if err != nil {
		return err
	}

	signed, _, err := w.Warrant.Check(m.LedgerID, m.Rosters.Current().Digest(), time.Now())
	if err != nil {
		return exit.Errorf(exit.Auth, "signed approval %s: %w", r.warrant, err)
	}
	p, err := quorum.DecodeProposal(w.Warrant.Proposal)
	if err != nil {
		return exit.Errorf(exit.Auth, "signed approval %s: %w", r.warrant, err)
	}
	if !slices.Equal(signed, want) || p.Action != admin.Restore || p.Parameters != quorum.ParametersDigest(parameters) {
		return exit.Errorf(exit.Auth, "signed approval %s: %w: the officers signed %s %s, this restore is %s",
			r.warrant, quorum.ErrNotGranted, audit.Text(p.Action, 64), audit.Text(string(w.Parameters), 1000), parameters)
	}

	if strings.Contains(m.Recipient.Label, config.DevTokenLabel) && !m.Dev() {
		return exit.Errorf(exit.Config,
			"the recipient's token was made by chancery dev, which stores the PINs next to it; a production CA cannot be restored onto it")
	}
	return nil
}

// loadAdminToken reads or makes the new admin token. It comes before the command leaves root, who owns the file.
func (r *restore) loadAdminToken() (err error) {
	_, err = os.Lstat(r.tokenFile)
	r.tokenIsNew = errors.Is(err, fs.ErrNotExist)

	if r.token, err = server.LoadAdminToken(r.tokenFile); err != nil {
		return err
	}
	if r.token == "" {
		return exit.Errorf(exit.Usage, "--admin-token %s is empty; remove it, and a new token is made", r.tokenFile)
	}
	return nil
}

// restoreInto builds the new CA, and reports it.
func (r *restore) restoreInto(ctx context.Context, cfg *config.Config, m *backup.Manifest) error {
	command.Stderr.Show("restoring and verifying the keys in the backup")
	made, err := server.Restore(ctx, cfg, server.Options{Build: r.build, Log: r.log}, m, &r.file.Warrant, sha256.Sum256([]byte(r.token)))
	command.Stderr.End()

	if refused := made.Origin == "" && !errors.Is(err, server.ErrHalfRestored); refused && r.tokenIsNew {
		if os.Remove(r.tokenFile) != nil { // root made it, and this is the server's user by now
			err = fmt.Errorf("%w; the token in %s is not valid until a restore succeeds with it", err, r.tokenFile)
		}
	}
	if err != nil {
		return err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "The CA has been restored.\n\n  Ledger        %s\n  Predecessor   %s\n  Keys          %d\n  Policies      %d\n"+
		"  Accounts      %d service accounts, %d ACME accounts\n  Root SHA-256  %s\n  Admin token   %s\n",
		made.Origin, m.Origin, len(m.WrappedKeys), len(m.Policies), len(m.Machines), m.Count(feature.ACME),
		server.Fingerprint(made.Root), r.tokenFile)
	writeList(&b, "Did not come back", append(m.Lacks(), fates().GoneInRestore()...))
	b.WriteString("\nNow start it. Retire the old cluster if it can still run, and designate a new backup recipient.\n")
	_, err = io.WriteString(r.out, b.String())
	return err
}

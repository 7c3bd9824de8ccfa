package local

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/recovery"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func hsmTrustCommand() *cobra.Command {
	var t trust
	c := &cobra.Command{
		Use:   "trust --ledger ID [--officers DIGEST] [--add-signer]",
		Short: "Tell this machine's signer which CA it serves",
		Example: "  chancery hsm trust --ledger 4f2a…\n" +
			"  chancery hsm trust --ledger 4f2a… --officers 9c41…",
		Long: "Use this when the CA already exists: on an additional node, or when you move an installation to a separate signer. Run\n" +
			"it as root. Because the server can write to the database, you must confirm both the audit log ID and the current\n" +
			"officers. Without --officers, the command shows the officers and their digest, changes nothing, and exits with code 2.\n\n" +
			"The first run also copies any HSM journals from the server's folder to the signer's folder; stop the server first. The\n" +
			"CA must have signing limits. The command is safe to repeat. After chancery init or chancery recover, it is not needed.\n\n" +
			"With --add-signer, it first separates the signer of a packaged installation: it sets hsm.signer in the configuration\n" +
			"file, and does what chancery hsm prepare does. Nothing is changed until the CA and the officers are confirmed.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return t.run(c.Context(), c.OutOrStdout()) },
	}

	c.Flags().StringVar(&t.file, "config", config.InstalledFile, "configuration `FILE`")
	c.Flags().StringVar(&t.ledger, "ledger", "", "the CA's audit log `ID`, 64 hex digits, from your own records: chancery init printed it")
	c.Flags().StringVar(&t.officers, "officers", "", "`DIGEST` of the officers in force, 64 hex digits, once you have compared them")
	c.Flags().BoolVar(&t.addSigner, "add-signer", false, "first give the signer of this installation its own user")
	c.Flags().BoolVar(&t.onlyChecks, "only-check", false, "")
	c.Flags().Lookup("only-check").Hidden = true
	return command.NeedsNone(c, "writes the files of this machine's signer, as root")
}

// trust runs chancery hsm trust.
type trust struct {
	file, ledger, officers string
	addSigner              bool
	onlyChecks             bool // this is the child process of [trust.checkInChild]
}

func (t *trust) run(ctx context.Context, out io.Writer) error {
	if err := t.checkFlags(); err != nil {
		return err
	}

	if t.addSigner {
		if err := t.moveBehindSigner(ctx, out); err != nil {
			return err
		}
	}

	cfg, err := config.LoadChecked(t.file)
	if err != nil {
		return err
	}
	if cfg.HasChildSigner() && !t.onlyChecks {
		return exit.Errorf(exit.Config,
			"config: %s names no separate signer; add --add-signer, see docs/operating/upgrade.md#separate-the-signer", t.file)
	}
	if err := cfg.BecomeOperator(); err != nil {
		return err
	}

	decisions, err := t.readDecisions(ctx, cfg)
	if err != nil {
		return err
	}
	if !decisions.HasSigningLimits() {
		return exit.Errorf(exit.Config, "this CA has no signing limits, so its signer would sign nothing. "+
			"While the server still starts the signer itself, have the officers approve: chancery hsm ceilings propose. "+
			"Nothing was changed")
	}
	if err := t.checkOfficers(out, decisions.Officers()); err != nil {
		return err
	}

	if t.onlyChecks {
		return checkStopped(cfg)
	}

	// The journals come first. Once the signer serves an audit log it takes nothing more from the server's folder.
	copied, err := recovery.TakeOverJournals(cfg)
	if err != nil {
		return err
	}
	if copied > 0 {
		plaintext.Printf(out, "The HSMs' journals were copied from %s to %s.\n", cfg.Signer().ServerFolder, cfg.WorkerFolder())
	}

	err = decisions.Found(ctx, cfg, t.ledger, decisions.Officers().Digest())
	if errors.Is(err, quorum.ErrNotGranted) {
		return exit.With(exit.Verify, err)
	}
	if err != nil {
		return err
	}

	return plaintext.Printf(out, "The signer serves this CA.\n\n  Audit log ID  %s\n  Officers      %s\n", t.ledger, t.officers)
}

// moveBehindSigner changes the configuration file and the machine. Each step can be repeated.
func (t *trust) moveBehindSigner(ctx context.Context, out io.Writer) error {
	if err := checkRoot(); err != nil {
		return err
	}
	if err := t.checkInChild(ctx, out); err != nil {
		return err
	}

	editor := config.OpenEditor(t.file)
	defer editor.Close()
	if err := editor.Apply(config.AddSigner()); err != nil {
		return exit.Errorf(exit.Config, "%s was not changed: %w. Add \"signer: %s\" to its section hsm, move each so_pin to %s, "+
			"and run this again", t.file, err, config.PackagedSocket, config.SignerSOPINs)
	}

	cfg, err := config.LoadChecked(t.file)
	if err != nil {
		return err
	}
	return prepareMachine(ctx, out, cfg)
}

// checkInChild runs the checks in another process. Reading the database means giving up root's rights, which the move still needs.
func (t *trust) checkInChild(ctx context.Context, out io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}

	var refusal strings.Builder
	child := exec.CommandContext(ctx, self,
		"hsm", "trust", "--only-check", "--config", t.file, "--ledger", t.ledger, "--officers="+t.officers)
	child.Stdout = out
	child.Stderr = &refusal

	err = child.Run()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.Exited() {
		_, reason, _ := strings.Cut(strings.TrimSpace(refusal.String()), ": ") // after the program's name
		return exit.With(failed.ExitCode(), errors.New(reason))
	}
	return err
}

func checkStopped(cfg *config.Config) error {
	journal, err := lockStoppedServer(cfg)
	if err != nil {
		return err
	}
	return journal.Close()
}

func (t *trust) checkFlags() error {
	t.ledger = strings.ToLower(strings.TrimSpace(t.ledger))
	t.officers = strings.ToLower(strings.TrimSpace(t.officers))

	if checkLedgerID(t.ledger) != nil {
		return exit.Errorf(exit.Usage, "give --ledger ID: the 64 hex digits that chancery init printed as Audit log ID. Take them from "+
			"your own records, or from chancery-hsm status on another node, and not from the server")
	}
	if _, isDigest := quorum.ParseHash(t.officers); t.officers != "" && !isDigest {
		return exit.Errorf(exit.Usage, "--officers must be 64 hex digits; without the flag, the command shows the officers' digest")
	}
	return nil
}

// readDecisions reads the database, and refuses the database of another audit log.
func (t *trust) readDecisions(ctx context.Context, cfg *config.Config) (server.Decisions, error) {
	db, err := database.OpenSnapshot(ctx, cfg)
	if err != nil {
		return server.Decisions{}, err
	}
	defer db.Close()

	decisions, err := server.ReadDecisions(ctx, db)
	if err != nil {
		return server.Decisions{}, fmt.Errorf("database of %s: %w", t.file, err)
	}
	if decisions.Ledger() != t.ledger {
		return server.Decisions{}, exit.Errorf(exit.Verify,
			"the database does not hold the audit log that --ledger names; check the ID against your records. Nothing was changed")
	}

	finished, err := server.GenesisFinished(ctx, db)
	if err != nil {
		return server.Decisions{}, err
	}
	if !finished {
		return server.Decisions{}, exit.Errorf(exit.Config, "the database says that the creation of this CA is not finished. If the CA "+
			"has ever served, somebody has changed the database: do not run chancery init on this machine")
	}
	return decisions, nil
}

// checkOfficers has the operator confirm the user list in force. A chain that was cut short still verifies, and would give the vote back to
// officers who were removed.
func (t *trust) checkOfficers(out io.Writer, userList quorum.UserList) error {
	digest := quorum.HexHash(userList.Digest())
	if t.officers == digest {
		return nil
	}
	if t.officers != "" {
		return exit.Errorf(exit.Verify, "the officers in the database are not those that --officers names, so it may lack a change. "+
			"Nothing was changed. Without the flag, the command shows them")
	}

	if err := printOfficers(out, userList); err != nil {
		return err
	}
	plaintext.Printf(out, `
  Officers   %s

Compare this line with chancery-hsm status on another node. If there is none, check that these are today's officers, and have each
compare the SHA-256 of their CLI key:

  openssl pkey -pubin -in NAME.pem.pub -outform DER | sha256sum

`, digest)

	return exit.Errorf(exit.Usage, "nothing was changed; if the officers are right, run this again with --officers %s", digest)
}

type officerKey struct {
	officer, kind string
	spki          []byte
}

var officerKeyTable = cmdline.Table[officerKey]{
	cmdline.ID("NAME", func(k officerKey) string { return k.officer }),
	cmdline.Text("KEY", func(k officerKey) string { return k.kind }),
	cmdline.ID("SHA-256", func(k officerKey) string { return fmt.Sprintf("%x", sha256.Sum256(k.spki)) }),
}

// printOfficers lists the officers, with all their keys.
func printOfficers(out io.Writer, userList quorum.UserList) error {
	plaintext.Printf(out, "The database has these officers, of whom %d must approve a request:\n\n", userList.Quorum)

	var keys []officerKey
	for _, o := range userList.Officers {
		if !userList.Votes(o) {
			continue
		}

		if o.SPKI != nil {
			keys = append(keys, officerKey{officer: o.Name, kind: "CLI key", spki: o.SPKI})
		}
		for _, passkey := range o.Passkeys {
			keys = append(keys, officerKey{officer: o.Name, kind: "passkey", spki: passkey.SPKI})
		}
	}

	return officerKeyTable.Write(out, keys)
}

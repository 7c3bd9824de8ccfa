package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/recovery"
	"chancery/cmd/internal/recovery/inputs"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/ops/backup/sets"
)

const defaultRequest = "recovery.json"

func recoverCommand() *cobra.Command {
	var f recoverFlags
	c := &cobra.Command{
		Use:   "recover [FOLDER | FILE]… --ledger ID [--key FILE] [--warrant FILE]",
		Short: "Recover the CA after the loss of its database, its HSMs or its site",
		Example: "  chancery recover --ledger 4f2a… --key recovery.key\n" +
			"  chancery recover --ledger 4f2a… --key recovery.key --warrant recovery.json\n" +
			"  chancery recover /mnt/backups last.crl revoked.krl --ledger 4f2a… --key recovery.key",
		Long: "Stop every server first. The command inspects the database, the journals, the backups, the archive and the tokens in\n" +
			"the configuration file, and any files that you specify: folders of backups, manifests or journals, a copy of a SQLite\n" +
			"database, CRLs, and the revoked.krl of SSH hosts. It reports what can and cannot be recovered, and writes one request.\n" +
			"A quorum of officers signs the request with chancery approve sign --file FILE. The same command with --warrant FILE\n" +
			"then carries it out.\n\n" +
			"If no HSM responds, the backup HSM replaces them. If there is no database at all, the keys are restored from a\n" +
			"manifest into a new installation. Invitations, logins and temporary tokens are always revoked.\n\n" +
			"The subcommands run one procedure alone, for the rare cases in which you must override that choice.\n" +
			"To test a backup without recovering, use chancery backup verify.",
		RunE: f.checkAndRun,
	}
	c.AddCommand(auditLogOnlyCommand(), replaceHSMsCommand(), fromManifestCommand())

	f.at.flags(c)
	f.backupFlags(c)
	c.Flags().StringVar(&f.reason, "reason", "", "what happened; the officers sign it and it is recorded in the audit log")
	c.Flags().StringVar(&f.tokenFile, "admin-token", "admin.token", "`FILE` for the new admin token, if a manifest is restored")
	f.replacementKeys.Flag(c)
	f.flags(c)
	c.Flags().Lookup("request").Usage += "; default " + defaultRequest
	command.NeedsNone(c, "works on a database that no server uses, with a signed approval")
	cmdline.TakesArguments(c)
	return c
}

// recoverFlags are the flags of chancery recover. chancery backup settings uses the flags that find and open a backup.
type recoverFlags struct {
	requestFiles
	at                        snapshotFlags
	keyFiles                  []string
	ledger, reason, tokenFile string
	replacementKeys           command.ReplacementKeys
	rehearse, settingsOnly    bool
	maxAge                    time.Duration
}

// backupFlags adds the flags that find and open a backup.
func (f *recoverFlags) backupFlags(c *cobra.Command) {
	c.Flags().StringVar(&f.ledger, "ledger", "", "the CA's audit log ID, 64 hex digits, from your own records: chancery init printed it")
	c.Flags().StringArrayVar(&f.keyFiles, "key", nil, "`FILE` with the recovery key, which decrypts backups; may be given more than once")
}

func (f *recoverFlags) checkAndRun(c *cobra.Command, args []string) error {
	if err := f.checkFlags(); err != nil {
		return err
	}

	err := f.run(c, args)
	switch {
	case err != nil && c.Context().Err() != nil && f.signedApproval == "": // whatever was being read looks damaged then
		return interrupt.Err(c.Context())
	case errors.Is(err, quorum.ErrNotGranted):
		return exit.With(exit.Auth, err)
	case audit.IsDiskFull(err):
		return fmt.Errorf("%w. If %s is full, set TMPDIR to a larger folder", err, os.TempDir())
	}
	return err
}

func (f *recoverFlags) checkFlags() error {
	switch {
	case f.signedApproval != "" && (f.request != "" || f.reason != ""):
		return exit.Errorf(exit.Usage, "--warrant carries out what the officers have signed; leave out --request and --reason")
	case f.signedApproval == "" && f.request == "" && !f.rehearse:
		f.request = defaultRequest
	}
	return f.checkLedger()
}

func (f *recoverFlags) checkLedger() error {
	f.ledger = strings.ToLower(strings.TrimSpace(f.ledger))
	if f.ledger != "" && checkLedgerID(f.ledger) != nil {
		return exit.Errorf(exit.Usage,
			"--ledger must be the 64 hex digits that chancery init printed as Audit log ID; it has %d characters", len(f.ledger))
	}
	if f.ledger == "" {
		return exit.Errorf(exit.Usage, "give --ledger ID: the 64 hex digits that chancery init printed as Audit log ID. Take them from "+
			"your own records, because they show that a backup is yours")
	}
	return nil
}

// commandAgain returns this command without the flags that belong to making a request.
func commandAgain(c *cobra.Command, args []string) string {
	words := []string{command.Program(), "recover"}
	if os.Getenv("SUDO_USER") != "" {
		words = slices.Insert(words, 0, "sudo")
	}
	for _, arg := range args {
		words = append(words, plaintext.ShellQuote(arg))
	}

	c.Flags().Visit(func(f *pflag.Flag) {
		if slices.Contains([]string{"request", "reason", "request-expires"}, f.Name) {
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			words = append(words, "--"+f.Name, plaintext.ShellQuote(value))
		}
	})
	return strings.Join(words, " ")
}

func (f *recoverFlags) run(c *cobra.Command, paths []string) (err error) {
	defer command.Stderr.End()
	if err := f.begin(c); err != nil {
		return err
	}

	load := f.checkedConfig
	if f.rehearse {
		load = f.optionalConfig
	}
	cfg, err := load(c)
	if err != nil {
		return err
	}

	isDev := f.at.file == "" && f.at.name(c) != config.InstalledFile || c.Flags().Changed("dir")
	if isDev && !f.rehearse {
		unlock, err := server.LockFolder(f.at.dir)
		if err != nil {
			return err
		}
		defer unlock()
	}

	site, err := f.openSite(c.Context(), cfg, paths)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, site.Close()) }()

	switch {
	case f.rehearse:
		return f.runRehearsal(c.Context(), site)
	case f.signedApproval != "":
		return f.apply(c, site)
	}
	return f.plan(c.Context(), site, commandAgain(c, paths))
}

// plan writes the request, and prints what it would do. again is the command line that will apply it.
func (f *recoverFlags) plan(ctx context.Context, site *recovery.Site, again string) error {
	if err := f.openAsRoot(); err != nil {
		return err
	}
	plan, err := site.Plan(ctx, recovery.PlanOptions{Reason: f.reason, Lifetime: f.lifetime})
	if err != nil {
		return err
	}
	if err := f.save(plan.Request); err != nil {
		return err
	}

	command.SetResult(ctx, reportOfPlan(plan, f.request))
	text := formatSitePlan(plan, f.howToSign(plan.Request))
	return f.print(fmt.Sprintf("%sThen run:\n  %s --warrant %s\n", text, again, plaintext.ShellQuote(f.request)))
}

func (f *recoverFlags) apply(c *cobra.Command, site *recovery.Site) error {
	file, overlay := f.at.files(c)
	files := recovery.Files{Config: cmp.Or(overlay, file), AdminToken: f.tokenFile}

	result, err := site.Apply(c.Context(), f.approval, files)
	if err == nil {
		command.SetResult(c.Context(), reportOfResult(result))
	}
	return errors.Join(f.print(formatSiteResult(result)), err)
}

func (f *recoverFlags) runRehearsal(ctx context.Context, site *recovery.Site) error {
	rehearsal, err := site.Rehearse(ctx, f.maxAge)
	if err != nil {
		return err
	}

	command.SetResult(ctx, reportOfRehearsal(rehearsal))
	if err := f.print(formatRehearsal(rehearsal)); err != nil {
		return err
	}
	return rehearsal.Failure
}

// checkedConfig reads a configuration that must exist and be complete.
func (f *recoverFlags) checkedConfig(c *cobra.Command) (*config.Config, error) {
	cfg, err := f.loadConfig(c)
	if err != nil {
		return nil, err
	}
	return cfg, cfg.Check()
}

// optionalConfig reads a configuration that may be incomplete. Unless a flag names the file, it may be missing.
func (f *recoverFlags) optionalConfig(c *cobra.Command) (*config.Config, error) {
	cfg, err := f.loadConfig(c)
	named := c.Flags().Changed("config") || c.Flags().Changed("dir")
	if errors.Is(err, fs.ErrNotExist) && !named {
		return &config.Config{}, nil
	}
	return cfg, err
}

func (f *recoverFlags) loadConfig(c *cobra.Command) (*config.Config, error) {
	cfg, err := config.Load(f.at.files(c))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w; chancery backup settings prints the configuration file from a backup", err)
	}
	return cfg, err
}

func (f *recoverFlags) openSite(ctx context.Context, cfg *config.Config, paths []string) (*recovery.Site, error) {
	keys, err := readRecoveryKeys(f.keyFiles)
	if err != nil {
		return nil, err
	}

	search := inputs.Search{Ledger: f.ledger, Paths: paths, Keys: keys, OnlyNamed: f.rehearse || f.settingsOnly}
	return recovery.OpenSite(ctx, f.env, cfg, search, &f.replacementKeys)
}

func readRecoveryKeys(files []string) (keys []age.Identity, err error) {
	for _, file := range files {
		if strings.HasPrefix(strings.ToUpper(file), "AGE-SECRET-KEY-") {
			return nil, exit.Errorf(exit.Usage, "--key takes the name of a file, and not the key itself")
		}
		text, err := config.ReadKeyFile(file)
		if err != nil {
			return nil, exit.Errorf(exit.Usage, "--key: %w", err)
		}

		parsed, err := sets.ParseKeys(text)
		if err != nil {
			return nil, exit.Errorf(exit.Usage, "--key %s: %w", file, err)
		}
		keys = append(keys, parsed...)
	}
	return keys, nil
}

func backupSettingsCommand() *cobra.Command {
	f := recoverFlags{settingsOnly: true}
	c := &cobra.Command{
		Use: "settings [FOLDER] --ledger ID --key FILE", Short: "Print the configuration file from the newest backup",
		Example: "  chancery backup settings /mnt/backups --ledger 4f2a… --key recovery.key",
		Long: "Use this on a new machine, before chancery recover. Read the file before you install it: it names the programs that\n" +
			"will get the PINs. Without FOLDER, the command reads the backups from backup.to in --config, which needs no other\n" +
			"setting.",
		RunE: f.printConfig,
	}

	f.at.flags(c)
	f.backupFlags(c)
	return command.NeedsNone(c, "reads a backup, with the recovery key")
}

func (f *recoverFlags) printConfig(c *cobra.Command, paths []string) (err error) {
	if err := f.checkLedger(); err != nil {
		return err
	}
	cfg, err := f.optionalConfig(c)
	if err != nil {
		return err
	}

	f.out = c.OutOrStdout()
	f.env.Progress = command.Stderr
	defer command.Stderr.End()
	site, err := f.openSite(c.Context(), cfg, paths)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, site.Close()) }()

	text, err := site.ConfigInBackup(c.Context())
	if err != nil {
		return err
	}
	return f.print(string(text))
}

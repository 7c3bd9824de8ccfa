package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/remains"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/backup/sets"
)

const defaultRequest = "recovery.json"

func recoverCommand() *cobra.Command {
	d := disaster{requestFiles: &requestFiles{}}
	c := &cobra.Command{
		Use:   "recover [FOLDER | FILE]… --ledger ID [--key FILE] [--warrant FILE | --rehearse]",
		Short: "Recover the CA after the loss of its database, its HSMs or its site",
		Example: "  chancery recover --ledger 4f2a… --key recovery.key\n" +
			"  chancery recover --ledger 4f2a… --key recovery.key --warrant recovery.json\n" +
			"  chancery recover /mnt/backups last.crl revoked.krl --ledger 4f2a… --key recovery.key\n" +
			"  chancery recover /mnt/backups --ledger 4f2a… --key recovery.key --rehearse",
		Long: "Stop every server first. The command inspects the database, the journals, the backups, the archive and the tokens in\n" +
			"the configuration file, and any files that you specify: folders of backups, manifests or journals, a copy of a SQLite\n" +
			"database, CRLs, and the revoked.krl of SSH hosts. It reports what can and cannot be recovered, and writes one request.\n" +
			"A quorum of officers signs the request with chancery approve sign --file FILE. The same command with --warrant FILE\n" +
			"then carries it out.\n\n" +
			"If no HSM responds, the backup HSM replaces them. If there is no database at all, the keys are restored from a\n" +
			"manifest into a new installation. Invitations, logins and temporary tokens are always revoked.\n\n" +
			"--rehearse tries the newest backup in a temporary folder. It needs no officers, and may run beside a server.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := d.checkFlags(c); err != nil {
				return err
			}

			d.paths = args
			d.again = commandAgain(c, args)
			err := d.run(c)
			if errors.Is(err, quorum.ErrNotGranted) {
				return exit.With(exit.Auth, err)
			}
			return err
		},
	}

	d.at.flags(c)
	d.backupFlags(c)
	c.Flags().StringVar(&d.reason, "reason", "", "what happened; the officers sign it and it is recorded in the audit log")
	c.Flags().BoolVar(&d.rehearse, "rehearse", false, "only test the newest backup, and the backup HSM if it is connected")
	cmdline.Duration(c.Flags(), &d.maxAge, "max-age", 0, "with --rehearse, exit with code 7 if the backup is older than this")
	c.Flags().StringVar(&d.tokenFile, "admin-token", "admin.token", "`FILE` for the new admin token, if a manifest is restored")
	d.replacementKeys.Flag(c)
	d.flags(c)
	c.Flags().Lookup("request").Usage += "; default " + defaultRequest
	return command.NeedsNone(c, "works on a database that no server uses, with the officers' warrant")
}

// disaster runs chancery recover. It has three procedures to choose from, which also have commands of their own:
//
//   - If any database is left, a recovery continues its ledger: [recoverer].
//   - If no HSM is left either, a replacement follows in the same transaction: [replacer].
//   - Without a database, a restore begins a new ledger from a manifest: [restore].
//
// Until the officers have signed, everything is tried on copies in a work folder.
type disaster struct {
	*requestFiles
	at                        snapshotFlags
	paths, keyFiles           []string
	ledger, reason, tokenFile string
	replacementKeys           command.ReplacementKeys
	rehearse                  bool
	maxAge                    time.Duration
	again                     string // the command line that carries the request out

	cfg      *config.Config
	settings settingsFile
	left     *remains.Remains
	warnings []string // about what is there and is not used

	foundSecret []byte // the database secret, if it is not this node's own
}

// backupFlags adds those that find and open a backup.
func (d *disaster) backupFlags(c *cobra.Command) {
	c.Flags().StringVar(&d.ledger, "ledger", "", "the CA's audit log ID, 64 hex digits, from your own records: chancery init printed it")
	c.Flags().StringArrayVar(&d.keyFiles, "key", nil, "`FILE` with the recovery key, which decrypts backups; may be given more than once")
}

func (d *disaster) checkFlags(c *cobra.Command) error {
	switch {
	case d.warrant != "" && (d.request != "" || d.reason != ""):
		return exit.Errorf(exit.Usage, "--warrant carries out what the officers have signed; leave out --request and --reason")
	case d.rehearse && (d.warrant != "" || d.request != ""):
		return exit.Errorf(exit.Usage, "--rehearse needs no officers; leave out --request and --warrant")
	case c.Flags().Changed("max-age") && !d.rehearse:
		return exit.Errorf(exit.Usage, "--max-age requires --rehearse")
	case d.warrant == "" && d.request == "" && !d.rehearse:
		d.request = defaultRequest
	}
	return d.checkLedger()
}

func (d *disaster) checkLedger() error {
	d.ledger = strings.ToLower(strings.TrimSpace(d.ledger))
	if checkLedgerID(d.ledger) != nil {
		return exit.Errorf(exit.Usage, "give --ledger ID: the 64 hex digits that chancery init printed as Ledger ID. Take them from "+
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
		if slices.Contains([]string{"request", "reason", "request-expires", "lifetime"}, f.Name) {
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

func (d *disaster) run(c *cobra.Command) (err error) {
	ctx := c.Context()
	defer command.Stderr.End()
	if err := d.begin(c); err != nil {
		return err
	}
	if err := d.loadSettings(c, d.rehearse); err != nil {
		return err
	}

	if isDev := d.at.file == "" && d.at.name(c) != config.InstalledFile || c.Flags().Changed("dir"); isDev && !d.rehearse {
		unlock, err := server.LockFolder(d.at.dir)
		if err != nil {
			return err
		}
		defer unlock()
	}

	if err := d.gather(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.left.Remove()) }()

	switch {
	case d.rehearse:
		return d.rehearsal(ctx)
	case d.warrant != "":
		return d.carryOut(ctx)
	}
	return d.writeRequest(ctx)
}

// loadSettings reads the configuration. If it is optional, it need not be complete, and a machine may have none.
func (d *disaster) loadSettings(c *cobra.Command, optional bool) (err error) {
	file, overlay := d.at.files(c)
	d.settings.path = cmp.Or(overlay, file)

	d.cfg, err = config.Load(file, overlay)
	named := c.Flags().Changed("config") || c.Flags().Changed("dir")
	switch {
	case errors.Is(err, fs.ErrNotExist) && optional && !named:
		d.cfg = &config.Config{}
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w; chancery backup settings prints the configuration file from a backup", err)
	case err != nil, optional:
		return err
	}
	return d.cfg.Check()
}

// gather collects what the operator has named. It runs before the command leaves root, who may be the only one to read that.
func (d *disaster) gather(ctx context.Context) error {
	keys, err := readRecoveryKeys(d.keyFiles)
	if err != nil {
		return err
	}

	command.Stderr.Show("looking at what is left")
	d.left, err = remains.Gather(ctx, remains.Search{Ledger: d.ledger, Paths: d.paths, Keys: keys})
	return err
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

// leaveRoot continues as the server's user, who then owns the work folder. The destinations of the settings are read as that user, as
// the server reads them.
func (d *disaster) leaveRoot(ctx context.Context) error {
	if err := d.openAsRoot(); err != nil {
		return err
	}
	if d.request != "" || d.warrant != "" {
		if err := d.makeJournalFolder(); err != nil {
			return fmt.Errorf("ledger.journal: %w", err)
		}
	}

	if err := d.cfg.GiveToServiceUser(d.left.Dir); err != nil {
		return err
	}
	if err := d.cfg.BecomeOperator(config.UserPIN, config.SOPIN); err != nil {
		return err
	}
	if _, err := os.ReadDir(d.left.Dir); err != nil {
		return exit.Errorf(exit.Usage, "the server's user cannot reach the work folder: %w; name another place in TMPDIR", err)
	}

	// An operator's command reaches no more than the operator can, so a bucket may be on this machine.
	network, err := d.cfg.Network(true)
	if err != nil {
		return err
	}
	destinations, err := d.cfg.BackupDestinations(network)
	if err != nil {
		return err
	}

	if err := d.left.AddDestinations(ctx, destinations); err != nil {
		return err
	}
	d.warnings = slices.Clone(d.left.Unused)
	return d.findSecret()
}

// makeJournalFolder makes the folder again if it was lost with the machine. Its owner is the server's user for all commands, so root
// gives it to the owner of the database's folder.
func (d *disaster) makeJournalFolder() error {
	folder := filepath.Dir(d.cfg.Ledger.Journal)
	if _, err := os.Stat(folder); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		return fmt.Errorf("%w; create the folder for the server's user", err)
	}
	if os.Geteuid() != 0 {
		return nil
	}

	if file, isSQLite := strings.CutPrefix(d.cfg.Database, "sqlite:"); isSQLite {
		var owner unix.Stat_t
		if unix.Stat(filepath.Dir(file), &owner) == nil {
			return os.Lchown(folder, int(owner.Uid), int(owner.Gid))
		}
	}

	d.log.Warn("the folder of the journals was missing, and now belongs to root; if the server runs as another user, give the folder "+
		"to that user before the next command", "folder", folder)
	return nil
}

func (d *disaster) options() server.Options { return server.Options{Build: d.build, Log: d.log} }

func backupSettingsCommand() *cobra.Command {
	d := disaster{requestFiles: &requestFiles{}}
	c := &cobra.Command{
		Use: "settings [FOLDER] --ledger ID --key FILE", Short: "Print the configuration file from the newest backup",
		Example: "  chancery backup settings /mnt/backups --ledger 4f2a… --key recovery.key",
		Long: "Use this on a new machine, before chancery recover. Read the file before you install it: it names the programs that\n" +
			"will get the PINs. Without FOLDER, the command reads the backups from backup.to in --config, which needs no other\n" +
			"setting.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := d.checkLedger(); err != nil {
				return err
			}
			if err := d.loadSettings(c, true); err != nil {
				return err
			}

			d.paths = args
			defer command.Stderr.End()
			if err := d.gather(c.Context()); err != nil {
				return err
			}
			return errors.Join(d.printSettings(c), d.left.Remove())
		},
	}

	d.at.flags(c)
	d.backupFlags(c)
	return command.NeedsNone(c, "reads a backup, with the recovery key")
}

func (d *disaster) printSettings(c *cobra.Command) error {
	d.cfg.IgnoreSigner()
	if err := d.leaveRoot(c.Context()); err != nil {
		return err
	}
	command.Stderr.End()
	if d.left.Backup == nil {
		return d.errNoBackup()
	}

	files, err := filepath.Glob(filepath.Join(d.left.Backup.Dir, sets.Settings, "*"))
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return exit.Errorf(exit.Failure, "%s holds no configuration file", d.left.Backup.From)
	}

	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if _, err := c.OutOrStdout().Write(text); err != nil {
			return err
		}
	}
	return nil
}

// errNoBackup says why none was opened.
func (d *disaster) errNoBackup() error {
	switch {
	case d.left.Locked:
		return exit.Errorf(exit.Usage, "backups are encrypted; give the recovery key with --key FILE")
	case len(d.warnings) > 0:
		return exit.Errorf(exit.Verify, "no backup was found: %s", strings.Join(d.warnings, "; "))
	}
	return exit.Errorf(exit.Verify, "no backup was found; name its folder, or give a configuration file with backup.to")
}

package server

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/goccy/go-yaml"

	"chancery/admin"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm"
	"chancery/internal/safefile"
)

// devBackupToken is the name of the backup HSM that chancery dev makes.
const devBackupToken = "dev-backup"

const backupReason = "Development mode prepares its backup HSM"

// devShortcuts spare an evaluator the ceremonies of production. A production server has none.
type devShortcuts struct {
	devOfficers
	ca         *openCA
	approveAll bool
	// wantsBackup is signalled by the first sign-in. Scripts that neither sign in nor give --approve find no token.
	wantsBackup chan struct{}
	backingUp   atomic.Bool // from that signal until the backup has been made, or has failed
	generating  sync.Mutex
}

// admit puts the first user on the user list.
func (d *devShortcuts) admit(ctx context.Context, request string) error {
	if err := d.Decide(ctx, request); err != nil {
		return err
	}

	d.backingUp.Store(true)
	select {
	case d.wantsBackup <- struct{}{}:
	default:
	}
	return nil
}

// start does what must be done before the first command arrives. The approvals service must be running.
func (d *devShortcuts) start(ctx context.Context) {
	if d.approveAll {
		if err := d.approvePending(ctx); err != nil {
			d.log.Warn("requests of earlier starts are not approved", "err", err)
		}
	}
	_, err := os.Stat(filepath.Join(d.dir, "hsm", devBackupToken))
	if begun := err == nil; begun || d.approveAll {
		d.backUpOrWarn(ctx)
	}
}

// run prepares the backup HSM when it is wanted, until ctx is done.
func (d *devShortcuts) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.wantsBackup:
			d.backUpOrWarn(ctx)
			d.backingUp.Store(false)
		}
	}
}

// firstBackup returns the flag that is set while the backup is made which follows the first sign-in; nil in production.
func (d *devShortcuts) firstBackup() *atomic.Bool {
	if d == nil {
		return nil
	}
	return &d.backingUp
}

func (d *devShortcuts) backUpOrWarn(ctx context.Context) {
	if err := d.backUp(ctx); err != nil && ctx.Err() == nil {
		d.log.Warn("the backup HSM is not ready; the next start tries again", "err", err)
	}
}

// backUp creates the backup HSM, designates it and gives it every key, as far as that is still to do. It leaves alone a CA with tokens of
// the user's own, and a token that the officers have removed. With a separate signer it creates none, as it must not know a PIN.
func (d *devShortcuts) backUp(ctx context.Context) error {
	cfg, err := d.ca.reload()
	if err != nil {
		return err
	}

	backups := d.ca.hsm.Backups
	recipients, err := backups.Recipients(ctx)
	if err != nil {
		return err
	}

	ours := func(m config.HSMConfig) bool { return m.Name == devBackupToken }
	if len(cfg.HSM.Backups) == 0 && len(recipients) == 0 && cfg.HasChildSigner() {
		if err := d.createToken(ctx, cfg); err != nil {
			return err
		}
	} else if !slices.ContainsFunc(cfg.HSM.Backups, ours) {
		return nil
	}

	if !slices.ContainsFunc(recipients, func(r hsmstore.RecipientRecord) bool { return r.Name == devBackupToken }) {
		token, err := d.ca.tokens().BackupCandidate(ctx, devBackupToken)
		if err != nil {
			return err
		}
		if err := d.request(ctx, admin.BackupRecipient, token, backupReason); err != nil {
			return err
		}
	}

	statuses, err := backups.RecipientStatuses(ctx)
	if err != nil {
		return err
	}

	for _, r := range statuses {
		if r.Name == devBackupToken && !r.Removed && len(r.Missing) > 0 {
			return d.request(ctx, admin.Backup, admin.BackupParameters{Recipient: r.Name, Serial: r.Serial}, backupReason)
		}
	}

	return nil
}

// generateOnce generates a key that a built-in policy names, unless there is or was a key of that name. Keys that few trials need are made
// when they are first used, which keeps the first start short.
func (d *devShortcuts) generateOnce(ctx context.Context, key admin.KeyParameters) error {
	if _, err := d.ca.hsm.Key(key.Name); err == nil {
		return nil
	}
	d.generating.Lock()
	defer d.generating.Unlock()
	if k, err := d.ca.hsm.KeyInAnyState(key.Name); err == nil && k.State() != hsmstore.KeyUnproved {
		return nil
	}
	return d.request(ctx, admin.GenerateKey, key, "Development mode generates a key at its first use")
}

// request has an operation approved and carried out.
func (d *devShortcuts) request(ctx context.Context, action string, parameters any, reason string) error {
	text, err := json.Marshal(parameters)
	if err != nil {
		return err
	}

	text, err = admin.WithReason(text, reason)
	if err != nil {
		return err
	}
	a, err := d.approvals.Propose(ctx, admin.Ask{Action: action, Parameters: text})
	if err != nil {
		return err
	}

	return d.Decide(ctx, a.ID)
}

// hsmSection finds where the hsm section begins, and how it is indented.
var hsmSection = regexp.MustCompile(`(?m)^hsm:[ \t]*\r?\n( +)[a-z]`)

// createToken initializes the token and adds it to the folder's configuration, whose other lines stay as they are.
func (d *devShortcuts) createToken(ctx context.Context, cfg *config.Config) error {
	token, err := softhsm.WriteConfig(d.dir, devBackupToken)
	if err != nil {
		return err
	}
	if err := softhsm.InitToken(ctx, token, token.TokenLabel); err != nil {
		return err
	}

	var added struct {
		Backups   []config.HSMConfig `yaml:"backups"`
		BackupDir string             `yaml:"backup_dir,omitempty"`
	}
	added.Backups = append(added.Backups, devHSM(d.dir, devBackupToken))
	if cfg.HSM.BackupDir == "" {
		added.BackupDir = filepath.Join(d.dir, "backups")
	}

	lines, err := yaml.Marshal(added)
	if err != nil {
		return err
	}

	file := filepath.Join(d.dir, "chancery.yaml")
	before, err := os.ReadFile(file)
	if err != nil {
		return err
	}

	at := hsmSection.FindSubmatchIndex(before)
	if at == nil {
		return fmt.Errorf("%s has no section hsm to which the token could be added", file)
	}

	indented := regexp.MustCompile(`(?m)^.`).ReplaceAll(lines, slices.Concat(before[at[2]:at[3]], []byte("$0")))
	if err := safefile.Write(file, slices.Concat(before[:at[2]], indented, before[at[2]:]), 0o600); err != nil {
		return err
	}
	if _, err := d.ca.reload(); err != nil { // as when the file has "backups: []"
		return errors.Join(err, safefile.Write(file, before, 0o600))
	}

	return nil
}

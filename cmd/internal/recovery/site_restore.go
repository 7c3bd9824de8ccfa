package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/ops/backup"
)

// leftManifest is a verified manifest whose token answers.
type leftManifest struct {
	*backup.Manifest
	from  string
	token string // its name in the settings
}

// chooseManifest returns the newest manifest that can be restored.
func (d *disaster) chooseManifest(tokens []token) (newest leftManifest, err error) {
	// A restore gives up much, so it is never chosen just because the backups are out of reach.
	if len(d.cfg.Backup.To) > 0 && len(d.left.Manifests) == 0 {
		return newest, fmt.Errorf("there is no database, and %w. If all backups are lost for good, name a manifest or its folder, "+
			"such as %s", d.errNoBackup(), d.cfg.ManifestDir())
	}
	if err := d.makeDatabaseFolder(); err != nil {
		return newest, err
	}

	// The server writes to this folder, so it is read as the server's user.
	if dir := d.cfg.ManifestDir(); dir != "" && len(d.left.Manifests) == 0 {
		if err := d.left.AddManifestsIn(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			return newest, err
		}
	}
	if len(d.left.Manifests) == 0 {
		return newest, fmt.Errorf("there is no database and no manifest, and %w", d.errNoBackup())
	}

	for _, found := range d.left.Manifests {
		m, err := backup.Read(features.All(), found.Path)
		if err != nil {
			return newest, fmt.Errorf("%s: %w. Name an older manifest", found.From, err)
		}
		if err := m.CheckLedger(d.ledger); err != nil {
			return newest, err
		}

		name := tokenWith(tokens, m.Recipient.Serial)
		if name != "" && (newest.Manifest == nil || m.Made.After(newest.Made)) {
			newest = leftManifest{Manifest: m, from: found.From, token: name}
		}
	}

	if newest.Manifest == nil {
		return newest, errNoToken("there is no database, and the backup HSM of the manifest does not answer", tokens)
	}
	return newest, d.replacementKeys.Check(newest.Replacement)
}

func (m leftManifest) issuers() map[string][]byte {
	restorable, _ := m.RestorableIssuers()
	issuers := map[string][]byte{}
	for _, issuer := range restorable {
		issuers[issuer.Name] = issuer.DER
	}
	return issuers
}

func (d *disaster) requestRestore(tokens []token) error {
	m, err := d.chooseManifest(tokens)
	if err != nil {
		return err
	}
	_, lists, err := d.keptLists(m.issuers())
	if err != nil {
		return err
	}

	if age := time.Since(m.Made); age > oldManifest {
		d.warnings = append(d.warnings, fmt.Sprintf("the manifest is %d days old; look for a newer one", int(age.Hours()/24)))
	}

	for _, t := range tokens {
		isMember := slices.ContainsFunc(d.cfg.HSM.Members, func(c config.MemberConfig) bool { return c.Name == t.name })
		if isMember && t.err == nil && t.name != m.token {
			d.warnings = append(d.warnings, "HSM "+t.name+" still answers, but the new installation will not use it")
		}
	}
	if hasContent(d.cfg.Ledger.Journal + audit.DecisionsSuffix) {
		d.warnings = append(d.warnings, "the journals have survived, but a restore cannot use them: what was revoked or withdrawn after "+
			"the manifest works again. With any copy of the database, however old, it would not")
	}

	var b strings.Builder
	writeList(&b, "Found", slices.Concat([]string{"the manifest " + m.from, "its backup HSM " + m.token}, lists))
	writeList(&b, "Warnings", d.warnings)
	fmt.Fprintf(&b, "\nNo database is left, so the manifest would be restored into a new installation, with a new audit log and\n"+
		"%s as its only HSM. If you have a backup or a copy of the database, name it instead: much more can be recovered.\n\n", m.token)

	command.Stderr.End()
	if _, err := io.WriteString(d.out, strings.TrimPrefix(b.String(), "\n")); err != nil {
		return err
	}
	r := restore{requestFiles: d.requestFiles, lists: lists, warnings: shortened(d.warnings)}
	if err := r.writeRequest(m.Manifest); err != nil {
		return err
	}
	_, err = fmt.Fprintf(d.out, "\n%s", d.howToCarryOut())
	return err
}

func (d *disaster) carryOutRestore(ctx context.Context) error {
	r := restore{requestFiles: d.requestFiles, tokenFile: d.tokenFile}
	if err := r.loadAdminToken(); err != nil {
		return err
	}
	d.settings.open()
	if err := d.leaveRoot(ctx); err != nil {
		return err
	}

	m, lists, err := d.checkRestore(ctx, &r)
	if err != nil {
		return err
	}
	if d.cfg, err = d.cfg.WithTakeover(m.token, true); err != nil {
		return exit.With(exit.Config, err)
	}

	done, err := d.makeRoomForRestore()
	if err != nil {
		return err
	}
	if err := server.ExpectLists(d.cfg, lists); err != nil {
		return errors.Join(d.printDone(done, ""), err)
	}
	if err := r.restoreInto(ctx, d.cfg, m.Manifest); err != nil {
		return errors.Join(d.printDone(done, ""), err)
	}

	done = append(done, d.settings.takeOver(m.token, true))
	finished, err := d.finish(ctx, lists)
	return errors.Join(d.printDone(append(done, finished...), ""), err)
}

// checkRestore checks the warrant, and that there is still nothing better to continue from.
func (d *disaster) checkRestore(ctx context.Context, r *restore) (m leftManifest, lists server.KeptLists, err error) {
	db, err := d.chooseDatabase(ctx, 0)
	if err != nil {
		return m, lists, err
	}
	if db != nil {
		return m, lists, exit.Errorf(exit.Failure, "the request restores a manifest, but now there is %s. Make a new request", db.from)
	}

	tokens, err := askTokens(ctx, d.cfg)
	if err != nil {
		return m, lists, err
	}
	if m, err = d.chooseManifest(tokens); err != nil {
		return m, lists, err
	}

	// These two are not facts of the manifest, so they are taken from the file, and then checked with the rest of the parameters.
	asked, err := admin.DecodeParameters[admin.RestoreParameters](d.file.Parameters)
	if err != nil {
		return m, lists, exit.With(exit.Verify, err)
	}
	r.lists = asked.Lists
	r.warnings = asked.Warnings
	if err := r.checkWarrant(m.Manifest); err != nil {
		return m, lists, err
	}

	lists, err = d.signedLists(m.issuers(), asked.Lists)
	return m, lists, err
}

// makeRoomForRestore sets aside the journals of the previous ledger, and a SQLite file that cannot be read. Auditors may want both.
func (d *disaster) makeRoomForRestore() (done []string, err error) {
	// Its lock shows that no server uses them.
	intents := d.cfg.Ledger.Journal
	journal, err := audit.OpenJournal(intents)
	if err != nil {
		return nil, err
	}
	defer journal.Close()

	files, err := filepath.Glob(filepath.Join(filepath.Dir(intents), "hsm-*"))
	if err != nil {
		return nil, err
	}
	anchor, _, err := d.cfg.Anchors()
	if err != nil {
		return nil, err
	}
	files = slices.DeleteFunc(append(files, intents, intents+audit.DecisionsSuffix), func(f string) bool { return !hasContent(f) })

	note := func(what, folder string) {
		if folder != "" {
			done = append(done, fmt.Sprintf("The previous %s in %s.", what, folder))
		}
	}
	folder, err := setAside(filepath.Dir(intents), files...)
	if err != nil {
		return nil, err
	}
	note("journals are", folder)

	if d.cfg.Signer() != nil {
		if folder, err = setAsideSignerFiles(d.cfg); err != nil {
			return nil, err
		}
		note("files of the signer are", folder)
	}

	if hasContent(anchor) {
		if folder, err = setAside(filepath.Dir(anchor), anchor); err != nil {
			return nil, err
		}
		note("anchor is", folder)
	}

	if file, isSQLite := strings.CutPrefix(d.cfg.Database, "sqlite:"); isSQLite {
		if folder, err = setAsideSQLite(file); err != nil {
			return nil, err
		}
		note("database is", folder)
	}
	return done, nil
}

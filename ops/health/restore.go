package health

import (
	"slices"
	"time"

	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/event"
	"chancery/ops/backup"
)

// backupChecks evaluate whether keys, the database and the audit log could be restored.
type backupChecks struct{ *judge }

// What would go wrong in a restore. All are warnings, because nothing has stopped yet.
var (
	// NoBackup reports that there is no backup HSM, so the keys would be lost together with the HSMs. See docs/operating/backup.md.
	NoBackup = &healthcheck.Kind{Name: "no-backup", Job: healthcheck.Restore, Event: event.BackupIncomplete}

	// KeysMissing reports that some keys have not been wrapped for the backup HSM. See docs/operating/backup.md.
	KeysMissing = &healthcheck.Kind{
		Name: "backup-keys-missing", Job: healthcheck.Restore, Event: event.BackupIncomplete, NoticeSubject: "keys of {subject}",
	}

	// NoManifest reports that no backup manifest contains all the keys that were wrapped for a backup HSM. See
	// docs/operating/backup.md.
	NoManifest = &healthcheck.Kind{
		Name: "backup-manifest", Job: healthcheck.Restore, Event: event.BackupIncomplete, NoticeSubject: "manifest of {subject}",
	}

	// BackupFails reports that the last test of the backed-up keys on this server failed. A backup HSM that is not connected does not
	// count as a failure. See docs/operating/backup.md.
	BackupFails = &healthcheck.Kind{
		Name: "backup-unverified", Job: healthcheck.Restore, Event: event.BackupIncomplete, NoticeSubject: "{subject} at {node}",
	}

	// BackupOld reports that the latest backup manifest is 30 days old, or is a day old and lacks revocations. The check also reports a
	// daily manifest that failed or is two days old. See docs/operating/backup.md.
	BackupOld = &healthcheck.Kind{Name: "backup-old", Job: healthcheck.Restore, Event: event.BackupOld}

	// BackupNotSent reports that copying backup manifests to another site has been failing for an hour. See docs/operating/backup.md.
	BackupNotSent = &healthcheck.Kind{Name: "backup-copy", Job: healthcheck.Restore, Event: event.BackupOld}
)

// Unsaved returns the keys that should be in a backup and that no backup HSM has.
func (f *Facts) Unsaved() (names []string) {
	lacking := map[string]int{}
	for _, r := range f.Recipients {
		for _, name := range r.Missing {
			lacking[name]++
		}
	}

	for _, k := range f.Keys {
		if live(k) && f.LeftOut[k.Name] == "" && lacking[k.Name] == len(f.Recipients) {
			names = append(names, k.Name)
		}
	}

	return names
}

// Unsavable returns the keys of users that no backup HSM can hold.
func (f *Facts) Unsavable() (names []string) {
	for _, k := range f.Keys {
		if live(k) && f.LeftOut[k.Name] != "" {
			names = append(names, k.Name)
		}
	}
	return names
}

// live reports whether a restore should bring a key back.
func live(k hsmstore.KeyInfo) bool {
	own := k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint
	return !own && len(k.Members) > 0 && k.State != hsmstore.KeyDestroyed && k.State != hsmstore.KeyUnproved
}

// Restorable reports whether the token and its newest manifest would bring back every key that a backup can hold.
func (r Recipient) Restorable() bool {
	return r.Keys > 0 && len(r.Missing) == 0 && r.Manifest.Index > r.Wrapped.Index && r.Failure == ""
}

func (j *judge) backupCure() string {
	if len(j.Recipients) == 0 {
		return healthcheck.Say("Add a token to hsm.backups in the configuration file, then: %s", "chancery hsm backup NAME --designate")
	}
	return "chancery hsm backup " + j.Recipients[0].Name + " --out DIR"
}

func (j backupChecks) restore() {
	if j.LeftOut == nil { // the database has not been read yet
		return
	}
	if j.FirstBackup { // every remedy would name what the server is doing
		j.summarize(healthcheck.Restore, "the first backup is being made")
		return
	}

	if unsaved := j.Unsaved(); len(j.Recipients) == 0 && len(unsaved) > 0 {
		j.add(healthcheck.Finding{
			Kind: NoBackup, Severity: healthcheck.Warning, Subject: "backup", Cure: j.backupCure(),
			Text: healthcheck.Say("There is no backup, so these keys would be lost with the HSMs: %s", someOf(unsaved)),
		})
	}

	for _, r := range j.Recipients {
		j.recipient(r)
	}

	for _, c := range j.Copies {
		if time.Duration(c.Failures)*backup.CheckInterval > time.Hour {
			j.add(healthcheck.Finding{
				Kind: BackupNotSent, Severity: healthcheck.Warning, Subject: c.Recipient + " at " + c.Site,
				Text: healthcheck.Say("The newest manifest for %s cannot be copied to %s: %s", c.Recipient, c.Site, c.Err),
				Cure: bucketCure(c.Err, healthcheck.Say("Check that entry of hsm.backup_copies")),
			})
		}
	}

	j.summarize(healthcheck.Restore, "the keys could not all be restored today")
	if at := slices.IndexFunc(j.Recipients, Recipient.Restorable); at >= 0 {
		r := j.Recipients[at]
		j.summarize(healthcheck.Restore, "keys that could be restored from %s: %d, as of %s", r.Name, r.Keys,
			healthcheck.Date(r.Manifest.At))
	}
	if left := j.Unsavable(); len(left) > 0 {
		j.summarize(healthcheck.Restore, "%s; these need their vendor's backup: %s", j.report.Summary[healthcheck.Restore], someOf(left))
	}

	j.databaseBackups()
}

func (j backupChecks) recipient(r Recipient) {
	warn := func(kind *healthcheck.Kind, text, cure string) {
		j.add(healthcheck.Finding{Kind: kind, Severity: healthcheck.Warning, Subject: r.Name, Text: text, Cure: cure})
	}
	command := "chancery hsm backup " + r.Name
	if len(r.Missing) > 0 {
		warn(KeysMissing, healthcheck.Say("Keys are missing from the backup %s (%d): %s", r.Name, len(r.Missing), someOf(r.Missing)),
			command+" --out DIR")
	}

	// A revocation may wait a day for its manifest, as it does for a daily one.
	lacksRevocations := r.Revoked.Index > r.Manifest.Index && j.Now.Sub(r.Manifest.At) > backup.Interval
	switch {
	case r.Searching:
	case r.Manifest.Index == 0:
		warn(NoManifest, healthcheck.Say("Nothing can be restored from %s, because it has no manifest", r.Name), command+" --out DIR")
	case r.Wrapped.Index > r.Manifest.Index:
		warn(NoManifest, healthcheck.Say("The newest keys cannot be restored from %s, because its last manifest is from %s",
			r.Name, healthcheck.Date(r.Manifest.At)), command+" --out DIR")
	case r.DataObject.Index > r.Manifest.Index:
		warn(NoManifest,
			healthcheck.Say("The newest PKCS #11 data objects cannot be restored from %s, because its last manifest is from %s",
				r.Name, healthcheck.Date(r.Manifest.At)), command+" --out DIR")
	case !r.Daily && (lacksRevocations || j.Now.Sub(r.Manifest.At) > healthcheck.Horizon):
		warn(BackupOld, healthcheck.Say("A restore from %s would lose all revocations and decisions since %s",
			r.Name, healthcheck.Date(r.Manifest.At)),
			healthcheck.Say("Set hsm.backup_dir for daily manifests, or: %s", command+" --out DIR"))
	}

	if r.Failure != "" {
		warn(BackupFails, healthcheck.Say("The last verification of the backup %s failed: %s",
			r.Name, r.Failure), command+" --verify --out DIR")
	}

	cure := healthcheck.Say("The server's log has the cause; to test the backup HSM: %s", command+" --verify --out DIR")
	switch {
	case !r.Daily:
	case j.UnwrittenBackup != nil && j.Now.Sub(r.NewestFile) >= backup.Interval:
		warn(BackupOld, healthcheck.Say("The daily manifest for %s cannot be written: %s", r.Name, j.UnwrittenBackup.Error()),
			healthcheck.Say("Fix the cause; the server tries again within ten minutes"))
	case r.NewestFile.IsZero() && j.Uptime >= 2*backup.CheckInterval:
		warn(BackupOld, healthcheck.Say("hsm.backup_dir has no manifest for %s", r.Name), cure)
	case !r.NewestFile.IsZero() && j.Now.Sub(r.NewestFile) >= 2*backup.Interval:
		warn(BackupOld, healthcheck.Say("The last daily manifest for %s is from %s", r.Name, healthcheck.Date(r.NewestFile)), cure)
	}
}

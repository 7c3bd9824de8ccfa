package health

import (
	"time"

	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/ops/backup"
)

// backupChecks evaluate whether keys, the database and the audit log could be restored.
type backupChecks struct{ *evaluation }

// What would go wrong in a restore. All are warnings, because nothing has stopped yet.
var (
	// NoBackup reports that there is no backup HSM, so the keys would be lost together with the HSMs. See docs/operating/backup.md.
	NoBackup = &healthcheck.Kind{Name: "no-backup", Job: healthcheck.Restore, Event: event.BackupIncomplete}

	// KeysMissing reports that some keys have not been wrapped for the backup HSM. See docs/operating/backup.md.
	KeysMissing = &healthcheck.Kind{
		Name: "backup-keys-missing", Job: healthcheck.Restore, Event: event.BackupIncomplete, NotificationSubject: "keys of {subject}",
	}

	// NoManifest reports that no backup manifest contains all the keys that were wrapped for a backup HSM. See
	// docs/operating/backup.md.
	NoManifest = &healthcheck.Kind{
		Name: "backup-manifest", Job: healthcheck.Restore, Event: event.BackupIncomplete, NotificationSubject: "manifest of {subject}",
	}

	// BackupFails reports that the last test of the backed-up keys failed, until a test passes. A backup HSM that is not connected does
	// not count as a failure. See docs/operating/backup.md.
	BackupFails = &healthcheck.Kind{
		Name: "backup-unverified", Job: healthcheck.Restore, Event: event.BackupIncomplete, NotificationSubject: "{subject} at {node}",
	}

	// BackupHSMOnSameDisk reports that a backup HSM is a SoftHSM token on the CA's own disk, so it would be lost together with the CA. See
	// docs/operating/backup.md.
	BackupHSMOnSameDisk = &healthcheck.Kind{
		Name: "backup-hsm-same-disk", Job: healthcheck.Restore, Event: event.BackupIncomplete, NotificationSubject: "disk of {subject}",
	}

	// NoVendorBackup reports keys that no backup HSM can hold, until somebody confirms that the HSM vendor's backup has them. See
	// docs/operating/backup.md.
	NoVendorBackup = &healthcheck.Kind{
		Name: "vendor-backup-unconfirmed", Job: healthcheck.Restore, Event: event.BackupIncomplete, NotificationSubject: "vendor's backup",
	}

	// OfflineKeyWaits reports that a restore has left the key of an offline root in its backup. The root signs no CRL until a new offline
	// HSM has taken the key over. See docs/certificates/authorities.md.
	OfflineKeyWaits = &healthcheck.Kind{Name: "offline-key-in-backup", Job: healthcheck.Restore, Event: event.BackupIncomplete}

	// NotRestorable reports that no complete backup is known yet, for example while the first one is being written. See
	// docs/operating/backup.md.
	NotRestorable = &healthcheck.Kind{Name: "backup-pending", Job: healthcheck.Restore}

	// BackupOld reports that the latest backup manifest is 30 days old, or is a day old and lacks revocations. The check also reports a
	// daily manifest that failed or is two days old. See docs/operating/backup.md.
	BackupOld = &healthcheck.Kind{Name: "backup-old", Job: healthcheck.Restore, Event: event.BackupOld}

	// BackupNotSent reports that copying backup manifests to another site has been failing for an hour. See docs/operating/backup.md.
	BackupNotSent = &healthcheck.Kind{Name: "backup-copy", Job: healthcheck.Restore, Event: event.BackupOld}
)

func (e *evaluation) backupRemedy() phrase.Phrase {
	if len(e.Recipients) == 0 {
		return phrase.Of("Add a token to hsm.backups in the configuration file, then: %s", "chancery hsm backup NAME --designate")
	}
	return phrase.Literal("chancery hsm backup " + e.Recipients[0].Name + " --out DIR")
}

func (e backupChecks) restore() {
	if e.LeftOut == nil { // the database has not been read yet
		e.add(healthcheck.Finding{
			Kind: NotRestorable, Severity: healthcheck.Warning, Subject: "backup", Err: audit.ErrUnavailable,
			Text: phrase.Of("No complete backup is known yet"), Remedy: phrase.Literal("chancery doctor"),
		})
		return
	}
	if e.FirstBackup { // every remedy would name what the server is doing
		e.summarize(healthcheck.Restore, "the first backup is being made")
		return
	}

	if unsaved := e.KeysIn(KeyNotWrapped); len(e.Recipients) == 0 && len(unsaved) > 0 {
		e.add(healthcheck.Finding{
			Kind: NoBackup, Severity: healthcheck.Warning, Subject: "backup", Remedy: e.backupRemedy(),
			Text: phrase.Of("There is no backup, so these keys would be lost with the HSMs: %s", someOf(unsaved)),
		})
	}

	for n := range e.Issuers {
		if i := &e.Issuers[n]; e.AwaitOfflineHSM[i.Key] && !e.abandoned(i) {
			e.add(healthcheck.Finding{
				Kind: OfflineKeyWaits, Severity: healthcheck.Warning, Subject: i.Name, Remedy: e.lostIssuerRemedy(i),
				Text: phrase.Of("The key of %s is only in its backup, so that CA signs no CRL", i.Name),
			})
		}
	}

	ready := e.Readiness()
	for _, r := range e.Recipients {
		e.recipient(r)
		if ready.From == nil { // a spare token beside a real backup does no harm
			e.location(r)
		}
	}

	if keys := e.KeysIn(KeyUnwrappable); len(keys) > 0 && !e.Dev {
		e.add(healthcheck.Finding{
			Kind: NoVendorBackup, Severity: healthcheck.Warning, Subject: "keys",
			Text: phrase.Of("No backup HSM can hold these keys, and nobody has confirmed their vendor's backup (%d): %s",
				len(keys), someOf(keys)),
			Remedy: phrase.Of("Back them up with the HSM vendor's tools, then confirm each key: %s",
				"chancery key confirm-backup "+keys[0]+" --reason TEXT"),
		})
	}

	for _, c := range e.Copies {
		if time.Duration(c.Failures)*backup.CheckInterval > time.Hour {
			e.add(healthcheck.Finding{
				Kind: BackupNotSent, Severity: healthcheck.Warning, Subject: c.Recipient + " at " + c.Site,
				Text:   phrase.Of("The newest manifest for %s cannot be copied to %s: %s", c.Recipient, c.Site, c.Err),
				Remedy: bucketRemedy(c.Err, phrase.Of("Check that entry of hsm.backup_copies")),
			})
		}
	}

	e.summarizeKeys(ready)
	e.databaseBackups()

	// Whatever the other checks have found, the area is never in order unless a restore would work.
	if !ready.Ready() && !e.Dev && e.report.State(healthcheck.Restore) == healthcheck.OK {
		e.add(healthcheck.Finding{
			Kind: NotRestorable, Severity: healthcheck.Warning, Subject: "backup",
			Text:   phrase.Of("No complete backup is known yet"),
			Remedy: phrase.Of("Wait a minute, or write a backup now: %s", "chancery backup"),
		})
	}
}

func (e backupChecks) summarizeKeys(ready Readiness) {
	switch r := ready.From; {
	case !ready.Keys && len(e.Sets) > 0 && len(e.KeysIn(KeyManifestLocal)) > 0:
		e.summarize(healthcheck.Restore, "no current backup is known to be off this machine")
	case !ready.Keys:
		e.summarize(healthcheck.Restore, "the keys could not all be restored today")
	case r == nil:
		e.summarize(healthcheck.Restore, "no key needs a backup HSM")
	default:
		e.summarize(healthcheck.Restore, "keys that could be restored from %s: %d, as of %s", r.Name, r.Keys,
			healthcheck.Date(r.Manifest.At))
	}

	if keys := e.KeysIn(KeyWithVendor); len(keys) > 0 {
		e.summarize(healthcheck.Restore, "%s; in their vendor's backup: %s", e.report.Summary[healthcheck.Restore], someOf(keys))
	}
	if e.Dev && !ready.Database {
		e.summarize(healthcheck.Restore, "%s; development mode backs up no database", e.report.Summary[healthcheck.Restore])
	}
}

// location reports a backup that would be lost together with the machine.
func (e backupChecks) location(r Recipient) {
	switch {
	case r.SameDisk:
		e.add(healthcheck.Finding{
			Kind: BackupHSMOnSameDisk, Severity: healthcheck.Warning, Subject: r.Name,
			Text: phrase.Of("The backup HSM %s is a software token on the CA's own disk, so both would be lost together", r.Name),
			Remedy: phrase.Of("Move its token folder to another disk and restart. If you copy that folder to another site after each " +
				"new key, set copied_elsewhere: true on its entry of hsm.backups"),
		})
	case e.BackupsOn(&r) == KeyManifestLocal && len(e.Sets) == 0: // otherwise the finding about the destination has the remedy
		e.add(healthcheck.Finding{
			Kind: NoManifest, Severity: healthcheck.Warning, Subject: r.Name,
			Text: phrase.Of("The newest manifest for %s is only on the CA's own disk", r.Name),
			Remedy: phrase.Of("Set backup.to or hsm.backup_copies, or run this on another machine: %s",
				"chancery hsm backup "+r.Name+" --out DIR"),
		})
	}
}

func (e backupChecks) recipient(r Recipient) {
	warn := func(kind *healthcheck.Kind, text, remedy phrase.Phrase) {
		e.add(healthcheck.Finding{Kind: kind, Severity: healthcheck.Warning, Subject: r.Name, Text: text, Remedy: remedy})
	}
	backUp := phrase.Literal("chancery hsm backup " + r.Name + " --out DIR")
	verify := phrase.Literal("chancery hsm backup " + r.Name + " --verify --out DIR")
	if len(r.Missing) > 0 {
		warn(KeysMissing, phrase.Of("Keys are missing from the backup %s (%d): %s", r.Name, len(r.Missing), someOf(r.Missing)),
			backUp)
	}

	// A revocation may wait a day for its manifest, as it does for a daily one.
	lacksRevocations := r.Revoked.Index > r.Manifest.Index && e.Now.Sub(r.Manifest.At) > backup.Interval
	switch {
	case r.Searching:
	case r.Manifest.Index == 0:
		warn(NoManifest, phrase.Of("Nothing can be restored from %s, because it has no manifest", r.Name), backUp)
	case r.Wrapped.Index > r.Manifest.Index:
		warn(NoManifest, phrase.Of("The newest keys cannot be restored from %s, because its last manifest is from %s",
			r.Name, healthcheck.Date(r.Manifest.At)), backUp)
	case r.DataObject.Index > r.Manifest.Index:
		warn(NoManifest,
			phrase.Of("The newest PKCS #11 data objects cannot be restored from %s, because its last manifest is from %s",
				r.Name, healthcheck.Date(r.Manifest.At)), backUp)
	case !r.Daily && (lacksRevocations || e.Now.Sub(r.Manifest.At) > healthcheck.Horizon):
		warn(BackupOld, phrase.Of("A restore from %s would lose all revocations and decisions since %s",
			r.Name, healthcheck.Date(r.Manifest.At)),
			phrase.Of("Set hsm.backup_dir for daily manifests, or: %s", backUp))
	}

	if r.Failure != "" {
		warn(BackupFails, phrase.Of("The last verification of the backup %s failed: %s",
			r.Name, r.Failure),
			phrase.Of("If it has lost its keys, designate a new backup HSM and remove this one. Otherwise fix the cause, then: %s", verify))
	}

	remedy := phrase.Of("The server's log has the cause; to test the backup HSM: %s", verify)
	switch {
	case !r.Daily:
	case e.UnwrittenBackup != nil && e.Now.Sub(r.NewestFile) >= backup.Interval:
		e.add(healthcheck.Finding{
			Kind: BackupOld, Severity: healthcheck.Warning, Subject: r.Name, Err: e.UnwrittenBackup,
			Text:   phrase.Of("The daily manifest for %s cannot be written: %s", r.Name, e.UnwrittenBackup),
			Remedy: phrase.Of("Fix the cause; the server tries again within ten minutes"),
		})
	case r.NewestFile.IsZero() && e.Uptime >= 2*backup.CheckInterval:
		warn(BackupOld, phrase.Of("hsm.backup_dir has no manifest for %s", r.Name), remedy)
	case !r.NewestFile.IsZero() && e.Now.Sub(r.NewestFile) >= 2*backup.Interval:
		warn(BackupOld, phrase.Of("The last daily manifest for %s is from %s", r.Name, healthcheck.Date(r.NewestFile)), remedy)
	}
}

package health

import (
	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// ClassicRecoveryKey reports that `backup.encrypt_to` lists a recovery key that is not post-quantum. Someone who copies a backup today
// could decrypt it with a future quantum computer. See docs/operating/backup.md.
var ClassicRecoveryKey = &healthcheck.Kind{
	Name: "recovery-key-classic", Job: healthcheck.Security, Event: event.ServerProblem, NotificationSubject: "recovery key",
}

func (e backupChecks) recoveryKeys() {
	if !e.HasClassicRecoveryKey {
		return
	}

	e.add(healthcheck.Finding{
		Kind: ClassicRecoveryKey, Severity: healthcheck.Warning, Subject: "backup.encrypt_to",
		Text: phrase.Of("Backups are encrypted to a recovery key that is not post-quantum"),
		Remedy: phrase.Of("Replace it in backup.encrypt_to with a new key, and keep the old key for the old backups: %s",
			"chancery backup new-key --out FILE"),
	})
}

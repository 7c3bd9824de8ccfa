package health

import (
	"errors"

	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// What is wrong with the archive. The CA works without it.
var (
	// ArchiveStopped reports that the archive of the audit log cannot be written or read. See docs/operating/archive.md.
	ArchiveStopped = &healthcheck.Kind{Name: "archive", Job: healthcheck.Server, Event: event.ServerProblem}

	// ArchiveDamaged reports that a file of the archive is missing or has been modified. See docs/operating/archive.md.
	ArchiveDamaged = &healthcheck.Kind{Name: "archive-damaged", Job: healthcheck.Server, Event: event.ServerProblem}
)

// What may hide tampering with the database.
var (
	// ArchiveUnverified reports that entries have been moved to the archive, and this node has never been able to verify the archived
	// copy. See docs/operating/archive.md.
	ArchiveUnverified = &healthcheck.Kind{
		Name: "archive-unverified", Job: healthcheck.Server, Event: event.LedgerAlarm, NotificationSubject: "archive at {node}",
	}

	// ArchiveAhead reports that the archive contains dates in the future, so certificates that are still valid may have been moved out
	// of the database. See docs/operating/archive.md.
	ArchiveAhead = &healthcheck.Kind{
		Name: "archive-ahead", Job: healthcheck.Server, Event: event.LedgerAlarm, NotificationSubject: "dates in the archive",
	}
)

func (e backupChecks) archive() {
	if err := e.Archive.Unverified; err != nil {
		e.add(healthcheck.Finding{
			Kind: ArchiveUnverified, Severity: healthcheck.Broken, Subject: "archive",
			Text: phrase.Of(
				"Entries may have been removed from the audit log, because this node has never seen their archived copy: %s",
				err),
			Remedy: phrase.Of(
				"Give this node access to the complete archive. If no archive has these entries, someone has tampered with the database"),
		})
	}

	if horizon := e.Archive.Horizon; horizon.After(e.Now) {
		e.add(healthcheck.Finding{
			Kind: ArchiveAhead, Severity: healthcheck.Warning, Subject: "archive",
			Text: phrase.Of("Valid certificates that expire before %s may be in the archive, where they cannot be revoked",
				healthcheck.Date(horizon)),
			Remedy: phrase.Of("Unless a clock was set that far ahead, someone has tampered with the database and the archive"),
		})
	}

	if err := e.Archive.Stopped; err != nil {
		stopped := healthcheck.Finding{
			Kind: ArchiveStopped, Severity: healthcheck.Warning, Subject: "archive", Err: err,
			Text:   phrase.Of("The archive cannot be used, so the database grows and old proofs may fail: %s", err),
			Remedy: bucketRemedy(err, phrase.Of("Check the settings under archive; the server tries again every minute")),
		}
		if errors.Is(err, audit.ErrUnavailable) {
			stopped.Text = phrase.Of("The last attempt to archive failed in the database: %s", err)
			stopped.Remedy = phrase.Of("Check the database; the server tries again every minute")
		}
		e.add(stopped)
	}

	if damaged := e.Archive.Damaged; len(damaged) > 0 {
		e.add(healthcheck.Finding{
			Kind: ArchiveDamaged, Severity: healthcheck.Warning, Subject: "archive",
			Text: phrase.Of("Parts of the archive are damaged (%d), starting with %s", len(damaged), damaged[0]),
			Remedy: phrase.Of("Move any altered file away. Then stop this node, and run %s, which takes the files from the backups",
				"chancery audit repair"),
		})
	}
}

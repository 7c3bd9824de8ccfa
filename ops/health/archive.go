package health

import (
	"chancery/internal/event"
)

// What is wrong with the archive. The CA works without it.
var (
	ArchiveStopped = &Kind{Name: "archive", Job: Server, Event: event.ServerProblem}
	ArchiveDamaged = &Kind{Name: "archive-damaged", Job: Server, Event: event.ServerProblem}
)

// What may hide tampering with the database.
var (
	ArchiveUnverified = &Kind{Name: "archive-unverified", Job: Server, Event: event.LedgerAlarm, NoticeSubject: "archive at {node}"}
	ArchiveAhead      = &Kind{Name: "archive-ahead", Job: Server, Event: event.LedgerAlarm, NoticeSubject: "dates in the archive"}
)

func (j *judge) archive() {
	if err := j.Archive.Unverified; err != nil {
		j.add(Finding{
			Kind: ArchiveUnverified, Severity: Broken, Subject: "archive",
			Text: say("Entries may have been removed from the audit log, because this node has never seen their archived copy: %s", err),
			Cure: say("Give this node the whole archive. If there is none with these entries, somebody has tampered with the database"),
		})
	}
	if horizon := j.Archive.Horizon; horizon.After(j.Now) {
		j.add(Finding{
			Kind: ArchiveAhead, Severity: Warning, Subject: "archive",
			Text: say("Valid certificates that expire before %s may be in the archive, where they cannot be revoked", date(horizon)),
			Cure: say("If no clock has run ahead that far, somebody has tampered with the database and the archive"),
		})
	}
	if err := j.Archive.Stopped; err != nil {
		j.add(Finding{
			Kind: ArchiveStopped, Severity: Warning, Subject: "archive",
			Text: say("The archive cannot be used, so the database grows and old proofs may fail: %s", err.Error()),
			Cure: say("Check the settings under archive; the server tries again every minute"),
		})
	}
	if damaged := j.Archive.Damaged; len(damaged) > 0 {
		j.add(Finding{
			Kind: ArchiveDamaged, Severity: Warning, Subject: "archive",
			Text: say("Parts of the archive are damaged (%d), first %s", len(damaged), damaged[0].Error()),
			Cure: say("Put the file back from a copy or an earlier version; the server notices within a minute"),
		})
	}
}

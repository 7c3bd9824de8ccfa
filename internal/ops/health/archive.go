package health

import "chancery/internal/ops/notices"

// What is wrong with the archive. The CA works without it.
var (
	ArchiveStopped = &Kind{Name: "archive", Job: Server, Event: notices.ServerProblem}
	ArchiveDamaged = &Kind{Name: "archive-damaged", Job: Server, Event: notices.ServerProblem}
)

func (j *judge) archive() {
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

package health

import (
	"cmp"
	"errors"
	"time"

	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/ops/backup/sets"
)

// What would be lost with the database. All are warnings, because nothing has stopped yet.
var (
	// NoSets reports that the database is not backed up: neither `backup.to` nor `backup.external` is set. See
	// docs/operating/backup.md.
	NoSets = &healthcheck.Kind{Name: "database-not-backed-up", Job: healthcheck.Restore, Event: event.BackupIncomplete}

	// SetOld reports that the last backup to a destination failed or holds a damaged database, or that no backup has reached
	// that destination for two days. See docs/operating/backup.md.
	SetOld = &healthcheck.Kind{
		Name: "backup-failed", Job: healthcheck.Restore, Event: event.BackupOld, NotificationSubject: "backup from {node} to {subject}",
	}

	// SetBehind reports that changes have not reached a backup destination for a minute. See
	// docs/operating/backup.md.
	SetBehind = &healthcheck.Kind{
		Name: "backup-behind", Job: healthcheck.Restore, Event: event.BackupOld, NotificationSubject: "updates from {node} to {subject}",
	}
)

// changesFollow is how soon a backup must have a change.
const changesFollow = time.Minute

// databaseBackups evaluates the backups of the database, and adds the age of the newest to the summary.
func (e backupChecks) databaseBackups() {
	if e.WantsSets && len(e.Sets) == 0 {
		e.add(healthcheck.Finding{
			Kind: NoSets, Severity: healthcheck.Warning, Subject: "database",
			Text: phrase.Of("The database and the journals are not backed up"),
			Remedy: phrase.Of("Set backup.to and backup.encrypt_to, or backup.external if other tools make the backups: %s",
				"chancery backup --help"),
		})
	}

	var newest sets.State
	for _, st := range e.Sets {
		e.destination(st)
		if st.Damage == "" && st.Made.After(newest.Made) {
			newest = st
		}
	}

	if newest.Set != "" {
		age := max(e.Now.Sub(newest.Made), 0).Truncate(time.Minute)
		e.summarize(healthcheck.Restore, "%s; the last backup is %d h %d min old, in %s",
			e.report.Summary[healthcheck.Restore], int(age.Hours()), int(age.Minutes())%60, newest.Name)
	}
}

func (e backupChecks) destination(st sets.State) {
	warn := func(kind *healthcheck.Kind, text, remedy phrase.Phrase) {
		e.add(healthcheck.Finding{Kind: kind, Severity: healthcheck.Warning, Subject: st.Name, Text: text, Remedy: remedy,
			Err: cmp.Or(st.Err, st.UpdateErr)})
	}
	remedy := phrase.Of("Fix the cause, then: %s", "chancery backup")

	// A set that is due is begun at the start, and a large one takes its time.
	overdue := e.Now.Sub(st.Made) > 2*sets.Interval && e.Uptime > time.Hour
	putBack := cmp.Or(st.Err, st.UpdateErr)
	switch {
	case errors.Is(putBack, sets.ErrPutBack):
		warn(SetOld, phrase.Of("Revoked access may work again, because in %s %s", st.Name, putBack),
			phrase.Of("Stop the server, and then: %s", "chancery recover --help"))
	case st.Err != nil && st.Set == "":
		warn(SetOld, phrase.Of("No backup can be written to %s: %s", st.Name, st.Err), bucketRemedy(st.Err, remedy))
	case st.Err != nil:
		warn(SetOld,
			phrase.Of("The last backup in %s is from %s, and the next one fails: %s", st.Name, healthcheck.Date(st.Made), st.Err),
			bucketRemedy(st.Err, remedy))
	case st.Damage != "" && st.LastGood.IsZero():
		warn(SetOld, phrase.Of("No backup in %s is known to be sound: %s", st.Name, st.Damage), phrase.Literal("chancery audit repair"))
	case st.Damage != "":
		warn(SetOld, phrase.Of("The last sound backup in %s is from %s: %s", st.Name, healthcheck.Date(st.LastGood), st.Damage),
			phrase.Literal("chancery audit repair"))
	case overdue:
		warn(SetOld, phrase.Of("No backup has reached %s for two days", st.Name), phrase.Literal("chancery backup"))
	case st.UpdateErr != nil && e.Now.Sub(st.Behind) > changesFollow:
		warn(SetBehind, phrase.Of("The backup in %s lacks the changes since %s: %s",
			st.Name, healthcheck.Date(st.Behind), st.UpdateErr), bucketRemedy(st.UpdateErr, remedy))
	}
}

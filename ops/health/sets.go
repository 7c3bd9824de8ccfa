package health

import (
	"cmp"
	"errors"
	"slices"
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

	// SetsBeside reports that every backup destination is a directory on one of the CA's own disks, or in memory. The backups would be lost
	// together with the CA. See docs/operating/backup.md.
	SetsBeside = &healthcheck.Kind{
		Name: "backup-same-disk", Job: healthcheck.Restore, Event: event.BackupIncomplete, NotificationSubject: "backups of {node}",
	}

	// SetBehind reports that changes have not reached a backup destination for a minute, or that it lacks part of the archive. See
	// docs/operating/backup.md.
	SetBehind = &healthcheck.Kind{
		Name: "backup-behind", Job: healthcheck.Restore, Event: event.BackupOld, NotificationSubject: "updates from {node} to {subject}",
	}
)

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

	isElsewhere := func(st sets.State) bool { return !st.SameDisk }
	if len(e.Sets) > 0 && e.WantsSets && !slices.ContainsFunc(e.Sets, isElsewhere) {
		e.add(healthcheck.Finding{
			Kind: SetsBeside, Severity: healthcheck.Warning, Subject: e.Sets[0].Name,
			Text: phrase.Of("The backups in %s are on the CA's own disk, and would be lost with it", e.Sets[0].Name),
			Remedy: phrase.Of("Add a bucket or a mount of another site to backup.to. If other tools copy the directory, set %s for it",
				"copied_elsewhere: true"),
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
			Err: cmp.Or(st.Err, st.UpdateErr, st.ArchiveErr)})
	}
	remedy := phrase.Of("Fix the cause, then: %s", "chancery backup")

	// A set that is due is begun at the start, and a large one takes its time.
	overdue := e.Now.Sub(st.Made) > 2*sets.Interval && e.Uptime > time.Hour
	switch why := st.Restorable(e.Now); {
	case errors.Is(why, sets.ErrPutBack):
		warn(SetOld, phrase.Of("Revoked access may work again, because in %s %s", st.Name, why),
			phrase.Of("Stop the server, and then: %s", "chancery recover --help"))
	case errors.Is(why, sets.ErrNoSet):
		warn(SetOld, phrase.Of("No backup has been written to %s yet", st.Name), phrase.Literal("chancery backup"))
	case errors.Is(why, sets.ErrUnsound) && st.LastGood.IsZero():
		warn(SetOld, phrase.Of("No backup in %s is known to be sound: %s", st.Name, st.Damage), phrase.Literal("chancery audit repair"))
	case errors.Is(why, sets.ErrUnsound):
		warn(SetOld, phrase.Of("The last sound backup in %s is from %s: %s", st.Name, healthcheck.Date(st.LastGood), st.Damage),
			phrase.Literal("chancery audit repair"))
	case errors.Is(why, sets.ErrBehind):
		cause := cmp.Or(st.UpdateErr, errSlow)
		warn(SetBehind, phrase.Of("The backup in %s lacks the changes since %s: %s", st.Name, moment(st.Complete), cause),
			bucketRemedy(cause, remedy))
	case errors.Is(why, sets.ErrNoArchive):
		warn(SetBehind, phrase.Of("The backup in %s may lack part of the archive: %s", st.Name, st.ArchiveErr),
			bucketRemedy(st.ArchiveErr, phrase.Of("Fix the cause, if any; the server tries again within a minute")))
	case why == nil, errors.Is(why, sets.ErrSameDisk):
		if overdue {
			warn(SetOld, phrase.Of("No backup has reached %s for two days", st.Name), phrase.Literal("chancery backup"))
		}
	case st.Set == "":
		warn(SetOld, phrase.Of("No backup can be written to %s: %s", st.Name, why), bucketRemedy(why, remedy))
	case e.Now.Sub(st.Complete) > sets.MaxLoss:
		warn(SetOld, phrase.Of("The backup in %s lacks the changes since %s: %s", st.Name, moment(st.Complete), why),
			bucketRemedy(why, remedy))
	default:
		warn(SetOld, phrase.Of("The last backup in %s is from %s, and the next one fails: %s", st.Name, healthcheck.Date(st.Made), why),
			bucketRemedy(why, remedy))
	}
}

var errSlow = errors.New("the destination is slow to answer")

// moment is for times at which minutes matter.
func moment(t time.Time) string { return t.UTC().Format(time.RFC3339) }

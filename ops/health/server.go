package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/drift"
	"chancery/hsmstore/protocol"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// serverChecks evaluate the node itself: its parts, clock, disks, HSMs, signer and database.
type serverChecks struct{ *evaluation }

// What can be wrong with a node itself.
var (
	// LedgerClosed reports that the audit log is inconsistent, and all signing has stopped. The server checks new entries at the
	// interval `ledger.sweep`, and once a day it checks all entries with their database rows. It has found an entry, tree hash,
	// checkpoint or row that breaks one of the promises P1, P3, P4, P7, P8 or P9. If only rows are damaged, CRLs are still signed, and
	// `chancery audit repair` is the remedy.
	//
	// `/readyz` names the entry, and the log has a line that begins with `ALARM:`. Run `chancery audit verify` before you restart the
	// server. After a restart, the server signs again until its check reaches that entry.
	//
	// See docs/security/verifying.md.
	LedgerClosed = &healthcheck.Kind{Name: "ledger-closed", Job: healthcheck.Server, Event: event.LedgerAlarm}

	// LedgerAlarm reports that the server's check of the audit log has found a problem that does not stop signing. The finding names
	// one of the following causes.
	//
	// A journal or the checkpoint file was removed, replaced or truncated. The alarm lasts until a restart. Never let logrotate or a
	// similar tool change these files; archiving keeps them short.
	//
	// An operation has had no recorded outcome for several minutes (15 minutes if another node began it), a checkpoint or a periodic
	// signature count is missing, or the audit log cannot be read. The alarm ends with the problem. If repeated errors made the check
	// start again at the first entry, the alarm ends when all entries have been read, which can take a day.
	//
	// The daily check of all entries has not finished in three days. Add cores, raise `ledger.sweep`, or archive old entries.
	//
	// An HSM has made more signatures than the audit log records (`surplus`). The alarm lasts until a restart. Investigate it, because
	// somebody else may have used the key.
	//
	// See docs/security/verifying.md.
	LedgerAlarm = &healthcheck.Kind{Name: "ledger-alarm", Job: healthcheck.Server, Event: event.LedgerAlarm}

	// CRLWrong reports that a CRL lacks a revocation, differs from the one in the audit log, or has expired. The server issues a new
	// CRL immediately. Until it has done so, that CA signs no certificates, and `/readyz` returns 503. See
	// docs/certificates/revocation.md.
	CRLWrong = &healthcheck.Kind{Name: "crl-wrong", Job: healthcheck.Revocation, Event: event.LedgerAlarm}

	// CRLAhead reports that a CRL is dated later than the server's clock. See docs/certificates/revocation.md.
	CRLAhead = &healthcheck.Kind{
		Name: "crl-ahead", Job: healthcheck.Revocation, Event: event.CRLOld, NotificationSubject: "clock of {node}",
	}

	// ClockRanAhead reports that the server had to replace a CRL that was dated in the future, within the last hour. See
	// docs/certificates/revocation.md.
	ClockRanAhead = &healthcheck.Kind{
		Name: "clock-ran-ahead", Job: healthcheck.Server, Event: event.CRLOld, NotificationSubject: "clock of {node}",
	}

	// ClockJumped reports that the server's clock has jumped within the last hour.
	ClockJumped = &healthcheck.Kind{
		Name: "clock-jumped", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "clock jump at {node}",
	}

	// ClockDiffers reports that the server's clock differs from the clock of PostgreSQL.
	ClockDiffers = &healthcheck.Kind{
		Name: "clock-differs", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "time at {node}",
	}

	// Unsynchronized reports that no time service, such as chrony or systemd-timesyncd, sets the server's clock. Development mode skips
	// this check.
	Unsynchronized = &healthcheck.Kind{
		Name: "clock-unsynchronized", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "clock of {node}",
	}

	// Database reports that the database is unavailable, so nothing can be recorded or signed. See docs/operating/high-availability.md.
	Database = &healthcheck.Kind{
		Name: "database", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "database at {node}",
	}

	// DatabaseDamaged reports that pages of the SQLite file are damaged, usually by a failing disk. Only CRLs are signed, and no new
	// snapshot is backed up. `chancery audit repair` rebuilds damaged indexes, and damaged rows need `chancery recover`. See
	// docs/operating/recovery.md.
	DatabaseDamaged = &healthcheck.Kind{
		Name: "database-damaged", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "database file at {node}",
	}

	// DiskFull reports that a disk is full, so nothing can be recorded or signed. See docs/operating/troubleshooting.md.
	DiskFull = &healthcheck.Kind{
		Name: "disk-full", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "writing {subject} at {node}",
	}

	// DiskLow reports that less than 1 GiB or 5% of a disk is free. See docs/operating/archive.md.
	DiskLow = &healthcheck.Kind{
		Name: "disk-low", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "room for {subject} at {node}",
	}

	// NoHSM reports that no HSM can sign on this node, because the signer is not available or the HSMs are unreachable. See
	// docs/operating/troubleshooting.md#hsms-and-keys.
	NoHSM = &healthcheck.Kind{Name: "no-hsm", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "HSMs at {node}"}

	// HSMDown reports that an HSM is down, fenced or still starting. See docs/operating/hsms.md.
	HSMDown = &healthcheck.Kind{
		Name: "hsm-down", Job: healthcheck.Server, Event: event.HSMMember, NotificationSubject: "{subject} at {node}",
	}

	// HSMBusy reports that this node has refused to sign a certificate or file within the last ten seconds, because the HSMs are
	// overloaded. See docs/reference/performance.md.
	HSMBusy = &healthcheck.Kind{Name: "hsm-busy", Job: healthcheck.Server}

	// HSMIdle reports that an HSM has been drained, and gets no work. See docs/operating/hsms.md.
	HSMIdle = &healthcheck.Kind{Name: "hsm-idle", Job: healthcheck.Server}
)

// readiness finds what should make a load balancer pass this node by, the first cause first. It needs no stored facts, and of
// the live ones only alarms, CRLAhead, MissingStandby and HSMsReady.
func (e serverChecks) readiness() {
	explained := false // why nothing can be written
	for _, a := range e.Alarms {
		f := alarmFinding(a)
		switch {
		case a.Closed && errors.Is(a.Err, audit.ErrCorrupt):
			explained = true
			f = damagedFileFinding(a.Err)
		case a.Closed:
			explained = true
			f.Kind, f.Part = LedgerClosed, "ledger"
			f.Explains = append([]error{audit.ErrTampered}, withoutAuditLog...)
			f.Text = phrase.Of("The audit log is closed, and nothing is signed: %s", a.Describe())
			f.Public = "the audit log is closed, nothing is signed: " + a.String()
			if a.OnlyRows {
				f.Text = phrase.Of("Rows of the database are damaged, and only CRLs are signed: %s", a.Describe())
				f.Remedy = phrase.Of("Stop this node, and run %s", "chancery audit repair")
			}

			needsBackup := a.Table == "certificate" || a.Table == "serial"
			if a.OnlyRows && needsBackup {
				e.describeLostCertificate(&f, a)
			}
		case a.Promise == "P4":
			f.Kind, f.Part = CRLWrong, "ca"
			f.Text = phrase.Of("An issuer signs no certificates until its CRL is reissued: %s", a.Describe())
			f.Public = "an issuer cannot sign certificates: " + a.String()
		default:
			continue
		}

		f.Severity = healthcheck.Broken
		e.add(f)
	}

	if e.CRLAhead != nil {
		e.add(healthcheck.Finding{
			Kind: CRLAhead, Severity: healthcheck.Broken, Subject: "clock", Part: "ca",
			Text:   phrase.Of("Clients reject all certificates of an issuer: %s", e.CRLAhead),
			Remedy: phrase.Literal("chancery doctor"),
			Public: "clients will reject all certificates of an issuer: its CRL is dated ahead of the clock and could not be replaced; " +
				"the log has the cause",
		})
	}

	for _, d := range e.Disks {
		if d.Err != nil {
			explained = true
			f := e.fullDisk(d)
			f.Part = "ledger"
			f.Err = fmt.Errorf("%w: nothing can be recorded in %s: %w", audit.ErrUnavailable, d.Dir, d.Err)
			f.Explains = append(f.Explains, withoutAuditLog...)
			e.add(f)
		}
	}

	if err := cmp.Or(e.Unwritten, e.Unread); err != nil && !explained {
		if e.MissingStandby != nil {
			err = fmt.Errorf("%w: %w", audit.ErrUnavailable, e.MissingStandby)
		}
		e.add(databaseFinding(err, e.Unwritten != nil))
	}

	if !e.HSMsReady && !slices.ContainsFunc(e.Disks, func(d Disk) bool { return d.Err != nil }) { // workers stop on a full disk
		e.noHSM()
	}
}

// The errors that other checks see while nothing can be recorded, and while no HSM can sign.
var (
	withoutAuditLog = []error{audit.ErrUnavailable, integrity.ErrOverdue}
	withoutHSMs     = []error{hsmstore.ErrUnavailable, protocol.ErrSigner, integrity.ErrOverdue}
)

func (e serverChecks) fullDisk(d Disk) healthcheck.Finding {
	f := healthcheck.Finding{
		Kind: DiskFull, Severity: healthcheck.Broken, Subject: d.Use, Explains: []error{audit.ErrDiskFull},
		Text:   phrase.Of("Nothing is signed, because %s cannot be written: %s", d.Dir, d.Err),
		Remedy: phrase.Of("Free up space on that disk, or repair it; never delete or shorten a journal"),
	}
	if !e.HSMsReady {
		f.Explains = append(f.Explains, withoutHSMs...)
	}
	return f
}

// noHSM reports that no HSM can sign, with the cause as far as the server can see it.
func (e serverChecks) noHSM() {
	f := healthcheck.Finding{
		Kind: NoHSM, Severity: healthcheck.Broken, Subject: "HSMs", Part: "hsm", Explains: withoutHSMs,
		Text:   phrase.Of("No HSM can sign for an issuer or for the audit log"),
		Remedy: phrase.Of("%s shows the cause. If every HSM is permanently lost: %s", "chancery doctor", "chancery recover --help"),
		Err:    fmt.Errorf("hsm: %w", hsmstore.ErrUnavailable),
	}

	// The server may not write to the signer's folder, so only the free space and the workers show that it is full.
	signerDisk := slices.IndexFunc(e.Disks, func(d Disk) bool {
		return d.Use == "signer" && (d.Size > 0 && d.Free == 0 || e.someHSMFailsWith(audit.ErrDiskFull))
	})

	switch {
	case signerDisk >= 0:
		d := e.Disks[signerDisk]
		d.Err = audit.ErrDiskFull
		cause := e.fullDisk(d)
		cause.Part = f.Part
		cause.Err = fmt.Errorf("%w: %w", f.Err, d.Err)
		e.add(cause)
		f.Explains = nil
	case e.someHSMFailsWith(protocol.ErrSigner) && e.Signer.LacksFiles:
		f.Text = phrase.Of("The signer has lost its files, so no HSM can sign")
		f.Remedy = phrase.Of("Mount its disk. If that is lost: %s", "sudo chancery hsm trust --ledger ID")
	case e.someHSMFailsWith(protocol.ErrSigner):
		f.Text = phrase.Of("The signer is not available, so no HSM can sign")
		f.Remedy = phrase.Of("Read its log, then: %s", "sudo systemctl restart chancery-hsm")
	case slices.ContainsFunc(e.HSMs, func(m hsmstore.HSMStatus) bool { return m.Paused }):
		f.Text = phrase.Of("Nothing is signed while the smart card generates a key")
		f.Remedy = phrase.Of("Leave the card plugged in, and wait; an RSA key can take many minutes")
	}

	e.add(f)
}

func (e serverChecks) someHSMFailsWith(target error) bool {
	return slices.ContainsFunc(e.HSMs, func(m hsmstore.HSMStatus) bool { return m.State != hsmstore.Up && errors.Is(m.Err, target) })
}

func databaseFinding(err error, unwritten bool) healthcheck.Finding {
	f := healthcheck.Finding{
		Kind: Database, Severity: healthcheck.Broken, Subject: "database", Explains: withoutAuditLog,
		Text:   phrase.Of("Health could not be read from the database, so this report may be out of date: %s", err),
		Remedy: phrase.Of("Check the database and its network connection, then: %s", "chancery doctor"),
		Public: "the database cannot be read",
	}
	if unwritten {
		f.Text = phrase.Of("Nothing is signed, revoked or decrypted, because nothing can be recorded: %s", err)
		f.Part, f.Err, f.Public = "ledger", fmt.Errorf("audit log: %w", err), ""
	}

	switch {
	case errors.Is(err, audit.ErrSchema):
		f.Remedy = phrase.Of("Upgrade this node")
	case errors.Is(err, audit.ErrNoStandby):
		f.Remedy = phrase.Of("Start or repair the standby, or remove it from synchronous_standby_names and reload PostgreSQL")
	case errors.Is(err, audit.ErrDiskFull):
		f.Remedy = phrase.Of("Free up space on that disk, or enlarge it; never delete or shorten a journal")
	}

	return f
}

func damagedFileFinding(damage error) healthcheck.Finding {
	return healthcheck.Finding{
		Kind: DatabaseDamaged, Subject: "database", Part: "ledger", Explains: append([]error{audit.ErrCorrupt}, withoutAuditLog...),
		Text:   phrase.Of("Only CRLs are signed: %s", damage),
		Remedy: phrase.Of("Check the disk. Then stop this node, and run %s", RepairOfPages(damage)),
		Public: "the database file is damaged, and only CRLs are signed",
	}
}

// RepairOfPages returns the command that repairs an [audit.ErrCorrupt].
func RepairOfPages(damage error) string {
	if errors.Is(damage, audit.ErrCorruptRows) {
		return "chancery recover --ledger ID --key FILE"
	}
	return "chancery audit repair"
}

func alarmFinding(a integrity.Alarm) healthcheck.Finding {
	f := healthcheck.Finding{
		Kind: LedgerAlarm, Severity: healthcheck.Warning, Subject: a.Promise, Err: a.Err,
		Text:   phrase.Of("The audit log has an alarm: %s", a.Describe()),
		Remedy: phrase.Literal("chancery audit verify"),
		Public: a.String(),
	}
	if a.Index != audit.NoIndex {
		f.Subject = fmt.Sprintf("%s entry %d", a.Promise, a.Index)
	}
	return f
}

// alarms are the sweeper's findings that do not stop signing.
func (e serverChecks) alarms() {
	for _, a := range e.Alarms {
		if !a.Closed && a.Promise != "P4" {
			e.add(alarmFinding(a))
		}
	}
}

func (e serverChecks) clock() {
	for _, what := range e.CRLsReplaced[:min(1, len(e.CRLsReplaced))] { // one cause, however many CRLs
		e.add(healthcheck.Finding{
			Kind: ClockRanAhead, Severity: healthcheck.Warning, Subject: "clock",
			Text:   phrase.Of("Clients may reject new certificates: %s", what),
			Remedy: phrase.Of("Find out what changed the clock, and renew certificates whose notBefore is in the future"),
			Public: what,
		})
	}

	for _, doubt := range []healthcheck.Finding{
		{Kind: ClockJumped, Severity: healthcheck.Warning, Public: e.ClockJump}, // the jump may have been a correction
		{Kind: ClockDiffers, Severity: healthcheck.Broken, Public: e.ClockMismatch},
	} {
		if doubt.Public != "" {
			doubt.Subject = "clock"
			doubt.Text = phrase.Of("Clients may reject new certificates: %s", doubt.Public)
			doubt.Remedy = phrase.Of("Check the clock")
			e.add(doubt)
		}
	}

	if e.Unsynchronized != nil {
		e.add(healthcheck.Finding{
			Kind: Unsynchronized, Severity: healthcheck.Warning, Subject: "clock",
			Text:   phrase.Of("The clock is not synchronized by a time service, so dates may be wrong, and no timestamps are issued"),
			Remedy: phrase.Literal("timedatectl set-ntp true"),
		})
	}
}

// minFree is the free space below which a disk of any size is low. A twentieth of a larger disk is, too.
const minFree = 1 << 30

func (e serverChecks) disks() {
	for _, d := range e.Disks {
		if d.Err == nil && d.Size > 0 && d.Free < max(min(minFree, d.Size/2), d.Size/20) {
			f := healthcheck.Finding{
				Kind: DiskLow, Severity: healthcheck.Warning, Subject: d.Use,
				Text:   phrase.Of("The disk of %s is nearly full: %d MiB are left", d.Dir, d.Free>>20),
				Remedy: phrase.Of("Free up space on that disk, or enlarge it; never delete or shorten a journal"),
			}
			if d.Free == 0 || e.hasFinding(DiskFull, d.Use) { // a folder on the disk that is reported as full
				f.Err = audit.ErrDiskFull
			}
			e.add(f)
		}
	}
}

func (e serverChecks) hsms() {
	if e.HSMsBusy {
		e.add(healthcheck.Finding{
			Kind: HSMBusy, Severity: healthcheck.Warning, Subject: "HSMs",
			Text:   phrase.Of("The HSMs are at their limit, so some clients are told to try later"),
			Remedy: phrase.Of("Slow down the client that sends the most requests, or add an HSM"),
		})
	}

	// HSMs that are all down have a common cause. An HSM that is fenced or drained needs its own command in any case.
	var outage error
	if !slices.ContainsFunc(e.HSMs, func(m hsmstore.HSMStatus) bool { return m.State == hsmstore.Up }) {
		outage = hsmstore.ErrUnavailable
	}

	up := 0
	for _, m := range e.HSMs {
		f := healthcheck.Finding{
			Kind: HSMDown, Severity: healthcheck.Warning, Subject: m.Name, Remedy: phrase.Literal("chancery doctor --hsm " + m.Name),
		}
		switch m.State {
		case hsmstore.Up:
			up++
			continue
		case hsmstore.Joining, hsmstore.Inactive:
			continue
		case hsmstore.Out:
			f.Kind = HSMIdle
			f.Text = phrase.Of("HSM %s is drained and gets no requests", m.Name)
			f.Remedy = phrase.Literal("chancery hsm admit " + m.Name + " --reason TEXT")
		case hsmstore.Starting:
			f.Text = phrase.Of("HSM %s is starting", m.Name)
			f.Err = cmp.Or(outage, m.Err)
		case hsmstore.Fenced:
			f.Text = phrase.Of("HSM %s is fenced and needs an operator", m.Name)
			f.Remedy = phrase.Literal("chancery doctor --hsm " + m.Name + "; chancery hsm admit " + m.Name + " --reason TEXT")
		default:
			f.Text = phrase.Of("HSM %s is down", m.Name)
			f.Err = cmp.Or(outage, m.Err)
		}

		if m.Err != nil {
			f.Text = phrase.Of("%s: %s", f.Text, m.Err)
		}
		e.add(f)
	}

	e.summarize(healthcheck.Server, "%d of %d HSMs are up", up, len(e.HSMs))
}

// moduleWarnings has one finding for each HSM whose module reports problems.
func (e serverChecks) moduleWarnings() {
	for _, m := range e.HSMs {
		var details []string
		for _, d := range e.Drift {
			if d.Kind == drift.Warning && d.HSM == m.Name {
				details = append(details, d.Detail)
			}
		}

		if len(details) > 0 {
			e.add(healthcheck.Finding{
				Kind: HSMWarning, Severity: healthcheck.Warning, Subject: m.Name, Remedy: phrase.Literal("chancery hsm check"),
				Text: phrase.Of("HSM %s reports a problem: %s", m.Name, someOf(details)),
			})
		}
	}
}

// What a running server can live with, but not the next start.
var (
	// SettingsInvalid reports that the configuration file no longer loads, so the next start would fail. See
	// docs/reference/settings.md.
	SettingsInvalid = &healthcheck.Kind{
		Name: "settings", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "settings of {node}",
	}

	// HSMPIN reports that an HSM no longer accepts the configured user PIN, so the next start would fail. The server tests the PIN
	// every hour, and `chancery hsm check` tests it too. See docs/operating/hsms.md.
	HSMPIN = &healthcheck.Kind{
		Name: "hsm-pin", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "PIN of {subject} on {node}",
	}

	// HSMWarning reports a problem that an HSM's module has found, such as an AWS Region that is unreachable, or a KMS key that is
	// scheduled for deletion. See docs/hsms/aws-kms.md.
	HSMWarning = &healthcheck.Kind{
		Name: "hsm-warning", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "warning of {subject} on {node}",
	}
)

// settings warns of a mistake that would otherwise show only when the server next starts, perhaps unattended.
func (e serverChecks) settings() {
	if e.Settings == nil {
		return
	}

	e.add(healthcheck.Finding{
		Kind: SettingsInvalid, Severity: healthcheck.Warning, Subject: e.Node,
		Text: phrase.Of("This server would not start again, because its configuration file no longer loads: %s",
			e.Settings),
		Remedy: phrase.Literal("chancery config check"),
	})
}

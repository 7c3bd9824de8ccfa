package health

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/audit/verify"
	"chancery/hsmstore"
	"chancery/internal/event"
)

// What can be wrong with a node itself.
var (
	LedgerClosed   = &Kind{Name: "ledger-closed", Job: Server, Event: event.LedgerAlarm}
	LedgerAlarm    = &Kind{Name: "ledger-alarm", Job: Server, Event: event.LedgerAlarm}
	CRLWrong       = &Kind{Name: "crl-wrong", Job: Revocation, Event: event.LedgerAlarm}
	CRLAhead       = &Kind{Name: "crl-ahead", Job: Revocation, Event: event.CRLOld, NoticeSubject: "clock of {node}"}
	ClockRanAhead  = &Kind{Name: "clock-ran-ahead", Job: Server, Event: event.CRLOld, NoticeSubject: "clock of {node}"}
	ClockJumped    = &Kind{Name: "clock-jumped", Job: Server, Event: event.ServerProblem, NoticeSubject: "clock jump at {node}"}
	ClockDiffers   = &Kind{Name: "clock-differs", Job: Server, Event: event.ServerProblem, NoticeSubject: "time at {node}"}
	Unsynchronized = &Kind{Name: "clock-unsynchronized", Job: Server, Event: event.ServerProblem, NoticeSubject: "clock of {node}"}
	Database       = &Kind{Name: "database", Job: Server, Event: event.ServerProblem, NoticeSubject: "database at {node}"}
	DiskFull       = &Kind{Name: "disk-full", Job: Server, Event: event.ServerProblem, NoticeSubject: "writing {subject} at {node}"}
	DiskLow        = &Kind{Name: "disk-low", Job: Server, Event: event.ServerProblem, NoticeSubject: "room for {subject} at {node}"}
	NoHSM          = &Kind{Name: "no-hsm", Job: Server, Event: event.ServerProblem, NoticeSubject: "HSMs at {node}"}
	HSMDown        = &Kind{Name: "hsm-down", Job: Server, Event: event.HSMMember, NoticeSubject: "{subject} at {node}"}
	HSMIdle        = &Kind{Name: "hsm-idle", Job: Server}
)

// readiness finds what should make a load balancer pass this node by, the first cause first. It needs no stored facts, and of
// the live ones only alarms, CRLAhead and HSMsReady.
func (j *judge) readiness() {
	explained := false // why nothing can be written
	for _, a := range j.Alarms {
		f := alarmFinding(a)
		switch {
		case a.Closed:
			explained = true
			f.Kind, f.Part = LedgerClosed, "ledger"
			f.Text = say("The ledger is closed, and nothing is signed: %s", a)
			f.Public = "the ledger is closed, nothing is signed: " + a.String()
		case a.Promise == "P4":
			f.Kind, f.Part = CRLWrong, "ca"
			f.Text = say("An issuer signs no certificates until its CRL is reissued: %s", a)
			f.Public = "an issuer cannot sign certificates: " + a.String()
		default:
			continue
		}
		f.Severity = Broken
		j.add(f)
	}
	if j.CRLAhead != nil {
		j.add(Finding{
			Kind: CRLAhead, Severity: Broken, Subject: "clock", Part: "ca",
			Text: say("Clients reject all certificates of an issuer: %s", j.CRLAhead),
			Cure: "chancery doctor",
			Public: "clients will reject all certificates of an issuer: its CRL is dated ahead of the clock and could not be replaced; " +
				"the log has the cause",
		})
	}
	for _, d := range j.Disks {
		if d.Err != nil {
			explained = true
			j.add(Finding{
				Kind: DiskFull, Severity: Broken, Subject: d.Use, Part: "ledger",
				Text: say("Nothing is signed, because %s cannot be written: %s", d.Dir, d.Err),
				Cure: say("Make room on that disk, or repair it; never delete or shorten a journal"),
				Err:  fmt.Errorf("%w: nothing can be recorded in %s: %w", audit.ErrUnavailable, d.Dir, d.Err),
			})
		}
	}
	if err := cmp.Or(j.Unwritten, j.Unread); err != nil && !explained {
		j.add(databaseFinding(err, j.Unwritten != nil))
	}
	if !j.HSMsReady && !slices.ContainsFunc(j.Disks, func(d Disk) bool { return d.Err != nil }) { // workers stop on a full disk
		j.add(Finding{
			Kind: NoHSM, Severity: Broken, Subject: "HSMs", Part: "hsm",
			Text: say("No HSM can sign for an issuer or for the ledger"),
			Cure: say("%s names the cause. If every HSM is lost for good: %s", "chancery doctor", "chancery hsm replace --help"),
			Err:  fmt.Errorf("hsm: %w", hsmstore.ErrUnavailable),
		})
	}
}

func databaseFinding(err error, unwritten bool) Finding {
	f := Finding{
		Kind: Database, Severity: Broken, Subject: "database",
		Text:   say("Health could not be read from the database, so this report may be out of date: %s", err),
		Cure:   say("Check the database and the network to it, then: %s", "chancery doctor"),
		Public: "the database cannot be read",
	}
	if unwritten {
		f.Text = say("Nothing is signed, revoked or decrypted, because nothing can be recorded: %s", err)
		f.Part, f.Err, f.Public = "ledger", fmt.Errorf("ledger: %w", err), ""
	}
	switch {
	case errors.Is(err, audit.ErrSchema):
		f.Cure = say("Upgrade this node")
	case errors.Is(err, audit.ErrDiskFull):
		f.Cure = say("Make room on that disk, or enlarge it; never delete or shorten a journal")
	}
	return f
}

func alarmFinding(a verify.Alarm) Finding {
	f := Finding{
		Kind: LedgerAlarm, Severity: Warning, Subject: a.Promise,
		Text:   say("The ledger has an alarm: %s", a),
		Cure:   "chancery audit verify",
		Public: a.String(),
	}
	if a.Index != audit.NoIndex {
		f.Subject = fmt.Sprintf("%s entry %d", a.Promise, a.Index)
	}
	return f
}

// alarms are the sweeper's findings that do not stop signing.
func (j *judge) alarms() {
	for _, a := range j.Alarms {
		if !a.Closed && a.Promise != "P4" {
			j.add(alarmFinding(a))
		}
	}
}

func (j *judge) clock() {
	for _, what := range j.CRLsReplaced[:min(1, len(j.CRLsReplaced))] { // one cause, however many CRLs
		j.add(Finding{
			Kind: ClockRanAhead, Severity: Warning, Subject: "clock",
			Text:   say("Clients may reject new certificates: %s", what),
			Cure:   say("Find out what set the clock, and renew certificates whose notBefore is in the future"),
			Public: what,
		})
	}
	for _, doubt := range []Finding{
		{Kind: ClockJumped, Severity: Warning, Public: j.ClockJump}, // it may have been a correction
		{Kind: ClockDiffers, Severity: Broken, Public: j.ClockMismatch},
	} {
		if doubt.Public != "" {
			doubt.Subject = "clock"
			doubt.Text = say("Clients may reject new certificates: %s", doubt.Public)
			doubt.Cure = say("Check the clock")
			j.add(doubt)
		}
	}
	if j.Unsynchronized != nil {
		j.add(Finding{
			Kind: Unsynchronized, Severity: Warning, Subject: "clock",
			Text: say("No time service sets the clock, so certificates and CRLs may get wrong dates"),
			Cure: "timedatectl set-ntp true",
		})
	}
}

// minFree is the room below which a disk of any size is low. A twentieth of a larger one is, too.
const minFree = 1 << 30

func (j *judge) disks() {
	for _, d := range j.Disks {
		if d.Err == nil && d.Size > 0 && d.Free < max(min(minFree, d.Size/2), d.Size/20) {
			j.add(Finding{
				Kind: DiskLow, Severity: Warning, Subject: d.Use,
				Text: say("The disk of %s is nearly full: %d MiB are left", d.Dir, d.Free>>20),
				Cure: say("Make room on that disk, or enlarge it; never delete or shorten a journal"),
			})
		}
	}
}

func (j *judge) members() {
	up := 0
	for _, m := range j.Members {
		f := Finding{Kind: HSMDown, Severity: Warning, Subject: m.Name, Cure: "chancery doctor --hsm " + m.Name}
		switch m.State {
		case hsmstore.Up:
			up++
			continue
		case hsmstore.Joining, hsmstore.Inactive:
			continue
		case hsmstore.Out:
			f.Kind = HSMIdle
			f.Text = say("HSM member %s is drained and gets no requests", m.Name)
			f.Cure = "chancery hsm admit " + m.Name + " --reason TEXT"
		case hsmstore.Starting:
			f.Text = say("HSM member %s is starting", m.Name)
		case hsmstore.Fenced:
			f.Text = say("HSM member %s is fenced and needs an operator", m.Name)
			f.Cure += "; chancery hsm admit " + m.Name + " --reason TEXT"
		default:
			f.Text = say("HSM member %s is down", m.Name)
		}
		if m.Err != nil {
			f.Text += ": " + m.Err.Error()
		}
		j.add(f)
	}
	j.summarize(Server, "%d of %d HSMs are up", up, len(j.Members))
}

package health

import (
	"errors"
	"io/fs"
	"os"

	"chancery/feature/healthcheck"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/sopins"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// What can be wrong with the signer, apart from the HSMs that are down without it.
var (
	// SignerRefused reports that the signer has refused a request that a correctly working server never makes. The state is broken
	// until you run `sudo chancery-hsm acknowledge`. An intruder in the server can hide this finding, so also monitor `chancery-hsm
	// status`. See docs/operating/signer.md.
	SignerRefused = &healthcheck.Kind{
		Name: "signer-refused", Job: healthcheck.Server, Event: event.LedgerAlarm, NotificationSubject: "signer of {node}",
	}

	// SignerStopped reports that the signer signs only CRLs and checkpoints, because the audit log lacks one of its key uses, or because
	// the server has not shown it the audit log. See docs/operating/signer.md.
	SignerStopped = &healthcheck.Kind{
		Name: "signer-stopped", Job: healthcheck.Server, Event: event.LedgerAlarm, NotificationSubject: "signer of {node}",
	}

	// SignerNotSeparate reports that the signer runs under the server's user. An attacker who controls the server then has the PINs, and
	// can sign anything without a vote. See docs/operating/upgrade.md#separate-the-signer.
	SignerNotSeparate = &healthcheck.Kind{
		Name: "signer-not-separate", Job: healthcheck.Security, Event: event.ServerProblem, NotificationSubject: "signer of {node}",
	}

	// SOPINLeft reports that the signer can read an SO PIN that `chancery hsm supply-so-pins` has not supplied. Together with the user
	// PIN, it can extract every key. Chancery does not delete the file, because it may be the only copy. See
	// docs/operating/hsms.md#so-pins.
	SOPINLeft = &healthcheck.Kind{
		Name: "so-pin-left", Job: healthcheck.Security, Event: event.ServerProblem, NotificationSubject: "HSM {subject} at {node}",
	}

	// SignerUnread reports that the server cannot read the signer's record of refused requests, or its signing limits. See
	// docs/operating/signer.md.
	SignerUnread = &healthcheck.Kind{
		Name: "signer-unread", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "signer of {node}",
	}
)

// Signer is the server's view of this node's signer.
type Signer struct {
	IsChild     bool            // of a production server
	StraySOPINs []sopins.Stray  // in production
	Refused     refusals.Record // what no operator has acknowledged yet
	Stopped     bool            // it signs only CRLs and checkpoints
	LacksFiles  bool            // nothing in its folder says which CA it serves
	Unread      error           // why the signer's state is not known
}

// readSigner reads the signer's own records.
func readSigner(folder protocol.SignerFolder, dev bool) (s Signer) {
	s.Refused, s.Unread = refusals.Read(folder)
	s.Stopped = s.Unread == nil && follower.Stopped(folder, keyuse.KindCertificate) != nil

	_, err := os.Stat(folder.Authority())
	s.LacksFiles = errors.Is(err, fs.ErrNotExist)
	if dev {
		return s
	}

	s.IsChild = folder.IsChild()
	if s.Unread == nil {
		s.StraySOPINs, s.Unread = sopins.ReadStray(folder)
	}
	return s
}

// signer raises the alarm for a refusal, which an honest server never causes. The node stays ready: the refused caller may not be this
// process, and taking the node out of service would give them a way to stop the CA.
func (e serverChecks) signer() {
	if e.Signer.Unread != nil {
		e.add(healthcheck.Finding{
			Kind: SignerUnread, Severity: healthcheck.Warning, Subject: "signer",
			Text:   phrase.Of("The server cannot see whether the signer has refused a request: %s", e.Signer.Unread),
			Remedy: phrase.Literal("sudo chancery-hsm status"),
		})
	}

	if e.Signer.Stopped {
		e.add(healthcheck.Finding{
			Kind: SignerStopped, Severity: healthcheck.Broken, Subject: "signer",
			Text: phrase.Of("The signer has not found all of its key uses in the audit log, so this node may be compromised. " +
				"It signs only CRLs and checkpoints"),
			Remedy: phrase.Of("List the key uses with %s, and follow %s", "sudo chancery-hsm status",
				"docs/operating/signer.md#respond-to-an-alarm"),
		})
		return
	}

	refused := e.Signer.Refused
	if refused.Count == 0 {
		return
	}

	e.add(healthcheck.Finding{
		Kind: SignerRefused, Severity: healthcheck.Broken, Subject: "signer",
		Text: phrase.Of("The signer has refused requests that a healthy server never makes, so this node may be compromised: %d",
			refused.Count),
		Remedy: phrase.Of("Find the cause with %s, then: %s", "sudo chancery-hsm status", "sudo chancery-hsm acknowledge"),
	})
}

// signerSecurity reports what would give an intruder the PINs.
func (e serverChecks) signerSecurity() {
	if e.Signer.IsChild {
		e.add(healthcheck.Finding{
			Kind: SignerNotSeparate, Severity: healthcheck.Warning, Subject: "signer",
			Text:   phrase.Of("The signer runs under the server's user, so an attacker who controls the server could sign anything"),
			Remedy: phrase.Literal("sudo chancery hsm trust --add-signer --ledger ID"),
		})
	}

	for _, pin := range e.Signer.StraySOPINs {
		e.add(healthcheck.Finding{
			Kind: SOPINLeft, Severity: healthcheck.Warning, Subject: pin.HSM,
			Text:   phrase.Of("The SO PIN of HSM %s is on this machine. Together with the user PIN, it can extract every key", pin.HSM),
			Remedy: phrase.Of("Move it to removable storage: %s", "sudo mv "+plaintext.ShellQuote(pin.File)+" FOLDER"),
		})
	}
}

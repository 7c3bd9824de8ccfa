package health

import (
	"errors"

	"chancery/audit"
	"chancery/audit/witness"
	"chancery/feature/checkup"
	"chancery/hsmstore"
	"chancery/internal/event"
)

const (
	witnessesPage     = "docs/security/witnesses.md"
	witnessedKeysPage = "docs/security/witnesses.md#require-witnesses-for-a-key"
)

// What is wrong with a witness. The CA works without it, apart from the keys that demand it.
var (
	// WitnessAway reports that a witness is not cosigning new checkpoints. See docs/security/witnesses.md.
	WitnessAway = &checkup.Kind{
		Name: "witness", Job: checkup.Server, Event: event.ServerProblem, NoticeSubject: "witness {subject} at {node}",
	}

	// WitnessContradicts reports that a witness has seen a later state of the audit log, or a different audit log. See
	// docs/security/witnesses.md.
	WitnessContradicts = &checkup.Kind{
		Name: "witness-contradicts", Job: checkup.Server, Event: event.LedgerAlarm, NoticeSubject: "witness {subject}",
	}
)

// KeyUnwitnessed reports that a key requires witnesses, and too few of them are cosigning. The key signs nothing until enough witnesses
// are back. See docs/security/witnesses.md.
var KeyUnwitnessed = &checkup.Kind{
	Name: "key-unwitnessed", Job: checkup.Keys, Event: event.ServerProblem, NoticeSubject: "key {subject} at {node}",
}

func lacksWitnesses(k *hsmstore.KeyInfo) checkup.Finding {
	o := unwitnessed(k)
	return checkup.Finding{
		Kind: KeyUnwitnessed, Severity: checkup.Broken, Subject: k.Name, Cure: o.Cure, Public: checkup.SomeKey,
		Text: checkup.Say("Requests that need %s are refused: %s", k.Name, o.Why),
	}
}

func unwitnessed(k *hsmstore.KeyInfo) *checkup.Obstacle {
	return &checkup.Obstacle{
		Why: checkup.Say("the key %s signs only what its witnesses have seen, and too few of them answer (%s)", k.Name, k.Unwitnessed),
		Cure: checkup.Say("Make its witnesses available again, or have the officers change the policy server/witnessed. Until then, no "+
			"revocation reaches a CRL of this key; see %s", witnessedKeysPage),
	}
}

func (j serverChecks) witnesses() {
	for _, w := range j.Witnesses {
		switch {
		case w.Contradiction != nil:
			j.add(contradicts(w.Name, w.Contradiction))
		case w.Failure != nil:
			j.add(checkup.Finding{
				Kind: WitnessAway, Severity: checkup.Warning, Subject: w.Name,
				Text: checkup.Say("The witness %s does not cosign new checkpoints: %s", w.Name, w.Failure),
				Cure: witnessCure(w.Failure),
			})
		}
	}
}

func contradicts(name string, c *witness.Contradiction) checkup.Finding {
	f := checkup.Finding{
		Kind: WitnessContradicts, Severity: checkup.Broken, Subject: name,
		Cure: checkup.Say("The audit log may have been rolled back or rewritten. Keep all copies of it, and follow %s", witnessesPage),
	}

	switch {
	case c.Recovery > 0:
		f.Text = checkup.Say("The witness %s has seen different entries, perhaps those lost in the recovery at entry %d", name, c.Recovery)
		f.Cure = checkup.Say("Have its operator confirm this before resetting the witness; see %s", witnessesPage)
	case c.Later:
		f.Text = checkup.Say("The witness %s has seen %d entries of the audit log, which now has fewer", name, c.Size)
	default:
		f.Text = checkup.Say("The witness %s has seen entries that differ from the first %d of the audit log", name, c.Size)
	}
	return f
}

func witnessCure(failure error) string {
	switch {
	case errors.Is(failure, audit.ErrTampered):
		return checkup.Say("The cause is in the audit log, and not at the witness: %s", "chancery audit verify")
	case errors.Is(failure, witness.ErrUnknownLog):
		return checkup.Say("Check its URL in ledger.witnesses, and give its operator the output of: %s", "chancery audit keys")
	case errors.Is(failure, witness.ErrUnknownKey):
		return checkup.Say("Give its operator the keys of all HSMs, as printed by: %s", "chancery audit keys")
	}
	return checkup.Say("Check that the witness is running, and check its entry in ledger.witnesses; the server keeps trying")
}

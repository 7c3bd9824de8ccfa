package health

import (
	"errors"

	"chancery/audit"
	"chancery/audit/witness"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

const (
	witnessesPage     = "docs/security/witnesses.md"
	witnessedKeysPage = "docs/security/witnesses.md#require-witnesses-for-a-key"
)

// What is wrong with a witness. The CA works without it, apart from the keys that demand it.
var (
	// WitnessUnavailable reports that a witness is not cosigning new checkpoints. See docs/security/witnesses.md.
	WitnessUnavailable = &healthcheck.Kind{
		Name: "witness", Job: healthcheck.Server, Event: event.ServerProblem, NotificationSubject: "witness {subject} at {node}",
	}

	// WitnessContradicts reports that a witness has seen a later state of the audit log, or a different audit log. See
	// docs/security/witnesses.md.
	WitnessContradicts = &healthcheck.Kind{
		Name: "witness-contradicts", Job: healthcheck.Server, Event: event.LedgerAlarm, NotificationSubject: "witness {subject}",
	}
)

// KeyUnwitnessed reports that a key requires witnesses, and too few of them are cosigning. The key signs nothing until enough witnesses
// are back. See docs/security/witnesses.md.
var KeyUnwitnessed = &healthcheck.Kind{
	Name: "key-unwitnessed", Job: healthcheck.Keys, Event: event.ServerProblem, NotificationSubject: "key {subject} at {node}",
}

func lacksWitnesses(k *hsmstore.KeyInfo) healthcheck.Finding {
	o := unwitnessed(k)
	return healthcheck.Finding{
		Kind: KeyUnwitnessed, Severity: healthcheck.Broken, Subject: k.Name, Remedy: o.Remedy, Public: healthcheck.SomeKey,
		Text: phrase.Of("Requests that need %s are refused: %s", k.Name, o.Why),
	}
}

func unwitnessed(k *hsmstore.KeyInfo) *healthcheck.Obstacle {
	return &healthcheck.Obstacle{
		Why: phrase.Of("the key %s signs only what its witnesses have seen, and too few of them answer (%s)", k.Name, k.Unwitnessed),
		Remedy: phrase.Of(
			"Make its witnesses available again, or have the officers change the policy server/witnessed. Until then, no "+
				"revocation reaches a CRL of this key; see %s", witnessedKeysPage),
	}
}

func (e serverChecks) witnesses() {
	for _, w := range e.Witnesses {
		switch {
		case w.Contradiction != nil:
			e.add(contradicts(w.Name, w.Contradiction))
		case w.Failure != nil:
			e.add(healthcheck.Finding{
				Kind: WitnessUnavailable, Severity: healthcheck.Warning, Subject: w.Name,
				Text:   phrase.Of("The witness %s does not cosign new checkpoints: %s", w.Name, w.Failure),
				Remedy: witnessRemedy(w.Failure), Err: w.Failure,
			})
		}
	}
}

func contradicts(name string, c *witness.Contradiction) healthcheck.Finding {
	f := healthcheck.Finding{
		Kind: WitnessContradicts, Severity: healthcheck.Broken, Subject: name,
		Remedy: phrase.Of("The audit log may have been rolled back or rewritten. Keep all copies of it, and follow %s",
			witnessesPage),
	}

	switch {
	case c.Recovery > 0:
		f.Text = phrase.Of("The witness %s has seen different entries, perhaps those lost in the recovery at entry %d", name,
			c.Recovery)
		f.Remedy = phrase.Of("Have its operator confirm this before resetting the witness; see %s", witnessesPage)
	case c.Later:
		f.Text = phrase.Of("The witness %s has seen %d entries of the audit log, which now has fewer", name, c.Size)
	default:
		f.Text = phrase.Of("The witness %s has seen entries that differ from the first %d of the audit log", name, c.Size)
	}
	return f
}

func witnessRemedy(failure error) phrase.Phrase {
	switch {
	case errors.Is(failure, audit.ErrTampered):
		return phrase.Of("The cause is in the audit log, and not at the witness: %s", "chancery audit verify")
	case errors.Is(failure, witness.ErrUnknownLog):
		return phrase.Of("Check its URL in ledger.witnesses, and give its operator the output of: %s", "chancery audit keys")
	case errors.Is(failure, witness.ErrUnknownKey):
		return phrase.Of("Give its operator the keys of all HSMs, as printed by: %s", "chancery audit keys")
	}
	return phrase.Of("Check that the witness is running, and check its entry in ledger.witnesses; the server keeps trying")
}

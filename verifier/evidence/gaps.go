package evidence

import (
	"fmt"
	"strings"

	"chancery/verifier/check"
)

// Cause is a reason why the log cannot account for all that a key did.
type Cause string

// The causes.
const (
	UnknownOutcome Cause = "unknown"
	NoOutcomeYet   Cause = "open"
	Exported       Cause = "exported"
	Recovered      Cause = "recovery"
	Unnamed        Cause = "unnamed"
	MissingUse     Cause = "missing"
	OtherLog       Cause = "other-log"
	BadReport      Cause = "bad-report"
)

// Gap is one such reason, with the number of uses or the entry that it is about.
type Gap struct {
	Cause Cause  `json:"cause"`
	Uses  uint64 `json:"uses,omitzero"`
	Entry uint64 `json:"entry,omitzero"`

	// NoKnownLoss marks a recovery that lost no known entry. It is still a gap: the journals may have been as old as the database.
	NoKnownLoss bool `json:"no_known_loss,omitzero"`
}

func (g Gap) String() string {
	uses := counted(g.Uses, "use", "uses")
	switch g.Cause {
	case UnknownOutcome:
		return "it is not known whether the HSM signed for " + uses + ", though nobody was given a result"
	case NoOutcomeYet:
		return "the log ends before the outcome of " + uses
	case Unnamed:
		return "no entry says where it came from, and it has " + uses
	case MissingUse:
		return fmt.Sprintf("in entry %d, a signer reports a key use that is missing from the log", g.Entry)
	case OtherLog:
		return fmt.Sprintf("entry %d shows that a signer was shown another log", g.Entry)
	case BadReport:
		return fmt.Sprintf("the signer's report in entry %d is invalid or incomplete", g.Entry)
	case Exported:
		return fmt.Sprintf("entry %d exported it, and the log does not see what that copy does", g.Entry)
	}

	if g.NoKnownLoss {
		return fmt.Sprintf("the recovery of entry %d lost no known entry, but the log cannot prove that there were no others", g.Entry)
	}
	return fmt.Sprintf("the recovery of entry %d gave up entries of this time", g.Entry)
}

// Gaps are all that one key has.
type Gaps []Gap

func (gaps Gaps) String() string {
	texts := make([]string, len(gaps))
	for i, g := range gaps {
		texts[i] = g.String()
	}
	return strings.Join(texts, "; ")
}

func gapsOf(k *key) (gaps Gaps) {
	if k.uses.unknown > 0 {
		gaps = append(gaps, Gap{Cause: UnknownOutcome, Uses: k.uses.unknown})
	}
	if k.uses.open > 0 {
		gaps = append(gaps, Gap{Cause: NoOutcomeYet, Uses: k.uses.open})
	}
	if k.origin == "" && k.uses.all > 0 {
		gaps = append(gaps, Gap{Cause: Unnamed, Uses: k.uses.all})
	}
	if k.exportedBy > 0 {
		gaps = append(gaps, Gap{Cause: Exported, Entry: k.exportedBy})
	}
	return gaps
}

// gapsOfRecoveries names the recoveries that may have given up entries of the period. Such entries were written after the last entry that
// was kept, and before the recovery, which may itself be later than the period.
func gapsOfRecoveries(all []check.Recovery, period span, version int) (gaps Gaps) {
	for _, r := range all {
		if r.Kept <= period.last+1 && r.Entry >= period.first {
			gaps = append(gaps, Gap{Cause: Recovered, Entry: r.Entry, NoKnownLoss: version > 1 && r.Known <= r.Kept})
		}
	}
	return gaps
}

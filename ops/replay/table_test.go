package replay

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/feature"
	"chancery/feature/recoverypolicy"
	"chancery/test/kit/expect"
)

// Officers sign this list, so what release 0.3.0 had keeps its words and its order.
func TestWhatIsGoneIsListedAsReleased(t *testing.T) {
	inRestore := []string{
		"HSMs and backup HSMs",
		"requests and votes",
		"external account keys",
		"open enrolment links",
		"the list of issued and imported certificates, with owners and notes",
		"the audit log of signatures, encryptions and sign-ins",
		"ACME orders, authorizations, contacts and early renewals",
		"console sessions and saved views",
		"invitations of devices",
		"the list of SSH certificates",
		"command-line logins",
		"short tokens of programs, and the list of their refusals",
		"drafts of policies, reports and watched endpoints",
	}
	if got := table.GoneInRestore(); !slices.Equal(got, inRestore) {
		t.Errorf("GoneInRestore() = %q, want %q", got, inRestore)
	}
}

func TestTheJournalKeepsItsReleasedNames(t *testing.T) {
	const released = `
		proposal vote grant proposal-end policy policy-reinstated key key-copied key-gone key-state tenant-key member shares
		recipient backup serial issuer cross-certificate subordinate machine-revoked enrolment-closed binding-revoked
		account-deactivated account-key certificate machine machine-rotated machine-renewed binding`

	for name := range strings.FieldsSeq(released) {
		if !slices.ContainsFunc(table.journaled, func(f recoverypolicy.Format) bool { return f.Name == name }) {
			t.Errorf("a row %q of an earlier journal could not be read", name)
		}
	}
}

func TestEveryJournaledOperationNeedsOneReplayer(t *testing.T) {
	if err := NewTable(nil).CheckReplayers(nil); err != nil {
		t.Errorf("without features: %v", err)
	}
	expect.Error(t, "CheckReplayers without those of the features", table.CheckReplayers(nil), "has 0 replayers")

	for op, reason := range map[audit.Op]string{audit.OpPolicy: "has 2 replayers", audit.OpCRL: "does not return in a recovery"} {
		extra := feature.Stored{Replayers: func() map[audit.Op]recoverypolicy.Replayer {
			return map[audit.Op]recoverypolicy.Replayer{op: nil}
		}}
		err := NewTable(nil).CheckReplayers([]feature.Stored{extra})
		expect.Error(t, fmt.Sprint("CheckReplayers with a feature that replays ", op), err, reason)
	}
}

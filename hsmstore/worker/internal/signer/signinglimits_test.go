package signer

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

const releaseEntry = "signing k"

var release = []byte("DSSEv1 release")

// signsFiles returns signing limits under which the key k signs files.
func signsFiles(withApproval bool) signlimit.Entries {
	allowance := signlimit.Allowance{Keys: []string{"k"}, PerHour: 100, Use: signlimit.Signatures, Approval: withApproval}
	return signlimit.Entries{releaseEntry: {Version: 1, Allowances: []signlimit.Allowance{allowance}}}
}

// setLimits replaces the signing limits, as a delivery at some time would have.
func setLimits(t *testing.T, w *worker, entries signlimit.Entries, at time.Time) {
	path := filepath.Join(string(w.child.Setup.Folder), limits)
	check(t, os.WriteFile(path+".new", []byte(encode(t, entries)), 0o600))
	check(t, os.Chtimes(path+".new", at, at))
	check(t, os.Rename(path+".new", path))
}

func admitsRelease(w *worker, request job) bool {
	_, admitted := w.admit(request, &workerKey{name: "k"}, &keyuse.Binding{}, keyuse.KindDigest, 5, [][]byte{release}, nil)
	return admitted
}

func alarms(t *testing.T, w *worker) uint64 {
	record, err := refusals.Read(w.child.Setup.Folder)
	check(t, err)
	return record.Count
}

func TestReleaseNeedsASignedApprovalThatTheAuditLogHasGranted(t *testing.T) {
	officers := officertest.New(t)
	w := connect(t, guardedWorker(t))
	setLimits(t, w, signsFiles(true), time.Time{})
	authority := fmt.Appendf(nil, "ledger %x\nroster %x\n", officers.Ledger[:], officers.UserList.Digest())
	check(t, os.WriteFile(w.child.Setup.Authority(), authority, 0o600))

	var tree approvalterms.Tree
	must(tree.Add(release))
	parameters := must(approvalterms.With([]byte("{}"), approvalterms.Terms{Signatures: must(tree.Signatures(releaseEntry))}))
	now := time.Now().Truncate(time.Second)
	votes := officers.Signed(t, quorum.Proposal{
		Ledger: officers.Ledger, Action: "sign-file", Parameters: quorum.ParametersDigest(parameters), Acts: []string{"sign-file k"},
		Policy: officers.UserList.PolicyDigest(), UserList: officers.UserList.Digest(), Requester: "admin-token",
		NotBefore: now, Expires: now.Add(time.Hour),
	})
	approval := must(tree.Prove(approvalterms.SignedApproval{Votes: *votes, Parameters: parameters}, 0))
	approved := job{signedApproval: []byte(encode(t, approval))}

	expect.Equal(t, "without an approval", admitsRelease(w, job{}), false)
	expectSaid(t, "without an approval", w, "refused", "only with a signed approval, and there is none")

	expect.Equal(t, "before the grant", admitsRelease(w, approved), false)
	expectSaid(t, "before the grant", w, "refused", "has no grant of request")

	granted := spentapprovals.Request{State: spentapprovals.Granted}
	check(t, spentapprovals.Of(w.child.Setup.Folder).SetRequest(quorum.ProposalHash(votes.Proposal), granted))
	expect.Equal(t, "after the grant", admitsRelease(w, approved), true)

	obstruct(t, w, nodeLog)
	expect.Equal(t, "without the officers", admitsRelease(w, approved), false)
	expectSaid(t, "without the officers", w, "exit 75", loop)
}

func TestKeyWithWitnessesSignsNothingUnseen(t *testing.T) {
	w := connect(t, guardedWorker(t))
	entries := signsFiles(false)
	setLimits(t, w, entries, time.Time{})
	expect.Equal(t, "without witnesses", admitsRelease(w, job{}), true)

	rule := &signlimit.Witnessed{Witnesses: []string{fakewitness.New("one.example").Key()}, Quorum: 1}
	entries[signlimit.WitnessedEntry("k")] = signlimit.Entry{
		Version: 1, Allowances: []signlimit.Allowance{{Keys: []string{"k"}, Witnessed: rule}},
	}
	setLimits(t, w, entries, time.Time{})
	expect.Equal(t, "with witnesses", admitsRelease(w, job{}), false)
	expectSaid(t, "with witnesses", w, "refused", "witness")
}

func TestRefusalIsNoAlarmForThirtySecondsAfterNewLimits(t *testing.T) {
	for age, want := range map[time.Duration]uint64{inFlight - time.Second: 0, inFlight: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := guardedWorker(t)
			setLimits(t, w, signsFiles(false), time.Now())
			connect(t, w)

			setLimits(t, w, signsFiles(true), time.Now())
			time.Sleep(age)
			expect.Equal(t, "whether it is admitted", admitsRelease(w, job{}), false)
			expectSaid(t, "under the new limits", w, "refused", "only with a signed approval")
			expect.Equal(t, fmt.Sprint("the alarms after ", age), alarms(t, w), want)
		})
	}
}

func TestEarlierClockCountsForThirtySecondsAfterItWasSet(t *testing.T) {
	now, begunBy := (&clockWatch{latest: time.Now()}).read()
	expect.Equal(t, "the difference if the clock was never set", now.Sub(begunBy), 0)

	// The earlier time is recognized by its zone, because this clock cannot be set.
	before := time.FixedZone("before", 0)
	synctest.Test(t, func(t *testing.T) {
		c := &clockWatch{latest: time.Now(), earlier: time.Now().In(before), noticed: time.Now()}

		time.Sleep(inFlight - 1)
		_, begunBy := c.read()
		expect.Equal(t, "whether the earlier clock counts shortly before", begunBy.Location() == before, true)

		time.Sleep(time.Nanosecond)
		_, begunBy = c.read()
		expect.Equal(t, "whether it counts at the limit", begunBy.Location() == before, false)
	})
}

func TestGuardedWorkerReadsTheClockAtItsStart(t *testing.T) {
	w := connect(t, guardedWorker(t))
	expect.Equal(t, "whether it has a reading", w.signingLimits.clock.latest.IsZero(), false)
}

func TestEarlierMessagesOfARequestMustBeWellFormed(t *testing.T) {
	binding := &keyuse.Binding{Purpose: logformat.PurposeCode}
	expect.Error(t, "checkOneKind", checkOneKind(binding, keyuse.KindDigest, [][]byte{{1}, release}), "code key")
}

package spentapprovals_test

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/internal/safefile"
	"chancery/test/kit/expect"
)

var someRequest = [32]byte{1}

func TestRequestIsInForceOnlyForUsesBeforeItsEnd(t *testing.T) {
	for state, reasons := range map[spentapprovals.State]struct{ before, at string }{
		"":                       {"has no grant", "has no grant"},
		spentapprovals.Granted:   {"", ""},
		spentapprovals.Done:      {"", "is done"},
		spentapprovals.Failed:    {"", "has ended as failed"},
		spentapprovals.Cancelled: {"is cancelled", "is cancelled"},
	} {
		r := newRecords(t)
		if state != "" {
			expect.ErrorIs(t, "SetRequest", r.SetRequest(someRequest, spentapprovals.Request{State: state, Entry: 5}), nil)
		}

		for intent, reason := range map[uint64]string{4: reasons.before, 5: reasons.at} {
			err := r.CheckInForce(someRequest, spentapprovals.Use{Intent: intent})
			expect.Outcome(t, fmt.Sprintf("intent %d of a request that is %q", intent, state), err, reason)
		}
	}
}

func TestRecoveryForgetsTheRequestsOfLostEntries(t *testing.T) {
	for firstLost, want := range map[uint64]spentapprovals.State{5: "", 6: spentapprovals.Done} {
		r := newRecords(t)
		expect.ErrorIs(t, "SetRequest", r.SetRequest(someRequest, spentapprovals.Request{State: spentapprovals.Done, Entry: 5}), nil)
		expect.ErrorIs(t, "ForgetFrom", r.ForgetFrom(firstLost), nil)

		request, err := r.Request(someRequest)
		expect.ErrorIs(t, "Request", err, nil)
		expect.Equal(t, "the state", request.State, want)
	}
}

func TestUseOfAnotherNodeIsRecordedOnce(t *testing.T) {
	r := newRecords(t)
	first := approvalterms.Use{Request: someRequest, Message: [32]byte{1}}
	second := approvalterms.Use{Request: someRequest, Message: [32]byte{2}}
	expect.ErrorIs(t, "the first use", r.SpendElsewhere(first), nil)
	expect.ErrorIs(t, "the second use", r.SpendElsewhere(second), nil)

	spent, err := r.Spent(someRequest, 0)
	expect.ErrorIs(t, "Spent", err, nil)
	expect.Equal(t, "the record", spent, &first)
}

// withLink returns records in which a path below their folder is a symbolic link.
func withLink(t *testing.T, name, target string) (spentapprovals.Records, protocol.SignerFolder) {
	folder := protocol.SignerFolder(t.TempDir())
	path := filepath.Join(folder.Journals(), "hsm-signer.warrants", name)

	expect.ErrorIs(t, "creating the signer's folder", folder.Create(), nil)
	expect.ErrorIs(t, "creating the link's folder", os.MkdirAll(filepath.Dir(path), 0o750), nil)
	expect.ErrorIs(t, "creating the link", os.Symlink(target, path), nil)
	return spentapprovals.Of(folder), folder
}

func TestUnusableRecordIsReportedWithItsCause(t *testing.T) {
	hash := quorum.HexHash(someRequest)

	r, _ := withLink(t, "request-"+hash, ".")
	expect.ErrorIs(t, "CheckInForce", r.CheckInForce(someRequest, spentapprovals.Use{}), syscall.EISDIR)
	expect.ErrorIs(t, "ForgetFrom", r.ForgetFrom(0), syscall.EISDIR)
	expect.Error(t, "SetRequest", r.SetRequest(someRequest, spentapprovals.Request{}), "recording the state of a request")

	r, _ = withLink(t, "key-"+hash, ".")
	key := signlimit.OwnKey{Name: "a", Purpose: logformat.PurposeCode}
	expect.Error(t, "RecordOwnKey", r.RecordOwnKey(someRequest, key), "recording key a")

	r, _ = withLink(t, "spent-"+hash, "spent-"+hash)
	expect.ErrorIs(t, "CheckUnspent", r.CheckUnspent(approvalterms.Use{Request: someRequest}), syscall.ELOOP)

	r, _ = withLink(t, "spent-"+hash, "missing/file")
	expect.Error(t, "SpendElsewhere", r.SpendElsewhere(approvalterms.Use{Request: someRequest}), "recording the use")

	r, _ = withLink(t, "", "hsm-signer.warrants")
	expect.ErrorIs(t, "ForgetFrom without a folder", r.ForgetFrom(0), syscall.ELOOP)
}

func TestFolderThatCannotBeCreatedReleasesTheLock(t *testing.T) {
	r, folder := withLink(t, "", "missing/folder")
	expect.Error(t, "Spend", r.Spend(approvalterms.Use{}), "creating the folder of the signed approvals: mkdir")

	lock, err := safefile.TryLockFile(filepath.Join(folder.Private(), "warrants.lock"))
	if err != nil {
		t.Fatalf("taking the lock afterwards: %v", err)
	}
	expect.ErrorIs(t, "Close", lock.Close(), nil)
}

package spentapprovals_test

import (
	"bufio"
	"bytes"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/test/kit/expect"
)

func newRecords(t *testing.T) spentapprovals.Records {
	folder := protocol.SignerFolder(t.TempDir())
	if err := folder.Create(); err != nil {
		t.Fatal(err)
	}
	return spentapprovals.Of(folder)
}

func TestEachIndexIsSpentOnOneMessage(t *testing.T) {
	r := newRecords(t)
	use := approvalterms.Use{Request: [32]byte{1}, Index: 7, Message: [32]byte{1}, Claimed: time.Unix(1_900_000_000, 0).UTC()}
	expect.Outcome(t, "the first use", r.Spend(use), "")
	expect.Outcome(t, "the same bytes", r.Spend(use), "")

	spent, err := r.Spent(use.Request, use.Index)
	expect.Outcome(t, "Spent", err, "")
	expect.Equal(t, "the record", spent, &use)

	use.Message = [32]byte{2}
	expect.ErrorIs(t, "other bytes", r.Spend(use), spentapprovals.ErrSpent)
	for _, use.Index = range []int64{6, 8} {
		expect.Outcome(t, "a neighbouring index", r.Spend(use), "")
	}
	expect.Outcome(t, "another request", r.Spend(approvalterms.Use{Request: [32]byte{2}, Index: 7, Message: [32]byte{2}}), "")
}

func TestOneOfConcurrentUsesWins(t *testing.T) {
	r := newRecords(t)

	var won atomic.Int32
	var all sync.WaitGroup
	for i := range byte(8) {
		all.Go(func() {
			if r.Spend(approvalterms.Use{Message: [32]byte{1, i}}) == nil {
				won.Add(1)
			}
		})
	}
	all.Wait()
	expect.Equal(t, "the uses that were granted", won.Load(), 1)
}

func TestOwnKeysAreRemembered(t *testing.T) {
	r := newRecords(t)
	key := signlimit.OwnKey{Name: "release.v2", Purpose: logformat.PurposeCode}
	expect.Outcome(t, "RecordOwnKey", r.RecordOwnKey([32]byte{1}, key), "")

	got, _ := r.OwnKey([32]byte{1})
	expect.Equal(t, "the key", got, key)
	_, known := r.OwnKey([32]byte{2})
	expect.Equal(t, "whether another key is known", known, false)
}

func FuzzSignApproved(f *testing.F) {
	f.Add([]byte("{}"), []byte("message"))
	f.Fuzz(func(t *testing.T, signedApproval, message []byte) {
		protocol.ParseSignApproved(message)

		sent := protocol.SignApprovedFrame(1, signedApproval, protocol.SignFrame(1, protocol.KeyID{}, 5, message))
		frame, err := protocol.ReadFrame(bufio.NewReader(bytes.NewReader(sent)))
		expect.Outcome(t, "ReadFrame", err, "")

		gotSignedApproval, request := protocol.ParseSignApproved(frame.Payload)
		_, _, gotMessage, _ := protocol.ParseSignRequest(request)
		expect.Equal(t, "the warrant", string(gotSignedApproval), string(signedApproval))
		expect.Equal(t, "the message", string(gotMessage), string(message))
	})
}

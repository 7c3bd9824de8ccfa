package e2e

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/api"
	"chancery/formats"
	"chancery/signing/signapi"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
)

// A requester can name one file and send the digest of another, so officers and auditors must be told whose word the name is.
func TestTheHashOfAFileIsShownAsTheRequestersStatement(t *testing.T) {
	t.Parallel()
	s := site.NewKMS(t, "", "")
	s.Generate("release", "code", "P-256")
	s.PutInForce(map[string]string{"signing/release": `{"approval": true}`})

	named, signed := sha256.Sum256([]byte("reviewed")), sha256.Sum256([]byte("other"))
	statement := formats.Statement{Format: "powershell", Hash: "sha256", Digest: signed[:], Artefact: named[:], Size: 8}
	var pending signapi.Pending
	request := signapi.Request{Key: "release", Statement: statement, Reason: "release"}
	_, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/sign/attributes", request, &pending)
	expect.Error(t, "a bare statement under a policy that only says approval", err, "signs only the files of an approved release")

	s.PutInForce(map[string]string{"signing/release": `{"approval": true, "checked": false}`})
	must1(s.API(s.Client(), s.Token(), "POST", "/api/v1/sign/attributes", request, &pending))

	shown := s.Command(0, "approve", "show", pending.ID)
	for _, want := range []string{
		"unchecked  reason, statement: as stated by the requester",
		fmt.Sprintf("  the sha256 digest %x", signed),
		"nobody has checked from which files the digests come",
	} {
		if !strings.Contains(shown, want) {
			t.Errorf("approve show lacks %q:\n%s", want, shown)
		}
	}

	s.Approve(pending.ID)
	var found struct{ Entries []api.Entry }
	must1(s.API(s.Client(), s.Token(), "GET", "/api/v1/ledger/entries?op=code", nil, &found))
	if len(found.Entries) != 1 {
		t.Fatalf("the audit log has %d code signatures, want 1", len(found.Entries))
	}

	entry := found.Entries[0]
	if entry.Fields["evidence"] != fmt.Sprintf("%x", named) || !slices.Equal(entry.Stated, []string{"evidence"}) {
		t.Errorf("the entry has the evidence %v and states %q; want %x as stated", entry.Fields["evidence"], entry.Stated, named)
	}
}

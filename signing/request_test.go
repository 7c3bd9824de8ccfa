package signing_test

import (
	"context"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"
	"testing"

	"chancery/admin"
	"chancery/formats"
	"chancery/signing"
	"chancery/test/kit/expect"
)

// What officers approve carries who asked and by which request, so that it leads to one signature.
func TestOrderOf(t *testing.T) {
	sum := sha256.Sum256([]byte("x"))
	statement, err := json.Marshal(formats.Statement{Format: "cms", Hash: "sha256", Digest: sum[:], Artefact: sum[:]})
	if err != nil {
		t.Fatal(err)
	}

	for n, reason := range map[int]string{0: "", 32: "", 31: "request: 31 bytes"} {
		p, err := json.Marshal(admin.SignParameters{
			Reason: "r", Key: "release", Statement: statement, Requester: "machine:ci",
			Claims: map[string]string{"ref": "main"}, Request: sum[:n],
		})
		if err != nil {
			t.Fatal(err)
		}

		o, err := signing.SignFile.Decode(p)
		expect.Outcome(t, fmt.Sprintf("Decode with a request of %d bytes", n), err, reason)
		if reason == "" {
			expect.Equal(t, "the claim ref", o.Claims["ref"], "main")
		}
		if n == 32 {
			expect.Equal(t, "the ID of the order", o.ID, sum)
		}
	}
}

// A build that waits gives up when its request is obsolete, so a passing failure must not make it so.
func TestFailureToReadAPolicyMakesNoReleaseObsolete(t *testing.T) {
	h := useFixture(t)
	s := signing.New(signing.Config{
		Keys: h.hsm, CA: h.ca, Validator: h.crls, Ledger: h.ledger, Storage: h.db.Signing(),
		Policy: func(context.Context, string) (*signing.Policy, error) {
			return nil, errors.New("the connection was reset")
		},
	})
	recheck := s.Running().Actions[admin.SignRelease].Recheck

	for key, reason := range map[string]string{"tls": "", "absent": "no such signing key"} {
		parameters := must(json.Marshal(admin.ReleaseParameters{Reason: "r", Key: key}))
		expect.Outcome(t, "the recheck of a release by key "+key, recheck(t.Context(), parameters), reason)
	}
}

package signing_test

import (
	"crypto/sha256"
	"encoding/json/v2"
	"fmt"
	"testing"

	"chancery/admin"
	"chancery/signing"
	"chancery/signing/artefact"
	"chancery/test/kit/expect"
)

// What officers approve carries who asked and by which request, so that it leads to one signature.
func TestOrderOf(t *testing.T) {
	sum := sha256.Sum256([]byte("x"))
	statement, err := json.Marshal(artefact.Statement{Format: "cms", Hash: "sha256", Digest: sum[:], Artefact: sum[:]})
	if err != nil {
		t.Fatal(err)
	}

	for n, reason := range map[int]string{0: "", 32: "", 31: "request: 31 bytes"} {
		p, err := json.Marshal(admin.SignParameters{
			Why: admin.Why{Reason: "r"}, Key: "release", Statement: statement, Requester: "machine:ci",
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

package signing_test

import (
	"crypto/sha256"
	"encoding/json/v2"
	"testing"

	"chancery/admin"
	"chancery/signing"
	"chancery/signing/artefact"
)

// What officers approve carries who asked and by which request, so that it leads to one signature.
func TestOrderOf(t *testing.T) {
	sum := sha256.Sum256([]byte("x"))
	statement, err := json.Marshal(artefact.Statement{Format: "cms", Hash: "sha256", Digest: sum[:], Artefact: sum[:]})
	if err != nil {
		t.Fatal(err)
	}

	for n, good := range map[int]bool{0: true, 32: true, 31: false} {
		p, err := json.Marshal(admin.SignParameters{
			Why: admin.Why{Reason: "r"}, Key: "release", Statement: statement, Requester: "machine:ci",
			Claims: map[string]string{"ref": "main"}, Request: sum[:n],
		})
		if err != nil {
			t.Fatal(err)
		}

		o, err := signing.SignFile.Decode(p)
		if (err == nil) != good || good && (o.Claims["ref"] != "main" || n == 32 && o.ID != sum) {
			t.Errorf("a request of %d octets: %+v, %v", n, o, err)
		}
	}
}

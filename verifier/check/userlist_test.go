package check

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"testing"

	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// The digests of rosters and the votes of passkeys are those of the vectors that package
// admin is tested with.
func TestUserListVectors(t *testing.T) {
	b, err := os.ReadFile("../../admin/testdata/vectors.json")
	if err != nil {
		t.Fatal(err)
	}

	var all struct {
		Rosters []struct {
			Name, Digest string
			Roster       folder.UserList
		}
		Assertions []struct {
			Name, SPKI, Challenge, Vote string
			Good                        bool
			RPID                        string `json:"rp_id"`
			Origins                     []string
		}
	}

	if err := json.Unmarshal(b, &all); err != nil || len(all.Rosters) == 0 || len(all.Assertions) == 0 {
		t.Fatalf("the vectors have %d rosters and %d assertions, %v; want some of each", len(all.Rosters), len(all.Assertions), err)
	}

	for _, v := range all.Rosters {
		if got := digestOf(v.Roster); got.String() != v.Digest {
			t.Errorf("the digest of %s is %s, want %s", v.Name, got, v.Digest)
		}
	}

	unhex := func(s string) []byte {
		b, err := hex.DecodeString(s)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}

	for _, v := range all.Assertions {
		r := userList{RPID: v.RPID, Origins: v.Origins}
		if err := r.verifyAssertion(unhex(v.SPKI), leaf.Hash(unhex(v.Challenge)), unhex(v.Vote)); (err == nil) != v.Good {
			t.Errorf("verifyAssertion of %q = %v, want it to pass: %t", v.Name, err, v.Good)
		}
	}
}

package admin_test

import (
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"os"
	"testing"

	"chancery/admin/quorum"
	"chancery/test/kit/expect"
)

// assertionReasons says why each bad assertion of the vectors is refused. The file, which other verifiers read too, has no reasons.
var assertionReasons = map[string]string{
	"another key":                  "its signature does not verify",
	"a new credential":             `of type "webauthn.create"`,
	"another challenge":            "a different challenge",
	"a padded challenge":           "a different challenge",
	"another origin":               "comes from the origin",
	"http":                         "comes from the origin",
	"an origin longer than ours":   "comes from the origin",
	"in another site's frame":      "comes from the origin",
	"another relying party":        "a relying party other than",
	"nobody there":                 "did not verify its user",
	"nobody verified":              "did not verify its user",
	"short data":                   "a relying party other than",
	"a member twice":               "not valid JSON",
	"a member twice, once escaped": "not valid JSON",
	"a member of another case":     `of type ""`,
	"something behind the object":  "not valid JSON",
	"no UTF-8":                     "not valid JSON",
	"a list":                       "not valid JSON",
}

// The digests of rosters and the votes of passkeys are those of a second implementation,
// testdata/make_vectors.py; chancery-verify reads the same file.
func TestUserListVectors(t *testing.T) {
	var all struct {
		UserLists []struct {
			Name     string         `json:"name"`
			UserList jsontext.Value `json:"roster"`
			Digest   string         `json:"digest"`
		} `json:"rosters"`
		Assertions []struct {
			Name      string   `json:"name"`
			Good      bool     `json:"good"`
			SPKI      string   `json:"spki"`
			RPID      string   `json:"rp_id"`
			Origins   []string `json:"origins"`
			Challenge string   `json:"challenge"`
			Vote      string   `json:"vote"`
		} `json:"assertions"`
	}

	if err := json.Unmarshal(must(os.ReadFile("testdata/vectors.json")), &all); err != nil {
		t.Fatal(err)
	}
	if len(all.UserLists) == 0 || len(all.Assertions) == 0 {
		t.Fatalf("the vectors have %d rosters and %d assertions, want some of each", len(all.UserLists), len(all.Assertions))
	}

	for _, v := range all.UserLists {
		t.Run(v.Name, func(t *testing.T) {
			var r quorum.UserList
			if err := json.Unmarshal(v.UserList, &r, json.RejectUnknownMembers(true)); err != nil {
				t.Fatal(err)
			}
			if err := r.Check(); err != nil {
				t.Errorf("Check: %v", err)
			}
			digest := r.Digest()
			expect.Equal(t, "the digest", hex.EncodeToString(digest[:]), v.Digest)
		})
	}

	for _, v := range all.Assertions {
		t.Run(v.Name, func(t *testing.T) {
			a, err := quorum.DecodeAssertion(unhex(v.Vote))
			if err == nil {
				err = a.Verify(unhex(v.SPKI), v.RPID, v.Origins, hash32(v.Challenge))
			}
			if !v.Good {
				expect.Error(t, "Verify", err, assertionReasons[v.Name])
			} else if err != nil {
				t.Errorf("Verify: %v", err)
			}
		})
	}
}

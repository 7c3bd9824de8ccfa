package quorum_test

import (
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit/logformat"
	"chancery/test/kit/expect"
)

func TestEveryOriginBelongsToTheRelyingParty(t *testing.T) {
	const foreign = "or one below it"
	for origin, reason := range map[string]string{
		"https://eu.ca.example:8443": "",
		"https://otherca.example":    foreign,
		"https://ca.example.test":    foreign,
		"https://ca.example/path":    foreign,
		"https://ca.example:port":    foreign,
		"http://ca.example":          foreign,
	} {
		userList := newUserList()
		userList.Origins = append(userList.Origins, origin)
		expect.Outcome(t, origin, userList.Check(), reason)
	}
}

func TestRelyingPartyIsAHostName(t *testing.T) {
	for _, id := range []string{"", "CA.example", "192.0.2.1", "ca.example:443"} {
		userList := newUserList()
		userList.RPID = id
		userList.Origins = []string{"https://" + id}
		expect.Error(t, id, userList.Check(), "passkeys need rp_id")
	}
}

func TestCanStillApproveCountsOnlyRemainingVoters(t *testing.T) {
	userList := newUserList()
	expect.Equal(t, "an officer's request", userList.CanStillApprove("officer:ada", nil), true)
	expect.Equal(t, "after a rejection", userList.CanStillApprove("officer:ada", []string{"bob"}), false)

	userList.CLI = 2
	userList.Officers[1].SPKI = nil
	expect.Equal(t, "with too few CLI keys", userList.CanStillApprove("officer:ada", nil), false)
}

func TestEqualPanelsHaveTheSameUsersAndThreshold(t *testing.T) {
	panel := func(need int, users ...string) *quorum.Panel { return &quorum.Panel{People: users, Need: need} }
	both := panel(2, "ada", "bob")

	expect.Equal(t, "another order", both.Equal(panel(2, "bob", "ada")), true)
	expect.Equal(t, "a lower threshold", both.Equal(panel(1, "ada", "bob")), false)
	expect.Equal(t, "another person", both.Equal(panel(2, "ada", "cy")), false)
	expect.Equal(t, "no panel", both.Equal(nil), false)
}

// Entries of the audit log commit to the digest, so its encoding can never change.
func TestDigestOfAUserListIsFixed(t *testing.T) {
	list := quorum.UserList{
		Version: 1, Quorum: 2, CLI: 3, RPID: "r", Origins: []string{"o"},
		Officers: []quorum.Officer{{Name: "b"}, {
			Name:     "a",
			SPKI:     []byte("k"),
			Passkeys: []quorum.Passkey{{ID: []byte("i"), SPKI: []byte("p"), Label: "l"}},
			Roles:    []rbac.Assignment{{Role: "w", Issuer: "x", Profile: "y", Key: "z"}},
		}},
		Groups: []quorum.Group{{Name: "g", Quorum: 4, Members: []string{"a"}}},
	}

	// Below, N stands for the first byte of a 16-bit number, and L for the length of a text of one letter.
	expand := strings.NewReplacer("N", "\x00", "L", "\x00\x00\x00\x01", " ", "").Replace
	encoded := expand("\x00\x00\x00\x00\x00\x00\x00\x01 N\x02 N\x03 Lr N\x01 Lo" +
		"N\x02 La Lk N\x01 Li Lp Ll N\x01 Lw Lx Ly Lz" +
		"Lb \x00\x00\x00\x00 N\x00 N\x00" +
		"N\x01 Lg N\x04 N\x01 La")
	expect.Equal(t, "the digest", list.Digest(), logformat.Digest("people", []byte(encoded)))

	first := quorum.UserList{Quorum: 2, Officers: []quorum.Officer{{Name: "a", SPKI: []byte("z")}, {Name: "b", SPKI: []byte("y")}}}
	expect.Equal(t, "the digest of version 0", first.Digest(), logformat.Digest("roster", []byte(expand("N\x02 Lb Ly La Lz"))))
}

func TestEveryUserNeedsValidKeysAndRoles(t *testing.T) {
	for reason, change := range map[string]func(*quorum.Officer){
		"officer ada: asn1":          func(o *quorum.Officer) { o.SPKI = []byte("x") },
		"officer ada: passkey: asn1": func(o *quorum.Officer) { o.Passkeys[0].SPKI = []byte("x") },
		"there is no role":           func(o *quorum.Officer) { o.Roles[0].Role = "other" },
	} {
		ada := user("ada", rbac.CryptoOfficer)
		change(&ada)
		expect.Error(t, "CheckOfficer", newUserList().CheckOfficer(ada), reason)
	}
}

func TestUserListWithoutPasskeysNeedsNoRelyingParty(t *testing.T) {
	list := newUserList()
	list.RPID = ""
	list.Origins = nil
	for i := range list.Officers {
		list.Officers[i].Passkeys = nil
	}
	expect.Outcome(t, "Check", list.Check(), "")
}

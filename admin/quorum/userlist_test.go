package quorum_test

import (
	"testing"

	"chancery/admin/quorum"
	"chancery/test/kit/expect"
)

func TestEveryOriginBelongsToTheRelyingParty(t *testing.T) {
	const foreign = "or one below it"
	for origin, reason := range map[string]string{
		"https://eu.ca.example:8443": "",
		"https://otherca.example":    foreign,
		"https://ca.example.test":    foreign,
		"https://ca.example/path":    foreign,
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

package ceremony

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/cloudflare/circl/group"
	"github.com/cloudflare/circl/secretsharing"
	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
)

// splitAgain asks for new shares of a PIN that 2 officers have just combined.
func splitAgain(of protocol.PINOf) func(*guarded) error {
	return func(g *guarded) error {
		shares := &pinShares{ceremony: g.ceremony, joined: &protocol.ShareSet{Of: of, Threshold: 2}}
		userList := g.officers.UserList
		_, err := shares.newShares(protocol.NewShares{Of: of, HSM: "m1", Officers: userList.Officers, Threshold: 2, UserList: userList})
		return err
	}
}

func TestSOPINIsSplitOnlyAmongCurrentOfficers(t *testing.T) {
	checkVariants(t, "act", splitAgain(protocol.PINOfSO), map[string]variant{
		"approved":        {unchanged, ""},
		"no approval":     {noApproval, "a new SO PIN needs the officers' signed approval"},
		"other HSM":       {onOtherHSM, "this is HSM m2"},
		"former officers": {afterUserListChange, "are not those in force"},
	})
}

func TestUserPINIsSplitOnlyForAnOfflineHSMAndAQuorum(t *testing.T) {
	activation := func(g *guarded) {
		onOfflineHSM(g)
		g.open = protocol.OpenCeremony{}
	}

	checkVariants(t, "act", splitAgain(protocol.PINOfUser), map[string]variant{
		"activation": {activation, ""},
		"online HSM": {unchanged, "only the user PIN of an offline HSM"},
		"former officers": {func(g *guarded) {
			activation(g)
			afterUserListChange(g)
		}, "are not those in force"},
		"overflowing quorum": {func(g *guarded) {
			activation(g)
			g.officers.UserList.Quorum -= 1 << 16
		}, "are not those in force"},
		"below the quorum": {func(g *guarded) {
			activation(g)
			g.officers.UserList.Quorum = 3
			check(g.t, os.WriteFile(g.setup.Authority(), fmt.Appendf(nil, "roster %x\n", g.officers.UserList.Digest()), 0o600))
		}, "the officers' quorum is 3"},
	})
}

func TestSignerAsksOnlyForSharesThatItMade(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	g := newGuarded(t, "act")
	g.setup.Guard.Identity, err = x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	ask := func(id string) error {
		return g.send(protocol.CmdShareKey, protocol.AskShares{Sets: []protocol.ShareSet{{ID: id}}})
	}

	const reason = "not those that were made for the token"
	expect.Error(t, "before any split", ask("own"), reason)

	check(t, (&pinShares{ceremony: g.ceremony}).recordSet("split", protocol.ShareSet{ID: "own"}))
	expect.Outcome(t, "its own shares", ask("own"), "")
	expect.Error(t, "other shares", ask("other"), reason)
}

func TestShareMustMatchTheCommitments(t *testing.T) {
	officers := officertest.New(t)
	set, _, err := splitNewPIN(protocol.PINOfSO, "m1", "1", officers.UserList.Officers, 2)
	check(t, err)
	plain, err := officers.Keys[0].Unseal(set.OfficerInfo(), set.Boxes["ada"])
	check(t, err)
	share, err := decodeShare(plain)
	check(t, err)

	for reason, commitment := range map[string][]byte{
		"":                        set.Commitments[1],
		"it is not a share":       set.Commitments[0],
		"commitment 1 is damaged": {9},
	} {
		set.Commitments[1] = commitment
		expect.Outcome(t, "verifyShare", verifyShare(set, share), reason)
	}

	// With a threshold of 1, the share is the secret, and matches the only commitment.
	commitment, err := group.P256.NewElement().MulGen(share.Value).MarshalBinary() //nolint:staticcheck // shares are on P-256
	check(t, err)
	set.Threshold = 1
	set.Commitments = [][]byte{commitment}
	expect.Error(t, "a threshold of 1", verifyShare(set, share), "it is not a share")
}

func TestActivationRefusesOfficersOfAnotherAuditLog(t *testing.T) {
	g := newGuarded(t, "act")
	onOfflineHSM(g)
	g.open = protocol.OpenCeremony{}
	g.open.UserListChain = protocol.NewUserListChain([32]byte{9}, [32]byte{9}, nil)

	expect.ErrorIs(t, "newShares", splitAgain(protocol.PINOfUser)(g), quorum.ErrNotGranted)
}

func TestLastAttemptIsUsedOnlyForTheSetInForce(t *testing.T) {
	g, quirks := onQuirkyToken(t, "act")
	quirks.ShowFlags(pkcs11.CKF_SO_PIN_FINAL_TRY)
	quirks.Answer(tokentest.Login, pkcs11.CKR_OK)

	set, _, err := splitNewPIN(protocol.PINOfSO, "m1", "1", g.officers.UserList.Officers, 2)
	check(t, err)
	var given []secretsharing.Share
	for _, officer := range g.officers.Keys[:2] {
		given = append(given, must(decodeShare(must(officer.Unseal(set.OfficerInfo(), set.Boxes[officer.Name])))))
	}

	shares := &pinShares{ceremony: g.ceremony}
	join := func(sets int) error {
		shares.sets = slices.Repeat([]protocol.ShareSet{set}, sets)
		shares.shares = slices.Repeat([][]secretsharing.Share{given}, sets)
		return errorOf(shares.joinShares(struct{}{}))
	}

	expect.Error(t, "a set that is not in force", join(1), "has one attempt left")
	check(t, shares.recordSet("split", set))
	expect.Error(t, "two sets", join(2), "has one attempt left")
	expect.ErrorIs(t, "the set in force", join(1), nil)
}

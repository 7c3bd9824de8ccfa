package statelog

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func adoptionOf(name string) string {
	return quorum.AdoptKeyAct(name, "digest", "P-256", nil, [32]byte{})
}

// adopts returns the officers' resolution to adopt a key.
func adopts(t *testing.T, by *officertest.Officers, nonce byte, name string) quorum.Resolution {
	t.Helper()

	parameters := []byte(`{}`)
	p, err := quorum.DecodeProposal(by.SignedApproval(t, nonce, adoptionOf(name)).Proposal)
	check(t, err)
	p.Parameters = quorum.ParametersDigest(parameters)
	return quorum.Resolution{SignedApproval: *by.Signed(t, p), Parameters: parameters}
}

// node is the folder of a signer in a test.
type node struct {
	t      *testing.T
	folder protocol.SignerFolder
}

func newNode(t *testing.T) node {
	n := node{t, protocol.SignerFolder(t.TempDir())}
	check(t, n.folder.Create())
	return n
}

func (n node) found(d protocol.Delivery) error   { return Deliver(n.folder, d, true) }
func (n node) receive(d protocol.Delivery) error { return Deliver(n.folder, d, false) }

func (n node) hasAdopted(name string) bool {
	a, err := Read(n.folder.Authority())
	check(n.t, err)
	return a.Approved(adoptionOf(name))
}

func TestOnlyAnOperatorFoundsASigner(t *testing.T) {
	first := officertest.New(t)
	d := protocol.Delivery{UserListChain: protocol.NewUserListChain(first.Ledger, first.UserList.Digest(), nil)}
	d.Genesis = []string{adoptionOf("at-genesis")}

	n := newNode(t)
	expect.ErrorIs(t, "a delivery to a new signer", n.receive(d), protocol.ErrSigner)
	expect.ErrorIs(t, "the founding", n.found(d), nil)
	expect.Equal(t, "whether an adoption of genesis counts", n.hasAdopted("at-genesis"), true)

	d.Genesis = []string{adoptionOf("later")}
	expect.ErrorIs(t, "the founding again", n.found(d), nil)
	expect.Equal(t, "whether a second genesis counts", n.hasAdopted("later"), false)

	other := protocol.Delivery{UserListChain: protocol.NewUserListChain([32]byte{9}, first.UserList.Digest(), nil)}
	expect.Error(t, "the founding with another ledger", n.found(other), "the signer serves audit log")
}

func TestFirstSigningLimitsAreThoseOfEntryZero(t *testing.T) {
	encryptsWith := func(key string) signlimit.Entries {
		allowance := signlimit.Allowance{Keys: []string{key}, PerHour: 10, Use: signlimit.Encryption}
		return signlimit.Entries{"encryption " + key: {Version: 1, Allowances: []signlimit.Allowance{allowance}}}
	}
	n := newNode(t)
	inForce := func() *signlimit.Set {
		c := SigningLimitsOf(n.folder)
		defer c.Close()
		set, _, err := c.Current()
		check(t, err)
		return set
	}

	first := officertest.New(t)
	d := protocol.Delivery{UserListChain: protocol.NewUserListChain(first.Ledger, first.UserList.Digest(), nil)}
	d.Genesis = []string{quorum.FirstSigningLimitsAct(encryptsWith("orders").Digest())}
	check(t, n.found(d))
	expect.Equal(t, "whether nothing is allowed at first", inForce() == signlimit.Nothing, true)

	d.FirstSigningLimits = encryptsWith("other")
	expect.ErrorIs(t, "other ceilings", n.found(d), quorum.ErrNotGranted)

	d.FirstSigningLimits = encryptsWith("orders")
	check(t, n.receive(d))
	expect.Equal(t, "whether those of the server are passed over", inForce() == signlimit.Nothing, true)

	check(t, n.found(d))
	expect.Equal(t, "the ceilings", inForce().Entries(), d.FirstSigningLimits)

	check(t, os.Remove(filepath.Join(n.folder.Journals(), signingLimitsFile)))
	expect.Error(t, "the first ceilings after the loss of all", n.found(d), "is lost")
}

func TestResolutionsCountUnderTheUserListInForce(t *testing.T) {
	first := officertest.New(t)
	change, second := first.Succeed(t, 1, officertest.Without("ada"))
	before := protocol.NewUserListChain(first.Ledger, first.UserList.Digest(), nil)
	after := protocol.NewUserListChain(first.Ledger, first.UserList.Digest(), []quorum.UserListChange{change})
	both := []quorum.Resolution{adopts(t, first, 2, "by-first"), adopts(t, second, 3, "by-second")}

	t.Run("a node that was off catches up", func(t *testing.T) {
		n := newNode(t)
		check(t, n.found(protocol.Delivery{UserListChain: before}))
		check(t, n.receive(protocol.Delivery{UserListChain: after, Resolutions: both}))
		expect.Equal(t, "the adoptions", []bool{n.hasAdopted("by-first"), n.hasAdopted("by-second")}, []bool{true, true})
	})

	t.Run("a new node learns all", func(t *testing.T) {
		n := newNode(t)
		check(t, n.found(protocol.Delivery{UserListChain: after, Resolutions: both}))
		expect.Equal(t, "the adoptions", []bool{n.hasAdopted("by-first"), n.hasAdopted("by-second")}, []bool{true, true})
	})

	t.Run("former officers decide nothing more", func(t *testing.T) {
		n := newNode(t)
		check(t, n.found(protocol.Delivery{UserListChain: after}))
		check(t, n.receive(protocol.Delivery{UserListChain: after, Resolutions: both}))
		expect.Equal(t, "the adoptions", []bool{n.hasAdopted("by-first"), n.hasAdopted("by-second")}, []bool{false, true})

		expect.ErrorIs(t, "their roster again", n.receive(protocol.Delivery{UserListChain: before, Resolutions: both}),
			quorum.ErrNotGranted)
	})
}

func TestForgedResolutionsAreRefused(t *testing.T) {
	officers := officertest.New(t)
	chain := protocol.NewUserListChain(officers.Ledger, officers.UserList.Digest(), nil)
	n := newNode(t)
	check(t, n.found(protocol.Delivery{UserListChain: chain}))

	for what, forge := range map[string]func(*quorum.Resolution){
		"one vote":         func(r *quorum.Resolution) { r.SignedApproval.Votes = r.SignedApproval.Votes[:1] },
		"other parameters": func(r *quorum.Resolution) { r.Parameters = []byte(`{"a":1}`) },
		"another roster":   func(r *quorum.Resolution) { r.SignedApproval.UserList = officertest.New(t).UserList },
	} {
		r := adopts(t, officers, 1, "forged")
		forge(&r)
		err := n.receive(protocol.Delivery{UserListChain: chain, Resolutions: []quorum.Resolution{r}})
		expect.ErrorIs(t, "a resolution with "+what, err, quorum.ErrNotGranted)
	}
	expect.Equal(t, "whether the key is adopted", n.hasAdopted("forged"), false)
}

func TestAChildSignerHasNoSigningLimitsOnlyUntilItsFirst(t *testing.T) {
	n := node{t, protocol.ChildFolder(t.TempDir())}
	inForce := func() *signlimit.Set {
		c := SigningLimitsOf(n.folder)
		defer c.Close()
		set, _, err := c.Current()
		check(t, err)
		return set
	}
	expect.Equal(t, "whether there are no limits at first", inForce() == nil, true)

	first := officertest.New(t)
	allowance := signlimit.Allowance{Keys: []string{"orders"}, PerHour: 10, Use: signlimit.Encryption}
	d := protocol.Delivery{UserListChain: protocol.NewUserListChain(first.Ledger, first.UserList.Digest(), nil)}
	d.FirstSigningLimits = signlimit.Entries{"encryption orders": {Version: 1, Allowances: []signlimit.Allowance{allowance}}}
	d.Genesis = []string{quorum.FirstSigningLimitsAct(d.FirstSigningLimits.Digest())}
	check(t, n.found(d))
	expect.Equal(t, "the limits", inForce().Entries(), d.FirstSigningLimits)

	check(t, os.Remove(filepath.Join(n.folder.Journals(), signingLimitsFile)))
	expect.Equal(t, "whether nothing is allowed after their loss", inForce() == signlimit.Nothing, true)
}

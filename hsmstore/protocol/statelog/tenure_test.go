package statelog

import (
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// addOfficer returns the change of a user list that adds a new officer.
func addOfficer(t *testing.T, name string) func(*quorum.UserList) {
	t.Helper()

	key, err := admin.NewOfficerKey(name)
	check(t, err)
	officer, err := key.Officer()
	check(t, err)
	officer.Roles = []rbac.Assignment{{Role: rbac.CryptoOfficer}}
	return func(r *quorum.UserList) { r.Officers = append(r.Officers, officer) }
}

// mergeInto returns an approved change as it comes into force after users were added.
func mergeInto(t *testing.T, approved quorum.UserListChange, inForce quorum.UserList) quorum.UserListChange {
	t.Helper()

	userList, err := quorum.Merge(approved.SignedApproval.UserList, approved.UserList, inForce)
	check(t, err)
	return quorum.UserListChange{UserList: userList, SignedApproval: approved.SignedApproval}
}

func TestSignerKeepsRequestsWhileUsersAreOnlyAdded(t *testing.T) {
	first := officertest.New(t)
	addsDan, withDan := first.Succeed(t, 1, addOfficer(t, "dan"))
	addsFay, _ := first.Succeed(t, 2, addOfficer(t, "fay"))
	removesDan, withoutDan := withDan.Succeed(t, 3, officertest.Without("dan"))
	byFirst := []quorum.Resolution{adopts(t, first, 4, "by-first")}

	chain := func(changes ...quorum.UserListChange) protocol.Delivery {
		return protocol.Delivery{UserListChain: protocol.NewUserListChain(first.Ledger, first.UserList.Digest(), changes)}
	}
	signerFoundedWith := func(t *testing.T, changes ...quorum.UserListChange) node {
		n := newNode(t)
		check(t, n.found(chain(changes...)))
		return n
	}

	t.Run("a resolution of the earlier officers counts", func(t *testing.T) {
		n := signerFoundedWith(t, addsDan)
		d := chain(addsDan)
		d.Resolutions = byFirst
		check(t, Deliver(n.folder, d, false))
		expect.Equal(t, "whether the key is adopted", n.hasAdopted("by-first"), true)
	})

	t.Run("it does not after a removal, although their user list is the same again", func(t *testing.T) {
		n := signerFoundedWith(t, addsDan, removesDan)
		d := chain(addsDan, removesDan)
		d.Resolutions = byFirst
		check(t, Deliver(n.folder, d, false))
		expect.Equal(t, "whether the key is adopted", n.hasAdopted("by-first"), false)
	})

	t.Run("a second addition is merged with the first", func(t *testing.T) {
		both := mergeInto(t, addsFay, withDan.UserList)
		for _, n := range []node{signerFoundedWith(t), signerFoundedWith(t, addsDan)} {
			check(t, Deliver(n.folder, chain(addsDan, both), false))

			a, err := Read(n.folder.Authority())
			check(t, err)
			expect.Equal(t, "the user list in force", a.Tenure.InForce(), both.UserList.Digest())
			expect.Equal(t, "the first user list of its tenure", a.Tenure.First(), first.UserList.Digest())
		}
	})

	t.Run("an addition is not replayed after the removal", func(t *testing.T) {
		again := mergeInto(t, addsDan, withoutDan.UserList)
		n := signerFoundedWith(t)
		expect.ErrorIs(t, "Deliver", Deliver(n.folder, chain(addsDan, removesDan, again), false), quorum.ErrNotGranted)
	})

	t.Run("a group that came with an addition is not backdated", func(t *testing.T) {
		groups := []quorum.Group{{Name: "security", Quorum: 1, Members: []string{"ada"}}}
		addsGroup, withGroup := first.Succeed(t, 6, func(r *quorum.UserList) {
			addOfficer(t, "dan")(r)
			r.Groups = groups
		})
		addsGus, _ := withGroup.Succeed(t, 7, addOfficer(t, "gus"))
		n := signerFoundedWith(t, addsGroup)

		addsGroup.SignedApproval.UserList.Groups = groups
		d := chain(addsGroup, addsGus)
		d.Resolutions = byFirst
		check(t, Deliver(n.folder, d, false))
		expect.Equal(t, "whether the key is adopted", n.hasAdopted("by-first"), false)
	})

	t.Run("an addition is not replayed with an invented history", func(t *testing.T) {
		addsThree, withThree := withoutDan.Succeed(t, 5, func(r *quorum.UserList) {
			for _, name := range []string{"gus", "hal", "ivy"} {
				addOfficer(t, name)(r)
			}
		})
		n := signerFoundedWith(t, addsDan, removesDan, addsThree)

		// In this history, the three officers were added one by one.
		var past []quorum.UserListChange
		for version := range 3 {
			userList := withThree.UserList
			userList.Version = uint64(version + 1)
			userList.Officers = userList.Officers[:4+version]
			past = append(past, quorum.UserListChange{UserList: userList, SignedApproval: addsDan.SignedApproval})
		}

		again := mergeInto(t, addsDan, withThree.UserList)
		expect.ErrorIs(t, "Deliver", Deliver(n.folder, chain(append(past, again)...), false), quorum.ErrNotGranted)
	})
}

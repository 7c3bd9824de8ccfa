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

// adding returns the change of a roster that adds a new officer.
func adding(t *testing.T, name string) func(*quorum.UserList) {
	t.Helper()

	key, err := admin.NewOfficerKey(name)
	check(t, err)
	officer, err := key.Officer()
	check(t, err)
	officer.Roles = []rbac.Assignment{{Role: rbac.CryptoOfficer}}
	return func(r *quorum.UserList) { r.Officers = append(r.Officers, officer) }
}

// merged returns an approved change as it comes into force after people were added.
func merged(t *testing.T, approved quorum.UserListChange, inForce quorum.UserList) quorum.UserListChange {
	t.Helper()

	userList, err := quorum.Merge(approved.SignedApproval.UserList, approved.UserList, inForce)
	check(t, err)
	return quorum.UserListChange{UserList: userList, SignedApproval: approved.SignedApproval}
}

func TestSignerKeepsRequestsWhilePeopleAreOnlyAdded(t *testing.T) {
	first := officertest.New(t)
	addsDan, withDan := first.Succeed(t, 1, adding(t, "dan"))
	addsFay, _ := first.Succeed(t, 2, adding(t, "fay"))
	removesDan, withoutDan := withDan.Succeed(t, 3, officertest.Without("dan"))
	byFirst := []quorum.Resolution{adopts(t, first, 4, "by-first")}

	chain := func(changes ...quorum.UserListChange) protocol.Delivery {
		return protocol.Delivery{UserListChain: protocol.NewUserListChain(first.Ledger, first.UserList.Digest(), changes)}
	}
	knowing := func(t *testing.T, changes ...quorum.UserListChange) node {
		n := newNode(t)
		check(t, n.found(chain(changes...)))
		return n
	}

	t.Run("a resolution of the earlier officers counts", func(t *testing.T) {
		n := knowing(t, addsDan)
		d := chain(addsDan)
		d.Resolutions = byFirst
		check(t, n.receive(d))
		expect.Equal(t, "whether the key is adopted", n.hasAdopted("by-first"), true)
	})

	t.Run("it does not after a removal, although their roster is the same again", func(t *testing.T) {
		n := knowing(t, addsDan, removesDan)
		d := chain(addsDan, removesDan)
		d.Resolutions = byFirst
		check(t, n.receive(d))
		expect.Equal(t, "whether the key is adopted", n.hasAdopted("by-first"), false)
	})

	t.Run("a second addition is merged with the first", func(t *testing.T) {
		both := merged(t, addsFay, withDan.UserList)
		for _, n := range []node{knowing(t), knowing(t, addsDan)} {
			check(t, n.receive(chain(addsDan, both)))

			a, err := Read(n.folder.Authority())
			check(t, err)
			expect.Equal(t, "the roster in force", a.Tenure.InForce(), both.UserList.Digest())
			expect.Equal(t, "the first of its tenure", a.Tenure.First(), first.UserList.Digest())
		}
	})

	t.Run("an addition is not replayed after the removal", func(t *testing.T) {
		again := merged(t, addsDan, withoutDan.UserList)
		expect.ErrorIs(t, "the delivery", knowing(t).receive(chain(addsDan, removesDan, again)), quorum.ErrNotGranted)
	})

	t.Run("a group that came with an addition is not dated back", func(t *testing.T) {
		groups := []quorum.Group{{Name: "security", Quorum: 1, Members: []string{"ada"}}}
		addsGroup, withGroup := first.Succeed(t, 6, func(r *quorum.UserList) {
			adding(t, "dan")(r)
			r.Groups = groups
		})
		addsGus, _ := withGroup.Succeed(t, 7, adding(t, "gus"))
		n := knowing(t, addsGroup)

		addsGroup.SignedApproval.UserList.Groups = groups
		d := chain(addsGroup, addsGus)
		d.Resolutions = byFirst
		check(t, n.receive(d))
		expect.Equal(t, "whether the key is adopted", n.hasAdopted("by-first"), false)
	})

	t.Run("an addition is not replayed with a made-up past", func(t *testing.T) {
		addsThree, withThree := withoutDan.Succeed(t, 5, func(r *quorum.UserList) {
			for _, name := range []string{"gus", "hal", "ivy"} {
				adding(t, name)(r)
			}
		})
		n := knowing(t, addsDan, removesDan, addsThree)

		// In this past, the three came one by one.
		var past []quorum.UserListChange
		for version := range 3 {
			userList := withThree.UserList
			userList.Version = uint64(version + 1)
			userList.Officers = userList.Officers[:4+version]
			past = append(past, quorum.UserListChange{UserList: userList, SignedApproval: addsDan.SignedApproval})
		}

		again := merged(t, addsDan, withThree.UserList)
		expect.ErrorIs(t, "the delivery", n.receive(chain(append(past, again)...)), quorum.ErrNotGranted)
	})
}

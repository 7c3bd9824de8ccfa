package check

import (
	"slices"

	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// A request outlasts the changes of the user list that only add users. The users of the user list that it names decide it, and their votes
// would count under the user list in force too (docs/reference/encodings.md).

// stillCounts reports whether the request of a grant was made under the user list in force, or under an earlier user list that the entry
// names and to which users were only added.
func (v *verifier) stillCounts(grant *leaf.Leaf, asked leaf.Hash) bool {
	named, isEarlier := grant.Hash(leaf.TagEarlierRoster)
	if !isEarlier {
		return asked == v.s.UserList
	}
	return named == asked && v.userLists.onlyAddedBetween(asked, v.s.UserList)
}

// onlyAddedBetween reports whether each user list after a given user list, up to another, only adds users to its predecessor.
func (r userLists) onlyAddedBetween(from, to leaf.Hash) bool {
	at := slices.IndexFunc(r.all, func(one *userList) bool { return one.digest == from })
	if at < 0 {
		return false
	}

	for ; r.all[at].digest != to; at++ {
		if at+1 == len(r.all) || !r.all[at+1].onlyAddsTo(r.all[at]) {
			return false
		}
	}
	return true
}

// onlyAddsTo reports whether r follows a user list with further users and no other change. If that user list had no relying party, r may
// name one.
func (r *userList) onlyAddsTo(before *userList) bool {
	added := except(r.Officers, before.Officers)

	want := before.UserList
	want.Version++
	want.Officers = slices.Clone(before.Officers)
	if before.Version == 0 {
		for i := range want.Officers {
			want.Officers[i].Roles = []folder.Role{{Role: "crypto-officer"}}
		}
	}
	want.Officers = append(want.Officers, added...)
	if before.RPID == "" {
		want.RPID = r.RPID
		want.Origins = r.Origins
	}

	return len(added) > 0 && digestOf(want) == r.digest
}

// actsFor returns the acts, any of which lets a user list follow another, in a request that was made under the user list asked. If users
// were added since then, the officers approved the user list without them, and they must have stayed as they were.
func (r userLists) actsFor(next, before *userList, asked leaf.Hash) []string {
	if next == nil || before == nil || next.Version != before.Version+1 {
		return nil
	}
	if asked == before.digest {
		return []string{changeUserList(next.Version, asked, next.digest)}
	}
	if !r.onlyAddedBetween(asked, before.digest) {
		return nil
	}

	then := r.by[asked]
	added := except(before.Officers, then.Officers)
	approved := next.UserList
	approved.Officers = except(next.Officers, added)

	withThem := approved
	withThem.Officers = slices.Concat(approved.Officers, added)
	if digestOf(withThem) != next.digest {
		return nil
	}

	approved.Version = then.Version + 1
	acts := []string{changeUserList(approved.Version, asked, digestOf(approved))}
	if then.RPID != "" || before.RPID == "" {
		return acts
	}

	// The relying party came with those users. The request either names the same relying party, or none.
	if next.RPID != before.RPID || !slices.Equal(next.Origins, before.Origins) {
		return nil
	}
	approved.RPID = ""
	approved.Origins = nil
	return append(acts, changeUserList(approved.Version, asked, digestOf(approved)))
}

// except returns the users whose names are not among others.
func except(users, others []folder.Officer) []folder.Officer {
	return slices.DeleteFunc(slices.Clone(users), func(o folder.Officer) bool {
		return slices.ContainsFunc(others, func(other folder.Officer) bool { return other.Name == o.Name })
	})
}

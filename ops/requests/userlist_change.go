package requests

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
	"chancery/ops/admintoken"
)

// changeUserList changes the users or the rules of approval. The approvals service carries it out itself, and reads its parameters.
var changeUserList = kind[[]byte]{
	Name:     quorum.ChangeUserList,
	Read:     func(parameters []byte) ([]byte, error) { return parameters, nil },
	Acts:     admin.UserListActs,
	Describe: describeUserList,
	figures:  (*Describer).effectOnUsers,
}

func describeUserList([]byte) request.Description {
	return request.Reversible(phrase.Of("change users or approval rules"),
		phrase.Of("This controls who can use this CA and who approves its requests."))
}

// Describe puts a request into words. A change of users has only the new list in its parameters, and the digest of the old list. If the old
// list is among the known user lists, the description tells the difference.
func Describe(declared request.List, known []quorum.UserList, action string, parameters []byte) request.Description {
	if d, told := userListChange(known, action, parameters); told {
		return d
	}
	return declared.Describe(action, parameters)
}

// userListChange reports false for another action, and for a change that begins at none of the known user lists.
func userListChange(known []quorum.UserList, action string, parameters []byte) (request.Description, bool) {
	if action != quorum.ChangeUserList {
		return request.Description{}, false
	}
	p, err := admin.DecodeParameters[admin.UserListParameters](parameters)
	if err != nil {
		return request.Description{}, false
	}

	for _, before := range known {
		if before.Version+1 != p.UserList.Version {
			continue
		}
		if digest := before.Digest(); hex.EncodeToString(digest[:]) == p.Before {
			return userListDifference(before, p.UserList), true
		}
	}
	return request.Description{}, false
}

func userListDifference(before, after quorum.UserList) request.Description {
	var changes []phrase.Phrase
	if rulesDiffer(before, after) { // first, so that no long list of users hides it
		changes = append(changes, phrase.Of("change the approval rules"))
	}
	if before.RPID != "" && (before.RPID != after.RPID || !slices.Equal(before.Origins, after.Origins)) {
		changes = append(changes, phrase.Of("change the addresses where passkeys work"))
	}

	left := slices.DeleteFunc(sortedNames(before.Officers), func(name string) bool { _, stays := after.Officer(name); return stays })
	if len(left) > 0 {
		changes = append(changes, phrase.Of("remove %s", phrase.List(left)))
	}
	for _, person := range after.Officers {
		changes = append(changes, changesOf(person, before, after)...)
	}
	if len(changes) == 0 {
		return describeUserList(nil)
	}

	d := request.Reversible(phrase.List(changes), whoDecides(before, after))
	if furtherRulesDiffer(before, after) {
		d.Consequences = append(d.Consequences, phrase.Of("The number of approvals required from groups or with CLI keys changes."))
	}
	if len(left) > 0 {
		d.Consequences = append(d.Consequences, phrase.Of("Service accounts created by %s lose access.", phrase.List(left)))
	}
	if admintoken.IsReplacedBy(after) && !admintoken.IsReplacedBy(before) {
		d.Consequences = append(d.Consequences,
			phrase.Of("In production, the admin token and its service accounts lose access; after an upgrade, by its expiry."))
	}
	return d
}

func rulesDiffer(a, b quorum.UserList) bool { return a.Quorum != b.Quorum || furtherRulesDiffer(a, b) }

// furtherRulesDiffer compares what a request needs besides a number of votes.
func furtherRulesDiffer(a, b quorum.UserList) bool {
	sameGroup := func(x, y quorum.Group) bool { return reflect.DeepEqual(x, y) }
	return a.CLI != b.CLI || !slices.EqualFunc(a.Groups, b.Groups, sameGroup)
}

// changesOf says what changes for a person who is on the new user list.
func changesOf(person quorum.Officer, before, after quorum.UserList) (changes []phrase.Phrase) {
	roles := rolesOf(after, person)
	earlier, wasThere := before.Officer(person.Name)
	if !wasThere {
		return []phrase.Phrase{phrase.Of("add %s as %s", person.Name, phrase.List(roles))}
	}

	if !slices.Equal(roles, rolesOf(before, earlier)) {
		changes = append(changes, phrase.Of("set the roles of %s to %s", person.Name, phrase.List(roles)))
	}

	samePasskey := func(x, y quorum.Passkey) bool { return reflect.DeepEqual(x, y) }
	hasSameKeys := bytes.Equal(earlier.SPKI, person.SPKI) && slices.EqualFunc(earlier.Passkeys, person.Passkeys, samePasskey)
	switch {
	case hasSameKeys:
		return changes
	case after.Votes(person):
		return append(changes, phrase.Of("change the sign-in and approval keys of %s", person.Name))
	}
	return append(changes, phrase.Of("change the sign-in keys of %s", person.Name))
}

func rolesOf(r quorum.UserList, person quorum.Officer) (roles []string) {
	for _, a := range admin.PrincipalOf(r, person).Assignments {
		roles = append(roles, plaintext.Roles([]string{a.String()}))
	}
	slices.Sort(roles)
	return roles
}

func whoDecides(before, after quorum.UserList) phrase.Phrase {
	voters := votersOf(after)
	if slices.Equal(votersOf(before), voters) && !rulesDiffer(before, after) {
		return phrase.Of("Requests still need approval from %s of %s officers.", after.Quorum, len(voters))
	}
	return phrase.Of("Requests will need approval from %s of %s officers: %s.", after.Quorum, len(voters), phrase.List(voters))
}

func votersOf(r quorum.UserList) []string {
	voters := slices.DeleteFunc(slices.Clone(r.Officers), func(o quorum.Officer) bool { return !r.Votes(o) })
	return sortedNames(voters)
}

func sortedNames(users []quorum.Officer) (names []string) {
	for _, person := range users {
		names = append(names, person.Name)
	}
	slices.Sort(names)
	return names
}

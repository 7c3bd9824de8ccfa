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
)

// This file says in words what the requests about people and service accounts would do.

// BriefOf puts a request into words. A change of people has only the new list in its parameters, and the digest of the old one.
// If that is among the known rosters, the brief tells the difference.
func BriefOf(declared request.List, known []quorum.Roster, action string, parameters []byte) request.Brief {
	if b, told := rosterChange(known, action, parameters); told {
		return b
	}
	return declared.Brief(action, parameters)
}

// rosterChange reports false for another action, and for a change that begins at none of the known rosters.
func rosterChange(known []quorum.Roster, action string, parameters []byte) (request.Brief, bool) {
	if action != quorum.ChangeRoster {
		return request.Brief{}, false
	}
	p, err := admin.DecodeParameters[admin.RosterParameters](parameters)
	if err != nil {
		return request.Brief{}, false
	}

	for _, before := range known {
		if before.Version+1 != p.Roster.Version {
			continue
		}
		if digest := before.Digest(); hex.EncodeToString(digest[:]) == p.Before {
			return rosterDifference(before, p.Roster), true
		}
	}
	return request.Brief{}, false
}

func rosterBrief([]byte) request.Brief {
	return request.Wishes(phrase.Of("change the people or the rules of approval"),
		phrase.Of("That decides who may use this CA, and who votes on its requests."))
}

func rosterDifference(before, after quorum.Roster) request.Brief {
	var wishes []phrase.Phrase
	if rulesDiffer(before, after) { // first, so that no long list of people hides it
		wishes = append(wishes, phrase.Of("change the rules of approval"))
	}
	if before.RPID != "" && (before.RPID != after.RPID || !slices.Equal(before.Origins, after.Origins)) {
		wishes = append(wishes, phrase.Of("change the addresses at which passkeys work"))
	}

	left := slices.DeleteFunc(sortedNames(before.Officers), func(name string) bool { _, stays := after.Officer(name); return stays })
	if len(left) > 0 {
		wishes = append(wishes, phrase.Of("remove %s", phrase.List(left)))
	}
	for _, person := range after.Officers {
		wishes = append(wishes, wishesFor(person, before, after)...)
	}
	if len(wishes) == 0 {
		return rosterBrief(nil)
	}

	b := request.Wishes(phrase.List(wishes), whoDecides(before, after))
	if furtherRulesDiffer(before, after) {
		b.Consequences = append(b.Consequences, phrase.Of("The votes that are needed from groups or by CLI key change."))
	}
	if len(left) > 0 {
		b.Consequences = append(b.Consequences, phrase.Of("The service accounts of %s lose their access.", phrase.List(left)))
	}
	return b
}

func rulesDiffer(a, b quorum.Roster) bool { return a.Quorum != b.Quorum || furtherRulesDiffer(a, b) }

// furtherRulesDiffer compares what a request needs besides a number of votes.
func furtherRulesDiffer(a, b quorum.Roster) bool {
	sameGroup := func(x, y quorum.Group) bool { return reflect.DeepEqual(x, y) }
	return a.CLI != b.CLI || !slices.EqualFunc(a.Groups, b.Groups, sameGroup)
}

// wishesFor says what changes for a person who is on the new roster.
func wishesFor(person quorum.Officer, before, after quorum.Roster) (wishes []phrase.Phrase) {
	roles := rolesOf(after, person)
	earlier, wasThere := before.Officer(person.Name)
	if !wasThere {
		return []phrase.Phrase{phrase.Of("add %s as %s", person.Name, phrase.List(roles))}
	}

	if !slices.Equal(roles, rolesOf(before, earlier)) {
		wishes = append(wishes, phrase.Of("set the roles of %s to %s", person.Name, phrase.List(roles)))
	}

	samePasskey := func(x, y quorum.Passkey) bool { return reflect.DeepEqual(x, y) }
	hasSameKeys := bytes.Equal(earlier.SPKI, person.SPKI) && slices.EqualFunc(earlier.Passkeys, person.Passkeys, samePasskey)
	switch {
	case hasSameKeys:
		return wishes
	case after.Votes(person):
		return append(wishes, phrase.Of("change the keys with which %s signs in and votes", person.Name))
	}
	return append(wishes, phrase.Of("change the keys with which %s signs in", person.Name))
}

func rolesOf(r quorum.Roster, person quorum.Officer) (roles []string) {
	for _, a := range admin.PrincipalOf(r, person).Assignments {
		roles = append(roles, plaintext.Roles([]string{a.String()}))
	}
	slices.Sort(roles)
	return roles
}

func whoDecides(before, after quorum.Roster) phrase.Phrase {
	voters := votersOf(after)
	if slices.Equal(votersOf(before), voters) && !rulesDiffer(before, after) {
		return phrase.Of("As before, a request needs the votes of %s of %s officers.", after.Quorum, len(voters))
	}
	return phrase.Of("A request then needs the votes of %s of %s officers: %s.", after.Quorum, len(voters), phrase.List(voters))
}

func votersOf(r quorum.Roster) []string {
	voters := slices.DeleteFunc(slices.Clone(r.Officers), func(o quorum.Officer) bool { return !r.Votes(o) })
	return sortedNames(voters)
}

func sortedNames(people []quorum.Officer) (names []string) {
	for _, person := range people {
		names = append(names, person.Name)
	}
	slices.Sort(names)
	return names
}

func renewalBrief(p admin.RenewMachinesParameters) request.Brief {
	var names []string
	for _, m := range p.Machines {
		names = append(names, m.Name)
	}

	return request.Wishes(phrase.Of("renew the access of the service accounts %s", phrase.List(names)),
		phrase.Of("They keep their credentials and roles until %s.", p.Until.UTC().Format("2006-01-02")))
}

func accountAdoptionBrief(p admin.AdoptMachineParameters) request.Brief {
	return request.Wishes(phrase.Of("hand the service account %s over to the organisation", p.Name),
		phrase.Of("It then outlives its creator, and cannot make requests that need approval."))
}

func accountRotationBrief(p admin.RotateMachineParameters) request.Brief {
	return request.Wishes(phrase.Of("get a new API token of the service account %s", p.Name),
		phrase.Of("The requester can then do all that this account may."))
}

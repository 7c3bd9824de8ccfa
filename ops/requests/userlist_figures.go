package requests

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/internal/phrase"
)

// effectOnUsers says what a change of users would do now, beyond what its parameters show.
func (d *Describer) effectOnUsers(ctx context.Context, parameters []byte) ([]phrase.Phrase, error) {
	change, err := admin.DecodeParameters[admin.UserListParameters](parameters)
	if err != nil {
		return nil, err
	}
	history, err := d.UserLists(ctx)
	if err != nil {
		return nil, err
	}
	approvers, err := d.Approvers(ctx)
	if err != nil {
		return nil, err
	}

	now := history.Current()
	next, unfit := history.Successor(change)
	if unfit != nil { // the request is about to be cancelled
		next = change.UserList
	}

	figures := slices.Concat(addedSince(change.UserList, next), approversAffected(now, next, approvers), namesAlike(now, next))
	if next.OnlyAddsTo(now) {
		return figures, nil
	}

	cancelled, err := d.requestsCancelled(ctx, parameters)
	return append(figures, cancelled...), err
}

// namesBeyond returns the names of a user list that another does not have.
func namesBeyond(r, other quorum.UserList) []string {
	return slices.DeleteFunc(sortedNames(r.Officers), func(name string) bool {
		_, inOther := other.Officer(name)
		return inOther
	})
}

// addedSince corrects the description, which counts the users of the request alone.
func addedSince(asked, next quorum.UserList) []phrase.Phrase {
	added := namesBeyond(next, asked)
	if len(added) == 0 {
		return nil
	}

	figures := []phrase.Phrase{phrase.Of("Users added since this request was submitted are kept: %s.", phrase.List(added))}
	if voters := len(votersOf(next)); voters != len(votersOf(asked)) {
		figures = append(figures,
			phrase.Of("As a result, there will be %s officers instead of the %s shown below.", voters, len(votersOf(asked))))
	}
	return figures
}

// approversAffected names the keys whose policies list somebody who leaves or comes. A policy lists names, and not people.
func approversAffected(now, next quorum.UserList, approvers map[string][]string) (figures []phrase.Phrase) {
	for _, name := range namesBeyond(now, next) {
		if keys := approvers[name]; len(keys) > 0 {
			figures = append(figures, phrase.Of("%s is a release approver for %s. A key cannot sign without enough approvers.",
				name, phrase.List(keys)))
		}
	}

	for _, name := range namesBeyond(next, now) {
		if keys := approvers[name]; len(keys) > 0 {
			figures = append(figures, phrase.Of("Policies still list the name %s, so this user can approve releases for %s.",
				name, phrase.List(keys)))
		}
	}
	return figures
}

// namesAlike finds newcomers whom voters could take for somebody who is there.
func namesAlike(now, next quorum.UserList) (figures []phrase.Phrase) {
	for _, name := range namesBeyond(next, now) {
		for _, other := range sortedNames(next.Officers) {
			if other != name && strings.EqualFold(other, name) {
				figures = append(figures, phrase.Of("%s and %s are different users.", name, other))
			}
		}
	}
	return figures
}

// requestsCancelled names the other pending requests. None outlasts a change of users that does more than add users.
func (d *Describer) requestsCancelled(ctx context.Context, parameters []byte) ([]phrase.Phrase, error) {
	pending, err := d.Requests(ctx, admin.Pending)
	if err != nil {
		return nil, err
	}

	var titles []phrase.Phrase
	for _, other := range pending {
		if !bytes.Equal(other.Parameters, parameters) {
			titles = append(titles, phrase.Of("“%s”", d.Describe(ctx, other.Asked.Action, other.Parameters).Title))
		}
	}
	if titles == nil {
		return nil, nil
	}

	return []phrase.Phrase{phrase.Count(len(titles),
		"This cancels %s other pending request: %s.",
		"This cancels %s other pending requests: %s.", phrase.List(titles))}, nil
}

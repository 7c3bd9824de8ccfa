package acme

import (
	"context"
	"slices"
	"strings"

	"chancery/acme"
)

// An order reads each of its authorizations five times, so the cache keeps them. It knows nothing of their states: every change of an
// authorization removes it.

// addNewAuthzs keeps the new authorizations of an order. If its commit has failed, nobody learns their IDs.
func (c Cache) addNewAuthzs(p acme.CreateOrder) {
	for _, a := range p.New {
		a.Challenges = slices.SortedFunc(slices.Values(a.Challenges), byType)
		c.authzs.Add(a.ID, a)
		for _, challenge := range a.Challenges {
			c.challenges.Add(challenge.ID, a.ID)
		}
	}
}

func byType(x, y acme.Challenge) int { return strings.Compare(x.Type, y.Type) }

// recentAuthz returns an authorization, which the caller may modify.
func (s *Reader) recentAuthz(ctx context.Context, id string) (acme.Authz, error) {
	a, err := s.cache.authzs.Get(id, func() (acme.Authz, error) {
		stored, err := s.storedAuthzs(ctx, id)
		if err != nil {
			return acme.Authz{}, err
		}
		return stored[0], nil
	})

	a.Challenges = slices.Clone(a.Challenges)
	return a, err
}

package server

import (
	"context"

	"chancery/feature"
	"chancery/ops/successors"
)

// fixes collects what the server requests by itself to make the CA safer. Development mode is not meant to be safe.
func (s *servingCA) fixes() successors.Fixes {
	if s.dev {
		return successors.Fixes{}
	}

	sources := []feature.Fixes{s.policyActs().NameFixes}
	for _, f := range s.featuresOn() {
		if f.Fixes != nil {
			sources = append(sources, f.Fixes)
		}
	}

	list := func(ctx context.Context) (all []feature.Fix, _ error) {
		inForce, err := s.policies.InForce(ctx)
		if err != nil {
			return nil, err
		}
		for _, source := range sources {
			fixes, err := source(ctx, inForce)
			if err != nil {
				return nil, err
			}
			all = append(all, fixes...)
		}
		return all, nil
	}
	return successors.Fixes{List: list, Setting: s.db.Setting, Write: s.ledger.Write}
}

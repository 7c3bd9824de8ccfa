package sshca

import (
	"context"
	"fmt"
	"time"

	"chancery/feature"
	"chancery/sshca/krl"
)

func manifestMember() *feature.ManifestMember {
	return &feature.ManifestMember{Name: "ssh_revocations", Decode: feature.DecodesAs[manifestRevocations], Withdraws: true}
}

// manifestRevocations are the revocations that still matter when a manifest is made.
type manifestRevocations []Revocation

func (s stored) backup(ctx context.Context, made time.Time) (feature.ManifestItems, error) {
	all, err := s.revocations.All(ctx, made)
	return manifestRevocations(all), err
}

// Len implements [feature.ManifestItems].
func (m manifestRevocations) Len() int { return len(m) }

// Check implements [feature.ManifestItems]. Each revocation is checked when it is restored.
func (m manifestRevocations) Check() error { return nil }

// Restore records the predecessor's revocations again. It refuses a revocation that no KRL could list, which would stop all later lists.
func (m manifestRevocations) Restore(ctx context.Context, to feature.Restoration) error {
	for _, r := range m {
		if err := r.addTo(new(krl.List)); err != nil {
			return fmt.Errorf("revoking %s: %w", r.What(), err)
		}
		if _, err := to.Ledger.Append(ctx, r.Entry(), PutRevocation{}); err != nil {
			return fmt.Errorf("revoking %s: %w", r.What(), err)
		}
	}
	return nil
}

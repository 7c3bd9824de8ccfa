package workload

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin/oidc"
	"chancery/audit"
)

// reusableNames are the claims whose value passes to somebody else after a rename or a deletion, each with the claim that never does
// (GitHub Docs, "OpenID Connect reference"; GitLab Docs, "OpenID Connect (OIDC) authentication using ID tokens").
var reusableNames = []struct{ name, id string }{
	{"repository", "repository_id"}, {"repository_owner", "repository_owner_id"},
	{"project_path", "project_id"}, {"namespace_path", "namespace_id"},
}

// checkPins records the ID behind each name that a role trusts at its first login, and denies any other ID from then on (trust on first
// use). A role that names the ID itself needs no pin, which is how officers admit a repository that was created again.
//
// Errors: *Denial, and errors from the storage.
func (s *Service) checkPins(ctx context.Context, l *Login, r *Role, t *oidc.Token, requester string) error {
	for _, claim := range reusableNames {
		name, _ := t.Claim(claim.name)
		trustsName := slices.Contains(r.Claims[claim.name], name) && r.Claims[claim.id] == nil
		if !trustsName {
			continue
		}

		row := fmt.Sprintf("pin %s %s %s", l.Issuer, claim.name, name)
		states, err := s.cfg.Storage.States(ctx, []string{row})
		if err != nil {
			return fmt.Errorf("reading the ID of %s: %w", name, err)
		}

		id, hasID := t.Claim(claim.id)
		id = audit.Text(id, 64)
		switch pin, isPinned := states[row]; {
		case isPinned && pin.Mark != id:
			denial := deny("%s, but the name %s had another ID at its first login", t.Describe(claim.id), name).
				because("its %s was %s; if you have created it again, add the claim %[1]s with the new ID to the role", claim.id, pin.Mark)
			denial.Requester = requester
			return denial
		case !isPinned && hasID:
			if err := s.cfg.Ledger.Write(ctx, PutState{ID: row, Mark: id}); err != nil {
				return fmt.Errorf("recording the ID of %s: %w", name, err)
			}
		}
	}
	return nil
}

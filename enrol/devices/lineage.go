package devices

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"chancery/api"
	"chancery/audit"
	"chancery/feature/lineage"
	"chancery/internal/refusal"
)

// InvitationKind is an invitation among the descendants of a credential.
const InvitationKind lineage.Kind = "invitation"

func endings() []lineage.Ending {
	return []lineage.Ending{{Kind: InvitationKind, Operation: api.RevokeInvitation.Operation}}
}

func (s stored) tracer() lineage.Tracer {
	return lineage.Tracer{
		Stage:    lineage.Invitations,
		Forms:    []lineage.Form{{Prefix: "invitation", Placeholder: "ID", Read: s.startAtInvitation}},
		Indirect: []string{"est:*", "scep:*"},
		Find:     s.findInvitations,
	}
}

// startAtInvitation accepts any ID at first, since the row of an invitation is removed long before its device stops renewing.
func (s stored) startAtInvitation(_ context.Context, name string) (from lineage.Start, exists bool, err error) {
	id := strings.ToLower(name)
	checkListed := func(ctx context.Context) error {
		_, err := s.invitations.ByID(ctx, id)
		if errors.Is(err, audit.ErrNotFound) {
			return refusal.New(refusal.NotFound, "of", "nothing descends from invitation %s, and it is not listed; check the ID", id)
		}
		return err
	}
	return lineage.Start{Invitation: id, CheckExists: checkListed}, isInvitationID(id), nil
}

// findInvitations adds the open invitations. Invitations that became invalid with their creator's access are among them, as a role can be
// given back.
func (s stored) findInvitations(ctx context.Context, search lineage.Search) error {
	const pageSize = 500
	for before := uint64(math.MaxInt64); ; {
		page, err := s.invitations.Before(ctx, before, pageSize)
		if err != nil {
			return fmt.Errorf("listing invitations: %w", err)
		}

		for _, i := range page {
			before = i.Entry
			found := search.ObtainedBy(i.Inviter, i.Created)
			if i.ID == search.Invitation {
				found = lineage.Finding{Sure: lineage.Certain}
			}

			if !i.Created.Before(search.Since) && i.State(search.Now) == Open {
				search.Add(found, lineage.Descendant{
					Kind: InvitationKind, ID: i.ID, Names: i.Names, Through: i.Inviter, Expires: i.Expires,
				})
			}
		}
		if len(page) < pageSize {
			return nil
		}
	}
}

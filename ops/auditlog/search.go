package auditlog

import (
	"context"
	"encoding/hex"
	"time"

	"chancery/audit"
)

// How long a search in the audit log may take before it shows what it has: when a page opens, and when the user asks to
// continue.
const (
	glanceTime = 10 * time.Millisecond
	searchTime = time.Second
)

// Find looks for operations in the audit log. A certificate's row points to its issuance; later changes are events.
func (s *Service) Find(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
	if below < s.Ledger.Head().Size {
		return s.findFor(ctx, searchTime, below, f, limit)
	}
	return s.FindQuickly(ctx, below, f, limit)
}

// FindQuickly is Find for pages, which continue the search automatically.
func (s *Service) FindQuickly(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
	return s.findFor(ctx, glanceTime, below, f, limit)
}

func (s *Service) findFor(ctx context.Context, timeout time.Duration, below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
	if f.Actor != "" {
		h, err := s.Users.UserLists(ctx)
		if err != nil {
			return audit.FoundPage{}, err
		}
		f.ActedIn = h.ActedIn(f.Actor)
	}

	size := s.Ledger.Head().Size
	look := func(below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
		return audit.Find(ctx, s.Search, size, below, f, limit, timeout)
	}
	if f.Serial == nil || f.Events {
		return look(below, f, limit)
	}

	c, err := s.Inventory.Certificate(ctx, hex.EncodeToString(f.Serial))
	if err != nil || c.Predecessor || c.Done == 0 || c.Done >= size {
		return look(below, f, limit)
	}

	later := f
	later.Events = true
	page, err := look(below, later, limit)
	if err != nil {
		return page, err
	}
	if page.Next > c.Done || below <= c.Done {
		return page, nil
	}

	issued, err := look(c.Done+1, f, 1)
	page.Found, page.Looked, page.Next = append(page.Found, issued.Found...), page.Looked+issued.Looked, 0
	return page, err
}

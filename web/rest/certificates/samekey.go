package certificates

import (
	"context"
	"fmt"

	"chancery/api"
	"chancery/ca"
	"chancery/web/problem"
)

// findWithSameKey returns a search for one [revocation.Choose], in which each certificate that may be revoked is followed by the others
// of its key. Officers approve a fixed list, so it fails if it would have to leave one of those out.
func (s *Revocation) findWithSameKey(may func(*ca.Certificate) error) func(context.Context, ca.Query) (ca.Page, error) {
	listed := map[[2]string]bool{}
	return func(ctx context.Context, q ca.Query) (ca.Page, error) {
		page, err := s.Inventory.Certificates(ctx, q)
		if err != nil {
			return page, err
		}

		out := ca.Page{Next: page.Next}
		for _, c := range page.Certificates {
			if listed[[2]string{c.Issuer, c.Serial}] || may(c) != nil || len(listed) > maxChosen {
				continue
			}

			others, err := s.Inventory.SameKey(ctx, c)
			if err != nil {
				return out, err
			}
			if len(others)+1 >= ca.MaxSameKey {
				return out, problem.New(problem.BadParameter,
					"the key of %s has %d or more certificates; revoke by that key first (--of-key), then repeat this request",
					c.Serial, ca.MaxSameKey).At("/same_key", "")
			}

			for _, o := range append([]*ca.Certificate{c}, others...) {
				if may(o) != nil {
					return out, problem.New(problem.BadParameter,
						"the key of %s has a certificate that you may not revoke; leave out same_key and tell an administrator",
						c.Serial).At("/same_key", "")
				}
				if id := [2]string{o.Issuer, o.Serial}; !listed[id] {
					listed[id], out.Certificates = true, append(out.Certificates, o)
				}
			}
		}

		return out, nil
	}
}

// withSameKey adds the certificates that stay valid with a compromised key to the problem of a revocation that stopped.
func withSameKey(err error, others []api.Summary) error {
	if len(others) == 0 {
		return err
	}
	p := *problem.For(err)
	p.SameKey = others
	return fmt.Errorf("%w: %w", &p, err) // the log and the readiness check need the cause
}

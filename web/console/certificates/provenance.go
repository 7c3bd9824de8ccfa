package certificates

import (
	"context"
	"encoding/hex"
	"errors"
	"strings"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// chainRow is a certificate of the chain.
type chainRow struct {
	Subject  kit.Untrusted
	NotAfter kit.Timestamp
	Serial   string
	Search   string // finds it in the inventory
}

func chainRows(v *kit.View, c *ca.Certificate) (out []chainRow) {
	for _, der := range c.Chain {
		if x, err := certfile.Parse(der); err == nil {
			serial := hex.EncodeToString(x.SerialNumber.Bytes())
			out = append(out, chainRow{kit.Untrusted(dn.Text(x.RawSubject)), v.Timestamp(x.NotAfter), serial, "serial:" + serial})
		}
	}
	return out
}

// evidenceRow is a fact that the decision to issue rests on.
type evidenceRow struct {
	Name  string
	Value kit.Untrusted
	To    urls.Path

	Technical bool   // shown on demand
	Passed    string // how many lints passed, if this row says so
}

// evidenceRows returns the evidence for an issuance and the lint notices. known is false if nothing was recorded.
func (h *Handlers) evidenceRows(
	ctx context.Context, v *kit.View, found *ca.Certificate,
) (why []evidenceRow, lints []kit.Untrusted, known bool, err error) {
	facts, err := h.Inventory.Evidence(ctx, found)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, nil, false, nil
	}

	for _, f := range facts {
		if f.Name == "lint-notice" {
			lints = append(lints, kit.Untrusted(f.Value))
			continue
		}

		g := evidenceRow{Name: v.Label("evidence.", f.Name), Value: kit.Untrusted(f.Value)}
		switch everything := v.MayOn(rbac.ReadCertificates, rbac.Resource{}); {
		case f.Name == "order" && urls.IsACMEID(f.Value) && everything:
			g.To = urls.ACME.Order(f.Value)
		case f.Name == "account" && urls.IsACMEID(f.Value) && everything:
			g.To = urls.ACME.Account(f.Value)
		case f.Name == "profile" && v.MayOn(rbac.ReadPolicies, rbac.Resource{}):
			if name, _, _ := strings.Cut(f.Value, " "); urls.IsName(name) {
				g.To = urls.Policies.Show(ca.ProfilePolicy, name)
			}
		}

		g.Technical = f.Name == "linter" || f.Name == "lint" || f.Name == "csr-sha256"
		if n, _, found := strings.Cut(f.Value, " passed,"); found && f.Name == "lint" {
			g.Passed = n
		}
		why = append(why, g)
	}

	return why, lints, true, err
}

// signedBy says which HSMs signed, as the closing entry has it; "" if that cannot be said.
func (h *Handlers) signedBy(ctx context.Context, v *kit.View, done uint64) (out kit.Untrusted) {
	if !v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
		return ""
	}

	err := h.Entries.Leaves(ctx, done, done+1, func(_ uint64, leaf []byte) error {
		if l, err := audit.DecodeLeaf(leaf); err == nil {
			if tries, ok := l.Get(audit.TagAttempts); ok {
				out = kit.Untrusted(auditlog.AttemptsText(tries))
			}
		}
		return nil
	})
	if err != nil {
		v.Site.Log.Warn("the entry of a certificate cannot be read", "index", done, "err", err)
	}

	return out
}

// chainSteps is how far the page of a certificate follows its renewals, each way.
const chainSteps = 4

// renewals are the certificates with the same names and profile around one, oldest first.
func (h *Handlers) renewals(ctx context.Context, v *kit.View, found *ca.Certificate) ([]Row, error) {
	out := []Row{newRow(v, found)}
	for _, back := range []bool{true, false} {
		at := found
		for range chainSteps {
			near, err := h.Inventory.Renewal(ctx, at)
			if err != nil {
				return nil, err
			}

			serial := near.RenewedBy
			if back {
				serial = near.Renews
			}

			if serial == "" {
				break
			}
			if at, err = h.Inventory.Certificate(ctx, serial); err != nil {
				return nil, err
			}

			// the same names may be another issuer's
			if !v.MayOn(rbac.ReadCertificates, at.Resource()) {
				break
			}

			if back {
				out = append([]Row{newRow(v, at)}, out...)
			} else {
				out = append(out, newRow(v, at))
			}
		}
	}

	return out, nil
}

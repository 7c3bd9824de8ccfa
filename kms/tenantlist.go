package kms

import (
	"context"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// Lists of tenant keys. A page is found in the [tenant.Index], and only its records are read, so that its cost does not grow with the
// family. For a requester that [Family.Only] confines, the search begins at that requester's names.

// TenantQuery selects a page of tenant keys.
type TenantQuery struct {
	Family string // "": all
	Text   string // part of a name or of the ID
	After  string // the ID of the last key of the previous page
	Limit  int
}

// List describes the tenant keys that a principal may use or read, by name, and reports whether there are more.
func (ts Tenants) List(ctx context.Context, p admin.Principal, q TenantQuery) (page []TenantDescription, more bool, err error) {
	l, err := ts.listing(ctx, p, q.Family)
	if err != nil {
		return nil, false, err
	}

	// A list that cannot go on after the key begins again.
	var from tenant.Position
	var last blob.KeyID
	if last.UnmarshalText([]byte(q.After)) == nil {
		k, err := ts.service.KeyByID(ctx, p, last)
		if err != nil && !refusal.Is(err, refusal.NoSuchItem) {
			return nil, false, err
		}
		if k != nil {
			from = l.positionOf(k)
		}
	}

	wanted := func(t *tenant.Key) bool { return t.ID != last && mentions(t, q.Text) }
	keys, err := l.keys(ctx, from, q.Limit+1, wanted)
	if err != nil {
		return nil, false, err
	}

	for _, k := range keys[:min(q.Limit, len(keys))] {
		page = append(page, k.describeTenant())
	}
	return page, len(keys) > q.Limit, nil
}

// mentions reports whether a text is part of a key's names or of its ID.
func mentions(t *tenant.Key, text string) bool {
	return text == "" || strings.Contains(strings.Join(slices.Concat(t.Names, []string{t.Former, t.ID.String()}), " "), text)
}

// Keys lists the tenant keys that a principal may use or read, by name: the keys of one family, or for "" of all.
func (ts Tenants) Keys(ctx context.Context, p admin.Principal, family string) ([]*Key, error) {
	l, err := ts.listing(ctx, p, family)
	if err != nil {
		return nil, err
	}

	return l.keys(ctx, tenant.Position{}, 0, func(*tenant.Key) bool { return true })
}

// KeyPage selects a page of all keys.
type KeyPage struct {
	From      *Key // the first key of the page; nil: the first of all
	Limit     int
	OnlyNamed bool
}

// WithOfficersKeys returns a page of what [Service.Keys] lists and of the tenant keys that are not destroyed, by name.
func (ts Tenants) WithOfficersKeys(ctx context.Context, p admin.Principal, page KeyPage) ([]*Key, error) {
	l, err := ts.listing(ctx, p, "")
	if err != nil {
		return nil, err
	}

	var from tenant.Position
	if page.From != nil {
		from = l.positionOf(page.From)
	}

	now := ts.service.cfg.Now()
	wanted := func(t *tenant.Key) bool {
		return t.State(now) != tenant.Destroyed && (len(t.Names) > 0 || !page.OnlyNamed)
	}
	keys, err := l.keys(ctx, from, page.Limit, wanted)
	if err != nil {
		return nil, err
	}

	for _, k := range l.catalogue.keys {
		if k.visibleTo(p) && l.positionOf(k).Compare(from) >= 0 {
			keys = append(keys, k)
		}
	}

	slices.SortFunc(keys, func(a, b *Key) int { return l.positionOf(a).Compare(l.positionOf(b)) })
	return keys[:min(page.Limit, len(keys))], nil
}

// NamePage selects a page of the names of all keys.
type NamePage struct {
	After  string
	Limit  int // 0: none
	Wanted func(name string) bool
}

// Names returns a page of the names of the keys that [Tenants.WithOfficersKeys] lists, in order. It leaves out the names that [Family.Only]
// does not leave to the principal.
func (ts Tenants) Names(ctx context.Context, p admin.Principal, page NamePage) ([]string, error) {
	l, err := ts.listing(ctx, p, "")
	if err != nil {
		return nil, err
	}

	now := ts.service.cfg.Now()
	wanted := func(name string) bool { return name > page.After && page.Wanted(name) }
	from := tenant.Position{Label: page.After}
	found, err := ts.service.index.Scan(ctx, l.spans, from, page.Limit, func(name string, t *tenant.Key) bool {
		inUse := len(t.Names) > 0 && t.State(now) != tenant.Destroyed
		return inUse && wanted(name) && l.reaches(t, name) && l.sees(t)
	})
	if err != nil {
		return nil, err
	}

	var names []string
	for _, position := range found {
		names = append(names, position.Label)
	}
	for _, k := range l.catalogue.keys {
		if k.visibleTo(p) {
			names = append(names, slices.DeleteFunc(k.Names(), func(name string) bool { return !wanted(name) })...)
		}
	}

	slices.Sort(names)
	names = slices.Compact(names)
	if page.Limit > 0 {
		names = names[:min(page.Limit, len(names))]
	}
	return names, nil
}

// listing is one principal's view of the tenant keys.
type listing struct {
	service   *Service
	catalogue *catalogue
	principal admin.Principal
	spans     []tenant.Span // contain all of them, and few others
}

func (ts Tenants) listing(ctx context.Context, p admin.Principal, family string) (*listing, error) {
	c, err := ts.service.catalogue(ctx)
	if err != nil {
		return nil, err
	}

	l := &listing{service: ts.service, catalogue: c, principal: p}
	for _, above := range c.keys {
		asked := family == "" || above.Name == family
		if asked && above.Purpose == audit.PurposeEncryption && above.visibleTo(p) {
			l.spans = append(l.spans, spansOf(above, p.Requester())...)
		}
	}
	return l, nil
}

// spansOf returns the parts of a family that [Family.Only] leaves to a requester.
func spansOf(family *Key, requester string) []tenant.Span {
	const afterAllNames = "\xff" // names are ASCII
	spans := []tenant.Span{{Family: family.Name, To: afterAllNames}}
	if family.Policy.Family == nil {
		return spans
	}

	for pattern, names := range family.Policy.Family.Only {
		if !(Patterns{pattern}).matchRequester(requester) {
			continue
		}

		// Each entry that matches the requester narrows what the others have left.
		var narrowed []tenant.Span
		for _, name := range names {
			from, isPrefix := strings.CutSuffix(name, "*")
			to := from + "\x00"
			if isPrefix {
				to = from + afterAllNames
			}

			for _, span := range spans {
				common := tenant.Span{Family: family.Name, From: max(from, span.From), To: min(to, span.To)}
				if common.From < common.To && !slices.Contains(narrowed, common) {
					narrowed = append(narrowed, common)
				}
			}
		}
		spans = narrowed
	}

	return append(spans, tenant.Span{Family: family.Name, NamelessOf: requester})
}

func (l *listing) sees(t *tenant.Key) bool { return l.catalogue.tenantKey(l.principal, *t) != nil }

// reaches reports whether [Family.Only] leaves one of a key's names to the principal.
func (l *listing) reaches(t *tenant.Key, name string) bool {
	family := l.catalogue.keys[blob.IDOf(t.Family)]
	return family == nil || family.Policy.Family == nil || family.Policy.Family.reaches(l.principal.Requester(), name)
}

// labelOf returns the one label under which a key is listed: the first that the principal reaches.
func (l *listing) labelOf(t *tenant.Key) string {
	labels := t.Labels()
	first := slices.IndexFunc(labels, func(label string) bool { return l.reaches(t, label) })
	return labels[max(0, first)]
}

func (l *listing) positionOf(k *Key) tenant.Position {
	if k.Tenant == nil {
		return tenant.Position{Label: k.Name, ID: k.ID}
	}
	return tenant.Position{Label: l.labelOf(k.Tenant), ID: k.ID}
}

// keys returns the wanted keys from a position on: at most limit, or for 0 all.
func (l *listing) keys(ctx context.Context, from tenant.Position, limit int, wanted func(*tenant.Key) bool) ([]*Key, error) {
	found, err := l.service.index.Scan(ctx, l.spans, from, limit, func(label string, t *tenant.Key) bool {
		return wanted(t) && label == l.labelOf(t) && l.sees(t)
	})
	if err != nil {
		return nil, err
	}

	ids := make([]blob.KeyID, len(found))
	for i, position := range found {
		ids[i] = position.ID
	}
	records, err := l.service.cfg.Storage.TenantKeysByID(ctx, ids)
	if err != nil {
		return nil, err
	}

	// The record decides what the principal sees, because it may have changed since the scan.
	var keys []*Key
	for _, t := range records {
		if k := l.catalogue.tenantKey(l.principal, t); k != nil {
			keys = append(keys, k)
		}
	}
	return keys, nil
}

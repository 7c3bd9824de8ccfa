package policy_test

import (
	"cmp"
	"context"
	"slices"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// memory is an audit log and a table of active policies.
type memory struct {
	entries []audit.Leaf
	active  []policy.Document
}

func (m *memory) OnForeign(func(uint64, audit.Leaf))              {}
func (m *memory) Write(context.Context, ...audit.RowChange) error { return nil }
func (m *memory) Leaf(_ context.Context, index uint64) (audit.Leaf, error) {
	return m.entries[index], nil
}
func (m *memory) ActivePolicies(context.Context) ([]policy.Document, error) { return m.active, nil }
func (m *memory) PolicyVersions(context.Context, string, string) ([]policy.Document, error) {
	return nil, nil
}

func (m *memory) Append(_ context.Context, e audit.Entry, changes ...audit.RowChange) (audit.Appended, error) {
	row := changes[0].(policy.Enforce)
	m.active = append(m.active, policy.Document{Kind: row.Kind, Name: row.Name, JSON: row.JSON, Leaf: uint64(len(m.entries))})

	slices.SortFunc(e.Fields, func(a, b audit.Field) int { return cmp.Compare(a.Tag, b.Tag) })
	m.entries = append(m.entries, audit.Leaf{Op: e.Op, Fields: e.Fields})
	return audit.Appended{}, nil
}

var (
	webProfile = policy.Change{Kind: "profile", Name: "web", Document: []byte(`{"validity":"1d"}`)}
	vpnProfile = policy.Change{Kind: "profile", Name: "vpn", Document: []byte(`{"validity":"7d"}`)}
)

// activate applies changes with an approval for webProfile and vpnProfile.
func (m *memory) activate(t *testing.T, changes ...policy.Change) error {
	t.Helper()
	book, err := policy.NewBook(t.Context(), m, m, map[string]policy.Check{"profile": func(string, []byte) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}

	grant, err := admin.Genesis(audit.Head{}, []string{webProfile.Act(), vpnProfile.Act()})
	if err != nil {
		t.Fatal(err)
	}
	return book.Activate(t.Context(), grant, changes, "test")
}

func TestEveryPolicyChangeNeedsItsApproval(t *testing.T) {
	for name, second := range map[string]policy.Change{
		"another document": {Kind: "profile", Name: "vpn", Document: []byte(`{"validity":"9y"}`)},
		"another name":     {Kind: "profile", Name: "code", Document: vpnProfile.Document},
		"a removal":        {Kind: "profile", Name: "web"},
	} {
		var m memory
		expect.ErrorIs(t, name, m.activate(t, webProfile, second), quorum.ErrNotGranted)
		expect.Equal(t, "the number of recorded changes with "+name, len(m.entries), 1)
	}
}

func TestEveryActivePolicyMustMatchTheAuditLog(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*memory)
		want   error
	}{
		{"unchanged", func(*memory) {}, nil},
		{"another document", func(m *memory) { m.active[1].JSON = []byte(`{}`) }, audit.ErrTampered},
		{"another name", func(m *memory) { m.active[1].Name = "code" }, audit.ErrTampered},
		{"an entry of another operation", func(m *memory) { m.entries[1].Op = audit.OpVote }, audit.ErrTampered},
	} {
		var m memory
		expect.Outcome(t, "Activate", m.activate(t, webProfile, vpnProfile), "")

		c.change(&m)
		_, err := policy.NewBook(t.Context(), &m, &m, nil)
		expect.ErrorIs(t, c.name, err, c.want)
	}
}

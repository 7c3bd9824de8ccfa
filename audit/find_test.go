package audit_test

import (
	"context"
	"testing"
	"time"

	"chancery/audit"
)

// inMemory is a ledger to search in.
type inMemory [][]byte

func (m inMemory) Leaves(_ context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	for i := from; i < to; i++ {
		if err := fn(i, m[i]); err != nil {
			return err
		}
	}
	return nil
}

func (m inMemory) Events(_ context.Context, below uint64, limit int) (out []audit.StoredLeaf, _ error) {
	for i := min(below, uint64(len(m))); i > 0 && len(out) < limit; i-- {
		if l, err := audit.DecodeLeaf(m[i-1]); err == nil && l.Kind == audit.KindEvent {
			out = append(out, audit.StoredLeaf{Index: i - 1, Bytes: m[i-1]})
		}
	}
	return out, nil
}

// A search finds each operation once, with its end, however many pages it takes and wherever
// these begin.
func TestFind(t *testing.T) {
	var m inMemory
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	add := func(l audit.Leaf) uint64 {
		l.Time = start.Add(time.Duration(len(m)) * time.Minute)
		b, err := l.Encode()
		if err != nil {
			t.Fatal(err)
		}
		m = append(m, b)
		return uint64(len(m) - 1)
	}

	add(audit.Leaf{Kind: audit.KindGenesis, Op: audit.OpGenesis, Closes: audit.NoIndex})
	keys := [2][32]byte{{1}, {2}}
	const rounds = 700
	for i := range rounds {
		in := add(audit.Leaf{
			Kind: audit.KindIntent, Op: audit.OpCMS, ID: audit.OpID{byte(i)}, Closes: audit.NoIndex,
			Fields: []audit.Field{{Tag: audit.TagKey, Value: keys[i%2][:]}, {Tag: audit.TagRequester, Value: []byte("api:Ada")}},
		})

		if i%7 == 0 {
			add(audit.Leaf{
				Kind: audit.KindEvent, Op: audit.OpHSMState, Closes: audit.NoIndex,
				Fields: []audit.Field{{Tag: audit.TagMember, Value: []byte("alpha")}},
			})
		}

		kind := audit.KindDone
		if i%10 == 0 {
			kind = audit.KindFailed
		}
		add(audit.Leaf{Kind: kind, Op: audit.OpCMS, ID: audit.OpID{byte(i)}, Closes: in})
	}

	size := uint64(len(m))
	for name, c := range map[string]struct {
		filter audit.Filter
		want   int
	}{
		"everything":    {audit.Filter{}, 1 + rounds + rounds/7},
		"a key":         {audit.Filter{Keys: keys[:1]}, rounds / 2},
		"failures":      {audit.Filter{Outcome: audit.KindFailed}, rounds / 10},
		"a member":      {audit.Filter{HSM: "alpha"}, rounds / 7},
		"an actor":      {audit.Filter{Actor: "ada"}, rounds},
		"genesis":       {audit.Filter{Op: audit.OpGenesis}, 1},
		"the first day": {audit.Filter{Op: audit.OpCMS, Until: start.Add(24*time.Hour - time.Second)}, 672},
		"all but that":  {audit.Filter{Op: audit.OpCMS, Since: start.Add(24 * time.Hour)}, rounds - 672},
		"nobody":        {audit.Filter{Actor: "eve"}, 0},
	} {
		for _, limit := range []int{1000, 9} {
			seen := map[uint64]bool{}
			for below := uint64(audit.NoIndex); ; {
				p, err := audit.Find(t.Context(), m, size, below, c.filter, limit, 0)
				if err != nil {
					t.Fatal(err)
				}

				for _, f := range p.Found {
					if seen[f.Index] || f.Leaf.Kind == audit.KindIntent && f.End == audit.NoIndex || len(p.Found) > limit {
						t.Errorf("%s: entry %d twice, or without its end", name, f.Index)
					}
					seen[f.Index] = true
				}

				if below = p.Next; below == 0 {
					break
				}
			}

			if len(seen) != c.want {
				t.Errorf("%s, %d a page: %d found, want %d", name, limit, len(seen), c.want)
			}
		}
	}
}

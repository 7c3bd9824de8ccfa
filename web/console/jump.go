package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/text/width"

	"chancery/ca/certsearch"
	"chancery/web/console/kit"
)

type jumpData struct {
	Query  string
	Hits   []kit.Hit
	Manual []kit.Hit
}

// jump is GET /console/jump. A single hit is opened directly.
func (c *Console) jump(w http.ResponseWriter, r *kit.Request) error {
	q := strings.TrimSpace(r.URL.Query().Get("q"))
	v := r.View("", "jump.title", nil)
	d := jumpData{Query: kit.Sanitize(q, certsearch.MaxLength)}
	var err error
	switch {
	case q == "":
		d.Hits = v.FindPages("")
	case len(q) <= certsearch.MaxLength:
		if d.Hits, err = c.hitsForSome(r.Context(), v, q); err != nil {
			return err
		}
		d.Manual = searchManual(v, q)
	}

	v.Data = d
	switch {
	case r.Partial:
		return bundle.ShowBlock(w, http.StatusOK, "jump", "hits", v)
	case len(d.Hits) == 1 && d.Hits[0].To != "":
		return kit.Redirect(w, d.Hits[0].To)
	}

	return bundle.Show(w, http.StatusOK, "jump", v)
}

// hitsForSome tries other readings of q until one finds something: without the full-width letters of Japanese input, without typos, and
// without the verb in "renew web1", as each resource's page has its operations.
func (c *Console) hitsForSome(ctx context.Context, v *kit.View, q string) ([]kit.Hit, error) {
	plain := width.Fold.String(q)
	verb, object, _ := strings.Cut(plain, " ")
	if len(verb) < len("add") { // as in "SO PIN"
		object = ""
	}

	for _, reading := range slices.Compact([]string{q, plain, v.CorrectTypos(plain), strings.TrimSpace(object)}) {
		if reading == "" {
			continue
		}
		found, err := c.hits(ctx, v, reading)
		if len(found) > 0 || err != nil {
			return namedFirst(found, reading), err
		}
	}
	return nil, nil
}

// namedFirst moves the hits that have the words of q in their names before those that only a synonym has found.
func namedFirst(hits []kit.Hit, q string) []kit.Hit {
	isNamed := func(hit kit.Hit) bool { return kit.MatchesWords(q, string(hit.Name)) }
	others := slices.DeleteFunc(slices.Clone(hits), isNamed)
	named := slices.DeleteFunc(hits, func(hit kit.Hit) bool { return !isNamed(hit) })
	return append(named, others...)
}

// hits asks every handler set for what q names and the user may see. An exact ID is the only hit.
func (c *Console) hits(ctx context.Context, v *kit.View, q string) ([]kit.Hit, error) {
	for _, t := range c.tables {
		if t.FindByID == nil {
			continue
		}
		if found, err := t.FindByID(ctx, v, q); err != nil || found != nil {
			return found, err
		}
	}

	out := v.FindPages(q)
	for _, t := range c.tables {
		if t.FindByName == nil {
			continue
		}
		found, err := t.FindByName(ctx, v, q)
		if err != nil {
			return nil, err
		}
		out = append(out, found...)
	}

	return out, nil
}

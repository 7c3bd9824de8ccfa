package auditlog

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/internal/serial"
	"chancery/ops/keys"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// findData is what the audit log search shows.
type findData struct {
	urls.LedgerFilter
	Ops, Outcomes, Keys, HSMs []kit.Choice
	Problem                   string // why the filter is invalid
	Rows                      []Row
	Looked                    string
	Matches                   string    // how many there are in all; "": not known
	AllShown                  bool      // the count has found no older match
	Counting                  *counting // nil: the count is complete, or not wanted
	Next                      uint64    // the search continues below it; 0: everything was searched
	Newest                    urls.Path // "": this is the first page
}

// counting is where a count of matches continues.
type counting struct {
	Below, Counted uint64
	Shown          uint64 // how many matches the first page has; 0: this is a later page
}

// Filter is for templates.
func (d findData) Filter() urls.LedgerFilter { return d.LedgerFilter }

// findRows is how many operations a page of the explorer has.
const findRows = 50

// partTime is how long a partial request keeps searching. Script asks for the next part immediately, and browsers let a page
// change its URL only 100 times in 30 s.
const partTime = time.Second / 2

// search is GET /console/ledger/find. Each request searches only briefly. While nothing is found, script requests the next
// part automatically.
func (h *Handlers) search(w http.ResponseWriter, r *kit.Request) error {
	q := r.URL.Query()
	v := r.View("ledger", "find.title", nil)
	d := findData{LedgerFilter: readFilter(r)}

	below := uint64(audit.NoIndex)
	if b := q.Get("before"); b != "" {
		var err error
		if below, err = strconv.ParseUint(b, 10, 63); err != nil {
			return kit.ErrBadCursor
		}
		d.Newest = urls.Ledger.Find(d.LedgerFilter)
	}

	keys, err := h.Keys.List(r.Context())
	if err != nil {
		return err
	}
	h.fillChoices(v, &d, keys)

	filter, problem := parseFilter(v, &d.LedgerFilter, keys)
	d.Problem = problem
	if problem == "" && r.Partial && q.Has("counted") {
		return h.count(w, r, v, d, filter, below)
	}

	if problem == "" {
		page, err := h.fillPage(r.Context(), below, filter)
		if err != nil {
			return err
		}

		if d.Rows, err = h.Ledger.rows(r.Context(), v, page.Found); err != nil {
			return err
		}

		d.Looked, d.Next = kit.Thousands(page.Looked), page.Next
		switch found := countOf(filter, page.Found); {
		case found == 0 || d.LedgerFilter == urls.LedgerFilter{}:
		case below != audit.NoIndex:
			d.Counting = &counting{}
		case d.Next > 0:
			d.Counting = &counting{Below: d.Next, Counted: found, Shown: found}
		default:
			d.Matches = kit.Thousands(found)
		}
	}

	block := ""
	if r.Partial {
		block = "found"
	}

	v.Data = d
	return Bundle.ShowBlock(w, http.StatusOK, "find", block, v)
}

// fillPage searches until the page is full, for as long as one part may take.
func (h *Handlers) fillPage(ctx context.Context, below uint64, filter audit.Filter) (audit.FoundPage, error) {
	page := audit.FoundPage{Next: below}
	for begin := time.Now(); page.Next > 0 && len(page.Found) < findRows && time.Since(begin) < partTime; {
		part, err := h.Ledger.operations(ctx, page.Next, filter, findRows-len(page.Found))
		if err != nil {
			return page, err
		}
		page.Found = append(page.Found, part.Found...)
		page.Looked += part.Looked
		page.Next = part.Next
	}
	return page, nil
}

// countOf counts operations. Uses are counted as on the page of their key, where one entry may stand for a batch.
func countOf(filter audit.Filter, found []audit.Found) (n uint64) {
	if !filter.NoSelfTests {
		return uint64(len(found))
	}

	for _, one := range found {
		for _, use := range activity.UsesOf(one.Leaf, audit.Leaf{}) {
			n += use.Count
		}
	}
	return n
}

// count adds the matches below an entry to those counted so far, for as long as one part may take.
func (h *Handlers) count(w http.ResponseWriter, r *kit.Request, v *kit.View, d findData, filter audit.Filter, below uint64) error {
	counted, err := strconv.ParseUint(r.URL.Query().Get("counted"), 10, 63)
	if err != nil {
		return kit.ErrBadCursor
	}

	for begin := time.Now(); below > 0 && time.Since(begin) < partTime; {
		page, err := h.Ledger.operations(r.Context(), below, filter, 2000)
		if err != nil {
			return fmt.Errorf("counting entries: %w", err)
		}
		counted += countOf(filter, page.Found)
		below = page.Next
	}

	d.Matches = kit.Thousands(counted)
	shown, _ := strconv.ParseUint(r.URL.Query().Get("shown"), 10, 63) // a later page has none
	d.AllShown = below == 0 && counted == shown
	if below > 0 {
		d.Counting = &counting{Below: below, Counted: counted, Shown: shown}
	}

	v.Data = d
	return Bundle.ShowBlock(w, http.StatusOK, "find", "count", v)
}

func readFilter(r *kit.Request) (f urls.LedgerFilter) {
	for name, into := range f.Fields() {
		*into = kit.Sanitize(strings.TrimSpace(r.URL.Query().Get(name)), 256)
	}
	return f
}

func newFoundRow(v *kit.View, n names, one audit.Found) Row {
	row := newRow(v, n, one.Index, one.Raw, nil)
	row.End = one.End
	row.HasEnd = one.End != audit.NoIndex
	if row.HasEnd {
		row.Kind = kit.Badge{Tone: kindTones[one.Ended], Icon: kindTones[one.Ended], Text: v.Label("kind.", one.Ended.String())}
	}
	return row
}

// fillChoices fills the lists of the form.
func (h *Handlers) fillChoices(v *kit.View, d *findData, keys []keys.Key) {
	for o := range audit.Op(256) {
		if name := o.String(); !strings.HasPrefix(name, "op(") {
			d.Ops = append(d.Ops, kit.Choice{Value: name, Text: v.Label("op.", name), Chosen: name == d.Op})
		}
	}

	slices.SortFunc(d.Ops, func(a, b kit.Choice) int { return strings.Compare(a.Text, b.Text) })
	for _, group := range []string{allEvents, urls.KeyUses} {
		d.Ops = slices.Insert(d.Ops, 0, kit.Choice{Value: group, Text: v.Lang.Text("find." + group), Chosen: d.Op == group})
	}

	for _, k := range outcomes {
		d.Outcomes = append(d.Outcomes, kit.Choice{Value: k.String(), Text: v.Label("kind.", k.String()), Chosen: k.String() == d.Outcome})
	}
	for _, k := range keys {
		name := kit.Sanitize(k.Name, 64)
		d.Keys = append(d.Keys, kit.Choice{Value: name, Text: name, Chosen: name == d.Key})
	}

	for _, m := range h.Cluster.HSMs() {
		name := kit.Sanitize(m.Name, 64)
		d.HSMs = append(d.HSMs, kit.Choice{Value: name, Text: name, Chosen: name == d.HSM})
	}
}

// allEvents in place of an operation leaves out the uses of keys, which are nearly all of the audit log.
const allEvents = "events"

var outcomes = []audit.Kind{audit.KindDone, audit.KindFailed, audit.KindOrphan}

// parseFilter converts the form to a filter. If it is invalid, problem is the key of a text.
func parseFilter(v *kit.View, f *urls.LedgerFilter, keys []keys.Key) (out audit.Filter, problem string) {
	out.HSM, out.Actor = f.HSM, f.Actor
	days := *v
	switch f.Op {
	case "":
	case allEvents:
		out.Events = true
	case urls.KeyUses: // exactly those that package activity counts
		out.Outcome = audit.KindDone
		out.NoSelfTests = true
		days.Zone = time.UTC
	default:
		if out.Op = audit.ParseOp(f.Op); out.Op == 0 {
			return out, "find.badOp"
		}
	}

	for _, k := range outcomes {
		if f.Outcome == k.String() {
			out.Outcome = k
		}
	}

	if f.Key != "" {
		b, err := hex.DecodeString(f.Key)
		for _, k := range keys {
			if k.Name == f.Key {
				out.Keys = k.Hashes()
			} else if version, ok := k.Named(f.Key); ok {
				out.Keys = [][32]byte{version.Hash()}
			}
		}
		if err == nil && len(b) == sha256.Size {
			out.Keys = [][32]byte{[32]byte(b)}
		}

		if out.Keys == nil {
			return out, "find.badKey"
		}
	}

	if f.Certificate != "" {
		n, err := serial.Parse(f.Certificate)
		if err != nil {
			return out, "find.badSerial"
		}
		out.Serial = n.Octets
	}

	var ok bool
	if out.Since, out.Until, ok = days.Period(f.From, f.To); !ok {
		return out, "find.badDay"
	}

	return out, ""
}

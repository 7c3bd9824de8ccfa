package ledger

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/audit"
	"chancery/internal/serial"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// findData is what the ledger search shows.
type findData struct {
	urls.LedgerFilter
	Ops, Outcomes, Keys, Members []kit.Choice
	Problem                      string // why the filter is invalid
	Rows                         []foundRow
	Looked                       string
	Next                         uint64    // the search continues below it; 0: everything was searched
	Newest                       urls.Path // "": this is the first page
}

// Filter is for templates.
func (d findData) Filter() urls.LedgerFilter { return d.LedgerFilter }

// foundRow is an operation: its entry, and what became of it.
type foundRow struct {
	Row
	End    uint64
	HasEnd bool
}

// findRows is how many operations a page of the explorer has.
const findRows = 50

// partTime is how long a partial request keeps searching. Script asks for the next part immediately, and browsers let a page
// change its URL only 100 times in 30 s.
const partTime = time.Second / 2

// search is GET /console/ledger/find. Each request searches only briefly. While nothing is found, script requests the next
// part automatically.
func (pg *Pages) search(w http.ResponseWriter, r *kit.Request) error {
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
	pg.fillChoices(v, &d)
	filter, problem := pg.parseFilter(v, &d.LedgerFilter)
	d.Problem = problem
	if problem == "" {
		begin := time.Now()
		page, err := pg.Ledger.Find(r.Context(), below, filter, findRows)
		for err == nil && r.Partial && len(page.Found) == 0 && page.Next > 0 && time.Since(begin) < partTime {
			looked := page.Looked
			page, err = pg.Ledger.Find(r.Context(), page.Next, filter, findRows)
			page.Looked += looked
		}
		if err != nil {
			return fmt.Errorf("looking for entries: %w", err)
		}
		n := pg.Ledger.names(r.Context(), v)
		for _, one := range page.Found {
			d.Rows = append(d.Rows, newFoundRow(v, n, one))
		}
		d.Looked, d.Next = kit.Thousands(page.Looked), page.Next
	}
	block := ""
	if r.Partial {
		block = "found"
	}
	v.Data = d
	return Bundle.ShowBlock(w, http.StatusOK, "find", block, v)
}

func readFilter(r *kit.Request) (f urls.LedgerFilter) {
	for name, into := range f.Fields() {
		*into = kit.Sanitize(strings.TrimSpace(r.URL.Query().Get(name)), 256)
	}
	return f
}

func newFoundRow(v *kit.View, n names, one audit.Found) foundRow {
	row := foundRow{Row: newRow(v, n, one.Index, one.Raw, nil), End: one.End, HasEnd: one.End != audit.NoIndex}
	if row.HasEnd {
		row.Kind = kit.Badge{Tone: kindTones[one.Ended], Icon: kindTones[one.Ended], Text: v.Label("kind.", one.Ended.String())}
	}
	return row
}

// fillChoices fills the lists of the form.
func (pg *Pages) fillChoices(v *kit.View, d *findData) {
	for o := range audit.Op(256) {
		if name := o.String(); !strings.HasPrefix(name, "op(") {
			d.Ops = append(d.Ops, kit.Choice{Value: name, Text: v.Label("op.", name), Chosen: name == d.Op})
		}
	}
	slices.SortFunc(d.Ops, func(a, b kit.Choice) int { return strings.Compare(a.Text, b.Text) })
	d.Ops = slices.Insert(d.Ops, 0, kit.Choice{Value: allEvents, Text: v.Lang.Text("find.events"), Chosen: d.Op == allEvents})
	for _, k := range outcomes {
		d.Outcomes = append(d.Outcomes, kit.Choice{Value: k.String(), Text: v.Label("kind.", k.String()), Chosen: k.String() == d.Outcome})
	}
	for _, k := range pg.Ledger.Keys() {
		name := kit.Sanitize(k.Name, 64)
		d.Keys = append(d.Keys, kit.Choice{Value: name, Text: name, Chosen: name == d.Key})
	}
	for _, m := range pg.Members() {
		name := kit.Sanitize(m.Name, 64)
		d.Members = append(d.Members, kit.Choice{Value: name, Text: name, Chosen: name == d.Member})
	}
}

// allEvents in place of an operation leaves out the uses of keys, which are nearly all of the ledger.
const allEvents = "events"

var outcomes = []audit.Kind{audit.KindDone, audit.KindFailed, audit.KindOrphan}

// parseFilter converts the form to a filter. If it is invalid, problem is the key of a text.
func (pg *Pages) parseFilter(v *kit.View, f *urls.LedgerFilter) (out audit.Filter, problem string) {
	out.Member, out.Actor = f.Member, f.Actor
	if out.Events = f.Op == allEvents; f.Op != "" && !out.Events {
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
		for _, k := range pg.Ledger.Keys() {
			if k.Name == f.Key {
				out.Key = kit.SPKIHash(k.SPKI)
			}
		}
		if err == nil && len(b) == len(out.Key) {
			out.Key = [32]byte(b)
		}
		if out.Key == [32]byte{} {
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
	if out.Since, out.Until, ok = v.Period(f.From, f.To); !ok {
		return out, "find.badDay"
	}
	return out, ""
}

package ledger

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"

	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// export is GET /console/ledger/export: everything that a search finds.
func (pg *Pages) export(w http.ResponseWriter, r *kit.Request) error {
	v, f := r.View("ledger", "find.report", nil), readFilter(r)
	keys, err := pg.Keys(r.Context())
	if err != nil {
		return err
	}

	filter, problem := parseFilter(v, &f, keys)
	if problem != "" {
		return kit.Redirect(w, urls.Ledger.Find(f))
	}

	return kit.Export(w, r, v, kit.Sheet{
		URL:  urls.Ledger.Export(f),
		File: "ledger",
		Filter: []string{
			"find.op", v.Label("op.", f.Op), "proposal.result", v.Label("kind.", f.Outcome), "col.key", f.Key, "col.member", f.Member,
			"find.serial", f.Certificate, "find.actor", f.Actor, "period.from", f.From, "period.to", f.To, "period.zone", v.Zone.String(),
		},
		Columns: []string{"col.entry", "col.utc", "find.op", "proposal.result", "col.what", "entry.hash"},
		Rows: func(ctx context.Context, add func(...string) bool) error {
			n := pg.Ledger.names(ctx, v)
			for below := uint64(audit.NoIndex); below != 0; {
				page, err := pg.Ledger.Find(ctx, below, filter, 500)
				if err != nil {
					return err
				}

				for _, one := range page.Found {
					row, hash := newFoundRow(v, n, one), audit.LeafHash(one.Raw)
					if !add(fmt.Sprint(one.Index), kit.SheetTime(one.Leaf.Time), row.Op, row.Kind.Text, row.details(),
						hex.EncodeToString(hash[:])) {
						return nil
					}
				}

				below = page.Next
			}
			return nil
		},
	})
}

// details is the row's description without markup.
func (row Row) details() string {
	var parts []string
	if row.Said != "" {
		parts = append(parts, strings.TrimSpace(string(row.Said+" "+row.About.Text)))
	}
	for _, f := range row.Facts {
		parts = append(parts, f.Label+": "+string(f.Text))
	}
	return strings.Join(parts, ", ")
}

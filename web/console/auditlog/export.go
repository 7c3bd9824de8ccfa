package auditlog

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// export is GET /console/ledger/export: everything that a search finds.
func (h *Handlers) export(w http.ResponseWriter, r *kit.Request) error {
	v, f := r.View("ledger", "find.report", nil), readFilter(r)
	keys, err := h.Keys.List(r.Context())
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
			"find.op", v.Label("op.", f.Op), "proposal.result", v.Label("kind.", f.Outcome), "col.key", f.Key, "col.member", f.HSM,
			"find.serial", f.Certificate, "find.actor", f.Actor, "period.from", f.From, "period.to", f.To, "period.zone", v.Zone.String(),
		},
		// Programs read the first six columns by their position, so new columns go at the end.
		Columns: []string{
			"col.entry", "col.utc", "find.op", "proposal.result", "col.what", "entry.hash", "col.key", "col.serial", "col.requester",
		},
		Rows: func(ctx context.Context, add func(...string) bool) error {
			n := h.Ledger.names(ctx, v)
			for below := uint64(audit.NoIndex); below != 0; {
				page, err := h.Ledger.operations(ctx, below, filter, 500)
				if err != nil {
					return err
				}

				for _, one := range page.Found {
					if !add(cells(v, n, one)...) {
						return nil
					}
				}

				below = page.Next
			}
			return nil
		},
	})
}

// cells returns the row of an operation in the export.
func cells(v *kit.View, n names, one audit.Found) []string {
	row := newFoundRow(v, n, one)
	hash := audit.LeafHash(one.Raw)
	return []string{
		fmt.Sprint(one.Index), kit.SheetTime(one.Leaf.Time), row.Op, row.Kind.Text, row.details(), hex.EncodeToString(hash[:]),
		keyCell(n, one.Leaf), serialCell(one.Leaf), strings.Join(requestersOf(n, one.Leaf), "; "),
	}
}

// keyCell returns the name of an entry's key, or the SHA-256 of a key that has no name here.
func keyCell(n names, l audit.Leaf) string {
	if name, ok := l.Get(audit.TagKeyName); ok {
		return string(name)
	}
	if hash, ok := l.Hash(audit.TagKey); ok {
		return cmp.Or(n.keys[hash], hex.EncodeToString(hash[:]))
	}
	return ""
}

// serialCell returns the serial of an X.509 certificate in hex, or the serial of an SSH certificate in decimal.
func serialCell(l audit.Leaf) string {
	if serial, ok := l.Get(audit.TagSSHSerial); ok {
		return string(serial)
	}
	serial, _ := l.Get(audit.TagSerial)
	return hex.EncodeToString(serial)
}

// requestersOf names the requesters as the log does, so that their column can be filtered in any language. A batch can have several.
func requestersOf(n names, l audit.Leaf) (requesters []string) {
	add := func(requester string) {
		if requester != "" && !slices.Contains(requesters, requester) {
			requesters = append(requesters, requester)
		}
	}

	encoded, isRequest := l.Get(audit.TagProposal)
	switch {
	case l.Op == audit.OpVote:
		add(quorum.OfficerRequester(n.officer(l)))
	case isRequest:
		request, _ := quorum.DecodeProposal(encoded) // an entry that cannot be read names nobody
		add(request.Requester)
	case l.Op.ListsUses():
		uses, _ := l.Uses() // none if they cannot be read
		for _, use := range uses.List {
			add(use.Requester)
		}
	default:
		requester, _ := l.Get(audit.TagRequester)
		add(string(requester))
	}
	return requesters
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

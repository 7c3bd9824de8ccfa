package auditlog

import (
	"context"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// ledgerData is what the audit log page shows.
type ledgerData struct {
	Head   Summary
	Tabs   []kit.Tab
	Raw    bool // each entry has its own row, and none is left out
	Rows   []Row
	Older  urls.Path // "": these are the oldest
	Newest urls.Path // "": this is the first page
	Index  string    // as typed into the search form, if there is no such entry
}

// list is GET /console/ledger: events or raw entries, newest first, or one entry that is asked for.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("ledger", "ledger.title", nil)
	q := r.URL.Query()
	size := h.Recorder.Head().Size
	d := ledgerData{Raw: q.Get("show") == urls.RawEntries}
	d.Tabs = []kit.Tab{
		{Name: "events", Text: v.Lang.Text("ledger.events"), To: urls.Ledger.List(), Current: !d.Raw},
		{Name: "entries", Text: v.Lang.Text("ledger.raw"), To: urls.Ledger.RawPage(0), Current: d.Raw},
	}

	pageBelow, readRows := urls.Ledger.Page, h.events
	if d.Raw {
		pageBelow, readRows = urls.Ledger.RawPage, h.entryRows
	}

	before := size
	if b := q.Get("before"); b != "" {
		n, err := strconv.ParseUint(b, 10, 63)
		if err != nil {
			return kit.ErrBadCursor
		}
		before = min(n, size)
		d.Newest = pageBelow(0)
	}

	if typed := strings.TrimSpace(q.Get("index")); typed != "" {
		n, err := strconv.ParseUint(strings.TrimPrefix(strings.ReplaceAll(typed, ",", ""), "#"), 10, 63)
		if err == nil && n < size {
			return kit.Redirect(w, urls.Ledger.Entry(n))
		}
		if strings.ContainsFunc(typed, unicode.IsLetter) {
			return kit.Redirect(w, urls.Ledger.Find(urls.LedgerFilter{Actor: typed}))
		}
		d.Index = kit.Sanitize(typed, 40)
		v.Reject("index", v.Lang.Text("ledger.noIndex"))
	}

	var err error
	if d.Head, err = h.Ledger.Summary(r.Context(), v); err != nil {
		return err
	}

	var next uint64
	if d.Rows, next, err = readRows(r.Context(), v, before); err != nil {
		return err
	}
	if next > 0 {
		d.Older = pageBelow(next)
	}

	v.Data = d
	return Bundle.Show(w, http.StatusOK, "ledger", v)
}

// entryRows reads the page of entries below an index, newest first. next is where the following page begins, or 0.
func (h *Handlers) entryRows(ctx context.Context, v *kit.View, before uint64) (rows []Row, next uint64, err error) {
	from := before - min(before, kit.PerPage)
	leaves := make([][]byte, 0, kit.PerPage)
	if from < before {
		err := h.Entries.Leaves(ctx, from, before, func(_ uint64, leaf []byte) error {
			leaves = append(leaves, slices.Clone(leaf))
			return nil
		})
		if err != nil {
			return nil, 0, err
		}
	}

	n := h.Ledger.names(ctx, v)
	for i, leaf := range slices.Backward(leaves) {
		var intent []byte
		if l, err := audit.DecodeLeaf(leaf); err == nil && l.Closes != audit.NoIndex && l.Closes >= from && l.Closes < from+uint64(i) {
			intent = leaves[l.Closes-from]
		}
		rows = append(rows, newRow(v, n, from+uint64(i), leaf, intent))
	}

	return rows, from, nil
}

// entryData is what the page of one entry shows.
type entryData struct {
	Row
	OpID    string
	Ledger  string
	Hash    string // Merkle leaf hash, RFC 6962 §2.1
	Fields  []kit.Fact
	Others  []kit.Fact // the technical fields
	Octets  string
	Raw     string
	Before  uint64
	After   uint64
	Covered bool // by the newest checkpoint
	Last    bool
	Way     *inclusion // to the root of the checkpoint
	Bundle  string     // name of its proof bundle
}

func (h *Handlers) pathIndex(r *kit.Request) (uint64, error) {
	index, err := strconv.ParseUint(r.PathValue("index"), 10, 63)
	if err != nil || strconv.FormatUint(index, 10) != r.PathValue("index") || index >= h.Recorder.Head().Size {
		return 0, kit.Failure{Status: http.StatusNotFound, Text: "error.noEntry"}
	}
	return index, nil
}

// entry is GET /console/ledger/{index}.
func (h *Handlers) entry(w http.ResponseWriter, r *kit.Request) error {
	index, err := h.pathIndex(r)
	if err != nil {
		return err
	}
	leaf, err := h.Ledger.Leaf(r.Context(), index)
	if err != nil {
		return err
	}

	v := r.View("ledger", "entry.title", nil)
	n := h.Ledger.namesWithCertificates(r.Context(), v)
	hash := audit.LeafHash(leaf)
	d := entryData{
		Row:    newRow(v, n, index, leaf, nil),
		Hash:   hex.EncodeToString(hash[:]),
		Octets: kit.Thousands(uint64(len(leaf))),
		Raw:    hex.Dump(leaf),
		Before: max(index, 1) - 1,
		After:  index + 1,
		Last:   index+1 >= h.Recorder.Head().Size,
	}

	if l, err := audit.DecodeLeaf(leaf); err == nil {
		d.OpID, d.Ledger = hex.EncodeToString(l.ID[:]), hex.EncodeToString(l.Ledger[:])
		if l.Closes != audit.NoIndex { // the key and the requester are in the intent
			intent, err := h.Ledger.Leaf(r.Context(), l.Closes)
			if err != nil {
				return err
			}
			if in, err := audit.DecodeLeaf(intent); err == nil && in.ID == l.ID {
				d.Fields = summaryFields(v, n, in)
				d.Row = newRow(v, n, index, leaf, intent)
			}
		}
		if l.Kind == audit.KindIntent {
			if d.Row, err = h.Ledger.operationRow(r.Context(), v, n, audit.Found{Index: index, Leaf: l, Raw: leaf}); err != nil {
				return err
			}
		}

		d.Fields = append(d.Fields, n.accountFacts(v, l)...)
		for _, f := range l.Fields {
			if fact := decodeField(v, n, l, f.Tag, f.Value); !slices.Contains(summaryTags, f.Tag) && f.Tag != audit.TagProposalHash {
				d.Others = append(d.Others, fact)
			} else {
				d.Fields = append(d.Fields, fact)
			}
		}
	}

	// The page begins with the actor and the target.
	d.Fields = slices.DeleteFunc(d.Fields, func(f kit.Fact) bool { return f.Text == d.Actor && f.To == "" || f == d.Target })

	if text, err := h.AuditLog.Checkpoint(r.Context()); err == nil {
		_, size, err := checkpointHead(text)
		d.Covered = err == nil && index < size
	} else if !errors.Is(err, audit.ErrNotFound) {
		return err
	}

	if d.Covered {
		if d.Way, err = h.drawInclusion(r.Context(), v, index); err != nil {
			return err
		}
	}

	d.Bundle = bundleName(index)
	v.Data = d
	return Bundle.Show(w, http.StatusOK, "entry", v)
}

// proof is GET /console/ledger/{index}/proof (C2SP tlog-proof).
func (h *Handlers) proof(w http.ResponseWriter, r *kit.Request) error {
	index, err := h.pathIndex(r)
	if err != nil {
		return err
	}

	text, err := h.AuditLog.CosignedProof(r.Context(), index)
	if errors.Is(err, audit.ErrNotFound) {
		return kit.Failure{Status: http.StatusServiceUnavailable, Text: "error.noProof", RetryAfter: 2}
	}
	if err != nil {
		return err
	}

	return kit.Download(w, "text/plain; charset=utf-8", "entry-"+strconv.FormatUint(index, 10)+".tlog-proof", text)
}

// checkpoint is GET /console/ledger/checkpoint.
func (h *Handlers) checkpoint(w http.ResponseWriter, r *kit.Request) error {
	text, err := h.AuditLog.Checkpoint(r.Context())
	if errors.Is(err, audit.ErrNotFound) {
		return kit.Failure{Status: http.StatusServiceUnavailable, Text: "error.noProof", RetryAfter: 2}
	}
	if err != nil {
		return err
	}
	return kit.Download(w, "text/plain; charset=utf-8", "checkpoint.txt", []byte(text))
}

// findByID finds an entry for Ctrl-K: #12.
func (h *Handlers) findByID(_ context.Context, v *kit.View, q string) ([]kit.Hit, error) {
	if text, ok := strings.CutPrefix(q, "#"); ok && v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
		if n, err := strconv.ParseUint(text, 10, 63); err == nil && n < h.Recorder.Head().Size {
			return []kit.Hit{v.Hit("entry.title", q, urls.Ledger.Entry(n))}, nil
		}
	}
	return nil, nil
}

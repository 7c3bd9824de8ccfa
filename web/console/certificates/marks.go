package certificates

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// mark is a reversible change to what users have noted about certificates.
type mark struct {
	name       string // in paths and in the keys of texts
	permission rbac.Permission
	state      certsearch.State // the state that certificates must have; "": any
}

var (
	dismissal = mark{"dismiss", rbac.RevokeCertificates, certsearch.Lapsed}
	ownership = mark{"owner", rbac.IssueCertificates, ""}
)

func (m mark) allows(v *kit.View, c *ca.Certificate) bool {
	return v.MayOn(m.permission, c.Resource()) && (m.state == "" || c.Is(m.state, v.Now))
}

func (m mark) query(v *kit.View, text string) (ca.Query, error) {
	q, err := readableQuery(v, text)
	if m.state != "" {
		q.Terms = append(q.Terms, certsearch.Term{Key: certsearch.ByState, Text: string(m.state)})
	}
	return q, err
}

var errBadNote = kit.Failure{Status: http.StatusUnprocessableEntity, Text: "error.note"}

func author(r *kit.Request) catalog.Author {
	return catalog.Author{By: r.Session.Principal.Requester(), At: r.Site.Now()}
}

func putNote(r *kit.Request, c *ca.Certificate, note catalog.Note) catalog.PutNote {
	return catalog.PutNote{
		Lineage: catalog.Lineage(c), Issuer: c.Issuer,
		Note:      note,
		AnyIssuer: r.Session.Principal.May(ownership.permission, rbac.Resource{Profile: c.Profile}),
	}
}

// markData is the page that confirms a mark on search results.
type markData struct {
	Act, Query string
	At         int64 // when it was shown
	First      []Row
	More       bool
}

// markPage is GET /console/certificates/dismiss and owner.
func (h *Handlers) markPage(m mark) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		v := r.View("certificates", m.name+".title", nil)
		d := markData{Act: m.name, Query: r.URL.Query().Get("q"), At: v.Now.UnixMilli()}
		q, err := m.query(v, d.Query)
		if err != nil {
			return err
		}
		q.Limit = kit.PerPage

		page, err := h.Inventory.Certificates(r.Context(), q)
		if err != nil {
			return searchFailure(v, err)
		}
		d.First = Rows(v, slices.DeleteFunc(page.Certificates, func(c *ca.Certificate) bool { return !m.allows(v, c) }))
		d.More = page.Next != 0
		return Bundle.Show(w, http.StatusOK, "mark", v.With(d))
	}
}

// applyMark is POST of the same paths. It searches as of the time of the page, so that what has expired since is not dismissed
// unseen. It writes in small batches, between which issuance continues.
func (h *Handlers) applyMark(m mark) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		ctx, cancel := r.DetachSlow(w)
		defer cancel()

		v := r.View("certificates", m.name+".title", nil)
		at, err := strconv.ParseInt(r.Fields.Get("at"), 10, 64)
		if err != nil {
			return kit.ErrBadForm
		}
		v.Now = time.UnixMilli(min(at, v.Now.UnixMilli()))

		note := catalog.Note{Owner: strings.TrimSpace(r.Fields.Get("owner")), Author: author(r)}
		if !note.Valid() {
			return errBadNote
		}

		q, err := m.query(v, r.Fields.Get("q"))
		if err != nil {
			return err
		}

		var batch []audit.RowChange
		err = h.eachResult(ctx, v, q, func(c *ca.Certificate) (_ bool, err error) {
			switch {
			case !m.allows(v, c):
			case m == dismissal:
				batch = append(batch, catalog.Dismiss{Done: c.Done, Author: note.Author})
			default:
				put := putNote(r, c, note)
				put.KeepText = true
				batch = append(batch, put)
			}

			if len(batch) == 200 {
				err, batch = h.Catalog.Write(ctx, batch...), nil
			}

			return true, err
		})
		if err == nil && len(batch) > 0 {
			err = h.Catalog.Write(ctx, batch...)
		}
		if err != nil {
			return err
		}

		if m == dismissal {
			return kit.Redirect(w, urls.Certificates.Search("state:lapsed", 0))
		}

		return kit.Redirect(w, urls.Certificates.Search(r.Fields.Get("q"), 0))
	}
}

// saveNote is POST /console/certificates/{serial}/note.
func (h *Handlers) saveNote(w http.ResponseWriter, r *kit.Request) error {
	c, err := h.load(r.Context(), r, ownership.permission)
	if err != nil {
		return err
	}

	text := strings.TrimSpace(strings.ReplaceAll(r.Fields.Get("notes"), "\r\n", "\n"))
	note := catalog.Note{Owner: strings.TrimSpace(r.Fields.Get("owner")), Text: text, Author: author(r)}
	if !note.Valid() {
		return errBadNote
	}
	if err := h.Catalog.Write(r.Context(), putNote(r, c, note)); err != nil {
		return err
	}

	return kit.Redirect(w, urls.Certificates.Show(c.Serial))
}

// dismissOne is POST /console/certificates/{serial}/dismiss.
func (h *Handlers) dismissOne(w http.ResponseWriter, r *kit.Request) error {
	c, err := h.load(r.Context(), r, dismissal.permission)
	if err != nil {
		return err
	}

	change := catalog.Dismiss{Done: c.Done}
	if r.Fields.Get("undo") == "" {
		change.Author = author(r)
	}
	if err := h.Catalog.Write(r.Context(), change); err != nil {
		return err
	}

	return kit.Redirect(w, urls.Certificates.Show(c.Serial))
}

// careData is what the page of a certificate says about looking after it.
type careData struct {
	Note                 catalog.Note
	Notes                kit.Snippet
	NotedBy, DismissedBy kit.Untrusted
	NotedAt, DismissedAt kit.Timestamp
	Lapsed               bool
	KeyUnsaved           bool
	MayIssue, MayRevoke  bool
	Exposed              int    // valid certificates that share its compromised key
	Itself, OfKey        string // searches
}

func (h *Handlers) addCare(ctx context.Context, v *kit.View, d *certificateData, c *ca.Certificate) error {
	notes, err := h.Catalog.Notes(ctx, ca.Readable(v.Session.Principal), c)
	if err != nil {
		return err
	}

	dismissed, err := h.Catalog.Storage.Dismissal(ctx, c.Done)
	if err != nil {
		return err
	}

	unsaved, err := h.Catalog.UnsavedKeys(ctx, v.Session.Principal.Requester(), v.Now)
	if err != nil {
		return err
	}

	n := notes[0]
	d.Owner, d.careData = kit.Untrusted(n.Owner), careData{
		Note: n, Notes: kit.Snippet(n.Text), NotedBy: kit.Untrusted(kit.Person(n.By)), NotedAt: v.Timestamp(n.At),
		DismissedBy: kit.Untrusted(kit.Person(dismissed.By)), DismissedAt: v.Timestamp(dismissed.At),
		Lapsed:     c.Is(certsearch.Lapsed, v.Now) && d.RenewedBy == "",
		KeyUnsaved: slices.ContainsFunc(unsaved, func(u *ca.Certificate) bool { return u.Done == c.Done }),
		MayIssue:   ownership.allows(v, c),
		MayRevoke:  v.MayOn(rbac.RevokeCertificates, c.Resource()),
		Itself:     serialSearch(c.Serial), OfKey: "key:" + d.SPKI,
	}

	if c.Revoked == nil || c.Revoked.Reason != ca.KeyCompromise || len(c.DER) == 0 {
		return nil
	}

	others, err := h.Inventory.SameKey(ctx, c)
	d.Exposed = len(others)
	return err
}

package encryption

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"chancery/audit"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/kmsapi"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

type eventRow struct {
	kms.Event
	State kit.Badge
	Who   kit.Untrusted
	From  []kit.Untrusted // what is noted about the requester
	Lines []kit.Untrusted // the context
}

// eventsData is the history of the ciphertext ID, or what a version of Key has encrypted.
type eventsData struct {
	UnknownBefore kit.Timestamp // earlier uses may be missing
	ID, Key       string
	Version       int
	Rows          []eventRow
	Copies        []string
	DataKey       bool // the ciphertext is known to hold one
	Next          urls.Path
}

func (d *eventsData) fill(v *kit.View, page kms.Page, next urls.Path) {
	for _, e := range page.Events {
		row := eventRow{Event: e, State: badge(v, e.Outcome), Who: v.Requester(e.Requester)}
		for _, line := range e.Note {
			if strings.HasPrefix(line, "context.") {
				row.Lines = append(row.Lines, kit.Untrusted(line))
			} else {
				row.From = append(row.From, kit.Untrusted(strings.TrimPrefix(line, "address=")))
			}
		}

		d.DataKey = d.DataKey || e.Action == kms.ActionDataKey || e.Action == kms.ActionWrappedKey
		d.Rows = append(d.Rows, row)
	}

	if page.Before > 0 {
		d.Next = next
	}
}

// number reads a parameter of the query; anything but a number is 0.
func number(r *kit.Request, name string) uint64 {
	n, err := strconv.ParseUint(r.URL.Query().Get(name), 10, 63)
	if err != nil {
		return 0
	}
	return n
}

// history is GET /console/ciphertexts/{id}.
func (h *Handlers) history(w http.ResponseWriter, r *kit.Request) error {
	d := &eventsData{ID: r.PathValue("id")}
	v := r.View("sealing", "trace.history", d)
	page, err := h.Service.History(r.Context(), d.ID, number(r, "before"))
	if err == nil {
		d.Copies, err = h.Service.Copies(r.Context(), d.ID, page)
	}
	d.fill(v, page, urls.Encryption.History(d.ID, page.Before))
	v.SetEquivalent("audit list --ciphertext "+d.ID, kmsapi.ShowHistory.For(d.ID).Path)
	return show(w, "uses", v, err)
}

// pending is GET /console/sealing/{name}/pending.
func (h *Handlers) pending(w http.ResponseWriter, r *kit.Request) error {
	d := &eventsData{Key: r.PathValue("name"), Version: int(max(1, number(r, "version")))}
	v := r.View("sealing", "sealing.pending", d)
	page, err := h.Service.Pending(r.Context(), r.Session.Principal, d.Key, d.Version, number(r, "before"))
	d.UnknownBefore = v.Timestamp(page.UnknownBefore)
	d.fill(v, page, urls.Encryption.Pending(d.Key, d.Version, page.Before))
	v.SetEquivalent(fmt.Sprintf("encryption pending %s --version %d", d.Key, d.Version), "")
	return show(w, "uses", v, err)
}

// proof is GET /console/uses/{index}/proof.json.
func (h *Handlers) proof(w http.ResponseWriter, r *kit.Request) error {
	done, err := strconv.ParseUint(r.PathValue("index"), 10, 63)
	if err != nil {
		return kit.ErrNotFound
	}

	proof, err := h.Proof(r.Context(), done, int(number(r, "use")))
	if errors.Is(err, audit.ErrNotFound) {
		return kit.ErrNotFound
	}
	if err != nil {
		return err
	}

	return kit.Download(w, "application/json", fmt.Sprintf("use-%d-%d.proof.json", done, number(r, "use")), proof)
}

type traceData struct {
	Searched bool
	IDs      []string
}

// tracePage is GET /console/ciphertexts.
func (h *Handlers) tracePage(w http.ResponseWriter, r *kit.Request) error {
	return show(w, "trace", r.View("sealing", "trace.title", traceData{}), nil)
}

// maxUpload bounds a form. Only the beginning of its file is searched, and nothing is kept.
const maxUpload = 64 << 20

// trace is POST /console/ciphertexts: a form (RFC 7578) with its token, a text and a file.
func (h *Handlers) trace(w http.ResponseWriter, r *kit.Request) error {
	r.Body = http.MaxBytesReader(w, r.Content, maxUpload)
	form, err := r.MultipartReader()
	if err != nil {
		return kit.Failure{Status: http.StatusUnsupportedMediaType, Text: "error.form"}
	}

	d := traceData{Searched: true}
	for _, name := range []string{kit.FormToken, "text", "file"} {
		part, err := form.NextPart()
		if err != nil || part.FormName() != name {
			return kit.UnreadableForm(err)
		}

		head, err := io.ReadAll(io.LimitReader(part, blob.SearchLimit))
		switch {
		case err != nil:
			return kit.UnreadableForm(err)
		case name != kit.FormToken:
			d.IDs = append(d.IDs, blob.Find(head)...)
		case !r.Session.HasFormToken(string(head)):
			return kit.Failure{Status: http.StatusForbidden, Text: "error.formToken"}
		}
	}

	r.Content.Discard(maxUpload)
	if len(d.IDs) == 1 {
		return kit.Redirect(w, urls.Encryption.History(d.IDs[0], 0))
	}

	return show(w, "trace", r.View("sealing", "trace.title", d), nil)
}

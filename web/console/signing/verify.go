package signing

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"chancery/formats"
	"chancery/formats/trust"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/examine"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Examine reads a file and reports on its signatures. Errors: *refusal.Error, signing.ErrDiskFull, ErrCutOff, and the errors of detached.
type Examine func(ctx context.Context, requester string, u signing.Upload, detached Detached) (*examine.Report, error)

// Detached returns a detached signature, or nil. It is called after the file has been read, because it follows the file in the form.
type Detached = func() ([]byte, error)

// verifyData is the page that examines a file.
type verifyData struct {
	Problem kit.Untrusted // why nothing can be said
	File    kit.Untrusted
	Report  *examine.Report
	Rows    []verdictRow
	Foreign bool // a signature under other roots stands beside the valid ones
	// Separate opens the field for a detached signature.
	Separate bool
}

type verdictRow struct {
	State      kit.Badge
	Problem    kit.Untrusted
	Signer     kit.Untrusted
	Serial     string
	At         kit.Timestamp
	StampedBy  kit.Untrusted
	Revocation string
	Notes      []kit.Untrusted
	Foreign    bool
	Ours       bool
	Entry      uint64
	By         kit.Untrusted
	Recorded   kit.Timestamp
}

// verifyPage is GET /console/verify.
func (h *Handlers) verifyPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showVerify(w, r, http.StatusOK, verifyData{})
}

func (h *Handlers) showVerify(w http.ResponseWriter, r *kit.Request, status int, d verifyData) error {
	v := r.View("signing", "verify.title", nil)
	if d.Report != nil {
		for _, s := range d.Report.Signatures {
			row := verdictRow{
				State:      v.Badge("ok", "verify.holds"),
				Problem:    kit.Untrusted(s.Problem),
				Signer:     plainName(s.Signer),
				At:         v.Timestamp(s.Time),
				StampedBy:  plainName(s.StampedBy),
				Revocation: v.Label("verify.revocation.", s.Revocation),
			}

			if s.Foreign {
				d.Foreign = true
				row.State = v.Badge("idle", "verify.foreign")
				row.Problem = ""
				row.Foreign = true
			} else if !s.Valid {
				row.State = v.Badge("bad", "verify.broken")
			}
			if urls.IsSerial(s.Serial) {
				row.Serial = s.Serial
			}

			for _, n := range s.Notes {
				row.Notes = append(row.Notes, kit.Untrusted(n))
			}

			if s.Ledger != nil {
				row.Ours, row.Entry = true, s.Ledger.Index
				if err := h.addRecord(context.WithoutCancel(r.Context()), v, &row); err != nil {
					return err
				}
			}

			d.Rows = append(d.Rows, row)
		}
	}

	v.Equivalent = []kit.Snippet{v.Site.Shell.Local("verify FILE --roots " + v.Site.Shell.Roots())}
	v.Data = d
	return bundle.Show(w, status, "verify", v)
}

// plainName shows a subject that is only a common name without the notation of RFC 4514. A subject that could pass for several attributes
// keeps the notation.
func plainName(subject string) kit.Untrusted {
	name, ok := strings.CutPrefix(subject, "CN=")
	name = strings.ReplaceAll(name, `\,`, ",")
	if !ok || strings.ContainsAny(name, `=\`) {
		return kit.Untrusted(subject)
	}
	return kit.Untrusted(name)
}

// addRecord adds what the audit log knows of a signature. Not every format has a time of its own.
func (h *Handlers) addRecord(ctx context.Context, v *kit.View, row *verdictRow) error {
	at, err := h.Ledger.Time(ctx, row.Entry)
	if err != nil {
		return err
	}
	row.Recorded = v.Timestamp(at)
	row.By, err = h.requester(ctx, v, row.Entry)
	return err
}

// maxDetached is the size limit of a detached signature in bytes, as in the API.
const maxDetached = 4 << 20

// verify is POST /console/verify.
func (h *Handlers) verify(w http.ResponseWriter, r *kit.Request) error {
	form, err := kit.ReadUpload(w, r, maxDetached, "signature")
	if err != nil {
		return err
	}

	file := signing.Upload{Body: form.File.Body, Size: -1, Name: form.File.Name}
	detached := func() ([]byte, error) { return form.Optional("signature", maxDetached) }
	if file.Name == "" {
		return h.showVerify(w, r, http.StatusUnprocessableEntity, verifyData{Problem: kit.Untrusted(r.Lang.Text("verify.none"))})
	}
	d := verifyData{File: kit.Untrusted(file.Name)}

	// the request's own time may be over when the file is there
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), kit.UploadTime)
	defer cancel()

	d.Report, err = h.Examine(ctx, r.Session.Principal.Requester(), file, detached)
	var denial *refusal.Error
	switch {
	case errors.As(err, &denial):
		d.Problem = kit.Untrusted(r.Lang.Error(denial))
	case errors.Is(err, formats.ErrUnsupported):
		d.Problem = kit.Untrusted(err.Error())
	case err != nil:
		return err
	case d.Report.Problem == trust.OnlyASignature:
		d.Problem, d.Separate = kit.Untrusted(r.Lang.Text("verify.onlySignature")), true
	}

	status := http.StatusOK
	if d.Problem != "" {
		status = http.StatusUnprocessableEntity
	}

	return h.showVerify(w, r, status, d)
}

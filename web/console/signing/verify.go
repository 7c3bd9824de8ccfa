package signing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"mime/multipart"
	"net/http"
	"time"

	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/artefact"
	"chancery/signing/examine"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Examine reads a file and reports on its signatures. detached is a detached signature, or nil. Errors: *refusal.Error,
// signing.ErrCrowded, ErrDiskFull, ErrCutOff.
type Examine func(ctx context.Context, requester string, u signing.Upload, detached []byte) (*examine.Report, error)

// verifyData is the page that examines a file.
type verifyData struct {
	Problem kit.Untrusted // why nothing can be said
	File    kit.Untrusted
	Report  *examine.Report
	Rows    []verdictRow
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
	Ours       bool
	Entry      uint64
	By         kit.Untrusted
	Recorded   kit.Timestamp
}

// verifyPage is GET /console/verify.
func (pg *Pages) verifyPage(w http.ResponseWriter, r *kit.Request) error {
	return pg.showVerify(w, r, http.StatusOK, verifyData{})
}

func (pg *Pages) showVerify(w http.ResponseWriter, r *kit.Request, status int, d verifyData) error {
	v := r.View("signing", "verify.title", nil)
	if d.Report != nil {
		for _, s := range d.Report.Signatures {
			row := verdictRow{
				State:      v.Badge("ok", "verify.holds"),
				Problem:    kit.Untrusted(s.Problem),
				Signer:     kit.Untrusted(s.Signer),
				At:         v.Timestamp(s.Time),
				StampedBy:  kit.Untrusted(s.StampedBy),
				Revocation: v.Label("verify.revocation.", s.Revocation),
			}
			if !s.Valid {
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
				if err := pg.addRecord(context.WithoutCancel(r.Context()), v, &row); err != nil {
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

// addRecord adds what the ledger knows of a signature. Not every format has a time of its own.
func (pg *Pages) addRecord(ctx context.Context, v *kit.View, row *verdictRow) error {
	at, err := pg.Ledger.Time(ctx, row.Entry)
	if err != nil {
		return err
	}
	row.Recorded = v.Timestamp(at)
	row.By, err = pg.requester(ctx, v, row.Entry)
	return err
}

// maxDetached is the size limit of a detached signature in bytes, as in the API.
const maxDetached = 4 << 20

// uploadTime is the time limit of an upload.
const uploadTime = 15 * time.Minute

// verify is POST /console/verify: a form with a file (RFC 7578). Its parts come in the order of the page:
// the form token, the signature, the file, which is never held in memory.
func (pg *Pages) verify(w http.ResponseWriter, r *kit.Request) error {
	conn := http.NewResponseController(w)
	_ = conn.SetReadDeadline(time.Now().Add(uploadTime)) // on failure the server's deadline for short forms applies
	_ = conn.SetWriteDeadline(time.Now().Add(uploadTime))
	body := &limitedBody{r.Body, maxDetached + 64<<10} // everything before the file
	r.Body = body
	form, err := r.MultipartReader()
	if err != nil {
		return kit.Failure{Status: http.StatusUnsupportedMediaType, Text: "error.form"}
	}
	bad := kit.ErrBadForm
	token, err := readSmallPart(form, kit.FormToken, 256)
	if err != nil {
		return bad
	}
	if !r.Session.HasFormToken(string(token)) {
		return kit.Failure{Status: http.StatusForbidden, Text: "error.formToken"}
	}
	detached, err := readSmallPart(form, "signature", maxDetached)
	if err != nil {
		return bad
	}
	if len(detached) == 0 {
		detached = nil // nobody chose one
	}
	file, err := form.NextPart()
	if err != nil || file.FormName() != "file" {
		return bad
	}
	body.left = math.MaxInt64
	if file.FileName() == "" {
		return pg.showVerify(w, r, http.StatusUnprocessableEntity, verifyData{Problem: kit.Untrusted(r.Lang.Text("verify.none"))})
	}
	d := verifyData{File: kit.Untrusted(file.FileName())}
	// the request's own time may be over when the file is there
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), uploadTime)
	defer cancel()
	d.Report, err = pg.Examine(ctx, r.Session.Principal.Requester(), signing.Upload{Body: file, Size: -1, Name: file.FileName()}, detached)
	var denial *refusal.Error
	switch {
	case errors.As(err, &denial):
		d.Problem = kit.Untrusted(denial.Detail)
	case errors.Is(err, artefact.ErrUnsupported):
		d.Problem = kit.Untrusted(err.Error())
	case errors.Is(err, signing.ErrCrowded), errors.Is(err, signing.ErrDiskFull):
		return kit.Failure{Status: http.StatusServiceUnavailable, Text: "error.busy", RetryAfter: 5}
	case errors.Is(err, signing.ErrCutOff):
		return bad
	case err != nil:
		return err
	}
	status := http.StatusOK
	if d.Problem != "" {
		status = http.StatusUnprocessableEntity
	}
	return pg.showVerify(w, r, status, d)
}

// limitedBody fails after a number of bytes. The preamble of a form and the headers of its parts have no limit of their own.
type limitedBody struct {
	io.ReadCloser
	left int64
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, errors.New("the form is too long")
	}
	n, err := b.ReadCloser.Read(p[:min(int64(len(p)), b.left)])
	b.left -= int64(n)
	return n, err
}

// readSmallPart reads the next part of a form, which must have the given name and maximum size.
func readSmallPart(form *multipart.Reader, name string, most int64) ([]byte, error) {
	part, err := form.NextPart()
	if err != nil {
		return nil, err
	}
	if part.FormName() != name {
		return nil, fmt.Errorf("found part %.32q instead of %s", part.FormName(), name)
	}
	b, err := io.ReadAll(io.LimitReader(part, most+1))
	if err == nil && int64(len(b)) > most {
		err = fmt.Errorf("the part %s is too long", name)
	}
	return b, err
}

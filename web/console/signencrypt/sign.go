package signencrypt

import (
	"cmp"
	"context"
	"errors"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/api/rbac"
	"chancery/formats/pdf"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/web/console/kit"
)

// defaultKey is the key that signs if none is named, as in the API.
const defaultKey = "document"

type signData struct {
	Keys      []kit.Choice
	Stamps    bool            // some key gives timestamps
	Unstamped []kit.Untrusted // why the others give none
	Stopped   kit.Untrusted   // why the key that was asked for is not offered
	Elsewhere []kit.Snippet   // the commands for keys whose signatures an upload cannot wait for

	MaxFont, MaxPicture int
}

// The parts of the form that describe a visible signature. They are named as the fields and attachments of the format pdf.
var (
	pdfFields      = []string{"page", "rect", "name", "reason", "location"}
	pdfAttachments = []string{pdf.FontAttachment, pdf.PictureAttachment}
)

// maxBeforeFile bounds the other parts of the form, in bytes.
const maxBeforeFile = pdf.MaxFont + pdf.MaxPicture + 8<<10

// signPage is GET /console/sign.
func (h *Handlers) signPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showSign(w, r, http.StatusOK, r.View("signing", "sign.title", nil), r.URL.Query().Get("key"))
}

func (h *Handlers) showSign(w http.ResponseWriter, r *kit.Request, status int, v *kit.View, chosen string) error {
	all, err := h.Signer.List(r.Context())
	if err != nil {
		return err
	}

	d := signData{MaxFont: pdf.MaxFont, MaxPicture: pdf.MaxPicture}
	var names []string
	for _, k := range all {
		signsFiles := len(k.Formats) > 1 || len(k.Formats) == 1 && k.Formats[0] != signing.Digest
		switch {
		case !signsFiles || !v.MayOn(rbac.SignDocuments, rbac.Resource{Key: k.Name}):
		case k.Policy != nil && (k.Policy.Approval || len(k.Policy.Builders) > 0):
			d.Elsewhere = append(d.Elsewhere, v.Site.Shell.SignClient("sign FILE --key "+kit.ShellQuote(k.Name)+" --wait"))
		default:
			names = append(names, k.Name)
			d.Stamps = d.Stamps || len(k.Timestamps) > 0
			if !k.NoTimestamps.IsZero() {
				why := r.Lang.Text("sign.unstamped", kit.Untrusted(k.Name), kit.Untrusted(r.Lang.Phrase(k.NoTimestamps)))
				d.Unstamped = append(d.Unstamped, kit.Untrusted(why))
			}
		}
	}

	chosen = cmp.Or(chosen, defaultKey)
	d.Keys = kit.Choices(names, chosen)
	listed := slices.ContainsFunc(all, func(k signing.KeyView) bool { return k.Name == chosen })
	if !listed && !v.Posted && v.MayOn(rbac.SignDocuments, rbac.Resource{Key: chosen}) {
		_, err := h.Signer.Show(r.Context(), chosen) // any other error leaves the keys that are listed
		if stopped, ok := errors.AsType[signing.StoppedError](err); ok {
			d.Stopped = kit.Untrusted(r.Lang.Phrase(stopped.Why))
		}
	}

	return bundle.Show(w, status, "sign", v.With(d))
}

// sign is POST /console/sign. It answers with the signed file, or with the signature if that is a file of its own.
func (h *Handlers) sign(w http.ResponseWriter, r *kit.Request) error {
	parts := slices.Concat([]string{"key", "no_timestamp", "detached"}, pdfFields, pdfAttachments)
	form, err := kit.ReadUpload(w, r, maxBeforeFile, parts...)
	if err != nil {
		return err
	}

	key, name := string(form.Parts["key"]), form.File.Name
	_, declined := form.Parts["no_timestamp"]
	order, err := signing.Order{Key: key, NoStamp: declined}.For(r.Caller())
	if err != nil {
		return err
	}

	refuse := func(why string) error {
		r.Content.Discard(drained)
		if r.Partial { // for sign.js
			http.Error(w, kit.Untrusted(why).String(), http.StatusUnprocessableEntity)
			return nil
		}
		v := r.View("signing", "sign.title", nil)
		v.Reject("file", why)
		return h.showSign(w, r, http.StatusUnprocessableEntity, v, key)
	}

	if name == "" {
		return refuse(r.Lang.Text("sign.noFile"))
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), kit.UploadTime)
	defer cancel()

	upload := signing.FileOrder{Order: order}
	upload.Fields, upload.Attachments = appearanceIn(form)
	hasFont := addServerFont(upload.Fields, upload.Attachments)
	if _, detached := form.Parts["detached"]; detached {
		upload.Format = "cms"
	}

	file, err := h.Signer.File(ctx, upload, signing.Upload{Body: form.File.Body, Size: -1, Name: form.File.Name})
	if refused := refusal.As(err); refused != nil {
		if cause, _, malformed := strings.Cut(refused.Detail, "; format=cms"); malformed { // the remedy of the API
			return refuse(r.Lang.Text("sign.malformed", kit.Untrusted(cause)))
		}
		if !hasFont && strings.Contains(refused.Detail, "give a font") {
			return refuse(r.Lang.Text("sign.noFont"))
		}
		return refuse(r.Lang.Error(refused))
	}
	if stopped, ok := errors.AsType[signing.StoppedError](err); ok {
		return refuse(r.Lang.Phrase(stopped.Why))
	}

	switch {
	case errors.Is(err, signing.ErrClock):
		r.Site.Log.Warn("no timestamp for a signature", "id", r.ID, "err", err)
		return refuse(r.Lang.Text("sign.noClock"))
	case errors.Is(err, signing.ErrNoStamps), errors.Is(err, signing.ErrStamping):
		r.Site.Log.Warn("no timestamp for a signature", "id", r.ID, "err", err)
		return refuse(r.Lang.Text("sign.noTimestamp"))
	case errors.Is(err, signing.ErrNoKey), errors.Is(err, hsmstore.ErrNoKey):
		return refuse(r.Lang.Text("sign.noKey", kit.Untrusted(key)))
	case err != nil:
		return err
	}

	defer func() { _ = file.Close() }()

	header := w.Header()
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name + file.Ending}))
	header.Set("Chancery-Ending", file.Ending)
	header.Set("Chancery-Entry", strconv.FormatUint(file.Receipt.Index, 10))
	if err := file.Write(w); err != nil {
		r.Site.Log.Warn("a signed file was not delivered", "id", r.ID, "err", err)
		panic(http.ErrAbortHandler) // so that the browser does not keep half a file
	}

	return nil
}

// appearanceIn returns what a form says about a visible signature. A browser sends fields that were left empty too.
func appearanceIn(form kit.Upload) (fields map[string]string, attachments map[string][]byte) {
	fields = map[string]string{}
	for _, name := range pdfFields {
		if value := strings.TrimSpace(string(form.Parts[name])); value != "" {
			fields[name] = strings.ToValidUTF8(value, "\uFFFD")
		}
	}

	attachments = map[string][]byte{}
	for _, role := range pdfAttachments {
		if file := form.Parts[role]; len(file) > 0 {
			attachments[role] = file
		}
	}
	return fields, attachments
}

// drained is how much of a refused file is still read, in bytes.
const drained = 64 << 20

package keys

import (
	"context"
	"encoding/base64"
	"encoding/json/v2"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/ops/keys"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// importData is the page that imports a key. Without a session it offers to begin a session.
type importData struct {
	HSMs     []kit.Choice
	Purposes []kit.Choice
	Purpose  kit.Choice
	Run      string // which files the script reads
	Session  kit.Untrusted
	Hash     kit.Untrusted
	Wrapping kit.Verbatim // SPKI in base64
	Script   kit.Snippet
	Resend   bool // the form shows again what was pasted
}

// importPurposes are the purposes of the keys that can be created here, and the purpose of a CA.
func (h *Handlers) importPurposes(v *kit.View) (out []audit.Purpose) {
	for _, p := range h.offered(v) {
		out = append(out, p.ID)
	}
	return append(out, audit.PurposeIssuer)
}

// sentPurpose returns the purpose that the form has chosen, or else code signing if it is offered.
func (h *Handlers) sentPurpose(v *kit.View) audit.Purpose {
	for _, p := range h.importPurposes(v) {
		if p.String() == v.Sent("purpose") {
			return p
		}
	}
	return h.offeredOrFirst(v, audit.PurposeCode.String()).ID
}

// importPage is GET /console/keys/import.
func (h *Handlers) importPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showImport(w, r.View("keys", "import.title", nil), http.StatusOK, hsmstore.ImportTerms{})
}

func (h *Handlers) showImport(w http.ResponseWriter, v *kit.View, status int, terms hsmstore.ImportTerms) error {
	d := importData{Session: kit.Untrusted(terms.Session), Hash: kit.Untrusted(terms.Hash)}
	for _, m := range h.Cluster.HSMs() {
		if m.State == hsmstore.Up && m.Role == "" {
			d.HSMs = append(d.HSMs, kit.Choices([]string{m.Name}, v.Sent("member"))...)
		}
	}

	purpose := h.sentPurpose(v)
	for _, p := range h.importPurposes(v) {
		choice := kit.Choice{Value: p.String(), Text: v.Label("purpose.", p.String()), Chosen: p == purpose}
		d.Purposes = append(d.Purposes, choice)
		if choice.Chosen {
			d.Purpose = choice
		}
	}

	d.Resend = !strings.Contains(v.Sent("wrapped"), "PRIVATE KEY") // a key that was pasted by mistake goes no further
	d.Wrapping = kit.Verbatim(base64.StdEncoding.EncodeToString(terms.WrappingKey))
	d.Run = v.Lang.Text(sourceOf(purpose).text)
	d.Script = kit.Snippet(wrapScript(purpose, terms))
	v.Data = d
	return Bundle.Show(w, status, "import", v)
}

// importKey is POST /console/keys/import: without a session it begins one, and with one it drafts the request.
func (h *Handlers) importKey(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("keys", "import.title", nil)
	if v.Sent("session") == "" {
		return h.beginImport(w, r, v)
	}

	wrapping, err := base64.StdEncoding.DecodeString(v.Sent("wrapping"))
	if err != nil {
		return kit.ErrBadForm
	}

	terms := hsmstore.ImportTerms{Session: v.Sent("session"), Hash: v.Sent("hash"), WrappingKey: wrapping}
	p := admin.ImportParameters{Session: terms.Session, Purpose: v.Sent("purpose"), Mechanism: hsmstore.ImportRSAAES}
	p.Name = h.newName(v)
	if problem := readWrapped(v.Sent("wrapped"), h.sentPurpose(v), &p); problem != "" {
		v.Reject("wrapped", v.Lang.Text(problem))
	}

	if v.FieldError("name") == nil && v.FieldError("wrapped") == nil {
		p.WithTimestampKey = keys.BringsTimestampKey(p.Name, p.Purpose, h.Cluster.Keys())
		if err := h.Drafts.Show(w, r, "keys", admin.ImportKey, p); err == nil || !v.RejectFor("wrapped", err) {
			return err
		}
	}

	return h.showImport(w, v, http.StatusUnprocessableEntity, terms)
}

func (h *Handlers) beginImport(w http.ResponseWriter, r *kit.Request, v *kit.View) error {
	if !slices.ContainsFunc(h.Cluster.HSMs(), func(m hsmstore.HSMStatus) bool { return m.Name == v.Sent("member") }) {
		return kit.ErrBadForm
	}

	if v.Sent("restart") == "yes" {
		if err := h.Imports.CloseImport(); err != nil {
			return kit.ClusterFailure(err)
		}
	}

	terms, err := h.Imports.BeginImportByID(r.Context(), v.Sent("member"))
	if err == nil {
		return h.showImport(w, v, http.StatusOK, terms)
	}
	if err = kit.ClusterFailure(err); !v.RejectFor("member", err) {
		return err
	}

	return h.showImport(w, v, http.StatusUnprocessableEntity, hsmstore.ImportTerms{})
}

// reportImport describes an import that is done. The key of a CA is of no use until the CA is adopted.
func reportImport(_ context.Context, v *kit.View, a *admin.Approval) (kit.Outcome, error) {
	var p admin.ImportParameters
	if err := json.Unmarshal(a.Parameters, &p); err != nil {
		return kit.Outcome{}, err
	}

	link := kit.ActionLink{ID: "open-key", Text: v.Lang.Text("import.toKey"), To: urls.Keys.Show(p.Name), Main: true}
	out := kit.Outcome{Text: v.Lang.Text("import.done", kit.Sanitize(p.Name, 64)), Links: []kit.ActionLink{link}}
	if p.Purpose == audit.PurposeIssuer.String() {
		out.Text = v.Lang.Text("import.doneCA", kit.Sanitize(p.Name, 64))
		out.Lines = []kit.Snippet{v.Site.Shell.Command("ca adopt --cert ca.pem --crl last.crl", p.Name)}
	}

	return out, nil
}

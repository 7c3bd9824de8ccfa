package issue

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certprofile"
	"chancery/ca/csr"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// requestInfo is POST /console/certificates/new/info: the bytes that the browser's new key must sign. If the names are wrong
// there are none; script then submits the form, whose answer says why.
func (h *Handlers) requestInfo(w http.ResponseWriter, r *kit.Request) error {
	spki, err := base64.StdEncoding.DecodeString(r.Fields.Get("spki"))
	if err != nil {
		return kit.ErrBadForm
	}

	var answer struct {
		Info []byte `json:"info"`
	}
	values := readValues(r)
	if t, err := values.template(); err == nil {
		if answer.Info, err = csr.Info(t, spki); err != nil {
			return err
		}
	}

	b, err := json.Marshal(answer)
	if err != nil {
		return err
	}

	return kit.SendJSON(w, b)
}

// readRequest returns the request that was pasted, or else the request that script made.
func readRequest(r *kit.Request, values formValues) ([]byte, error) {
	text := cmp.Or(values.CSR, r.Fields.Get("generated"))
	if text == "" {
		if _, err := values.template(); err != nil {
			return nil, err
		}
		return nil, refusal.New(refusal.BadCSR, "", "%s", r.Lang.Text("issue.noKey"))
	}

	der, err := certfile.Request([]byte(text))
	if err != nil {
		return nil, refusal.New(refusal.BadCSR, "csr", "%v", err)
	}

	return der, nil
}

// issue is POST of the form's paths. A refusal shows the form again, as it was filled in.
func (h *Handlers) issue(m mode) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) (err error) {
		var earlier *ca.Certificate
		if m != modeNew {
			if earlier, _, err = h.pathCertificate(r); err != nil {
				return err
			}
		}

		values := readValues(r)
		if values.Revoke && m != modeReissue {
			return kit.ErrBadForm
		}

		err = h.issueOrAsk(w, r, values, earlier)
		if refused := refusal.As(err); refused != nil {
			return h.showForm(w, r, m, values, earlier, r.Site.Language(r.Request).Error(refused))
		}

		return err
	}
}

// issueOrAsk issues the certificate, or shows the request to the officers if its profile needs their approval.
func (h *Handlers) issueOrAsk(w http.ResponseWriter, r *kit.Request, values formValues, earlier *ca.Certificate) error {
	ctx, cancel := r.Detach()
	defer cancel()

	der, err := readRequest(r, values)
	if err != nil {
		return err
	}
	asked, err := values.request(r.Zone())
	if err != nil {
		return err
	}
	asked.CSR = der
	asked.Evidence = audit.Evidence{{Name: "request", Value: "the console, by " + r.Session.Principal.Requester()}}

	order, draft, err := h.newOrder(ctx, r, asked)
	if err != nil {
		return err
	}

	if values.CSR == "" { // before the certificate exists, so that no crash leaves a lost key unnoticed
		if err := h.noteKey(ctx, r, keyOfRequest(der), false); err != nil {
			return err
		}
	}

	if draft != nil {
		return h.drafts().Show(w, r, "certificates", admin.IssueCertificate, draft)
	}

	c, err := order.IssueForForm(ctx, asked, r.Fields.Get("once"))
	if err != nil {
		return err
	}

	var unrevoked string
	var parts []string
	for _, o := range certprofile.LeftOut(der, c.DER) {
		parts = append(parts, o.Part)
	}

	if values.Revoke && mayRevoke(r, earlier) {
		_, err := h.RA.Revoke(ctx, r.Caller(), earlier, ra.Revocation{Reason: ca.Superseded})
		if err != nil { // the new key must still be downloaded
			r.Site.Log.Error("a reissued certificate could not be revoked", "id", r.ID, "serial", earlier.Serial, "err", err)
			unrevoked = earlier.Serial
		}
	}

	leftOut := strings.Join(slices.Compact(parts), ",")
	return kit.Redirect(w, urls.Issue.Download(c.Serial).With("left-out", leftOut, "unrevoked", unrevoked))
}

// newOrder refuses what the user may not ask for. If officers must approve, it also returns the draft of the request to them.
func (h *Handlers) newOrder(ctx context.Context, r *kit.Request, asked ca.Request) (*ra.Order, *admin.IssueParameters, error) {
	order, err := h.RA.NewOrder(ctx, r.Caller(), asked.Profile, asked.Issuer)
	if err != nil {
		return nil, nil, err
	}

	draft, err := order.Draft(ctx, asked)
	_, needsPasskey := errors.AsType[*admin.PermissionError](err)
	notAdmitted := refusal.Is(err, refusal.BadProfile) && refusal.As(err).Field == "profile"
	if needsPasskey || notAdmitted { // the form does not offer this profile
		err = refusal.New(refusal.BadProfile, "", "%s", r.Lang.Text("issue.badProfile"))
	}
	return order, draft, err
}

// keyOfRequest is the SHA-256 of a request's SPKI; zero if it cannot be read.
func keyOfRequest(der []byte) [32]byte {
	parsed, err := certfile.ParseRequest(der)
	if err != nil {
		return [32]byte{}
	}
	return kit.SPKIHash(parsed.RawSubjectPublicKeyInfo)
}

// noteKey records that a browser has generated a key, or that its user has saved it.
func (h *Handlers) noteKey(ctx context.Context, r *kit.Request, key [32]byte, saved bool) error {
	by := catalog.Author{By: r.Session.Principal.Requester(), At: r.Site.Now()}
	return h.Catalog.Write(ctx, catalog.PutBrowserKey{SPKI: key, Author: by, Settled: saved})
}

func (h *Handlers) drafts() *approvals.Drafts {
	return h.Drafts.SubmittedTo(urls.Approvals.Submit(admin.IssueCertificate))
}

// submit is POST /console/certificates/new/ask. The parameters come back from the browser, so they are checked again.
func (h *Handlers) submit(w http.ResponseWriter, r *kit.Request) error {
	if r.Fields.Get("action") != admin.IssueCertificate {
		return kit.ErrBadForm
	}

	parameters, err := hex.DecodeString(r.Fields.Get("parameters"))
	if err != nil {
		return kit.ErrBadForm
	}

	p, err := admin.DecodeParameters[admin.IssueParameters](parameters)
	if err != nil {
		return kit.ErrBadForm
	}

	asked, err := ca.RequestOf(p)
	if err != nil {
		return kit.ErrBadForm
	}

	_, draft, err := h.newOrder(r.Context(), r, asked)
	if err != nil {
		return err
	}
	if draft == nil || p.Requester != draft.Requester || p.Issuer != draft.Issuer {
		return kit.ErrBadForm
	}

	a, err := h.drafts().Submit(r)
	if err != nil {
		return err
	}

	return kit.Redirect(w, urls.Issue.Request(a.ID))
}

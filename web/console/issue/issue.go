package issue

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certprofile"
	"chancery/ca/csr"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// requestInfo is POST /console/certificates/new/info: the bytes that the browser's new key must sign. If the names are wrong
// there are none; script then submits the form, whose answer says why.
func (pg *Pages) requestInfo(w http.ResponseWriter, r *kit.Request) error {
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

// readRequest returns the request that was pasted, or else the one that script made.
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
func (pg *Pages) issue(m mode) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) (err error) {
		var earlier *ca.Certificate
		if m != modeNew {
			if earlier, _, err = pg.pathCertificate(r); err != nil {
				return err
			}
		}

		values := readValues(r)
		if values.Revoke && m != modeReissue {
			return kit.ErrBadForm
		}

		err = pg.issueOrAsk(w, r, values, earlier)
		if refused := refusal.As(err); refused != nil {
			return pg.showForm(w, r, m, values, earlier, refused.Error())
		}

		return err
	}
}

// issueOrAsk issues the certificate, or shows the request to the officers if its profile needs their approval.
func (pg *Pages) issueOrAsk(w http.ResponseWriter, r *kit.Request, values formValues, earlier *ca.Certificate) error {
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

	req, needsApproval, err := pg.checkRequest(ctx, r, asked)
	if err != nil {
		return err
	}

	if values.CSR == "" { // before the certificate exists, so that no crash leaves a lost key unnoticed
		if err := pg.noteKey(ctx, r, keyOfRequest(der), false); err != nil {
			return err
		}
	}

	if needsApproval {
		p, err := req.ForOfficers(req.Issuer)
		if err != nil {
			return err
		}
		return pg.drafts().Show(w, r, "certificates", admin.IssueCertificate, p)
	}

	requestID := sha256.Sum256(fmt.Appendf(nil, "console %q %q %x", req.Requester, r.Fields.Get("once"), req.Digest()))
	c, err := pg.Authority.IssueOnce(ctx, req, ca.Once{Key: requestID, Body: requestID})
	if err != nil {
		return err
	}

	var unrevoked string
	var parts []string
	for _, o := range certprofile.LeftOut(der, c.DER) {
		parts = append(parts, o.Part)
	}

	if values.Revoke && mayRevoke(r, earlier) {
		err := pg.Revoke(ctx, revocation.Request{
			Issuer: earlier.Issuer, Serial: earlier.Serial, Reason: ca.Superseded, Requester: req.Requester, Client: req.Client,
		})
		if err != nil && !refusal.Is(err, refusal.AlreadyRevoked) { // the new key must still be downloaded
			r.Site.Log.Error("a reissued certificate could not be revoked", "id", r.ID, "serial", earlier.Serial, "err", err)
			unrevoked = earlier.Serial
		}
	}

	leftOut := strings.Join(slices.Compact(parts), ",")
	return kit.Redirect(w, urls.Issue.Download(c.Serial).With("left-out", leftOut, "unrevoked", unrevoked))
}

// checkRequest refuses what the user may not ask for. If officers must approve, it also refuses what could not be issued.
func (pg *Pages) checkRequest(ctx context.Context, r *kit.Request, asked ca.Request) (req ca.Request, needsApproval bool, err error) {
	who := r.Session.Principal
	profile := asked.Profile

	req = asked
	req.Issuer = pg.Registry.IssuerFor(ctx, profile, asked.Issuer)
	req.Requester = who.Requester()
	req.Client = r.ClientAddr()
	req.Evidence = audit.Evidence{{Name: "request", Value: "the console, by " + who.Requester()}}
	if !who.May(rbac.IssueCertificates, rbac.Resource{Issuer: req.Issuer, Profile: profile}) {
		return ca.Request{}, false, r.Forbidden(rbac.IssueCertificates)
	}

	all, err := pg.Registry.Profiles(ctx)
	if err != nil {
		return ca.Request{}, false, err
	}

	at := slices.IndexFunc(all, func(p *certprofile.Profile) bool { return p.Name == profile && p.MayAsk(req.Requester) })
	if at < 0 || all[at].Approval && who.Kind != admin.ByOfficer {
		return ca.Request{}, false, refusal.New(refusal.BadProfile, "", "%s", r.Lang.Text("issue.badProfile"))
	}
	if !all[at].Approval {
		return req, false, nil
	}

	would, err := pg.Authority.Preview(ctx, profile, nil, req)
	if err != nil {
		return ca.Request{}, false, err
	}

	return req.Settled(would), true, nil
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
func (pg *Pages) noteKey(ctx context.Context, r *kit.Request, key [32]byte, saved bool) error {
	by := catalog.Author{By: r.Session.Principal.Requester(), At: r.Site.Now()}
	return pg.Catalog.Write(ctx, catalog.PutBrowserKey{SPKI: key, Author: by, Settled: saved})
}

func (pg *Pages) drafts() *approvals.Drafts {
	return pg.Drafts.SubmittedTo(urls.Approvals.Submit(admin.IssueCertificate))
}

// submit is POST /console/certificates/new/ask. The parameters come back from the browser, so they are checked again.
func (pg *Pages) submit(w http.ResponseWriter, r *kit.Request) error {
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

	req, needsApproval, err := pg.checkRequest(r.Context(), r, asked)
	if err != nil {
		return err
	}
	if !needsApproval || p.Requester != req.Requester || p.Issuer != req.Issuer {
		return kit.ErrBadForm
	}

	a, err := pg.drafts().Submit(r)
	if err != nil {
		return err
	}

	return kit.Redirect(w, urls.Issue.Request(a.ID))
}

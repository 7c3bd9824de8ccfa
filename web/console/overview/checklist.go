package overview

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// firstStep is one item of the checklist for a new CA.
type firstStep struct {
	Name string // of its texts and its element
	Done bool
	To   urls.Path
}

// checklistCookie is set in a browser whose user has dismissed the checklist.
const checklistCookie = kit.CookieName + "-no-checklist"

// checklist returns the first steps that the user may take, until all are done.
func (h *Handlers) checklist(r *kit.Request) (steps []firstStep, err error) {
	if len(r.CookiesNamed(checklistCookie)) > 0 {
		return nil, nil
	}

	for _, step := range []struct {
		name  string
		of    feature.Name
		needs rbac.Permission
		to    urls.Path
		done  func(context.Context) (bool, error)
	}{
		{"certificate", "", rbac.IssueCertificates, urls.Issue.New(), h.hasIssued},
		{"signature", feature.Signing, rbac.SignDocuments, urls.Use.Sign(""), h.Usage.HasSigned},
		{"encryption", feature.Encryption, rbac.Propose, urls.Connect.New("encryption", ""), h.Usage.HasEncrypted},
	} {
		if !r.Site.Features.Has(step.of) || !r.Session.Principal.May(step.needs, rbac.Resource{}) {
			continue
		}

		_, done := h.taken.Load(step.name)
		if !done {
			if done, err = step.done(r.Context()); err != nil {
				return nil, err
			}
		}

		if done {
			h.taken.Store(step.name, true)
		}
		if step.name == "encryption" && h.canTryEncrypting(r) {
			step.to = urls.Use.Encrypt("")
		}
		steps = append(steps, firstStep{step.name, done, step.to})
	}

	if !slices.ContainsFunc(steps, func(s firstStep) bool { return !s.Done }) {
		return nil, nil
	}

	return steps, nil
}

// canTryEncrypting reports whether there is a key with which the user may encrypt.
func (h *Handlers) canTryEncrypting(r *kit.Request) bool {
	return slices.ContainsFunc(h.Cluster.Keys(), func(k hsmstore.KeyInfo) bool {
		return k.Purpose == audit.PurposeEncryption && r.Session.Principal.May(rbac.EncryptData, rbac.Resource{Key: k.Name})
	})
}

// hasIssued reports whether anybody has asked for a certificate. The server's own are few.
func (h *Handlers) hasIssued(ctx context.Context) (bool, error) {
	found, err := h.Inventory.Certificates(ctx, ca.Query{Limit: 20})
	if err != nil {
		return false, err
	}

	for _, c := range found.Certificates {
		kind, _, _ := strings.Cut(c.Requester, ":")
		if slices.Contains([]string{"acme", "api", "officer", "machine", "oidc"}, kind) {
			return true, nil
		}
	}

	return found.Next != 0, nil
}

// dismissChecklist is POST /console/checklist/dismiss.
func (h *Handlers) dismissChecklist(w http.ResponseWriter, _ *kit.Request) error {
	http.SetCookie(w, &http.Cookie{
		Name: checklistCookie, Value: "1", Path: "/", MaxAge: 400 * 24 * 60 * 60,
		Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	})
	return kit.Redirect(w, urls.Overview.Page())
}

package signing

import (
	"cmp"
	"context"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	opskeys "chancery/ops/keys"
	"chancery/signing"
	"chancery/signing/signapi"
	"chancery/web/console/approvals"
	"chancery/web/console/keys"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// signingKeyRow is a key that signs files.
type signingKeyRow struct {
	Name      string
	Purpose   string
	Algorithm kit.Untrusted
	State     kit.Badge
	Approval  string // who approves; "": nobody has to
	Governed  bool   // officers have put a policy into force
}

// canSeeKey reports whether the user may see a key that signs.
func canSeeKey(v *kit.View, name string) bool {
	on := rbac.Resource{Key: name}
	return v.MayOn(rbac.ReadKeys, on) || v.MayOn(rbac.SignDocuments, on)
}

func (h *Handlers) signingKeyRows(ctx context.Context, v *kit.View) (out []signingKeyRow, err error) {
	all, err := h.Signer.List(ctx)
	if err != nil {
		return nil, err
	}

	set, err := h.Keys.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}

	lives, err := h.Keys.List(ctx)
	if err != nil {
		return nil, err
	}

	for _, k := range all {
		if !canSeeKey(v, k.Name) {
			continue
		}

		row := signingKeyRow{
			Name:      k.Name,
			Purpose:   v.Label("purpose.", k.Purpose.String()),
			Algorithm: kit.Untrusted(k.Algorithm),
		}
		if at := slices.IndexFunc(lives, func(lifetime opskeys.Key) bool { return lifetime.Name == k.Name }); at >= 0 {
			row.State = keys.Badge(v, lives[at])
		}

		row.Approval = approversText(v, k.Policy)
		_, row.Governed = set.Find(signing.PolicyKind, k.Name)
		out = append(out, row)
	}

	return out, nil
}

// approversText says who approves the signatures of a key, or returns "". The policy may be nil.
func approversText(v *kit.View, p *signing.Policy) string {
	switch {
	case p == nil || !p.Approval:
		return ""
	case p.Approvers == nil && p.IsChecked():
		return v.Lang.Text("signing.officersPerRelease")
	case p.Approvers == nil:
		return v.Lang.Text("signing.officers")
	}

	names := kit.Untrusted(strings.Join(p.Approvers.People, ", "))
	if p.Approvers.Need == 1 {
		return v.Lang.Text("signing.anyApprover", names)
	}
	return v.Lang.Text("signing.approvers", p.Approvers.Need, names)
}

// signatureRow is a signature in the list.
type signatureRow struct {
	Done   uint64
	Key    string
	Format kit.Untrusted
	Digest string
	At     kit.Timestamp
	By     kit.Untrusted
	File   kit.Untrusted
}

// signingData is what the page shows.
type signingData struct {
	Keys    []signingKeyRow
	Waiting []approvals.Row // requests that officers decide about
	Made    []signatureRow
	Next    uint64
	Before  uint64
}

// list is GET /console/signing.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	ctx := r.Context()
	v := r.View("signing", "signing.title", nil)
	var d signingData
	var err error
	if text := r.URL.Query().Get("before"); text != "" {
		if d.Before, err = strconv.ParseUint(text, 10, 63); err != nil {
			return kit.ErrBadCursor
		}
	}

	if d.Keys, err = h.signingKeyRows(ctx, v); err != nil {
		return err
	}

	requests, err := h.signingRequests(ctx, v)
	if err != nil {
		return err
	}
	for _, a := range requests {
		d.Waiting = append(d.Waiting, approvals.NewRow(v, a))
	}

	made, next, err := h.Signer.Newest(ctx, d.Before, kit.PerPage, func(key string) bool { return canSeeKey(v, key) })
	if err != nil {
		return err
	}
	d.Next = next

	names := h.releasedNames(ctx, requests)
	for _, m := range made {
		row := signatureRow{Done: m.Done, Key: m.Key, Digest: hex.EncodeToString(m.Digest[:])}
		row.Format = kit.Untrusted(v.Label("format.", m.Format))
		row.File = names[row.Digest]
		row.At = v.Timestamp(m.At)
		if row.By, err = h.requester(ctx, v, m.Done); err != nil {
			return err
		}

		if v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
			name, err := h.FileName(ctx, m.Done)
			if err != nil {
				return err
			}
			row.File = cmp.Or(kit.Untrusted(name), row.File)
		}

		d.Made = append(d.Made, row)
	}

	v.SetEquivalent("", signapi.ListSignatures.Path)
	v.Data = d
	return bundle.Show(w, http.StatusOK, "signing", v)
}

// signingRequests lists signing requests, pending and closed: all for users who may read approvals, otherwise the user's own.
func (h *Handlers) signingRequests(ctx context.Context, v *kit.View) (out []*admin.Approval, err error) {
	all, err := h.Approvals.List(ctx, "")
	for _, a := range all {
		signs := a.Asked.Action == admin.SignFile || a.Asked.Action == admin.SignRelease
		visible := v.Session.Principal.MayReview(a) || a.Asked.Requester == v.Session.Principal.Requester()
		if signs && visible {
			out = append(out, a)
		}
	}
	return out, err
}

// releasedNames maps the SHA-256 of the files of approved releases, in hex, to their names. It reads only the newest requests, because
// each release costs a query.
func (h *Handlers) releasedNames(ctx context.Context, requests []*admin.Approval) map[string]kit.Untrusted {
	const newest = 20
	names := map[string]kit.Untrusted{}
	for _, a := range requests[:min(len(requests), newest)] {
		if a.State != admin.Done {
			continue
		}

		_, list, err := h.Releases.Files(ctx, a)
		if err != nil { // not a release, or its list is unavailable: the page shows the hash
			continue
		}
		for _, f := range list.Files {
			names[hex.EncodeToString(f.SHA256())] = kit.Untrusted(f.Name)
		}
	}
	return names
}

// signingKey is GET /console/signing/{name}, where the page of a signing key used to be.
func signingKey(w http.ResponseWriter, r *kit.Request) error {
	return kit.Redirect(w, urls.Keys.Show(r.PathValue("name")))
}

// requester returns who asked for the signature that an entry closes, if the user may read the audit log.
func (h *Handlers) requester(ctx context.Context, v *kit.View, done uint64) (kit.Untrusted, error) {
	if !v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
		return "", nil
	}
	return h.Ledger.Requester(ctx, v, done)
}

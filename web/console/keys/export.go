package keys

import (
	"context"
	"encoding/json/v2"
	"net/http"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature/connect"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/ops/keys"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// exportObstacle returns the key of a text that says why a version cannot be exported, or "".
func (h *Handlers) exportObstacle(k keys.Key, version keys.Version) string {
	ofCA := protocol.IsCAPurpose(version.Info.Purpose)
	switch {
	case k.Internal(), k.Is(audit.PurposeSecret) && (k.Name == connect.AWSKey || h.Usage.KeyInUse(version.ClusterKey) != ""):
		return "export-key.own"
	case version.Info.Adopted != nil, k.Algorithm == keyalg.Ed25519, ofCA && version.Info.Confined:
		return "export-key.confined"
	case ofCA && !h.ExportCAKeys:
		return "export-key.ofCA"
	case k.MayExport(version) != nil, version.Info.ShownState() != hsmstore.KeyUsable:
		return "export-key.stopped"
	}

	return ""
}

func (h *Handlers) exportForm() kit.Form {
	return kit.Form{
		Path: "/console/keys/{name}/export", Permission: rbac.Propose, Page: "keys",
		Title: "export-key.title", Lead: "export-key.lead", Button: "ask.draft", ButtonID: "draft",
		Inputs: []kit.Input{
			{Name: "recipient", Label: "export-key.recipient", Hint: "export-key.recipientHint", Type: kit.Lines, Required: true},
			kit.RequestReason,
		},
		Prepare: h.prepareExport, Submit: h.exportKey,
	}
}

func (h *Handlers) prepareExport(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	k, version, err := h.findKey(r, rbac.Propose)
	if err != nil {
		return err
	}

	page.Parent = urls.Keys.Show(k.Name)
	page.Breadcrumb = kit.Untrusted(version.ClusterKey)
	page.To = urls.Keys.Act("export", version.ClusterKey)
	if page.Obstacle = h.exportObstacle(k, version); page.Obstacle != "" {
		return nil
	}

	for _, effect := range k.IfExported(h.Keys.Purposes, version) {
		page.Impact = append(page.Impact, kit.Sanitize(v.Lang.Phrase(effect), kit.MaxRunes))
	}
	return nil
}

// exportKey drafts the request.
func (h *Handlers) exportKey(w http.ResponseWriter, r *kit.Request) error {
	_, version, err := h.findKey(r, rbac.Propose)
	if err != nil {
		return err
	}

	p := admin.ExportParameters{Name: version.ClusterKey, SPKI: version.SPKI, Mechanism: hsmstore.ImportRSAAES}
	if p.WrappingKey = publicKeyIn(r.Fields.Get("recipient")); p.WrappingKey == nil {
		return r.Reject("recipient", "export-key.badKey")
	}
	return r.Blame("recipient", h.Drafts.Show(w, r, "keys", admin.ExportKey, p))
}

// publicKeyIn returns the SPKI DER of a pasted public key or certificate, or nil.
func publicKeyIn(text string) []byte {
	if all, err := certfile.Certificates([]byte(text)); err == nil {
		if c, err := certfile.Parse(all[0]); err == nil {
			return c.RawSubjectPublicKeyInfo
		}
	}
	der, err := certfile.OnlyBlock([]byte(text), "PUBLIC KEY")
	if err != nil {
		return nil
	}
	return der
}

// exportsOf returns the entries by which some versions were exported, if the user may know.
func (h *Handlers) exportsOf(ctx context.Context, v *kit.View, versions ...[32]byte) ([]auditlog.Row, error) {
	if !v.MayOn(rbac.ReadAuditLog, rbac.Resource{}) {
		return nil, nil
	}
	return h.Ledger.History(ctx, v, audit.Filter{Op: audit.OpKeyExport, Keys: versions, Events: true})
}

// exported returns what a request has exported; false if it is another request, or not done.
func exported(a *admin.Approval) (name string, result protocol.Exported, ok bool) {
	var p admin.ExportParameters
	ok = a.Asked.Action == admin.ExportKey && json.Unmarshal(a.Parameters, &p) == nil && json.Unmarshal(a.Result, &result) == nil
	return p.Name, result, ok && len(result.Blob) > 0
}

// reportExport describes an export that is done.
func reportExport(_ context.Context, v *kit.View, a *admin.Approval) (kit.Outcome, error) {
	name, result, _ := exported(a)
	link := kit.ActionLink{ID: "wrapped-key", Text: v.Lang.Text("export-key.download"), To: urls.Keys.Exported(a.ID), Main: true}
	text := v.Lang.Text("export-key.done", kit.Sanitize(name, 64), kit.Sanitize(result.Hash, 16))
	return kit.Outcome{Text: text, Links: []kit.ActionLink{link}}, nil
}

// wrappedKey is GET /console/exported-keys/{id}. Only the holder of the recipient's private key can open it.
func (h *Handlers) wrappedKey(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.Approvals.Show(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	name, result, ok := exported(a)
	if !ok {
		return kit.Redirect(w, urls.Approvals.Show(a.ID))
	}
	return kit.Download(w, "application/octet-stream", name+".wrapped", result.Blob)
}

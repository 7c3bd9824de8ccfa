package keys

import (
	"encoding/hex"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/ops/keys"
	"chancery/web/console/kit"
)

// A key that was generated elsewhere is inspected first. The requester must accept each way in which it is weaker than our own
// keys, and these are part of what the officers sign.

// adoptData is the page that drafts a request to adopt a key.
type adoptData struct {
	HSMs          []kit.Choice
	Label, CKAID  kit.Untrusted
	Looked        bool
	HSM           kit.Untrusted
	SPKI          string
	KeyType       kit.Untrusted
	Algorithms    []string
	Purposes      []kit.Choice
	Weak, Never   []kit.Untrusted
	Name, Problem kit.Untrusted
}

// adoptPage is GET /console/keys/adopt.
func (h *Handlers) adoptPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showAdopt(w, r, adoptData{})
}

func (h *Handlers) showAdopt(w http.ResponseWriter, r *kit.Request, d adoptData) error {
	v := r.View("keys", "adopt.title", nil)
	for _, m := range h.Cluster.HSMs() {
		name := kit.Sanitize(m.Name, 64) // a valid name is unchanged
		d.HSMs = append(d.HSMs, kit.Choice{Value: name, Text: name, Chosen: name == string(d.HSM)})
	}
	for _, name := range h.Keys.Purposes.On(v.Site.Features).Listed() {
		d.Purposes = append(d.Purposes, kit.Choice{Value: name, Text: v.Label("purpose.", name)})
	}
	v.Data = d
	return Bundle.Show(w, http.StatusOK, "adopt", v)
}

// adopt is POST /console/keys/adopt: without a name it looks at the key, with one it drafts the proposal.
func (h *Handlers) adopt(w http.ResponseWriter, r *kit.Request) error {
	hsm, label, name := r.Fields.Get("member"), r.Fields.Get("label"), strings.TrimSpace(r.Fields.Get("name"))
	id, err := hex.DecodeString(strings.TrimSpace(r.Fields.Get("cka_id")))
	if err != nil || len(id) == 0 && label == "" {
		return kit.Failure{Status: http.StatusUnprocessableEntity, Text: "error.whichKey"}
	}

	report, err := h.Lifecycle.InspectKey(r.Context(), hsm, id, label)
	if err != nil {
		return kit.ClusterFailure(err)
	}

	hash := kit.SPKIHash(report.Object.SPKI)
	if name != "" && len(report.Never) == 0 && (len(report.Weak) == 0 || r.Fields.Get("accept") == "yes") {
		return h.Drafts.Show(w, r, "keys", admin.AdoptKey, admin.AdoptParameters{
			Name:       name,
			Purpose:    r.Fields.Get("purpose"),
			Algorithm:  r.Fields.Get("algorithm"),
			HSM:        hsm,
			CKAID:      hex.EncodeToString(id),
			Label:      label,
			SPKI:       hex.EncodeToString(hash[:]),
			Expires:    report.Object.Expires,
			AcceptWeak: report.Weak,

			WithTimestampKey: keys.BringsTimestampKey(name, r.Fields.Get("purpose"), h.Cluster.Keys()),
		})
	}

	d := adoptData{
		Looked:     true,
		HSM:        kit.Untrusted(hsm),
		Label:      kit.Untrusted(label),
		CKAID:      kit.Untrusted(hex.EncodeToString(id)),
		SPKI:       hex.EncodeToString(hash[:]),
		KeyType:    kit.Untrusted(report.Object.KeyType),
		Algorithms: report.Algorithms,
		Name:       kit.Untrusted(name),
	}

	for _, s := range report.Weak {
		d.Weak = append(d.Weak, kit.Untrusted(s))
	}
	for _, s := range report.Never {
		d.Never = append(d.Never, kit.Untrusted(s))
	}

	return h.showAdopt(w, r, d)
}

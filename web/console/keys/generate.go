package keys

import (
	"cmp"
	"encoding/json/v2"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/ops/keys"
	"chancery/web/console/kit"
)

// offered returns the purposes for which the forms make keys.
func (h *Handlers) offered(v *kit.View) feature.Purposes {
	return h.Keys.Purposes.On(v.Site.Features).InForm()
}

// offeredOrFirst returns the purpose of a name if it is offered, or else the first that is.
func (h *Handlers) offeredOrFirst(v *kit.View, name string) feature.Purpose {
	offered := h.offered(v)
	return offered[max(0, slices.IndexFunc(offered, func(p feature.Purpose) bool { return p.ID.String() == name }))]
}

// newKeyData is the page that drafts a request for a key.
type newKeyData struct {
	Purposes   []kit.Choice // the usual ones
	More       []kit.Choice // folded, unless MoreChosen
	MoreChosen bool
	Default    string // the recommended algorithm, as users see it
	Algorithms []kit.Choice
}

// newKeyPage is GET /console/keys/new. When the purpose changes, script asks for the list of algorithms.
func (h *Handlers) newKeyPage(w http.ResponseWriter, r *kit.Request) error {
	v, block := r.View("keys", "newkey.title", nil), ""
	if r.Partial {
		block = "algorithms"
	}
	v.Data = h.newKeyForm(v, h.offeredOrFirst(v, r.URL.Query().Get("purpose")))
	return Bundle.ShowBlock(w, http.StatusOK, "newkey", block, v)
}

func (h *Handlers) newKeyForm(v *kit.View, chosen feature.Purpose) newKeyData {
	others := slices.Concat(chosen.Algorithms[1:], keys.PostQuantum(h.Cluster.HSMs(), chosen.ID))
	recommended := keys.DisplayAlgorithm(chosen.ID.String(), chosen.DefaultAlgorithm())
	d := newKeyData{Default: recommended, Algorithms: kit.Choices(others, v.Sent("algorithm"))}
	for _, p := range h.offered(v) {
		name := p.ID.String()
		choice := kit.Choice{Value: name, Text: v.Label("purpose.", name), Chosen: p.ID == chosen.ID}
		switch p.ID {
		case audit.PurposeEncryption, audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP:
			d.Purposes = append(d.Purposes, choice)
		default:
			d.More = append(d.More, choice)
			d.MoreChosen = d.MoreChosen || choice.Chosen
		}
	}
	return d
}

// newName reads the name of a new key from a form, and rejects the field if no key can get it.
func (h *Handlers) newName(v *kit.View) string {
	name := strings.TrimSpace(v.Sent("name"))
	switch {
	case hsmconfig.CheckName("", name) != nil:
		v.Reject("name", v.Lang.Text("newkey.badName"))
	case slices.Contains([]string{"new", "live", "adopt", "import"}, name): // its page would be a different page
		v.Reject("name", v.Lang.Text("newkey.reserved"))
	case slices.ContainsFunc(h.Cluster.Keys(), func(k hsmstore.KeyInfo) bool { return k.Name == name && k.State != hsmstore.KeyUnproved }):
		v.Reject("name", v.Lang.Text("newkey.taken", name))
	}
	return name
}

// newKey is POST /console/keys/new: it drafts the request.
func (h *Handlers) newKey(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("keys", "newkey.title", nil)
	chosen := h.offeredOrFirst(v, v.Sent("purpose"))
	algorithm := cmp.Or(v.Sent("algorithm"), chosen.DefaultAlgorithm())
	p := admin.KeyParameters{Name: h.newName(v), Purpose: v.Sent("purpose"), Algorithm: algorithm}
	if v.FieldError("name") == nil {
		if err := h.draftKey(w, r, p); err == nil || !v.RejectFor("algorithm", err) {
			return err
		}
	}
	v.Data = h.newKeyForm(v, chosen)
	return Bundle.Show(w, http.StatusUnprocessableEntity, "newkey", v)
}

func (h *Handlers) draftKey(w http.ResponseWriter, r *kit.Request, p admin.KeyParameters) error {
	p.WithTimestampKey = keys.BringsTimestampKey(p.Name, p.Purpose, h.Cluster.Keys())
	var acts []string
	for _, key := range p.Keys() {
		acts = append(acts, quorum.GenerateKeyAct(key.Name, key.Purpose, key.Algorithm, nil))
	}

	j, err := json.Marshal(p, json.Deterministic(true))
	if err != nil {
		return kit.InvalidRequest(err)
	}
	parameters, err := quorum.CanonicalParameters(j)
	if err != nil {
		return kit.InvalidRequest(err)
	}
	return h.Drafts.ShowEncoded(w, r, "keys", admin.GenerateKey, acts, parameters)
}

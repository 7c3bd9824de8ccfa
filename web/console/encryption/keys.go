package encryption

import (
	"cmp"
	"net/http"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/kmsapi"
	opskeys "chancery/ops/keys"
	"chancery/web/console/keys"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

var tones = map[string]string{"done": "ok", "refused": "bad"}

func badge(v *kit.View, state string) kit.Badge {
	return v.Badge(cmp.Or(tones[state], "idle"), "sealing.state."+state)
}

// list is GET /console/sealing.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	var d struct {
		Keys   []keys.Row
		Stores []*kms.Store
	}
	v := r.View("sealing", "nav.sealing", &d)
	var err error
	d.Keys, err = keys.Rows(r.Context(), v, h.Keys, opskeys.Key.Encrypts)
	if err == nil && v.MayOn(rbac.ReadPolicies, rbac.Resource{}) {
		d.Stores, err = h.Service.Stores(r.Context())
	}

	v.SetEquivalent("key list --usable", kmsapi.ListKeys.Path)
	return show(w, "sealing", v, err)
}

// key is GET /console/sealing/{name}, where the page of an encryption key used to be.
func key(w http.ResponseWriter, r *kit.Request) error {
	return kit.Redirect(w, urls.Keys.Show(r.PathValue("name")))
}

func (h *Handlers) findStore(r *kit.Request) (*kms.Store, error) {
	stores, err := h.Service.Stores(r.Context())
	for _, s := range stores {
		if s.Name == r.PathValue("name") {
			return s, nil
		}
	}
	return nil, cmp.Or[error](err, kit.ErrNotFound)
}

func (h *Handlers) credentialForm() kit.Form {
	return kit.Form{
		Path: "/console/key-stores/{name}", Permission: rbac.ManageServiceAccounts, StepUp: true,
		Page: "sealing", Parent: urls.Encryption.List(), Title: "keystore.title", Button: "keystore.do", WholePage: true,
		Inputs:  []kit.Input{{Name: "machine", Label: "keystore.machine", Type: kit.Selection}},
		Prepare: h.prepareCredential, Submit: h.credential,
	}
}

func (h *Handlers) prepareCredential(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	store, err := h.findStore(r)
	if err != nil {
		return err
	}

	page.Notes = []kit.Verbatim{kit.Verbatim(v.Lang.Text("keystore.lead", store.Name))}
	page.Input("machine").Choices = kit.Choices(store.ServiceAccounts, "")
	return nil
}

// credential is POST /console/key-stores/{name}. It creates one of the store's service accounts, whose secret is only in this response.
func (h *Handlers) credential(w http.ResponseWriter, r *kit.Request) error {
	store, err := h.findStore(r)
	if err != nil {
		return err
	}
	if !slices.Contains(store.ServiceAccounts, r.Fields.Get("machine")) {
		return kit.ErrBadForm
	}

	if _, err := h.Service.Pepper(r.Context()); refusal.As(err) != nil { // before there is a service account whose secret nobody has
		return kit.Failure{Status: http.StatusUnprocessableEntity, Text: "keystore.noPepper"}
	} else if err != nil {
		return err
	}

	var roles []rbac.Assignment
	for _, key := range store.Keys {
		roles = append(roles, rbac.Assignment{Role: rbac.Encrypter, Key: key}, rbac.Assignment{Role: rbac.Decrypter, Key: key})
	}

	ctx, cancel := r.Detach()
	defer cancel()

	token, _, err := h.NewToken(ctx, r.Session.Principal, r.Fields.Get("machine"), roles, admin.MaxServiceAccountLifetime)
	if err != nil {
		return err
	}
	key, err := h.Service.AccessKey(ctx, token)
	if err != nil {
		return err
	}

	return kit.Download(w, "application/json", "xks-proxy.json", key.StoreFile(store.Name))
}

package sealing

import (
	"cmp"
	"net/http"
	"slices"

	"chancery/admin"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/console/kit"
)

type keyRow struct {
	kms.Description
	State kit.Badge
	Rows  []versionRow
}

type versionRow struct {
	kms.VersionDescription
	Badge kit.Badge
	Uses  []usageRow
}

type usageRow struct {
	Action, Count string
	Requester     kit.Untrusted
	Last          kit.Timestamp
}

var tones = map[string]string{"usable": "ok", "done": "ok", "needs-backup": "warn", "disabled": "warn", "refused": "bad", "lost": "bad"}

func badge(v *kit.View, state string) kit.Badge {
	return v.Badge(cmp.Or(tones[state], "idle"), "sealing.state."+state)
}

func newKeyRow(v *kit.View, d kms.Description) keyRow {
	row := keyRow{Description: d, State: badge(v, "usable")}
	switch {
	case d.Lost():
		row.State = badge(v, "lost")
	case !d.Enabled:
		row.State = badge(v, "disabled")
	case d.Current == 0:
		row.State = badge(v, "needs-backup")
	}
	for _, one := range slices.Backward(d.Versions) {
		version := versionRow{VersionDescription: one, Badge: badge(v, one.State)}
		for _, u := range one.Usage {
			version.Uses = append(version.Uses,
				usageRow{v.Label("sealing.action.", u.Action), kit.Thousands(u.Count), kit.Untrusted(u.Requester), v.Timestamp(u.Last)})
		}
		row.Rows = append(row.Rows, version)
	}
	return row
}

// list is GET /console/sealing.
func (pg *Pages) list(w http.ResponseWriter, r *kit.Request) error {
	var d struct {
		Keys   []keyRow
		Stores []*kms.Store
	}
	v := r.View("sealing", "nav.sealing", &d)
	keys, err := pg.Service.List(r.Context(), r.Session.Principal)
	for _, k := range keys {
		d.Keys = append(d.Keys, newKeyRow(v, k))
	}
	if err == nil && v.MayOn(admin.ReadPolicies, admin.Resource{}) {
		d.Stores, err = pg.Service.Stores(r.Context())
	}
	v.SetEquivalent("sealing list", "/api/v1/sealing/keys")
	return show(w, "sealing", v, err)
}

// key is GET /console/sealing/{name}.
func (pg *Pages) key(w http.ResponseWriter, r *kit.Request) error {
	d, err := pg.Service.Show(r.Context(), r.Session.Principal, r.PathValue("name"))
	v := r.View("sealing", "nav.sealing", nil)
	v.Data = newKeyRow(v, d)
	v.SetEquivalent("sealing show "+d.Name, "/api/v1/sealing/keys/"+d.Name)
	return show(w, "sealingkey", v, err)
}

func (pg *Pages) findStore(r *kit.Request) (*kms.Store, error) {
	stores, err := pg.Service.Stores(r.Context())
	for _, s := range stores {
		if s.Name == r.PathValue("name") {
			return s, nil
		}
	}
	return nil, cmp.Or[error](err, kit.ErrNotFound)
}

type storeData struct {
	*kms.Store
	NoPepper bool
}

// storePage is GET /console/key-stores/{name}.
func (pg *Pages) storePage(w http.ResponseWriter, r *kit.Request) error {
	store, err := pg.findStore(r)
	return show(w, "keystore", r.View("sealing", "keystore.title", storeData{Store: store}), err)
}

// credential is POST /console/key-stores/{name}. It creates one of the store's machines, whose secret is only in this response.
func (pg *Pages) credential(w http.ResponseWriter, r *kit.Request) error {
	store, err := pg.findStore(r)
	if err != nil {
		return err
	}
	if !slices.Contains(store.Machines, r.Fields.Get("machine")) {
		return kit.ErrBadForm
	}
	if _, err := pg.Service.Pepper(r.Context()); refusal.As(err) != nil { // before there is a machine whose secret nobody has
		return bundle.Show(w, http.StatusConflict, "keystore", r.View("sealing", "keystore.title", storeData{store, true}))
	} else if err != nil {
		return err
	}
	var roles []admin.Assignment
	for _, key := range store.Keys {
		roles = append(roles, admin.Assignment{Role: admin.Sealer, Key: key}, admin.Assignment{Role: admin.Opener, Key: key})
	}
	ctx, cancel := r.Detach()
	defer cancel()
	token, _, err := pg.NewToken(ctx, r.Session.Principal, r.Fields.Get("machine"), roles, admin.MaxMachineLife)
	if err != nil {
		return err
	}
	key, err := pg.Service.AccessKey(ctx, token)
	if err != nil {
		return err
	}
	return kit.Download(w, "application/json", "xks-proxy.json", key.StoreFile(store.Name))
}

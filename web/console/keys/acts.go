package keys

import (
	"context"
	"encoding/hex"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/hsmstore"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// keyActs are what people do to a key, each with the states in which it makes sense; the officers
// decide about destroy and repair.
var keyActs = map[string][]hsmstore.KeyState{
	"disable": {hsmstore.KeyUsable},
	"enable":  {hsmstore.KeyDisabled},
	"destroy": {hsmstore.KeyUsable, hsmstore.KeyDisabled, hsmstore.KeyQuarantined, hsmstore.KeyUnproved},
}

// keyActPage is GET /console/keys/{name}/{act}.
func (pg *Pages) keyActPage(act string, may admin.Permission) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		k, err := pg.findKey(r, may)
		if err != nil {
			return err
		}
		encryption, err := pg.encryptionKeys(r, k)
		if err != nil {
			return err
		}
		if !offers(act, k, encryption) {
			return kit.Redirect(w, urls.Keys.Show(k.Name))
		}
		v := r.View("keys", act+"-key.title", nil)
		page := kit.Confirmation{
			Act:     act + "-key",
			Name:    kit.Untrusted(k.Name),
			To:      urls.Keys.Act(act, k.Name),
			Back:    urls.Keys.Show(k.Name),
			Danger:  act != "enable",
			Command: "key " + act + " " + kit.ShellQuote(k.Name) + " --reason maintenance",
		}
		if key, version, ok := encryption.Find(k.Name); ok && act == "disable" {
			if err := pg.explainStop(r, v, &page, key, version.Number); err != nil {
				return err
			}
		}
		if act == "disable" {
			page.Warnings = append(page.Warnings, pg.consequences(r.Context(), v, k.Name)...)
		}
		v.Data = page
		return kit.ShowConfirmation(w, v)
	}
}

// keyAct is POST /console/keys/{name}/disable and enable.
func (pg *Pages) keyAct(do func(ctx context.Context, name, reason string) error) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		k, err := pg.findKey(r, admin.ManageKeys)
		if err != nil {
			return err
		}
		reason, err := kit.RequiredReason(r)
		if err != nil {
			return err
		}
		ctx, cancel := r.Detach()
		defer cancel()
		if err := do(ctx, k.Name, reason); err != nil {
			return kit.ClusterFailure(err)
		}
		r.Site.Refresh()
		return kit.Redirect(w, urls.Keys.Show(k.Name))
	}
}

// describeKey is POST /console/keys/{name}/describe. The description is informational only.
func (pg *Pages) describeKey(w http.ResponseWriter, r *kit.Request) error {
	k, err := pg.findKey(r, admin.ManageKeys)
	if err != nil {
		return err
	}
	if err := pg.Lifecycle.Describe(r.Context(), k.Name, strings.TrimSpace(r.Fields.Get("text"))); err != nil {
		return kit.ClusterFailure(err)
	}
	return kit.Redirect(w, urls.Keys.Show(k.Name))
}

// destroyKey is POST /console/keys/{name}/destroy: it drafts the proposal.
func (pg *Pages) destroyKey(w http.ResponseWriter, r *kit.Request) error {
	k, err := pg.findKey(r, admin.Propose)
	if err != nil {
		return err
	}
	hash := kit.SPKIHash(k.SPKI)
	return pg.Drafts.Show(w, r, "keys", admin.DestroyKey, admin.DestroyParameters{Name: k.Name, SPKI: hex.EncodeToString(hash[:])})
}

// repairKey is POST /console/keys/{name}/repair: it drafts the proposal.
func (pg *Pages) repairKey(w http.ResponseWriter, r *kit.Request) error {
	return pg.Drafts.Show(w, r, "keys", admin.RepairKey, admin.RepairParameters{Name: r.PathValue("name"), Member: r.Fields.Get("member")})
}

// consequences says which other jobs stop if a key is disabled. Someone whose role is limited to the key gets no names.
func (pg *Pages) consequences(ctx context.Context, v *kit.View, key string) (out []string) {
	findings := pg.Health(ctx).IfDisabled(key)
	if len(findings) > 0 && !v.MayOn(admin.ReadSettings, admin.Resource{}) {
		return []string{v.Lang.Text("disable-key.stopsOthers")}
	}
	for _, f := range findings {
		text := v.Lang.Message(f.Text)
		if len(f.Affects) > 0 {
			text += " (" + strings.Join(f.Affects, ", ") + ")"
		}
		out = append(out, v.Lang.Text("disable-key.then", kit.Sanitize(text, 2*kit.MaxRunes)))
	}
	return out
}

package keys

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/kms"
	"chancery/ops/keys"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// enable is the opposite of [keys.Disable], and has a page like it.
const enable keys.Stop = "enable"

// offers reports whether an operation makes sense for a version. The name of the first version also stands for the whole key.
func offers(act keys.Stop, k keys.Key, version keys.Version) bool {
	inState := func(state hsmstore.KeyState) bool {
		return slices.ContainsFunc(k.Versions, func(one keys.Version) bool {
			meant := one.Number == version.Number || version.Number == k.Versions[0].Number
			return meant && one.Info.State == state && one.State != keys.Retired &&
				(one.State != keys.Lost || k.Is(audit.PurposeEncryption))
		})
	}

	switch act {
	case keys.Disable:
		return !k.Internal() && inState(hsmstore.KeyUsable)
	case enable:
		return inState(hsmstore.KeyDisabled)
	case keys.Retire:
		return version.Number < k.Current && version.State != keys.Retired && version.State != keys.Destroyed
	}

	return version.State != keys.Destroyed
}

// ending is a way to take a key out of use or out of the HSMs: its button, or why there is none.
type ending struct {
	Title, Text string
	Acts        []kit.ActionLink
}

func (h *Handlers) addEnds(ctx context.Context, v *kit.View, k keys.Key, d *overviewData) error {
	if k.Internal() || k.State == keys.Destroyed {
		return nil
	}

	add := func(act, name, obstacle string) {
		e := ending{Title: v.Lang.Text(act + "-key.name"), Text: obstacle}
		if obstacle == "" {
			e.Text = v.Lang.Text(act + "-key.short")
			e.Acts = []kit.ActionLink{
				{ID: act + "-key", Text: v.Lang.Text(act + "-key.button"), To: urls.Keys.Act(act, name), Danger: act != "export"},
			}
		}
		d.Ends = append(d.Ends, e)
	}

	if may(v, rbac.ManageKeys, k) && k.State != keys.Disabled && offers(keys.Disable, k, k.Versions[0]) {
		add("disable", k.Name, "")
	}
	if !may(v, rbac.Propose, k) {
		return nil
	}

	obstacle := h.exportObstacle(k, k.InUse())
	if obstacle != "" {
		obstacle = v.Lang.Text(obstacle)
	}
	add("export", k.InUse().ClusterKey, obstacle)

	obstacle, err := h.destroyObstacle(ctx, v, k, k.InUse())
	add("destroy", k.InUse().ClusterKey, obstacle)
	return err
}

// destroyObstacle says why a version cannot be destroyed now, or returns "".
func (h *Handlers) destroyObstacle(ctx context.Context, v *kit.View, k keys.Key, version keys.Version) (string, error) {
	if k.Internal() {
		return v.Lang.Text("destroy-key.internal"), nil
	}
	if k.MayDestroy(version) != nil {
		return v.Lang.Text("destroy-key.versions"), nil
	}

	why := h.Usage.KeyInUse(version.ClusterKey)
	switch {
	case why == "":
		return "", nil
	case k.Is(audit.PurposeIssuer, audit.PurposeOCSP):
		return v.Lang.Text("destroy-key.issuer"), nil
	case !k.Encrypts():
		return v.Lang.Message(why), nil
	}

	described, err := h.Encryption.Show(ctx, k.Name)
	if err != nil {
		return "", err
	}

	_, one, _ := kms.Descriptions{described}.Find(version.ClusterKey)
	switch {
	case one.Destroyable.IsZero():
		return v.Lang.Text("destroy-key.unstarted"), nil
	case one.Destroyable.After(v.Now):
		return v.Lang.Text("destroy-key.waits", v.Timestamp(one.Destroyable).Day), nil
	}

	return v.Lang.Message(why), nil
}

// stopData is the page on which the user confirms that a key or version stops.
type stopData struct {
	Act      string // the texts of the page begin with its name
	Name     kit.Untrusted
	Version  int // 0: the whole key
	To, Back urls.Path
	Obstacle kit.Untrusted // why it cannot be done now
	Effects  []kit.Untrusted
	Users    []useRow
	More     int // users that are not listed
	Instead  []kit.ActionLink
	Asks     bool // the officers decide
}

// shownUsers bounds the list of those whom a stop affects.
const shownUsers = 10

// stopPage is GET /console/keys/{name}/disable, enable, retire and destroy.
func (h *Handlers) stopPage(act keys.Stop, needs rbac.Permission) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		k, version, err := h.findKey(r, needs)
		if err != nil {
			return err
		}
		if !offers(act, k, version) {
			return kit.Redirect(w, urls.Keys.Show(k.Name))
		}
		return h.showStop(w, r, r.View("keys", string(act)+"-key.title", nil), act, k, version)
	}
}

func (h *Handlers) showStop(w http.ResponseWriter, r *kit.Request, v *kit.View, act keys.Stop, k keys.Key, one keys.Version) error {
	d := stopData{
		Act: string(act) + "-key", Name: kit.Untrusted(k.Name), To: urls.Keys.Act(string(act), r.PathValue("name")),
		Back: urls.Keys.Show(k.Name), Asks: act == keys.Retire || act == keys.Destroy,
	}
	if d.Asks && len(k.Versions) > 1 {
		d.Version = one.Number
	}

	if act != enable {
		impact, err := h.Keys.Impact(r.Context(), r.Session.Principal, k, one, act)
		if err != nil {
			return err
		}

		for _, effect := range impact.Effects {
			d.Effects = append(d.Effects, kit.Untrusted(v.Lang.Phrase(effect)))
		}
		if may(v, rbac.ReadKeys, k) {
			d.Users = useRows(v, impact.Users[:min(len(impact.Users), shownUsers)])
			d.More = len(impact.Users) - len(d.Users)
		}
	}

	switch act {
	case keys.Destroy:
		obstacle, err := h.destroyObstacle(r.Context(), v, k, one)
		if err != nil {
			return err
		}
		d.Obstacle = kit.Untrusted(obstacle)
		if obstacle != "" && k.State == keys.Disabled && one.Info.State == hsmstore.KeyUsable && one.State != keys.Retired &&
			!k.Is(audit.PurposeEncryption) && may(v, rbac.ManageKeys, k) {
			d.Instead = []kit.ActionLink{{Text: v.Lang.Text("destroy-key.start"), To: urls.Keys.Act("disable", one.ClusterKey)}}
		}

	case keys.Disable:
		if offers(keys.Retire, k, one) && may(v, rbac.Propose, k) {
			d.Instead = []kit.ActionLink{{Text: v.Lang.Text("disable-key.retire", one.Number), To: urls.Keys.Act("retire", one.ClusterKey)}}
		}
	}

	if !d.Asks {
		v.SetEquivalent("key "+string(act)+" "+kit.ShellQuote(r.PathValue("name"))+" --reason maintenance", "")
	}

	v.Data = d
	if v.Posted {
		return Bundle.Show(w, http.StatusUnprocessableEntity, "stop", v)
	}

	return Bundle.Show(w, http.StatusOK, "stop", v)
}

// switchKey is POST /console/keys/{name}/disable and enable.
func (h *Handlers) switchKey(act keys.Stop, do func(keys.Manager, context.Context, admin.Principal, string, string) error) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		k, version, err := h.findKey(r, rbac.ManageKeys)
		if err != nil {
			return err
		}

		reason, err := kit.RequiredReason(r)
		if v := r.View("keys", string(act)+"-key.title", nil); err != nil && v.RejectFor("reason", err) {
			return h.showStop(w, r, v, act, k, version)
		}

		ctx, cancel := r.Detach()
		defer cancel()

		if err := do(h.manager(), ctx, r.Session.Principal, r.PathValue("name"), reason); err != nil {
			return kit.ClusterFailure(err)
		}

		r.Site.Refresh()
		return kit.Redirect(w, urls.Keys.Show(k.Name))
	}
}

// askToStop is POST /console/keys/{name}/retire and destroy: it drafts the request.
func (h *Handlers) askToStop(act keys.Stop) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		k, version, err := h.findKey(r, rbac.Propose)
		if err != nil {
			return err
		}

		if act == keys.Destroy {
			err = h.Drafts.Show(w, r, "keys", admin.DestroyKey, admin.DestroyParameters{Name: version.ClusterKey, SPKI: version.SPKI})
		} else {
			err = h.draftRetirement(w, r, k, version)
		}

		if v := r.View("keys", string(act)+"-key.title", nil); err != nil && v.RejectFor("reason", err) {
			return h.showStop(w, r, v, act, k, version)
		}

		return err
	}
}

func (h *Handlers) draftRetirement(w http.ResponseWriter, r *kit.Request, k keys.Key, version keys.Version) error {
	set, err := h.Keys.Policies.InForce(r.Context())
	if err != nil {
		return err
	}
	encryption, _ := set.Find(kms.PolicyKind, k.Name)
	action, parameters, err := k.Retire(h.Keys.Purposes, version.Number, encryption.JSON)
	if err != nil {
		return err
	}
	return h.Drafts.Show(w, r, "keys", action, parameters)
}

// describeKey is POST /console/keys/{name}/describe. The description is informational only.
func (h *Handlers) describeKey(w http.ResponseWriter, r *kit.Request) error {
	k, _, err := h.findKey(r, rbac.ManageKeys)
	if err != nil {
		return err
	}
	text := strings.TrimSpace(r.Fields.Get("text"))
	if err := h.manager().Describe(r.Context(), r.Session.Principal, k.Versions[0].ClusterKey, text); err != nil {
		return kit.ClusterFailure(err)
	}
	return kit.Redirect(w, urls.Keys.Show(k.Name))
}

func (h *Handlers) manager() keys.Manager { return keys.Manager{Keys: h.Keys, Switch: h.Lifecycle} }

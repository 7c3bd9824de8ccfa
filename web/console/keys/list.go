package keys

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/api/rbac"
	"chancery/ops/keys"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Row is a key in a list.
type Row struct {
	Name      kit.Untrusted
	To        urls.Path
	Purpose   string
	Algorithm kit.Untrusted
	State     kit.Badge
	HSMs      kit.Untrusted // that hold the current version
	Version   int
	Rotates   kit.Timestamp
	LastUse   kit.Timestamp
}

// Rows lists the wanted keys that the user may read: {{template "keyRows" (.With .Data.Rows)}}.
func Rows(ctx context.Context, v *kit.View, keyService keys.Service, wanted func(keys.Key) bool) (rows []Row, err error) {
	all, err := keyService.List(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(k keys.Key) bool { return !may(v, rbac.ReadKeys, k) || !wanted(k) })
	var hashes [][32]byte
	for _, k := range all {
		hashes = append(hashes, k.Hashes()...)
	}

	last, err := keyService.Activity.LastUses(ctx, hashes)
	if err != nil {
		return nil, err
	}

	for _, k := range all {
		due, _ := k.NextRotation()
		rows = append(rows, Row{
			Name: kit.Untrusted(k.Name), To: urls.Keys.Show(k.Name), Purpose: v.Label("purpose.", k.Purpose),
			Algorithm: algorithmOf(k), State: Badge(v, k), Version: k.Current, Rotates: v.Timestamp(due),
			LastUse: lastUse(v, k, last), HSMs: kit.Untrusted(strings.Join(k.InUse().Info.Members, ", ")),
		})
	}

	return rows, nil
}

type listData struct {
	Rows     []Row
	Query    kit.Untrusted
	Internal bool // internal keys are shown
	Hidden   int
}

// Search is the query for URLs.
func (d listData) Search() string { return string(d.Query) }

// list is GET /console/keys.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error { return h.showKeys(w, r, "") }

// listLive is GET /console/keys/live, which the page asks for automatically.
func (h *Handlers) listLive(w http.ResponseWriter, r *kit.Request) error {
	return h.showKeys(w, r, "live")
}

func (h *Handlers) showKeys(w http.ResponseWriter, r *kit.Request, block string) (err error) {
	v := r.View("keys", "keys.title", nil)
	query, internal := kit.Sanitize(strings.TrimSpace(r.URL.Query().Get("q")), 200), r.URL.Query().Get("internal")
	d := listData{Query: kit.Untrusted(query), Internal: internal == "yes"}
	d.Rows, err = Rows(r.Context(), v, h.Keys, func(k keys.Key) bool {
		found := matches(v, k, query)
		if found && k.Internal() && !d.Internal {
			d.Hidden++
			return false
		}
		return found
	})
	if err != nil {
		return err
	}

	v.SetEquivalent("key list", "")
	v.Data = d
	return Bundle.ShowBlock(w, http.StatusOK, "keys", block, v)
}

// matches reports whether each word is in what the list or the description says of a key, or begins the hash of a version.
func matches(v *kit.View, k keys.Key, query string) bool {
	text := strings.ToLower(strings.Join([]string{
		k.Name, k.Purpose, v.Label("purpose.", k.Purpose), k.Algorithm, Badge(v, k).Text, k.Versions[0].Info.Description,
	}, " "))
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		digits := strings.ReplaceAll(word, ":", "")
		names := func(one keys.Version) bool {
			return one.ClusterKey == word || len(digits) >= 6 && strings.HasPrefix(one.SPKI, digits)
		}
		if !strings.Contains(text, word) && !slices.ContainsFunc(k.Versions, names) {
			return false
		}
	}

	return true
}

func (h *Handlers) keysState(time.Time) string {
	var b strings.Builder
	for _, k := range h.Cluster.Keys() {
		fmt.Fprintln(&b, k.Name, k.State, k.Members, k.Ready, k.Description)
	}
	return kit.StateDigest(b.String())
}

// findByName finds keys for Ctrl-K.
func (h *Handlers) findByName(ctx context.Context, v *kit.View, q string) (out []kit.Hit, err error) {
	all, err := h.Keys.List(ctx)
	for _, k := range all {
		if len(out) < kit.MaxHits && kit.Matches(k.Name, q) && may(v, rbac.ReadKeys, k) {
			out = append(out, v.Hit("col.key", k.Name, urls.Keys.Show(k.Name)))
		}

		for _, act := range h.actsOn(v, k) {
			hit, found := v.FindAction(q, "jump."+act+"Key", k.Name, urls.Keys.Act(act, k.Name))
			if found && len(out) < kit.MaxHits {
				out = append(out, hit)
			}
		}
	}
	return out, err
}

// actsOn returns the operations that Ctrl-K offers for a key. Their pages say what stands in the way of each.
func (h *Handlers) actsOn(v *kit.View, k keys.Key) (acts []string) {
	mayAsk := v.Session.Principal.MaySome(rbac.Propose)
	if mayAsk && k.MayRotate(h.Keys.Purposes) == nil {
		acts = append(acts, "rotate")
	}
	if k.State == keys.Destroyed || !may(v, rbac.ReadKeys, k) {
		return acts
	}

	switch {
	case !may(v, rbac.ManageKeys, k):
	case k.State == keys.Disabled:
		acts = append(acts, "enable")
	default:
		acts = append(acts, "disable")
	}
	if mayAsk {
		acts = append(acts, "destroy", "export")
	}
	return acts
}

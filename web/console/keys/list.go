package keys

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/ops/keys"
	"chancery/web/console/kit"
)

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

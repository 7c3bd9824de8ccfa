package keys

import (
	"context"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/ops/health"
	"chancery/ops/keys"
	"chancery/web/console/auditlog"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// copyRow is the copy of a version on one HSM, as its token shows it now.
type copyRow struct {
	HSM        kit.Untrusted
	To         urls.Path
	State      kit.Badge
	Why        kit.Untrusted
	Protection string        // what the attributes mean
	Label      kit.Untrusted // CKA_LABEL
	Attributes []kit.Untrusted
	GivenUp    kit.Untrusted // protections that its device did not take
	Repair     urls.Path     // asks the officers to copy the key there again; "": no reason to
}

// copiesData is the tab of the copies of one version.
type copiesData struct {
	head
	Versions  []kit.ActionLink // Main: it is shown
	ID        string           // CKA_ID
	Origin    kit.Untrusted
	Entry     uint64
	Held      []copyRow
	Backups   []kit.Untrusted // backup HSMs that have it
	Backup    kit.Badge
	BackupWhy string
	Exports   []auditlog.Row
}

func (h *Handlers) copies(r *kit.Request, v *kit.View, k keys.Key, top head) (any, error) {
	number, _ := strconv.Atoi(r.URL.Query().Get("version")) // without one, the current version
	shown, ok := k.Version(number)
	if !ok {
		shown = k.InUse()
	}

	info := shown.Info
	d := copiesData{head: top, ID: hex.EncodeToString(info.ID[:]), Origin: kit.Untrusted(info.Origin), Entry: info.CreationEntry}
	for _, one := range k.Versions {
		to := urls.Keys.Tab("copies", k.Name).With("version", strconv.Itoa(one.Number))
		d.Versions = append(d.Versions,
			kit.ActionLink{Text: v.Lang.Text("key.version", one.Number), To: to, Main: one.Number == shown.Number})
	}

	var err error
	if d.Held, err = h.copyRows(r.Context(), v, info); err != nil {
		return nil, err
	}
	if d.Backups, err = h.backupsOf(r.Context(), v, shown); err != nil {
		return nil, err
	}
	if d.Exports, err = h.exportsOf(r.Context(), v, shown.Hash()); err != nil {
		return nil, err
	}

	tone, state := "warn", "backup.none"
	switch {
	case shown.State == keys.Destroyed && len(d.Backups) > 0:
		state = "backup.remains"
	case shown.State == keys.Destroyed:
		tone, state = "idle", "backup.gone"
	case k.Internal():
		tone, state = "idle", "backup.needless"
	case v.MayOn(rbac.ReadBackups, rbac.Resource{}):
		tone, state = describeBackup(h.Health.Report(r.Context()).Facts.BackupOf(shown.ClusterKey))
	}

	d.Backup = v.Badge(tone, "copy."+state)
	d.BackupWhy = v.Lang.Text("copy." + state + ".why")
	v.SetEquivalent("key attributes", "", shown.ClusterKey)
	return d, nil
}

// describeBackup returns the tone and the text for the state of a backup.
func describeBackup(state health.KeyBackup) (tone, text string) {
	switch state {
	case health.KeyRestorable:
		return "ok", "backup.kept"
	case health.KeyWithVendor:
		return "ok", "backup.vendor"
	case health.KeyUnwrappable:
		return "warn", "backup.unwrappable"
	case health.KeyFailsTest:
		return "bad", "backup.failed"
	case health.KeyOnSameDisk, health.KeyManifestLocal:
		return "warn", "backup.local"
	case health.KeyInNoManifest:
		return "warn", "backup.unlisted"
	}
	return "warn", "backup.none"
}

// backupsOf names the backup HSMs that have a version, if the user may know.
func (h *Handlers) backupsOf(ctx context.Context, v *kit.View, version keys.Version) (names []kit.Untrusted, err error) {
	if !v.MayOn(rbac.ReadBackups, rbac.Resource{}) {
		return nil, nil
	}
	tokens, err := h.KeyBackups.BackupHolders(ctx, version.Info.ID)
	for _, name := range tokens {
		names = append(names, kit.Untrusted(name))
	}
	return names, err
}

// copyRows asks the tokens what they show of a key.
func (h *Handlers) copyRows(ctx context.Context, v *kit.View, k hsmstore.KeyInfo) (out []copyRow, err error) {
	if k.State == hsmstore.KeyDestroyed {
		return nil, nil
	}

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	shows, err := h.Lifecycle.Attributes(ctx, k.Name)
	if err != nil {
		return nil, kit.ClusterFailure(err)
	}

	bad := map[string]string{}
	for _, m := range h.Cluster.HSMs() {
		bad[m.Name] = m.Bad[k.ID]
	}

	for _, m := range k.Members {
		row := copyRow{HSM: kit.Untrusted(m), To: urls.HSMs.Show(m), State: v.Badge("warn", "copy.away"), Why: kit.Untrusted(bad[m])}
		if at := slices.IndexFunc(shows, func(s hsmstore.HSMAttributes) bool { return s.HSM == m }); at >= 0 {
			row.show(v, shows[at])
		}

		switch {
		case slices.Contains(k.Ready, m):
			row.State = v.Badge("ok", "copy.ready")
		case bad[m] != "":
			row.State = v.Badge("bad", "copy.bad")
			if v.MayOn(rbac.Propose, rbac.Resource{}) {
				row.Repair = urls.Keys.Repair(k.Name)
			}
		}

		out = append(out, row)
	}

	return out, nil
}

func (row *copyRow) show(v *kit.View, s hsmstore.HSMAttributes) {
	if row.Why == "" {
		row.Why = kit.Untrusted(s.Err)
	}
	row.GivenUp = kit.Untrusted(strings.Join(s.GivenUp, ", "))

	for _, o := range s.Objects {
		row.Label = kit.Untrusted(o.Label)
		for _, a := range o.Attributes {
			row.Attributes = append(row.Attributes, kit.Untrusted(a))
		}
	}

	has := func(attribute kit.Untrusted) bool { return slices.Contains(row.Attributes, attribute) }
	switch {
	case has("SENSITIVE=false"):
		row.Protection = v.Lang.Text("copy.readable")
	case has("EXTRACTABLE=false"):
		row.Protection = v.Lang.Text("copy.confined")
	case has("EXTRACTABLE=true") && has("WRAP_WITH_TRUSTED=true"):
		row.Protection = v.Lang.Text("copy.trusted")
	case has("EXTRACTABLE=true"):
		row.Protection = v.Lang.Text("copy.wrapped")
	}
}

// repairKey is POST /console/keys/{name}/repair: it drafts the request.
func (h *Handlers) repairKey(w http.ResponseWriter, r *kit.Request) error {
	return h.Drafts.Show(w, r, "keys", admin.RepairKey, admin.RepairParameters{Name: r.PathValue("name"), HSM: r.Fields.Get("member")})
}

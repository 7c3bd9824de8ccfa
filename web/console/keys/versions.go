package keys

import (
	"context"
	"encoding/json/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/width"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/ops/keys"
	"chancery/ops/opsapi"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

type versionRow struct {
	Number           int
	Name             kit.Untrusted // in the cluster
	State            kit.Badge
	Created, LastUse kit.Timestamp
	Starts           kit.Timestamp
	Links            []kit.ActionLink
}

// versionsData is the tab of the versions.
type versionsData struct {
	head
	Rotation string // the schedule in words, or how the key is replaced
	Schedule []kit.ActionLink
	Rows     []versionRow
}

func scheduleText(v *kit.View, k keys.Key) string {
	due, prepared := k.NextRotation()
	switch {
	case due.IsZero():
		return v.Lang.Text("rotation.none")
	case prepared == 0 && k.Schedule.EveryDays == 1:
		return v.Lang.Text("rotation.dailyUnprepared", v.Timestamp(due).Day)
	case k.Schedule.EveryDays == 1:
		return v.Lang.Text("rotation.daily", v.Timestamp(due).Day, prepared)
	case prepared == 0:
		return v.Lang.Text("rotation.unprepared", k.Schedule.EveryDays, v.Timestamp(due).Day)
	}

	return v.Lang.Text("rotation.every", k.Schedule.EveryDays, v.Timestamp(due).Day, prepared)
}

func (pg *Handlers) versions(r *kit.Request, v *kit.View, k keys.Key, h head) (any, error) {
	d := versionsData{head: h, Rotation: scheduleText(v, k)}
	if err := k.MayRotate(pg.Keys.Purposes); err != nil {
		d.Rotation = v.Lang.Refusal(refusal.As(err))
	} else if may(v, rbac.Propose, k) && k.State != keys.Destroyed {
		d.Schedule = []kit.ActionLink{{ID: "schedule", Text: v.Lang.Text("schedule.button"), To: urls.Keys.Act("schedule", k.Name)}}
	}

	last, err := pg.Keys.Activity.LastUses(r.Context(), k.Hashes())
	if err != nil {
		return nil, err
	}

	for _, one := range slices.Backward(k.Versions) {
		created, err := pg.Ledger.Time(r.Context(), one.Info.CreationEntry)
		if err != nil {
			return nil, err
		}
		d.Rows = append(d.Rows, versionRow{
			Number: one.Number, Name: kit.Untrusted(one.ClusterKey), State: v.KeyState(one.State), Created: v.Timestamp(created),
			LastUse: v.Timestamp(last[one.Hash()]), Starts: v.Timestamp(one.Starts), Links: pg.versionLinks(v, k, one),
		})
	}

	v.SetEquivalent("key versions", opsapi.ListKeyVersions.For(k.Name).Path, k.Name)
	return d, nil
}

func (pg *Handlers) versionLinks(v *kit.View, k keys.Key, one keys.Version) (links []kit.ActionLink) {
	add := func(offered bool, text string, to urls.Path) {
		if offered {
			links = append(links, kit.ActionLink{Text: v.Lang.Text(text), To: to})
		}
	}

	asks, several := may(v, rbac.Propose, k), len(k.Versions) > 1
	add(hasPublicKey(k), "version.public", urls.Keys.Act("public.pem", one.ClusterKey))
	add(k.Is(audit.PurposeEncryption) && one.Number < k.Current && v.MayOn(rbac.ReadAuditLog, rbac.Resource{}),
		"version.pending", urls.Encryption.Pending(k.Name, one.Number, 0))
	add(asks && several && pg.exportObstacle(v, k, one) == "", "export-key.button", urls.Keys.Act("export", one.ClusterKey))
	add(asks && offers(keys.Retire, k, one), "retire-key.button", urls.Keys.Act("retire", one.ClusterKey))

	stopped := k.State != keys.Usable || one.State == keys.Retired
	add(asks && several && stopped && one.State != keys.Destroyed && k.MayDestroy(one) == nil,
		"destroy-key.button", urls.Keys.Act("destroy", one.ClusterKey))
	return links
}

// rotateData is the form that rotates a key, or sets its schedule.
type rotateData struct {
	Name     kit.Untrusted
	Slug     string
	Means    []kit.Untrusted
	Rotation string
	Every    string // days
	Ahead    string
	MaxAhead int
	Confined kit.Untrusted // the HSMs that new versions would stay on; "": all
}

// rotatePage is GET /console/keys/{name}/rotate and schedule.
func (pg *Handlers) rotatePage(page string) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		k, _, err := pg.findKey(r, rbac.Propose)
		if err != nil {
			return err
		}
		return pg.showRotate(w, r.View("keys", page+"-key.title", nil), page, k, http.StatusOK)
	}
}

func (pg *Handlers) showRotate(w http.ResponseWriter, v *kit.View, page string, k keys.Key, status int) error {
	plan, err := k.Plan(pg.Keys.Purposes, keys.Options{Now: true})
	if err != nil { // that tab says how the key is replaced
		return kit.Redirect(w, urls.Keys.Tab("versions", k.Name))
	}

	_, prepared := k.NextRotation()
	d := rotateData{Name: kit.Untrusted(k.Name), Slug: k.Name, Rotation: scheduleText(v, k), MaxAhead: keys.MaxAhead}
	for _, line := range plan.Describe(pg.Keys.Purposes) {
		d.Means = append(d.Means, kit.Untrusted(v.Lang.Message(line)))
	}

	d.Confined = kit.Untrusted(strings.Join(plan.HSMs, ", "))
	d.Ahead = strconv.Itoa(max(prepared, keys.DefaultAhead))
	d.Every = "90"
	if k.Schedule.EveryDays > 0 {
		d.Every = strconv.Itoa(k.Schedule.EveryDays)
	}
	if v.Posted {
		d.Every = v.Sent("every")
		d.Ahead = v.Sent("ahead")
	}

	v.Equivalent = []kit.Snippet{v.Site.Shell.Command("key versions", k.Name)}
	v.Data = d
	return Bundle.Show(w, status, page, v)
}

// rotate is POST /console/keys/{name}/rotate and schedule: it drafts the request.
func (pg *Handlers) rotate(page string) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		k, _, err := pg.findKey(r, rbac.Propose)
		if err != nil {
			return err
		}

		v := r.View("keys", page+"-key.title", nil)
		options, field := keys.Options{Now: true}, "reason"
		if page == "schedule" {
			field = "every"
			options = readSchedule(v)
			if v.FieldError("every") != nil || v.FieldError("ahead") != nil {
				return pg.showRotate(w, v, page, k, http.StatusUnprocessableEntity)
			}
		}

		options.AllHSMs = v.Sent("all_hsms") == "yes"
		plan, err := k.Plan(pg.Keys.Purposes, options)
		if err == nil {
			err = pg.Drafts.Show(w, r, "keys", admin.RotateKey, plan)
		}
		if err != nil && v.RejectFor(field, err) {
			return pg.showRotate(w, v, page, k, http.StatusUnprocessableEntity)
		}

		return err
	}
}

// readSchedule reads the form of a schedule. Without a period, it ends the schedule and prepares nothing.
func readSchedule(v *kit.View) keys.Options {
	number := func(field string, most int) *int {
		text := strings.TrimSpace(width.Narrow.String(v.Sent(field)))
		n, err := strconv.Atoi(text)
		if text != "" && (err != nil || n < 0 || n > most) {
			v.Reject(field, v.Lang.Text("schedule.range", most))
		}
		return &n
	}

	options := keys.Options{EveryDays: number("every", versions.MaxDays), Now: v.Sent("now") == "yes"}
	if ahead := number("ahead", keys.MaxAhead); *options.EveryDays > 0 {
		options.Ahead = ahead
	}

	return options
}

// reportRotation describes a rotation that is done.
func reportRotation(_ context.Context, v *kit.View, a *admin.Approval) (kit.Outcome, error) {
	var p keys.Rotation
	if err := json.Unmarshal(a.Parameters, &p); err != nil {
		return kit.Outcome{}, err
	}

	link := kit.ActionLink{ID: "open-key", Text: v.Lang.Text("rotate-key.toVersions"), To: urls.Keys.Tab("versions", p.Name), Main: true}
	out := kit.Outcome{Text: v.Lang.Text("rotate-key.done", kit.Sanitize(p.Name, 64)), Links: []kit.ActionLink{link}}
	var result struct {
		NeedsBackup int `json:"needs_backup"`
	}
	if json.Unmarshal(a.Result, &result) == nil && result.NeedsBackup > 0 {
		out.Text = v.Lang.Text("rotate-key.needsBackup", kit.Sanitize(p.Name, 64), result.NeedsBackup)
	}

	return out, nil
}

// lastUse returns when any version of a key was last used.
func lastUse(v *kit.View, k keys.Key, byVersion map[[32]byte]time.Time) kit.Timestamp {
	var last time.Time
	for _, hash := range k.Hashes() {
		if byVersion[hash].After(last) {
			last = byVersion[hash]
		}
	}
	return v.Timestamp(last)
}

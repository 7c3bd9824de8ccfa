package keys

import (
	"cmp"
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

func (h *Handlers) versions(r *kit.Request, v *kit.View, k keys.Key, top head) (any, error) {
	d := versionsData{head: top, Rotation: scheduleText(v, k)}
	if err := k.MayRotate(h.Keys.Purposes); err != nil {
		d.Rotation = v.Lang.Error(refusal.As(err))
	} else if may(v, rbac.Propose, k) && k.State != keys.Destroyed {
		d.Schedule = []kit.ActionLink{{ID: "schedule", Text: v.Lang.Text("schedule.button"), To: urls.Keys.Act("schedule", k.Name)}}
	}

	last, err := h.Keys.Activity.LastUses(r.Context(), k.Hashes())
	if err != nil {
		return nil, err
	}

	for _, one := range slices.Backward(k.Versions) {
		created, err := h.Ledger.Time(r.Context(), one.Info.CreationEntry)
		if err != nil {
			return nil, err
		}
		d.Rows = append(d.Rows, versionRow{
			Number: one.Number, Name: kit.Untrusted(one.ClusterKey), State: v.KeyState(one.State), Created: v.Timestamp(created),
			LastUse: v.Timestamp(last[one.Hash()]), Starts: v.Timestamp(one.Starts), Links: h.versionLinks(v, k, one),
		})
	}

	v.SetEquivalent("key versions", opsapi.ListKeyVersions.For(k.Name).Path, k.Name)
	return d, nil
}

func (h *Handlers) versionLinks(v *kit.View, k keys.Key, one keys.Version) (links []kit.ActionLink) {
	add := func(offered bool, text string, to urls.Path) {
		if offered {
			links = append(links, kit.ActionLink{Text: v.Lang.Text(text), To: to})
		}
	}

	asks, several := may(v, rbac.Propose, k), len(k.Versions) > 1
	add(hasPublicKey(k), "version.public", urls.Keys.Act("public.pem", one.ClusterKey))
	add(k.Is(audit.PurposeEncryption) && one.Number < k.Current && v.MayOn(rbac.ReadAuditLog, rbac.Resource{}),
		"version.pending", urls.Encryption.Pending(k.Name, one.Number, 0))
	add(asks && several && h.exportObstacle(k, one) == "", "export-key.button", urls.Keys.Act("export", one.ClusterKey))
	add(asks && offers(keys.Retire, k, one), "retire-key.button", urls.Keys.Act("retire", one.ClusterKey))

	stopped := k.State != keys.Usable || one.State == keys.Retired
	add(asks && several && stopped && one.State != keys.Destroyed && k.MayDestroy(one) == nil,
		"destroy-key.button", urls.Keys.Act("destroy", one.ClusterKey))
	return links
}

// allHSMs is shown for a key whose new versions would stay on some HSMs.
var allHSMs = kit.Input{Name: "all_hsms", ID: "all-hsms", Type: kit.Checkbox}

func (h *Handlers) rotateForm() kit.Form {
	return kit.Form{
		Path: "/console/keys/{name}/rotate", Permission: rbac.Propose, Page: "keys",
		Title: "rotate-key.title", Lead: "rotate-key.lead", Button: "ask.draft", ButtonID: "draft",
		Inputs: []kit.Input{allHSMs, kit.RequestReason}, Prepare: h.prepareRotate,
		Submit: func(w http.ResponseWriter, r *kit.Request) error {
			return r.Blame("reason", h.draftRotation(w, r, keys.Options{Now: true}))
		},
	}
}

func (h *Handlers) scheduleForm() kit.Form {
	return kit.Form{
		Path: "/console/keys/{name}/schedule", Permission: rbac.Propose, Page: "keys",
		Title: "schedule-key.title", Lead: "schedule.lead", Button: "ask.draft", ButtonID: "draft",
		Inputs: []kit.Input{
			{Name: "every", Label: "schedule.every", Hint: "schedule.everyHint", Type: kit.Number, MaxLength: 4},
			{Name: "ahead", Label: "schedule.ahead", Type: kit.Number, MaxLength: 2},
			{Name: "now", Label: "schedule.now", Type: kit.Checkbox},
			allHSMs, kit.RequestReason,
		},
		Prepare: h.prepareSchedule, Submit: h.schedule,
	}
}

// prepareRotation fills in what the two forms share. It returns the key, and the plan of rotating it now.
func (h *Handlers) prepareRotation(r *kit.Request, v *kit.View, page *kit.FormPage) (keys.Key, keys.Rotation, error) {
	k, _, err := h.findKey(r, rbac.Propose)
	if err != nil {
		return k, keys.Rotation{}, err
	}

	page.Parent = urls.Keys.Tab("versions", k.Name)
	page.Breadcrumb = kit.Untrusted(k.Name)
	plan, err := k.Plan(h.Keys.Purposes, keys.Options{Now: true})
	if err != nil { // that tab says how the key is replaced
		page.Redirect = page.Parent
	}

	confined := page.Input(allHSMs.Name)
	confined.Omitted = len(plan.HSMs) == 0
	confined.LabelText = v.Lang.Text("rotate-key.allHSMs", kit.Untrusted(strings.Join(plan.HSMs, ", ")))
	v.Equivalent = []kit.Snippet{v.Site.Shell.Command("key versions", k.Name)}
	return k, plan, nil
}

func (h *Handlers) prepareRotate(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	k, plan, err := h.prepareRotation(r, v, page)
	if err != nil || page.Redirect != "" {
		return err
	}

	page.Parent = urls.Keys.Show(k.Name)
	page.Alternatives = []kit.ActionLink{{Text: v.Lang.Text("schedule.button"), To: urls.Keys.Act("schedule", k.Name)}}
	for _, line := range plan.Describe(h.Keys.Purposes) {
		page.Notes = append(page.Notes, kit.Verbatim(v.Lang.Phrase(line)))
	}
	return nil
}

func (h *Handlers) prepareSchedule(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	k, _, err := h.prepareRotation(r, v, page)
	if err != nil {
		return err
	}

	_, prepared := k.NextRotation()
	page.Details = []kit.Detail{{Label: "schedule.present", Text: kit.Untrusted(scheduleText(v, k))}}
	page.Input("every").Value = strconv.Itoa(cmp.Or(k.Schedule.EveryDays, 90))
	page.Input("ahead").Value = strconv.Itoa(max(prepared, keys.DefaultAhead))
	page.Input("ahead").HintText = v.Lang.Text("schedule.aheadHint", keys.MaxAhead)
	return nil
}

// schedule drafts the request for a schedule. Without a period, it ends the schedule and prepares nothing.
func (h *Handlers) schedule(w http.ResponseWriter, r *kit.Request) error {
	every, err := readCount(r, "every", versions.MaxDays)
	if err != nil {
		return err
	}
	ahead, err := readCount(r, "ahead", keys.MaxAhead)
	if err != nil {
		return err
	}

	options := keys.Options{EveryDays: &every, Now: r.Fields.Get("now") == "yes"}
	if every > 0 {
		options.Ahead = &ahead
	}
	return r.Blame("every", h.draftRotation(w, r, options))
}

// readCount reads a field with a number from 0 to most. An empty field is 0.
func readCount(r *kit.Request, field string, most int) (int, error) {
	n, err := strconv.Atoi(cmp.Or(strings.TrimSpace(width.Narrow.String(r.Fields.Get(field))), "0"))
	if err != nil || n < 0 || n > most {
		return 0, r.Reject(field, "schedule.range", most)
	}
	return n, nil
}

func (h *Handlers) draftRotation(w http.ResponseWriter, r *kit.Request, options keys.Options) error {
	k, _, err := h.findKey(r, rbac.Propose)
	if err != nil {
		return err
	}

	options.AllHSMs = r.Fields.Get(allHSMs.Name) == "yes"
	plan, err := k.Plan(h.Keys.Purposes, options)
	if err != nil {
		return err
	}
	return h.Drafts.Show(w, r, "keys", admin.RotateKey, plan)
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

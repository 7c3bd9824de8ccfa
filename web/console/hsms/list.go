package hsms

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// hsmCard is an HSM with what it does.
type hsmCard struct {
	Row
	To       urls.Path
	Standing string
	Model    kit.Untrusted
	Role     string // "": keys of all purposes
	Sessions int64
	Until    kit.Timestamp // when an activation ends
	Set      string
	SetState kit.Badge // whether it has the keys that other HSMs have
	figures
}

// hsmCards are all HSMs, and whether their tokens hold the same keys.
func (h *Handlers) hsmCards(v *kit.View) []hsmCard {
	hsms, keys := h.Cluster.HSMs(), h.Cluster.Keys()
	drift, checked := h.Drift.LastDrift()
	sets, usual := map[string][32]byte{}, [32]byte{}
	count := map[[32]byte]int{}
	for _, m := range hsms {
		_, sets[m.Name] = m.KeySet(keys)
		if count[sets[m.Name]]++; count[sets[m.Name]] > count[usual] {
			usual = sets[m.Name]
		}
	}

	var out []hsmCard
	for i, row := range Rows(v, hsms, keys) {
		m := hsms[i]
		set := sets[m.Name]
		card := hsmCard{
			Row:      row,
			To:       urls.HSMs.Show(m.Name),
			Standing: v.Label("standing.", cmp.Or(string(m.Standing), string(hsmstore.StandingActive))),
			Model:    kit.Untrusted(m.Model),
			Sessions: m.Sessions,
			Until:    v.Timestamp(m.Until),
			Set:      hex.EncodeToString(set[:4]),
			SetState: v.Badge("ok", "set.same"),
			figures:  newFigures(v, h.Activity.samples(m.Name)),
		}

		if m.Role != "" {
			card.Role = v.Label("role-of-member.", string(m.Role))
		}

		findings := 0
		for _, f := range drift.Findings {
			if f.HSM == m.Name {
				findings++
			}
		}

		switch {
		case findings > 0:
			card.SetState = v.Badge("bad", "set.findings", findings)
		case row.Held == 0:
			card.SetState = v.Badge("idle", "set.empty")
		case row.Keys == 0:
			card.SetState = v.Badge("idle", "set.unknown")
		case !checked || slices.Contains(drift.Unasked, m.Name):
			card.SetState = v.Badge("idle", "set.unchecked")
		case set != usual:
			card.SetState = v.Badge("idle", "set.other")
		}

		out = append(out, card)
	}

	return out
}

// driftData is the last check of all keys.
type driftData struct {
	At       kit.Timestamp
	State    kit.Badge
	Unasked  []kit.Untrusted
	Findings []findingRow
}

type findingRow struct{ Kind, Key, HSM, Detail, Remedy kit.Untrusted }

func (h *Handlers) driftData(v *kit.View) driftData {
	d, ok := h.Drift.LastDrift()
	if !ok {
		return driftData{State: v.Badge("idle", "set.unchecked")}
	}

	out := driftData{At: v.Timestamp(d.At), State: v.Badge("ok", "drift.none")}
	if len(d.Findings) > 0 {
		out.State = v.Badge("bad", "set.findings", len(d.Findings))
	}

	for _, name := range d.Unasked {
		out.Unasked = append(out.Unasked, kit.Untrusted(name))
	}
	for _, f := range d.Findings {
		out.Findings = append(out.Findings, findingRow{kit.Untrusted(v.Label("drift.", string(f.Kind))), kit.Untrusted(f.Key),
			kit.Untrusted(f.HSM), kit.Untrusted(f.Detail), kit.Untrusted(v.Advice(rbac.ManageHSM, phrase.Plain(f.Remedy)))})
	}

	return out
}

// waitingRow is a ceremony that is waiting for a quorum.
type waitingRow struct {
	HSM     kit.Untrusted
	Reason  kit.Untrusted
	Expires kit.Timestamp
	Text    string
	Lines   []kit.Snippet // for each officer whose share is missing
}

func (h *Handlers) waitingCeremonies(v *kit.View) (out []waitingRow) {
	for _, one := range h.Custody.Collecting() {
		row := waitingRow{
			HSM:     kit.Untrusted(one.HSM),
			Reason:  kit.Untrusted(one.Reason),
			Expires: v.Timestamp(one.Expires),
			Text:    v.Lang.Text("ceremony.device"),
		}

		if !one.Device {
			needed := 0
			for _, set := range one.Sets {
				needed = max(needed, set.Threshold)
			}

			row.Text = v.Lang.Text("ceremony.shares", len(one.Have), needed)
			for _, o := range v.Session.UserList.ShareHolders() {
				if !slices.Contains(one.Have, o.Name) {
					row.Lines = append(row.Lines, v.Site.Shell.AsOfficer("hsm share "+kit.ShellQuote(one.HSM), o.Name))
				}
			}
		}

		out = append(out, row)
	}

	return out
}

// clusterData is what the page of all HSMs shows.
type clusterData struct {
	HSMs    []hsmCard
	Drift   driftData
	Waiting []waitingRow
}

// list is GET /console/hsm.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error { return h.showHSMs(w, r, "") }

// listLive is GET /console/hsm/live, which the page asks for automatically.
func (h *Handlers) listLive(w http.ResponseWriter, r *kit.Request) error {
	return h.showHSMs(w, r, "live")
}

func (h *Handlers) showHSMs(w http.ResponseWriter, r *kit.Request, block string) error {
	v := r.View("hsm", "hsm.title", nil)
	v.Data = clusterData{h.hsmCards(v), h.driftData(v), h.waitingCeremonies(v)}
	return Bundle.ShowBlock(w, http.StatusOK, "hsm", block, v)
}

// Row is an HSM as the pages show it.
type Row struct {
	Name        kit.Untrusted
	State       kit.Badge
	Since       kit.Timestamp
	Err         kit.Untrusted
	Remedy      kit.Verbatim
	Label       kit.Untrusted
	Serial      kit.Untrusted
	Starts      string
	Pid         int
	Calls       string
	Outstanding int64
	JournalSeq  string
	JournalHead string
	Keys        int // the keys that can sign there now
	Held        int // the keys that the HSM holds
}

// hsmTones says how an HSM's state looks; what is not known looks bad.
var hsmTones = map[hsmstore.State]string{
	hsmstore.Up:       "ok",
	hsmstore.Starting: "idle",
	hsmstore.Suspect:  "warn",
	hsmstore.Down:     "bad",
	hsmstore.Fenced:   "bad",
	hsmstore.Out:      "warn",
	hsmstore.Joining:  "idle",
	hsmstore.Inactive: "idle",
	hsmstore.Absent:   "bad",
}

// Rows describes HSMs, with the number of keys that each holds.
func Rows(v *kit.View, hsms []hsmstore.HSMStatus, keys []hsmstore.KeyInfo) []Row {
	var out []Row
	for _, m := range hsms {
		row := Row{
			Name:        kit.Untrusted(m.Name),
			State:       hsmState(v, m.State),
			Since:       v.Timestamp(m.Since),
			Remedy:      v.Advice(rbac.ManageHSM, m.Remedy),
			Label:       kit.Untrusted(m.Label),
			Serial:      kit.Untrusted(m.Serial),
			Starts:      kit.Thousands(m.Starts),
			Pid:         m.Pid,
			Calls:       kit.Thousands(m.Calls),
			Outstanding: m.Outstanding,
			JournalSeq:  kit.Thousands(m.JournalSeq),
			JournalHead: hex.EncodeToString(m.JournalHead[:]),
		}

		if m.Err != nil {
			row.Err = kit.Untrusted(v.Lang.Error(m.Err))
		}

		for _, k := range keys {
			if slices.Contains(k.Members, m.Name) {
				row.Held++
			}
			if slices.Contains(k.Ready, m.Name) {
				row.Keys++
			}
		}

		out = append(out, row)
	}

	return out
}

func hsmState(v *kit.View, s hsmstore.State) kit.Badge {
	tone, ok := hsmTones[s]
	if !ok {
		return kit.Badge{Tone: "bad", Icon: "bad", Text: kit.Sanitize(string(s), 20)}
	}
	return v.Badge(tone, "member."+string(s))
}

// pollCluster samples the HSMs' counters and returns the state of the topic: the state of each HSM, and the time as long as there is
// anything on a chart.
func (h *Handlers) pollCluster(now time.Time) string {
	h.Activity.record(now, h.Cluster.Stats())
	var b strings.Builder
	for _, m := range h.Cluster.HSMs() {
		fmt.Fprintln(&b, m.Name, m.State, m.Standing, m.Since.UnixNano(), m.Starts, m.Err, m.Sessions, len(m.Bad), m.Until)
		if all := h.Activity.samples(m.Name); len(all) > 0 &&
			all[0].Count()+all[0].Failures != all[len(all)-1].Count()+all[len(all)-1].Failures {
			fmt.Fprintln(&b, now.UnixNano())
		}
	}

	for _, one := range h.Custody.Collecting() {
		fmt.Fprintln(&b, one.ID, one.Have)
	}

	return kit.StateDigest(b.String())
}

// findByName finds HSMs for Ctrl-K.
func (h *Handlers) findByName(_ context.Context, v *kit.View, q string) (out []kit.Hit, _ error) {
	if !v.MayOn(rbac.ReadHSM, rbac.Resource{}) {
		return nil, nil
	}
	for _, m := range h.Cluster.HSMs() {
		if kit.Matches(m.Name, q) {
			out = append(out, v.Hit("col.member", m.Name, urls.HSMs.Show(m.Name)))
		}
	}
	return out, nil
}

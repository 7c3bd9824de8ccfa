package hsms

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// A token joins the cluster in three steps: the configuration names it, it passes the
// self-test, the officers approve.

// stepRow is a step of a self-test.
type stepRow struct {
	Name   kit.Untrusted
	State  kit.Badge
	Detail kit.Untrusted
	Cause  kit.Untrusted
	Next   kit.Untrusted
}

// diagnosisData is what a self-test found out.
type diagnosisData struct {
	Name      kit.Untrusted
	State     kit.Badge
	Steps     []stepRow
	Candidate bool // the HSM is not in the cluster yet
	Again     urls.Path
	Join      urls.Path
}

func (h *Handlers) diagnosis(v *kit.View, name string, d doctor.Diagnosis) diagnosisData {
	out := diagnosisData{
		Name:  kit.Untrusted(name),
		State: v.Badge("ok", "doctor.well"),
		Again: urls.HSMs.Doctor(name),
		Join:  urls.HSMs.Join(name),
	}
	if !d.OK {
		out.State = v.Badge("bad", "doctor.trouble")
	}
	out.Candidate = !slices.ContainsFunc(h.Cluster.HSMs(), func(m hsmstore.HSMStatus) bool { return m.Name == name })

	for _, s := range d.Steps {
		row := stepRow{
			Name:   kit.Untrusted(stepName(v, s.Name)),
			State:  v.Badge("ok", "step.ok"),
			Detail: kit.Untrusted(s.Detail),
			Cause:  kit.Untrusted(s.Cause),
			Next:   kit.Untrusted(d.Fill(v.Lang.Message(cmp.Or(s.Advice, s.Next)))),
		}

		switch {
		case s.Skipped:
			row.State = v.Badge("idle", "step.skipped")
		case !s.OK:
			row.State = v.Badge("bad", "step.failed")
			row.Detail = kit.Untrusted(strings.Join(strings.Fields(s.Call+" "+s.Code+" "+v.Lang.Message(s.Detail)), " "))
		}

		if s.OK && s.Detail == "" {
			row.Detail = kit.Untrusted(s.Call)
		}
		out.Steps = append(out.Steps, row)
	}

	return out
}

func stepName(v *kit.View, name string) string {
	if key, ok := strings.CutPrefix(name, "key "); ok {
		return v.Lang.Text("limit.key", key)
	}
	if v.Lang.Has("doctor.step." + name) {
		return v.Lang.Text("doctor.step." + name)
	}
	return v.Lang.Message(name)
}

// candidates is GET /console/hsm/add: the tokens that could join.
func (h *Handlers) candidates(w http.ResponseWriter, r *kit.Request) error {
	names, err := h.Tokens.Candidates(r.Context())
	if err != nil {
		return kit.ClusterFailure(err)
	}
	v := r.View("hsm", "join.title", nil)
	v.Data = names
	return Bundle.Show(w, http.StatusOK, "candidates", v)
}

func (h *Handlers) joinRoute() kit.Route {
	route := kit.Form{
		Path: "/console/hsm/{name}/join", Permission: rbac.ManageHSM, Page: "hsm", Parent: urls.HSMs.Add(), ParentName: "join.title",
		Title: "join.title", Explanation: "join.means", Button: "ask.draft", ButtonID: "draft", WholePage: true,
		Inputs: []kit.Input{kit.RequestReason}, Prepare: h.prepareJoin, Submit: h.join,
	}.Route()
	route.Get = kit.AlsoRequire(rbac.Propose, route.Get)
	route.Post = kit.AlsoRequire(rbac.Propose, route.Post)
	return route
}

// prepareJoin describes a token as the request will.
func (h *Handlers) prepareJoin(r *kit.Request, _ *kit.View, page *kit.FormPage) error {
	p, err := h.Tokens.Candidate(r.Context(), r.PathValue("name"))
	if err != nil {
		return kit.ClusterFailure(err)
	}

	page.Subject = kit.Untrusted(p.Name)
	for _, f := range []struct{ label, text string }{
		{"parameter.serial", p.Serial}, {"hsm.token", p.Label}, {"hsm.model", p.Manufacturer + " " + p.Model + ", " + p.Firmware},
		{"join.module", p.Module}, {"join.replication", p.Replication}, {"hsm.role", p.Role},
		{"join.born", strings.TrimSpace(p.ProbeKey + " " + p.CheckpointKey)},
	} {
		if f.text != "" {
			page.Details = append(page.Details, kit.Detail{Label: f.label, Text: kit.Untrusted(f.text)})
		}
	}
	return nil
}

// join is POST /console/hsm/{name}/join: it drafts the request, about the token that is there now.
func (h *Handlers) join(w http.ResponseWriter, r *kit.Request) error {
	p, err := h.Tokens.Candidate(r.Context(), r.PathValue("name"))
	if err != nil {
		return kit.ClusterFailure(err)
	}
	return h.Drafts.Show(w, r, "hsm", admin.AddHSM, p)
}

// doctor is POST /console/hsm/{name}/doctor.
func (h *Handlers) doctor(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.DetachSlow(w)
	defer cancel()
	name := r.PathValue("name")
	d, err := h.Tokens.Doctor(ctx, name)
	if err != nil {
		return kit.ClusterFailure(err)
	}
	v := r.View("hsm", "doctor.title", nil)
	v.Data = h.diagnosis(v, name, d)
	return Bundle.Show(w, http.StatusOK, "doctor", v)
}

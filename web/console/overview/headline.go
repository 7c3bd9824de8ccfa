package overview

import (
	"slices"
	"strings"

	"chancery/api/rbac"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/ops/health"
	"chancery/web/console/kit"
)

// The headline speaks of the CA alone. Any real CA has some clients whose certificates have expired, and if these made it red, nobody
// would notice when an HSM dies.

// concernsTheCA reports whether a finding is about the CA itself, and not about a server that it watches.
func concernsTheCA(f healthcheck.Finding) bool { return f.Kind != health.EndpointBroken }

// headline answers "is all well?". Someone who may not read the report learns no more than anonymous callers do.
func headline(v *kit.View, report *health.Report) kit.Badge {
	if !v.MayOn(rbac.ReadSettings, rbac.Resource{}) {
		if report.State(healthcheck.Certificates) == healthcheck.Broken {
			return v.Badge("bad", "status.cannotIssue")
		}
		if slices.ContainsFunc(report.Findings, isPubliclyBroken) {
			return v.Badge("bad", "status.partly")
		}
		return v.Badge("ok", "status.ok")
	}

	if sentences := troubles(v, report); len(sentences) > 0 {
		return kit.Badge{Tone: "bad", Icon: "bad", Text: strings.Join(sentences, " ")}
	}

	warnings := 0
	for _, f := range report.Findings {
		if concernsTheCA(f) {
			warnings++
		}
	}
	if warnings == 0 {
		return v.Badge("ok", "status.ok")
	}
	return v.Badge("warn", "status.warn", warnings)
}

func isPubliclyBroken(f healthcheck.Finding) bool {
	return f.Severity == healthcheck.Broken && f.Public != ""
}

// troubles says what needs attention now, the worst first.
func troubles(v *kit.View, report *health.Report) (sentences []string) {
	if slices.ContainsFunc(report.Causes(), func(f healthcheck.Finding) bool { return f.Kind == health.LedgerAlarm }) {
		sentences = append(sentences, v.Lang.Text("status.alarm"))
	}

	var broken []string
	for _, job := range healthcheck.Jobs {
		if report.State(job) == healthcheck.Broken {
			broken = append(broken, v.Lang.Text("job."+string(job)))
		}
	}
	if broken != nil {
		sentences = append(sentences, v.Lang.Text("status.broken", strings.Join(broken, "; ")))
	}

	var unavailable []string
	for _, f := range report.Findings {
		if f.Kind == health.HSMDown {
			unavailable = append(unavailable, kit.Sanitize(f.Subject, 64))
		}
	}
	if unavailable != nil {
		hsms := report.Facts.HSMs
		sentences = append(sentences, v.Lang.Text("status.hsms", strings.Join(unavailable, ", "), countUp(hsms), len(hsms)))
	}

	return sentences
}

func countUp(hsms []hsmstore.HSMStatus) (n int) {
	for _, m := range hsms {
		if m.State == hsmstore.Up {
			n++
		}
	}
	return n
}

// jobRow is something that users rely on the CA for.
type jobRow struct {
	Name  string
	State kit.Badge
}

var tones = map[healthcheck.Severity]string{healthcheck.OK: "ok", healthcheck.Warning: "warn", healthcheck.Broken: "bad"}

// jobRows has the states that chancery status prints.
func jobRows(v *kit.View, report *health.Report) (rows []jobRow) {
	if !v.MayOn(rbac.ReadSettings, rbac.Resource{}) {
		return nil
	}

	for _, job := range healthcheck.Jobs {
		state := report.State(job)
		row := jobRow{Name: v.Lang.Text("job." + string(job)), State: v.Badge(tones[state], "health."+state.String())}

		// Development mode does not warn of what it leaves without a backup.
		if job == healthcheck.Restore && state == healthcheck.OK && !report.Facts.Readiness().Ready() {
			row.State = v.Badge("idle", "health.unsaved")
		}
		rows = append(rows, row)
	}
	return rows
}

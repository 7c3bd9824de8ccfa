package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"chancery/api"
	"chancery/feature/healthcheck"
	"chancery/internal/doclink"
	"chancery/internal/phrase"
	"chancery/ops/notifications"
)

const day = 24 * time.Hour

// What has an end.
const (
	EndOfIssuer      healthcheck.EndKind = "issuer"
	EndOfRoot        healthcheck.EndKind = "root"
	EndOfSubordinate healthcheck.EndKind = "subordinate-ca"
	EndOfCRL         healthcheck.EndKind = "crl"
	EndOfResponder   healthcheck.EndKind = "ocsp-responder"
	EndOfHTTPS       healthcheck.EndKind = "https-certificate"
	EndOfCredential  healthcheck.EndKind = "credential"
)

// Report is the health of one node at one time. It must not be changed.
type Report struct {
	At       time.Time
	Node     string
	Findings []healthcheck.Finding // worst first, then by job
	Ends     []healthcheck.End     // earliest first, however far away
	Summary  map[healthcheck.Job]string
	Notes    []api.Note // advice, which only the status shows; it changes no state
	Facts    *Facts
}

// State returns the worst severity of a job. What stops the node from signing breaks every job that needs a signature.
func (r *Report) State(job healthcheck.Job) (worst healthcheck.Severity) {
	needsSignature := job != healthcheck.Restore && job != healthcheck.Access && job != healthcheck.Security
	for _, f := range r.Findings {
		stopsSigning := f.Part != "" && f.Kind.Job == healthcheck.Server
		if f.Kind.Job == job || stopsSigning && needsSignature {
			worst = max(worst, f.Severity)
		}
	}
	return worst
}

// Worst returns the worst severity of all jobs.
func (r *Report) Worst() healthcheck.Severity {
	if len(r.Findings) == 0 {
		return healthcheck.OK
	}
	return r.Findings[0].Severity
}

// Shown returns the findings for users: beyond the first few of a kind, one finding stands for the rest.
func (r *Report) Shown() (out []healthcheck.Finding) {
	// Consequences are counted apart, so that they displace no finding that needs its own remedy.
	type group struct{ kind, cause *healthcheck.Kind }
	total, seen := map[group]int{}, map[group]int{}
	for _, f := range r.Findings {
		total[group{f.Kind, f.Cause}]++
	}

	for _, f := range r.Findings {
		g := group{f.Kind, f.Cause}
		seen[g]++
		switch n := seen[g]; {
		case n <= healthcheck.MaxShown:
			out = append(out, f)
		case n == healthcheck.MaxShown+1:
			out = append(out, healthcheck.Finding{
				Kind: f.Kind, Severity: f.Severity, Subject: "more", Cause: f.Cause,
				Text:   phrase.Of("More findings of the kind %s: %d", f.Kind.Name, total[g]-healthcheck.MaxShown),
				Remedy: phrase.Of("Fix the listed findings, then check again"),
			})
		}
	}

	return out
}

// Status returns the report as the API has it.
func (r *Report) Status() api.Status {
	out := api.Status{State: r.Worst().String(), Node: r.Node, At: r.At.UTC().Truncate(time.Second), Notes: r.Notes}
	out.Restorable = r.Facts.Readiness().Ready()
	out.Findings = r.apiFindings()
	out.Ends = []api.End{}

	for _, job := range healthcheck.Jobs {
		out.Jobs = append(out.Jobs, api.Job{Name: string(job), State: r.State(job).String(), Summary: r.Summary[job]})
	}

	seen := map[healthcheck.EndKind]int{}
	for _, e := range r.Ends {
		seen[e.Kind]++
		if e.Kind != EndOfCRL && e.At.Sub(r.At) <= healthcheck.Horizon && seen[e.Kind] <= healthcheck.MaxShown { // CRLs always end soon
			out.Ends = append(out.Ends, api.End{Kind: string(e.Kind), Name: e.Name, At: e.At.UTC(), Renews: e.Renews})
		}
	}

	return out
}

func (r *Report) apiFindings() []api.Finding {
	out := []api.Finding{}
	for _, f := range r.Shown() {
		out = append(out, api.Finding{
			Job: string(f.Kind.Job), Check: f.Kind.Name, Severity: f.Severity.String(), Subject: f.Subject,
			Text: f.Text.String(), Remedy: f.Remedy.String(), Cause: causeName(f), Affects: f.Affects, Ends: f.Ends.UTC(),
		})
	}
	return out
}

// Public returns what anonymous callers may learn, each text once.
func (r *Report) Public() (out []api.Finding) {
	seen := map[string]bool{"": true}
	for _, f := range r.Shown() {
		if !seen[f.Public] {
			seen[f.Public] = true
			out = append(out, api.Finding{
				Job: string(f.Kind.Job), Check: f.Kind.Name, Severity: f.Severity.String(), Text: f.Public, Cause: causeName(f),
			})
		}
	}
	return out
}

// HelpURL returns the section of a server's manual that explains a check.
func HelpURL(publicURL, check string) string { return publicURL + doclink.Path(doclink.Check(check)) }

// Troubles returns the findings that are sent as notifications. They link to the manual below publicURL.
func (r *Report) Troubles(publicURL string) (out []notifications.Trouble) {
	for _, f := range r.Shown() {
		if f.Kind.Event == "" {
			continue
		}
		subject := strings.NewReplacer("{subject}", f.Subject, "{node}", r.Node).Replace(cmp.Or(f.Kind.NotificationSubject, "{subject}"))
		text := f.Text.String() + "."
		if len(f.Affects) > 0 {
			text += " Affected: " + strings.Join(f.Affects, ", ") + "."
		}

		trouble := notifications.Trouble{
			Event: f.Kind.Event, Subject: subject, Text: text, Remedy: f.Remedy.String(), Fatal: f.Kind == LedgerClosed,
			Help: HelpURL(publicURL, f.Kind.Name),
		}
		if f.Cause != nil {
			trouble.Cause = f.Cause.Event
		}
		out = append(out, trouble)
	}

	return out
}

func (r *Report) sort() {
	slices.SortStableFunc(r.Findings, func(a, b healthcheck.Finding) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(rank(a), rank(b)))
	})
	slices.SortStableFunc(r.Ends, func(a, b healthcheck.End) int { return a.At.Compare(b.At) })
}

// rank puts what stops everything before what follows from it.
func rank(f healthcheck.Finding) int {
	if f.Part != "" && f.Kind.Job == healthcheck.Server {
		return -1
	}
	return slices.Index(healthcheck.Jobs, f.Kind.Job)
}

package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"chancery/api"
	"chancery/internal/event"
	"chancery/ops/notices"
)

// Horizon is how long before an end it is announced, at the latest.
const Horizon = 30 * day

const day = 24 * time.Hour

// Job is something that users rely on the CA for.
type Job string

// The jobs.
const (
	Certificates Job = "certificates" // each profile and provisioner can issue
	Revocation   Job = "revocation"   // CRLs and OCSP responses are fresh
	Keys         Job = "keys"         // each key can sign or decrypt
	Restore      Job = "restore"      // the keys could be restored today
	Access       Job = "access"       // programs can connect and authenticate
	Server       Job = "server"       // ledger, database, HSMs, clock and disks are sound
)

// Jobs lists all jobs.
var Jobs = []Job{Certificates, Revocation, Keys, Restore, Access, Server}

// Severity is the state of a job, or what a finding does to it.
type Severity int

// The severities. Metrics have these numbers.
const (
	OK      Severity = iota
	Warning          // it works, but will stop or is at risk
	Broken           // it does not work now
)

func (s Severity) String() string { return [...]string{"ok", "warning", "broken"}[s] }

// Kind is what findings of one check have in common.
type Kind struct {
	Name  string
	Job   Job
	Event event.Type // "": it sends no notice
	// NoticeSubject is the subject of its notices, with {subject} and {node}; "": that of the finding. What differs between
	// nodes must name the node.
	NoticeSubject string
}

// Finding is one thing that is wrong, or will be.
type Finding struct {
	Kind     *Kind
	Severity Severity
	Subject  string    // name of an issuer, key, HSM and so on; it stays the same while the finding lasts
	Text     string    // what it means for users, and why
	Cure     string    // the command, where there is one
	Affects  []string  // profiles and provisioners
	Ends     time.Time // the deadline, if there is one
	// Public is what anonymous callers read instead of Text; "": nothing. It may say what certificates, CRLs and failing requests
	// show anyway. It must not help an attacker: no names of programs or HSMs, and nothing about backups.
	Public string

	// Part is set if this node can sign nothing because of it, so that a load balancer should pass it by: ledger, ca or hsm.
	Part string
	Err  error // the cause, for those who translate errors
}

// EndKind says what ends.
type EndKind string

// What has an end.
const (
	EndOfIssuer      EndKind = "issuer"
	EndOfRoot        EndKind = "root"
	EndOfSubordinate EndKind = "subordinate-ca"
	EndOfCRL         EndKind = "crl"
	EndOfResponder   EndKind = "ocsp-responder"
	EndOfSigning     EndKind = "signing-certificate"
	EndOfTimestamps  EndKind = "timestamp-certificate"
	EndOfHTTPS       EndKind = "https-certificate"
	EndOfCredential  EndKind = "credential"
)

// End is the date of something in use.
type End struct {
	Kind   EndKind
	Name   string
	At     time.Time
	Renews bool // the server renews it, and nothing prevents that now
}

// Report is the health of one node at one time. It must not be changed.
type Report struct {
	At       time.Time
	Node     string
	Findings []Finding // worst first, then by job
	Ends     []End     // earliest first, however far away
	Summary  map[Job]string
	Facts    *Facts
}

// State returns the worst severity of a job. What stops the node from signing breaks every job that needs a signature.
func (r *Report) State(job Job) (worst Severity) {
	for _, f := range r.Findings {
		if f.Kind.Job == job || f.Part != "" && f.Kind.Job == Server && job != Restore && job != Access {
			worst = max(worst, f.Severity)
		}
	}
	return worst
}

// Worst returns the worst severity of all jobs.
func (r *Report) Worst() Severity {
	if len(r.Findings) == 0 {
		return OK
	}
	return r.Findings[0].Severity
}

// maxShown is how many findings or ends of one kind a view lists.
const maxShown = 20

// Shown returns the findings for people: beyond the first few of a kind, one stands for the rest.
func (r *Report) Shown() (out []Finding) {
	total, seen := map[*Kind]int{}, map[*Kind]int{}
	for _, f := range r.Findings {
		total[f.Kind]++
	}
	for _, f := range r.Findings {
		seen[f.Kind]++
		switch n := seen[f.Kind]; {
		case n <= maxShown:
			out = append(out, f)
		case n == maxShown+1:
			out = append(out, Finding{
				Kind: f.Kind, Severity: f.Severity, Subject: "more",
				Text: say("More findings of the kind %s: %d", f.Kind.Name, total[f.Kind]-maxShown),
				Cure: say("Cure those that are listed, then look again"),
			})
		}
	}
	return out
}

// Status returns the report as the API has it.
func (r *Report) Status() api.Status {
	out := api.Status{State: r.Worst().String(), Node: r.Node, At: r.At.UTC().Truncate(time.Second)}
	out.Findings, out.Ends = []api.Finding{}, []api.End{}
	for _, job := range Jobs {
		out.Jobs = append(out.Jobs, api.Job{Name: string(job), State: r.State(job).String(), Summary: r.Summary[job]})
	}
	for _, f := range r.Shown() {
		out.Findings = append(out.Findings, api.Finding{
			Job: string(f.Kind.Job), Check: f.Kind.Name, Severity: f.Severity.String(), Subject: f.Subject, Text: f.Text, Cure: f.Cure,
			Affects: f.Affects, Ends: f.Ends.UTC(),
		})
	}
	seen := map[EndKind]int{}
	for _, e := range r.Ends {
		seen[e.Kind]++
		if e.Kind != EndOfCRL && e.At.Sub(r.At) <= Horizon && seen[e.Kind] <= maxShown { // CRLs always end soon
			out.Ends = append(out.Ends, api.End{Kind: string(e.Kind), Name: e.Name, At: e.At.UTC(), Renews: e.Renews})
		}
	}
	return out
}

// Public returns what anonymous callers may learn, each text once.
func (r *Report) Public() (out []api.Finding) {
	seen := map[string]bool{"": true}
	for _, f := range r.Shown() {
		if !seen[f.Public] {
			seen[f.Public] = true
			out = append(out, api.Finding{Job: string(f.Kind.Job), Check: f.Kind.Name, Severity: f.Severity.String(), Text: f.Public})
		}
	}
	return out
}

// Troubles returns the findings that are sent as notices.
func (r *Report) Troubles() (out []notices.Trouble) {
	for _, f := range r.Shown() {
		if f.Kind.Event == "" {
			continue
		}
		subject := strings.NewReplacer("{subject}", f.Subject, "{node}", r.Node).Replace(cmp.Or(f.Kind.NoticeSubject, "{subject}"))
		text := f.Text + "."
		if len(f.Affects) > 0 {
			text += " Affected: " + strings.Join(f.Affects, ", ") + "."
		}
		out = append(out, notices.Trouble{Event: f.Kind.Event, Subject: subject, Text: text, Cure: f.Cure, Fatal: f.Kind == LedgerClosed})
	}
	return out
}

func (r *Report) sort() {
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(a.rank(), b.rank()))
	})
	slices.SortStableFunc(r.Ends, func(a, b End) int { return a.At.Compare(b.At) })
}

// rank puts what stops everything before what follows from it.
func (f Finding) rank() int {
	if f.Part != "" && f.Kind.Job == Server {
		return -1
	}
	return slices.Index(Jobs, f.Kind.Job)
}

package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
)

// checks are all that is judged.
var checks = []func(*judge){
	(*judge).readiness, (*judge).alarms, (*judge).clock, (*judge).disks, (*judge).members,
	(*judge).issuance, (*judge).unusableIssuers, (*judge).issuerEnds, (*judge).subordinateEnds, (*judge).successors,
	(*judge).crls, (*judge).responders, (*judge).deliveries,
	(*judge).quotas, (*judge).keys, (*judge).encryptionKeys, (*judge).keyCertificates, (*judge).rotations,
	(*judge).restore, (*judge).archive,
	(*judge).https, (*judge).credentials, policyMistakes, (*judge).endpoints,
	(*judge).qualifySummaries,
}

// Judge makes the report for a set of facts.
func Judge(f *Facts) *Report {
	j := newJudge(f)
	for _, check := range checks {
		check(j)
	}
	j.report.sort()
	return j.report
}

// judge is a report in the making.
type judge struct {
	*Facts
	report       *Report
	keyByName    map[string]*hsmstore.KeyInfo
	issuerByName map[string]*Issuer
	stamps       bool // there is a key for timestamps
}

func newJudge(f *Facts) *judge {
	j := &judge{
		Facts:        f,
		report:       &Report{At: f.Now, Node: f.Node, Summary: map[Job]string{}, Facts: f},
		keyByName:    make(map[string]*hsmstore.KeyInfo, len(f.Keys)),
		issuerByName: map[string]*Issuer{},
	}
	for i := range f.Keys {
		k := &f.Keys[i]
		j.keyByName[k.Name] = k
		j.stamps = j.stamps || k.Purpose == audit.PurposeTimestamp && k.State == hsmstore.KeyUsable
	}
	for i := range f.Issuers {
		j.issuerByName[f.Issuers[i].Name] = &f.Issuers[i]
	}
	return j
}

func (j *judge) add(f Finding) { j.report.Findings = append(j.report.Findings, f) }

func (j *judge) addEnd(e End) { j.report.Ends = append(j.report.Ends, e) }

func (j *judge) summarize(job Job, format string, args ...any) {
	j.report.Summary[job] = fmt.Sprintf(format, args...)
}

// qualifySummaries keeps a job that is broken from reading as if all were well, where the fault is the node's.
func (j *judge) qualifySummaries() {
	if !slices.ContainsFunc(j.report.Findings, func(f Finding) bool { return f.Part != "" && f.Kind.Job == Server }) {
		return
	}
	for _, job := range []Job{Certificates, Revocation, Keys} {
		j.summarize(job, "this node cannot sign; otherwise %s", j.report.Summary[job])
	}
}

// within reports whether a time is past, or nearer than d.
func (j *judge) within(d time.Duration, at time.Time) bool { return at.Sub(j.Now) <= d }

// obstacle is why something cannot sign, with the cure.
type obstacle struct {
	why, cure string
	offline   bool // its key waits for officers, as it is meant to
}

// keyObstacle returns why a key cannot be used now, or nil.
func (j *judge) keyObstacle(name string) *obstacle {
	k := j.keyByName[name]
	switch {
	case k == nil || k.State == hsmstore.KeyDestroyed:
		return &obstacle{why: say("the key %s does not exist any more", name), cure: "chancery key list"}
	case k.State == hsmstore.KeyDisabled && (len(k.Members) > 0 || k.Purpose == audit.PurposeSealing):
		return &obstacle{why: say("the key %s is disabled", name), cure: "chancery key enable " + name + " --reason TEXT"}
	case k.Lost():
		return &obstacle{why: say("the key %s was lost with its HSMs", name), cure: j.lostKeyCure(k)}
	case k.State == hsmstore.KeyQuarantined:
		return &obstacle{
			why:  say("the key %s reused an ECDSA nonce and is quarantined", name),
			cure: say("Revoke everything that it signed, and replace it"),
		}
	case k.State == hsmstore.KeyUnproved:
		return &obstacle{
			why:  say("the key %s has not been verified on every HSM", name),
			cure: say("Finish its ceremony: %s", "chancery key show "+name),
		}
	case len(k.Ready) > 0:
		return nil
	}
	for _, m := range j.Members {
		if m.Role == hsmstore.RoleOffline && slices.Contains(k.Members, m.Name) {
			return &obstacle{
				why:     say("the key %s is on the offline HSM %s", name, m.Name),
				cure:    "chancery hsm activate " + m.Name + " --reason TEXT",
				offline: true,
			}
		}
	}
	return &obstacle{why: say("no HSM that holds the key %s can use it", name), cure: "chancery doctor"}
}

// say formats a text for people. The console translates these, and a test finds them by this name.
func say(format string, args ...any) string { return fmt.Sprintf(format, args...) }

func date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// someOf lists the first few names.
func someOf(names []string) string {
	const most = 5
	if len(names) > most {
		return strings.Join(names[:most], ", ") + ", ..."
	}
	return strings.Join(names, ", ")
}

package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// Evaluate makes the report for a set of facts.
func Evaluate(f *Facts) *Report {
	j := newEvaluation(f)
	server := serverChecks{j}
	issuers := issuerChecks{j}
	revocation := revocationChecks{j}
	keys := keyChecks{j}
	backups := backupChecks{j}
	access := accessChecks{j}
	features := featureChecks{j}
	security := securityChecks{j}

	// Findings of one job and severity stay in this order.
	for _, check := range []func(){
		features.askFeatures,
		server.readiness, server.signer, server.alarms, server.damagedTables, server.witnesses,
		server.clock, server.disks, server.hsms, server.moduleWarnings, server.settings,
		issuers.issuance, issuers.unusableIssuers, issuers.issuerEnds, issuers.subordinateEnds,
		issuers.successors, issuers.unfinishedRotations, j.fixes,
		revocation.crls, revocation.responders, revocation.deliveries, revocation.escaped,
		keys.quotas, keys.keys, features.addAllDeclared, keys.rotations,
		backups.recoveryLosses, backups.restore, backups.archive, backups.recoveryKeys,
		access.https, access.credentials, access.adminToken, access.policyMistakes, access.endpoints, access.renewals,
		j.qualifySummaries, security.secretsLeft, security.unusedFeatures, server.signerSecurity, server.signingLimits, server.protection,
		security.indispensableUsers,
	} {
		check()
	}

	security.summary()
	j.report.linkCauses()
	j.report.sort()
	return j.report
}

// evaluation holds what all checks share: the facts with their indexes, the report so far, and the questions that several checks ask.
type evaluation struct {
	*Facts
	report       *Report
	keyByName    map[string]*hsmstore.KeyInfo
	issuerByName map[string]*Issuer
	declared     healthcheck.Verdict // of the features, until it is in the report
	stamps       bool                // there is a key for timestamps
}

func newEvaluation(f *Facts) *evaluation {
	j := &evaluation{
		Facts:        f,
		report:       &Report{At: f.Now, Node: f.Node, Summary: map[healthcheck.Job]string{}, Facts: f},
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

func (e *evaluation) add(f healthcheck.Finding) { e.report.Findings = append(e.report.Findings, f) }

func (e *evaluation) addEnd(end healthcheck.End) { e.report.Ends = append(e.report.Ends, end) }

func (e *evaluation) summarize(job healthcheck.Job, format string, args ...any) {
	e.report.Summary[job] = fmt.Sprintf(format, args...)
}

// qualifySummaries keeps a job that is broken from reading as if all were well, where the fault is the node's.
func (e *evaluation) qualifySummaries() {
	if !slices.ContainsFunc(e.report.Findings,
		func(f healthcheck.Finding) bool { return f.Part != "" && f.Kind.Job == healthcheck.Server }) {
		return
	}
	for _, job := range []healthcheck.Job{healthcheck.Certificates, healthcheck.Revocation, healthcheck.Keys} {
		e.summarize(job, "this node cannot sign; %s", e.report.Summary[job])
	}
}

// within reports whether a time is past, or nearer than d.
func (e *evaluation) within(d time.Duration, at time.Time) bool { return at.Sub(e.Now) <= d }

// keyObstacle returns why a key cannot be used now, or nil.
func (e *evaluation) keyObstacle(name string) *healthcheck.Obstacle {
	k := e.keyByName[name]
	switch {
	case k == nil || k.State == hsmstore.KeyDestroyed:
		return &healthcheck.Obstacle{
			Why: phrase.Of("the key %s does not exist any more", name), Remedy: phrase.Literal("chancery key list"),
		}
	case k.State == hsmstore.KeyDisabled && (len(k.Members) > 0 || k.Purpose == audit.PurposeEncryption):
		return &healthcheck.Obstacle{
			Why: phrase.Of("the key %s is disabled", name), Remedy: phrase.Literal("chancery key enable " + name + " --reason TEXT"),
		}
	case k.Lost():
		return &healthcheck.Obstacle{Why: phrase.Of("the key %s was lost with its HSMs", name), Remedy: e.lostKeyRemedy(k)}
	case k.State == hsmstore.KeyQuarantined:
		return &healthcheck.Obstacle{
			Why:    phrase.Of("the key %s reused an ECDSA nonce and is quarantined", name),
			Remedy: phrase.Of("Revoke everything that it signed, and replace it"),
		}
	case k.State == hsmstore.KeyUnproved:
		return &healthcheck.Obstacle{
			Why:    phrase.Of("the key %s has not been verified on every HSM", name),
			Remedy: phrase.Of("Repeat the request that creates this key, or remove the key: %s", "chancery key destroy "+name),
		}
	case len(k.Ready) > 0 && k.Unwitnessed != nil:
		return unwitnessed(k)
	case len(k.Ready) > 0:
		return nil
	}

	for _, m := range e.HSMs {
		if m.Role == hsmstore.RoleOffline && slices.Contains(k.Members, m.Name) {
			return &healthcheck.Obstacle{
				Why:     phrase.Of("the key %s is on the offline HSM %s", name, m.Name),
				Remedy:  phrase.Literal("chancery hsm activate " + m.Name + " --reason TEXT"),
				Offline: true,
			}
		}
	}

	return &healthcheck.Obstacle{
		Why: phrase.Of("no HSM that holds the key %s can use it", name), Remedy: phrase.Literal("chancery doctor"),
		Err: hsmstore.ErrUnavailable,
	}
}

// someOf lists the first few names.
func someOf(names []string) string {
	const most = 5
	if len(names) > most {
		return strings.Join(names[:most], ", ") + ", ..."
	}
	return strings.Join(names, ", ")
}

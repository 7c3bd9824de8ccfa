package health

import (
	"slices"
	"strings"

	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/drift"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// keyChecks evaluate the keys, their rotation and their signing limits.
type keyChecks struct{ *evaluation }

// What keeps a key from signing or decrypting.
var (
	// KeyUnavailable reports that none of the HSMs that hold a key can use it. See docs/operating/hsms.md.
	KeyUnavailable = &healthcheck.Kind{
		Name: "key-away", Job: healthcheck.Keys, Event: event.HSMMember, NotificationSubject: "key {subject} at {node}",
	}

	// KeyUnproved reports that the generation of a key has not finished. See docs/operating/keys.md.
	KeyUnproved = &healthcheck.Kind{Name: "key-unproved", Job: healthcheck.Keys}

	// KeyDrift reports that the attributes of a key in an HSM differ from those that were recorded for it. The command `chancery hsm
	// check` detects this. See docs/operating/hsms.md.
	KeyDrift = &healthcheck.Kind{
		Name: "key-drift", Job: healthcheck.Keys, Event: event.ServerProblem, NotificationSubject: "{subject} at {node}",
	}
)

// keys evaluates each key by itself. Somebody chose to disable a key, so that is a warning; where it stops another job, the check of that
// job calls it broken.
func (e keyChecks) keys() {
	elsewhere := map[string]bool{} // keys whose state another check evaluates
	ended := map[string]bool{}     // lost keys that nothing relies on
	for n := range e.Issuers {
		i := &e.Issuers[n]
		ended[i.Key] = i.Lost && !e.relied(i)
		elsewhere[i.Key] = !e.relied(i) || e.keyByName[i.Key] == nil || e.keyByName[i.Key].State != hsmstore.KeyQuarantined
		if e.relied(i) && e.unnoticedMLDSA(i) {
			elsewhere[i.Key] = false
		}
	}

	spent := map[string]bool{}
	for _, f := range e.report.Findings {
		spent[f.Subject] = spent[f.Subject] || f.Kind == QuotaSpent
	}
	for _, counter := range e.SpentRates { // the keys of issuers and SSH CAs have findings of other kinds
		if !e.isOutOfUse(counter) {
			spent[counter] = true
		}
	}

	resting := e.resting()
	ready, total := 0, 0
	for _, k := range e.Keys {
		if resting[k.Name] { // retired
			continue
		}
		if k.State == hsmstore.KeyDestroyed || ended[k.Name] || k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint {
			continue
		}
		if !e.Off.owns(&k) {
			total++
		} else if !e.Off.guards(&k) {
			continue
		}

		if len(k.Ready) > 0 && k.State == hsmstore.KeyUsable && k.Unwitnessed != nil {
			e.add(lacksWitnesses(&k))
			continue
		}

		o := e.keyObstacle(k.Name)
		if o == nil || o.Offline {
			if !spent[k.Name] {
				ready++
			}
			continue
		}
		f := healthcheck.Finding{
			Kind: healthcheck.KeyStopped, Severity: healthcheck.Broken, Subject: k.Name, Remedy: o.Remedy, Public: healthcheck.SomeKey,
			Text: phrase.Of("Requests that need %s are refused: %s", k.Name, o.Why), Err: o.Err,
		}
		switch {
		case elsewhere[k.Name], k.Purpose == audit.PurposeEncryption && (k.State == hsmstore.KeyDisabled || k.Lost()):
			continue
		case k.State == hsmstore.KeyDisabled, len(k.Members) == 0: // nothing brings a lost key back
			f.Severity, f.Public = healthcheck.Warning, ""
		case k.State == hsmstore.KeyUnproved:
			f.Kind, f.Severity, f.Public = KeyUnproved, healthcheck.Warning, ""
		case k.State == hsmstore.KeyUsable && !e.HSMsReady: // said once for all
			continue
		case k.State == hsmstore.KeyUsable:
			f.Kind = KeyUnavailable
		}
		e.add(f)
	}

	for _, d := range e.Drift {
		if d.Kind == drift.PIN {
			e.add(healthcheck.Finding{
				Kind: HSMPIN, Severity: healthcheck.Warning, Subject: d.HSM, Remedy: phrase.Plain(d.Remedy),
				Text: phrase.Of("This server would not start again, because it could not log in on HSM %s: %s", d.HSM, d.Detail),
			})
			continue
		}
		if d.Kind == drift.Warning {
			continue
		}
		e.add(healthcheck.Finding{
			Kind: KeyDrift, Severity: healthcheck.Warning, Subject: d.Key + " on " + d.HSM, Remedy: phrase.Plain(d.Remedy),
			Text: phrase.Of("An HSM differs from what the audit log records: %s", d),
		})
	}

	e.summarize(healthcheck.Keys, "%d of %d keys can be used", ready, total)
}

// unnoticedMLDSA reports whether no other check would tell that an issuer's key is unavailable: the node stays ready without ML-DSA keys,
// and issuance evaluates only the issuers that profiles lead to.
func (e keyChecks) unnoticedMLDSA(i *Issuer) bool {
	k := e.keyByName[i.Key]
	reported := e.hasFinding(IssuerStopped, i.Name)
	return k != nil && k.State == hsmstore.KeyUsable && keyalg.IsMLDSA(k.Algorithm) && !reported
}

// IfDisabled returns what would be found, besides that the key itself is stopped, if it were disabled now.
func (r *Report) IfDisabled(key string) []healthcheck.Finding {
	facts := *r.Facts
	facts.Keys = slices.Clone(facts.Keys)

	for i := range facts.Keys {
		if facts.Keys[i].Name == key {
			facts.Keys[i].State = hsmstore.KeyDisabled
		}
	}

	known := map[string]bool{}
	for _, f := range r.Findings {
		known[f.Text.String()] = true
	}

	return slices.DeleteFunc(Evaluate(&facts).Shown(), func(f healthcheck.Finding) bool {
		return f.Kind == healthcheck.KeyStopped || known[f.Text.String()]
	})
}

// StopsWith is [Report.IfDisabled] in sentences.
func (r *Report) StopsWith(key string) (out []phrase.Phrase) {
	for _, f := range r.IfDisabled(key) {
		out = append(out, f.Text)
		if len(f.Affects) > 0 {
			out = append(out, phrase.Of("That affects %s", strings.Join(f.Affects, ", ")))
		}
	}
	return out
}

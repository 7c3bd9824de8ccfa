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
)

// keyChecks evaluate the keys, their rotation and their signing limits.
type keyChecks struct{ *judge }

// What keeps a key from signing or decrypting.
var (
	// KeyAway reports that none of the HSMs that hold a key can use it. See docs/operating/hsms.md.
	KeyAway = &healthcheck.Kind{Name: "key-away", Job: healthcheck.Keys, Event: event.HSMMember, NoticeSubject: "key {subject} at {node}"}

	// KeyUnproved reports that the generation of a key has not finished. See docs/operating/keys.md.
	KeyUnproved = &healthcheck.Kind{Name: "key-unproved", Job: healthcheck.Keys}

	// KeyDrift reports that the attributes of a key in an HSM differ from those that were recorded for it. The command `chancery hsm
	// verify` detects this. See docs/operating/hsms.md.
	KeyDrift = &healthcheck.Kind{Name: "key-drift", Job: healthcheck.Keys, Event: event.ServerProblem, NoticeSubject: "{subject} at {node}"}
)

// keys evaluates each key by itself. Somebody chose to disable a key, so that is a warning; where it stops another job, the check of that
// job calls it broken.
func (j keyChecks) keys() {
	elsewhere := map[string]bool{} // keys whose state another check evaluates
	ended := map[string]bool{}     // lost keys that nothing relies on
	for n := range j.Issuers {
		i := &j.Issuers[n]
		ended[i.Key] = i.Lost && !j.relied(i)
		elsewhere[i.Key] = !j.relied(i) || j.keyByName[i.Key] == nil || j.keyByName[i.Key].State != hsmstore.KeyQuarantined
		if j.relied(i) && j.unnoticedMLDSA(i) {
			elsewhere[i.Key] = false
		}
	}

	spent := map[string]bool{}
	for _, f := range j.report.Findings {
		spent[f.Subject] = spent[f.Subject] || f.Kind == QuotaSpent
	}
	for _, counter := range j.SpentRates { // the keys of issuers and SSH CAs have findings of other kinds
		if !j.isOutOfUse(counter) {
			spent[counter] = true
		}
	}

	resting := j.resting()
	ready, total := 0, 0
	for _, k := range j.Keys {
		if resting[k.Name] { // retired
			continue
		}
		if k.State == hsmstore.KeyDestroyed || ended[k.Name] || k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint {
			continue
		}
		if !j.Off.owns(&k) {
			total++
		} else if !j.Off.guards(&k) {
			continue
		}

		if len(k.Ready) > 0 && k.State == hsmstore.KeyUsable && k.Unwitnessed != nil {
			j.add(lacksWitnesses(&k))
			continue
		}

		o := j.keyObstacle(k.Name)
		if o == nil || o.Offline {
			if !spent[k.Name] {
				ready++
			}
			continue
		}
		f := healthcheck.Finding{
			Kind: healthcheck.KeyStopped, Severity: healthcheck.Broken, Subject: k.Name, Cure: o.Cure, Public: healthcheck.SomeKey,
			Text: healthcheck.Say("Requests that need %s are refused: %s", k.Name, o.Why),
		}
		switch {
		case elsewhere[k.Name], k.Purpose == audit.PurposeSealing && (k.State == hsmstore.KeyDisabled || k.Lost()):
			continue
		case k.State == hsmstore.KeyDisabled, len(k.Members) == 0: // nothing brings a lost key back
			f.Severity, f.Public = healthcheck.Warning, ""
		case k.State == hsmstore.KeyUnproved:
			f.Kind, f.Severity, f.Public = KeyUnproved, healthcheck.Warning, ""
		case k.State == hsmstore.KeyUsable && !j.HSMsReady: // said once for all
			continue
		case k.State == hsmstore.KeyUsable:
			f.Kind = KeyAway
		}
		j.add(f)
	}

	for _, d := range j.Drift {
		if d.Kind == drift.PIN {
			j.add(healthcheck.Finding{
				Kind: HSMPIN, Severity: healthcheck.Warning, Subject: d.Member, Cure: d.Cure,
				Text: healthcheck.Say("This server would not start again, because it could not log in on HSM %s: %s", d.Member, d.Detail),
			})
			continue
		}
		j.add(healthcheck.Finding{
			Kind: KeyDrift, Severity: healthcheck.Warning, Subject: d.Key + " on " + d.Member, Cure: d.Cure,
			Text: healthcheck.Say("An HSM differs from what the audit log records: %s", d),
		})
	}

	j.summarize(healthcheck.Keys, "%d of %d keys can be used", ready, total)
}

// unnoticedMLDSA reports whether no other check would tell that an issuer's key is unavailable: the node stays ready without ML-DSA keys,
// and issuance evaluates only the issuers that profiles lead to.
func (j keyChecks) unnoticedMLDSA(i *Issuer) bool {
	k := j.keyByName[i.Key]
	reported := j.hasFinding(IssuerStopped, i.Name)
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
		known[f.Text] = true
	}

	return slices.DeleteFunc(Judge(&facts).Shown(), func(f healthcheck.Finding) bool {
		return f.Kind == healthcheck.KeyStopped || known[f.Text]
	})
}

// StopsWith is [Report.IfDisabled] in sentences.
func (r *Report) StopsWith(key string) (out []string) {
	for _, f := range r.IfDisabled(key) {
		out = append(out, f.Text)
		if len(f.Affects) > 0 {
			out = append(out, healthcheck.Say("That affects %s", strings.Join(f.Affects, ", ")))
		}
	}
	return out
}

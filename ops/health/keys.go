package health

import (
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/event"
	"chancery/signing"
)

// What keeps a key from signing or decrypting.
var (
	KeyAway        = &Kind{Name: "key-away", Job: Keys, Event: event.HSMMember, NoticeSubject: "key {subject} at {node}"}
	KeyStopped     = &Kind{Name: "key-stopped", Job: Keys, Event: event.KeyStopped}
	KeyUnproved    = &Kind{Name: "key-unproved", Job: Keys}
	KeyDrift       = &Kind{Name: "key-drift", Job: Keys, Event: event.ServerProblem, NoticeSubject: "{subject} at {node}"}
	KeyNeedsBackup = &Kind{Name: "key-needs-backup", Job: Restore, Event: event.BackupIncomplete, NoticeSubject: "key {subject}"}
	KeyCertificate = &Kind{Name: "key-certificate", Job: Keys, Event: event.KeyExpiring}
	NoTimestamps   = &Kind{Name: "no-timestamps", Job: Keys, Event: event.ServerProblem, NoticeSubject: "timestamps at {node}"}
)

const someKey = "a key cannot be used"

// keys judges each key by itself. Somebody chose to disable a key, so that is a warning; where it stops another job, the check of
// that job calls it broken.
func (j *judge) keys() {
	elsewhere := map[string]bool{} // keys whose state another check judges
	ended := map[string]bool{}     // lost keys that nothing relies on
	for n := range j.Issuers {
		i := &j.Issuers[n]
		ended[i.Key] = i.Lost && !j.relied(i)
		elsewhere[i.Key] = !j.relied(i) || j.keyByName[i.Key] == nil || j.keyByName[i.Key].State != hsmstore.KeyQuarantined
		if j.relied(i) && unnoticedMLDSA(j, i) {
			elsewhere[i.Key] = false
		}
	}
	spent := map[string]bool{}
	for _, f := range j.report.Findings {
		spent[f.Subject] = spent[f.Subject] || f.Kind == QuotaSpent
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
		total++
		o := j.keyObstacle(k.Name)
		if o == nil || o.offline {
			if !spent[k.Name] {
				ready++
			}
			continue
		}
		f := Finding{
			Kind: KeyStopped, Severity: Broken, Subject: k.Name, Cure: o.cure, Public: someKey,
			Text: say("Requests that need %s are refused: %s", k.Name, o.why),
		}
		switch {
		case elsewhere[k.Name], k.Purpose == audit.PurposeSealing && (k.State == hsmstore.KeyDisabled || k.Lost()):
			continue
		case k.State == hsmstore.KeyDisabled, len(k.Members) == 0: // nothing brings a lost key back
			f.Severity, f.Public = Warning, ""
		case k.State == hsmstore.KeyUnproved:
			f.Kind, f.Severity, f.Public = KeyUnproved, Warning, ""
		case k.State == hsmstore.KeyUsable && !j.HSMsReady: // said once for all
			continue
		case k.State == hsmstore.KeyUsable:
			f.Kind = KeyAway
		}
		j.add(f)
	}
	for _, d := range j.Drift {
		j.add(Finding{
			Kind: KeyDrift, Severity: Warning, Subject: d.Key + " on " + d.Member, Cure: d.Cure,
			Text: say("An HSM differs from what the ledger records: %s", d),
		})
	}
	j.summarize(Keys, "%d of %d keys can be used", ready, total)
}

// unnoticedMLDSA reports whether no other check would tell that an issuer's key is away: the node stays ready without ML-DSA keys,
// and issuance judges only the issuers that profiles lead to.
func unnoticedMLDSA(j *judge, i *Issuer) bool {
	k := j.keyByName[i.Key]
	reported := slices.ContainsFunc(j.report.Findings, func(f Finding) bool { return f.Kind == IssuerStopped && f.Subject == i.Name })
	return k != nil && k.State == hsmstore.KeyUsable && keyalg.IsMLDSA(k.Algorithm) && !reported
}

// IfDisabled returns what would be found, besides that the key itself is stopped, if it were disabled now.
func (r *Report) IfDisabled(key string) []Finding {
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
	return slices.DeleteFunc(Judge(&facts).Shown(), func(f Finding) bool { return f.Kind == KeyStopped || known[f.Text] })
}

// StopsWith is [Report.IfDisabled] in sentences.
func (r *Report) StopsWith(key string) (out []string) {
	for _, f := range r.IfDisabled(key) {
		out = append(out, f.Text)
		if len(f.Affects) > 0 {
			out = append(out, say("That affects %s", strings.Join(f.Affects, ", ")))
		}
	}
	return out
}

// encryptionKeys judges sealing keys with their versions.
func (j *judge) encryptionKeys() {
	for _, k := range j.Encryption {
		var disabled, lost, usable []string
		for _, name := range k.Versions {
			switch v := j.keyByName[name]; {
			case v == nil:
			case v.State == hsmstore.KeyDisabled:
				disabled = append(disabled, name)
			case v.State == hsmstore.KeyUsable && len(v.Members) == 0:
				lost = append(lost, name)
			case v.State == hsmstore.KeyUsable:
				usable = append(usable, name)
			}
		}
		switch {
		case len(disabled) > 0:
			o := j.keyObstacle(disabled[0])
			f := Finding{
				Kind: KeyStopped, Severity: Warning, Subject: k.Name, Cure: o.cure,
				Text: say("Programs can neither encrypt nor decrypt with %s: %s", k.Name, o.why),
			}
			if len(usable) > 0 { // versions that nobody disabled are stopped too
				f.Severity, f.Public = Broken, someKey
			}
			j.add(f)
		case len(lost) > 0 && len(usable) == 0:
			j.add(Finding{
				Kind: KeyStopped, Severity: Broken, Subject: k.Name, Public: someKey, Cure: j.newVersionCure(k),
				Text: say("Programs can neither encrypt nor decrypt with %s: %s", k.Name, j.keyObstacle(lost[0]).why),
			})
		case len(k.Versions) == 0:
			j.add(Finding{
				Kind: KeyStopped, Severity: Broken, Subject: k.Name, Public: someKey,
				Text: say("Programs can neither encrypt nor decrypt with %s: %s", k.Name, say("its policy retires every version")),
				Cure: say("Correct the policy: %s", "chancery apply -f DIR"),
			})
		case len(lost) > 0 && !k.Encrypts:
			j.add(Finding{
				Kind: KeyStopped, Severity: Broken, Subject: k.Name, Public: someKey, Cure: j.newVersionCure(k),
				Text: say("Programs cannot encrypt with %s: %s", k.Name, j.keyObstacle(lost[len(lost)-1]).why),
			})
		default:
			j.waitingVersion(k)
			j.lostVersions(k, lost)
		}
	}
}

// newVersionCure returns the next step towards a new version that encrypts.
func (j *judge) newVersionCure(k EncryptionKey) string {
	switch {
	case k.Waiting == "":
		return "chancery key rotate " + k.Name
	case j.LeftOut[k.Waiting] != "":
		return say("No manifest can have %s. Back it up with the vendor's tools, and set vendor_backup: true in its sealing policy: %s",
			k.Waiting, "chancery apply -f DIR")
	}
	return j.backupCure()
}

func (j *judge) waitingVersion(k EncryptionKey) {
	if k.Waiting == "" {
		return
	}
	f := Finding{Kind: KeyNeedsBackup, Severity: Warning, Subject: k.Name, Cure: j.newVersionCure(k)}
	f.Text = say("Programs cannot encrypt with %s until a backup manifest has it", k.Name)
	if k.Encrypts {
		f.Text = say("An older version of %s encrypts until a backup manifest has %s", k.Name, k.Waiting)
	}
	j.add(f)
}

// lostVersions reports those of a key that still encrypts. Each can be destroyed once a newer one does.
func (j *judge) lostVersions(k EncryptionKey, lost []string) {
	for _, name := range lost {
		o := j.keyObstacle(name)
		if k.Waiting != "" || slices.Contains(lost, k.Versions[len(k.Versions)-1]) {
			o.cure = j.newVersionCure(k)
		}
		j.add(Finding{
			Kind: KeyStopped, Severity: Warning, Subject: name, Cure: o.cure,
			Text: say("Requests that need %s are refused: %s", name, o.why),
		})
	}
}

// keyCertificates judges the certificates of keys that sign files and timestamps. Those from this CA are issued and renewed when
// they are needed, so their end is a finding only while that would fail.
func (j *judge) keyCertificates() {
	type keyProfile struct {
		key     [32]byte
		profile string
	}
	last := map[keyProfile]time.Time{}
	cut := map[[32]byte]bool{}
	for n := range j.Issuers {
		i := &j.Issuers[n]
		cut[i.SPKI] = slices.ContainsFunc(j.chainOf(i), func(up *Issuer) bool { return up.Revoked })
	}
	for c, ends := range j.KeyCertificates {
		if at := (keyProfile{c.Key, c.Profile}); !cut[c.Issuer] && ends.After(last[at]) {
			last[at] = ends
		}
	}
	renewals := map[string]*obstacle{}
	resting := j.resting()
	for _, k := range j.Keys {
		if _, rests := resting[k.Name]; rests || k.State != hsmstore.KeyUsable {
			continue
		}
		if ends, ok := j.Supplied[k.Name]; ok {
			j.keyCertificate(k, ends, &obstacle{
				why:  say("it comes from another CA"),
				cure: say("Put a new certificate into the signing policy of the key: %s", "chancery apply -f DIR"),
			})
			continue
		}
		profile := signing.ProfileFor(k.Purpose)
		if profile == "" {
			continue
		}
		if _, known := renewals[profile]; !known {
			renewals[profile] = j.routeObstacle(profile, "")
		}
		j.keyCertificate(k, last[keyProfile{sha256.Sum256(k.SPKI), profile}], renewals[profile])
	}
	if j.stamps && j.Unsynchronized != nil {
		j.add(Finding{
			Kind: NoTimestamps, Severity: Broken, Subject: "timestamps",
			Text:   say("No timestamps are issued while no time service sets the clock"),
			Cure:   "timedatectl set-ntp true",
			Public: "no timestamps are issued",
		})
	}
}

// keyCertificate judges the certificate of one key. ends is zero if it never had one.
func (j *judge) keyCertificate(k hsmstore.KeyInfo, ends time.Time, renewal *obstacle) {
	kind := EndOfSigning
	if k.Purpose == audit.PurposeTimestamp {
		kind = EndOfTimestamps
	}
	if j.Now.Before(ends) {
		j.addEnd(End{Kind: kind, Name: k.Name, At: ends, Renews: renewal == nil})
	}
	if renewal == nil || !j.within(Horizon, ends) {
		return
	}
	f := Finding{Kind: KeyCertificate, Severity: Warning, Subject: k.Name, Cure: renewal.cure, Ends: ends}
	f.Text = say("The key %s signs nothing without a certificate, and gets none: %s", k.Name, renewal.why)
	switch {
	case ends.IsZero(): // it has never been used
	case j.Now.Before(ends):
		f.Text = say("The key %s signs nothing from %s, because its certificate cannot be renewed: %s", k.Name, date(ends), renewal.why)
		f.Public = "the certificate of a signing key ends within 30 days"
	default:
		f.Severity, f.Public = Broken, someKey
	}
	j.add(f)
}

package health

import (
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/feature/checkup"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/event"
	"chancery/signing"
)

// What keeps a key from signing or decrypting.
var (
	KeyAway        = &checkup.Kind{Name: "key-away", Job: checkup.Keys, Event: event.HSMMember, NoticeSubject: "key {subject} at {node}"}
	KeyUnproved    = &checkup.Kind{Name: "key-unproved", Job: checkup.Keys}
	KeyDrift       = &checkup.Kind{Name: "key-drift", Job: checkup.Keys, Event: event.ServerProblem, NoticeSubject: "{subject} at {node}"}
	KeyNeedsBackup = &checkup.Kind{
		Name: "key-needs-backup", Job: checkup.Restore, Event: event.BackupIncomplete, NoticeSubject: "key {subject}",
	}
	KeyCertificate = &checkup.Kind{Name: "key-certificate", Job: checkup.Keys, Event: event.KeyExpiring}
	NoTimestamps   = &checkup.Kind{
		Name: "no-timestamps", Job: checkup.Keys, Event: event.ServerProblem, NoticeSubject: "timestamps at {node}",
	}
)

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
		if o == nil || o.Offline {
			if !spent[k.Name] {
				ready++
			}
			continue
		}
		f := checkup.Finding{
			Kind: checkup.KeyStopped, Severity: checkup.Broken, Subject: k.Name, Cure: o.Cure, Public: checkup.SomeKey,
			Text: checkup.Say("Requests that need %s are refused: %s", k.Name, o.Why),
		}
		switch {
		case elsewhere[k.Name], k.Purpose == audit.PurposeSealing && (k.State == hsmstore.KeyDisabled || k.Lost()):
			continue
		case k.State == hsmstore.KeyDisabled, len(k.Members) == 0: // nothing brings a lost key back
			f.Severity, f.Public = checkup.Warning, ""
		case k.State == hsmstore.KeyUnproved:
			f.Kind, f.Severity, f.Public = KeyUnproved, checkup.Warning, ""
		case k.State == hsmstore.KeyUsable && !j.HSMsReady: // said once for all
			continue
		case k.State == hsmstore.KeyUsable:
			f.Kind = KeyAway
		}
		j.add(f)
	}
	for _, d := range j.Drift {
		j.add(checkup.Finding{
			Kind: KeyDrift, Severity: checkup.Warning, Subject: d.Key + " on " + d.Member, Cure: d.Cure,
			Text: checkup.Say("An HSM differs from what the ledger records: %s", d),
		})
	}
	j.summarize(checkup.Keys, "%d of %d keys can be used", ready, total)
}

// unnoticedMLDSA reports whether no other check would tell that an issuer's key is away: the node stays ready without ML-DSA keys,
// and issuance judges only the issuers that profiles lead to.
func unnoticedMLDSA(j *judge, i *Issuer) bool {
	k := j.keyByName[i.Key]
	isStopped := func(f checkup.Finding) bool { return f.Kind == IssuerStopped && f.Subject == i.Name }
	reported := slices.ContainsFunc(j.report.Findings, isStopped)
	return k != nil && k.State == hsmstore.KeyUsable && keyalg.IsMLDSA(k.Algorithm) && !reported
}

// IfDisabled returns what would be found, besides that the key itself is stopped, if it were disabled now.
func (r *Report) IfDisabled(key string) []checkup.Finding {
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
	return slices.DeleteFunc(Judge(&facts).Shown(), func(f checkup.Finding) bool { return f.Kind == checkup.KeyStopped || known[f.Text] })
}

// StopsWith is [Report.IfDisabled] in sentences.
func (r *Report) StopsWith(key string) (out []string) {
	for _, f := range r.IfDisabled(key) {
		out = append(out, f.Text)
		if len(f.Affects) > 0 {
			out = append(out, checkup.Say("That affects %s", strings.Join(f.Affects, ", ")))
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
			f := checkup.Finding{
				Kind: checkup.KeyStopped, Severity: checkup.Warning, Subject: k.Name, Cure: o.Cure,
				Text: checkup.Say("Programs can neither encrypt nor decrypt with %s: %s", k.Name, o.Why),
			}
			if len(usable) > 0 { // versions that nobody disabled are stopped too
				f.Severity, f.Public = checkup.Broken, checkup.SomeKey
			}
			j.add(f)
		case len(lost) > 0 && len(usable) == 0:
			j.add(checkup.Finding{
				Kind: checkup.KeyStopped, Severity: checkup.Broken, Subject: k.Name, Public: checkup.SomeKey, Cure: j.newVersionCure(k),
				Text: checkup.Say("Programs can neither encrypt nor decrypt with %s: %s", k.Name, j.keyObstacle(lost[0]).Why),
			})
		case len(k.Versions) == 0:
			j.add(checkup.Finding{
				Kind: checkup.KeyStopped, Severity: checkup.Broken, Subject: k.Name, Public: checkup.SomeKey,
				Text: checkup.Say("Programs can neither encrypt nor decrypt with %s: %s",
					k.Name, checkup.Say("its policy retires every version")),
				Cure: checkup.Say("Correct the policy: %s", "chancery apply -f DIR"),
			})
		case len(lost) > 0 && !k.Encrypts:
			j.add(checkup.Finding{
				Kind: checkup.KeyStopped, Severity: checkup.Broken, Subject: k.Name, Public: checkup.SomeKey, Cure: j.newVersionCure(k),
				Text: checkup.Say("Programs cannot encrypt with %s: %s", k.Name, j.keyObstacle(lost[len(lost)-1]).Why),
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
		return checkup.Say(
			"No manifest can have %s. Back it up with the vendor's tools, and set vendor_backup: true in its sealing policy: %s",
			k.Waiting, "chancery apply -f DIR")
	}
	return j.backupCure()
}

func (j *judge) waitingVersion(k EncryptionKey) {
	if k.Waiting == "" {
		return
	}
	f := checkup.Finding{Kind: KeyNeedsBackup, Severity: checkup.Warning, Subject: k.Name, Cure: j.newVersionCure(k)}
	f.Text = checkup.Say("Programs cannot encrypt with %s until a backup manifest has it", k.Name)
	if k.Encrypts {
		f.Text = checkup.Say("An older version of %s encrypts until a backup manifest has %s", k.Name, k.Waiting)
	}
	j.add(f)
}

// lostVersions reports those of a key that still encrypts. Each can be destroyed once a newer one does.
func (j *judge) lostVersions(k EncryptionKey, lost []string) {
	for _, name := range lost {
		o := j.keyObstacle(name)
		if k.Waiting != "" || slices.Contains(lost, k.Versions[len(k.Versions)-1]) {
			o.Cure = j.newVersionCure(k)
		}
		j.add(checkup.Finding{
			Kind: checkup.KeyStopped, Severity: checkup.Warning, Subject: name, Cure: o.Cure,
			Text: checkup.Say("Requests that need %s are refused: %s", name, o.Why),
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
	renewals := map[string]*checkup.Obstacle{}
	resting := j.resting()
	for _, k := range j.Keys {
		if _, rests := resting[k.Name]; rests || k.State != hsmstore.KeyUsable {
			continue
		}
		if ends, ok := j.Supplied[k.Name]; ok {
			j.keyCertificate(k, ends, &checkup.Obstacle{
				Why:  checkup.Say("it comes from another CA"),
				Cure: checkup.Say("Put a new certificate into the signing policy of the key: %s", "chancery apply -f DIR"),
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
		j.add(checkup.Finding{
			Kind: NoTimestamps, Severity: checkup.Broken, Subject: "timestamps",
			Text:   checkup.Say("No timestamps are issued while no time service sets the clock"),
			Cure:   "timedatectl set-ntp true",
			Public: "no timestamps are issued",
		})
	}
}

// keyCertificate judges the certificate of one key. ends is zero if it never had one.
func (j *judge) keyCertificate(k hsmstore.KeyInfo, ends time.Time, renewal *checkup.Obstacle) {
	kind := EndOfSigning
	if k.Purpose == audit.PurposeTimestamp {
		kind = EndOfTimestamps
	}
	if j.Now.Before(ends) {
		j.addEnd(checkup.End{Kind: kind, Name: k.Name, At: ends, Renews: renewal == nil})
	}
	if renewal == nil || !j.within(checkup.Horizon, ends) {
		return
	}
	f := checkup.Finding{Kind: KeyCertificate, Severity: checkup.Warning, Subject: k.Name, Cure: renewal.Cure, Ends: ends}
	f.Text = checkup.Say("The key %s signs nothing without a certificate, and gets none: %s", k.Name, renewal.Why)
	switch {
	case ends.IsZero(): // it has never been used
	case j.Now.Before(ends):
		f.Text = checkup.Say("The key %s signs nothing from %s, because its certificate cannot be renewed: %s",
			k.Name, checkup.Date(ends), renewal.Why)
		f.Public = "the certificate of a signing key ends within 30 days"
	default:
		f.Severity, f.Public = checkup.Broken, checkup.SomeKey
	}
	j.add(f)
}

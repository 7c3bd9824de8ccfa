package health

import (
	"crypto/sha256"
	"slices"
	"time"

	"chancery/ca"
	"chancery/ca/keyless"
	"chancery/internal/event"
)

// What keeps clients from learning whether a certificate is revoked.
var (
	CRLOld    = &Kind{Name: "crl-old", Job: Revocation, Event: event.CRLOld}
	Responder = &Kind{Name: "ocsp", Job: Revocation, Event: event.OCSPOld}
)

// relied reports whether clients may still check certificates of an issuer.
func (j *judge) relied(i *Issuer) bool {
	revoked := slices.ContainsFunc(j.chainOf(i), func(up *Issuer) bool { return up.Revoked })
	return !revoked && j.Now.Before(i.NotAfter) && (!i.Closed || j.Now.Before(i.LastEnds)) && !j.abandoned(i)
}

func (j *judge) crls() {
	fresh, total := 0, 0
	for n := range j.Issuers {
		i := &j.Issuers[n]
		if !j.relied(i) {
			continue
		}
		end := End{Kind: EndOfCRL, Name: i.Name, Renews: j.keyObstacle(i.Key) == nil}
		for _, c := range i.CRLs {
			if c.Number == 0 {
				continue
			}
			total++
			if end.At.IsZero() || c.NextUpdate.Before(end.At) {
				end.At = c.NextUpdate
			}
			if j.Now.Before(c.NextUpdate) {
				fresh++
			}
			j.crl(i, c)
		}
		if !end.At.IsZero() {
			j.addEnd(end)
		}
	}
	for _, ends := range j.keylessCRLs() {
		total++
		if j.Now.Before(ends) {
			fresh++
		}
	}
	if total == 0 {
		j.summarize(Revocation, "no issuer in service has a CRL")
		return
	}
	j.summarize(Revocation, "%d of %d CRLs are valid", fresh, total)
}

// keylessCRLs reports the CRLs that nothing can renew since a restore, while an issuer below relies on them. It returns their ends.
func (j *judge) keylessCRLs() (ends []time.Time) {
	var above keyless.Issuers
	below := map[*keyless.Issuer][]string{}
	for n := range j.Issuers {
		i := &j.Issuers[n]
		for _, k := range i.Keyless {
			if !j.relied(i) || j.issuerByName[k.Name] != nil { // the latter: it was adopted again
				continue
			}
			if below[k] == nil {
				above = append(above, k)
			}
			below[k] = append(below[k], i.Name)
		}
	}
	for _, k := range above {
		first := len(ends)
		for _, shard := range k.Shards() {
			at := k.Published[shard].NextUpdate
			j.keylessCRL(ca.CRLPath(k.Name, shard, false), at, someOf(below[k]))
			ends = append(ends, at)
		}
		if own := ends[first:]; len(own) > 0 {
			j.addEnd(End{Kind: EndOfCRL, Name: k.Name, At: slices.MinFunc(own, time.Time.Compare)})
		}
	}
	return ends
}

func (j *judge) keylessCRL(name string, ends time.Time, below string) {
	f := Finding{Kind: CRLOld, Severity: Warning, Subject: name, Ends: ends}
	f.Cure = say("Replace them with CAs under another root, and close them: %s", "chancery ceremony run FILE")
	f.Text = say("The key that signs the CRL %s was not restored. From %s, clients that check the whole chain reject these CAs: %s",
		name, date(ends), below)
	switch {
	case !j.Now.Before(ends):
		f.Severity = Broken
		f.Public = "the CRL " + name + " expired at " + date(ends)
	case j.within(Horizon, ends):
		f.Public = "the CRL " + name + " is not being renewed, and ends at " + date(ends)
	}
	j.add(f)
}

func (j *judge) crl(i *Issuer, c ca.CRLRecord) {
	name, ends := ca.CRLPath(i.Name, c.Shard, false), date(c.NextUpdate)
	f := Finding{Kind: CRLOld, Severity: Warning, Subject: name, Ends: c.NextUpdate}
	f.Public = "the CRL " + name + " is not being renewed, and ends at " + ends
	o := j.keyObstacle(i.Key)
	if o == nil && (j.Unwritten != nil || j.Unread != nil) {
		o = &obstacle{why: say("nothing can be recorded"), cure: "chancery doctor"}
	}
	// CRLs are renewed when half of their validity has passed.
	late := j.within(c.NextUpdate.Sub(c.ThisUpdate)/4, c.NextUpdate)
	if o == nil && late {
		o = &obstacle{why: say("its successor is overdue, and the server's log says why"), cure: "chancery doctor"}
	}
	due := slices.ContainsFunc(i.Due, func(d ca.CRLRecord) bool { return d.Shard == c.Shard })
	switch {
	case o == nil, o.offline && !due && !late:
		return
	case !j.Now.Before(c.NextUpdate):
		f.Severity = Broken
		f.Text = say("Clients reject the certificates of %s, because the CRL %s expired at %s: %s", i.Name, name, ends, o.why)
		f.Public = "the CRL " + name + " expired at " + ends
	case o.offline && j.Now.Before(c.Renew):
		f.Text = say("A certificate of %s was revoked, and its CRL does not list it yet: %s", i.Name, o.why)
		f.Public = ""
	default:
		f.Text = say("No new CRL %s is signed, and clients reject the certificates of %s from %s: %s", name, i.Name, ends, o.why)
	}
	if o.offline && f.Severity == Warning {
		f.Public = "" // routine for an offline key
	}
	f.Cure = o.cure
	j.add(f)
}

// responders judges OCSP. A responder gets its certificate when it first needs one, so none is no fault while one can be issued.
func (j *judge) responders() {
	for n := range j.Issuers {
		i := &j.Issuers[n]
		if i.OCSP == "" || !j.relied(i) {
			continue
		}
		var ends time.Time
		if k := j.keyByName[i.OCSP]; k != nil {
			ends = j.KeyCertificates[ca.KeyCertificate{Key: sha256.Sum256(k.SPKI), Issuer: i.SPKI, Profile: ca.OCSPProfile}]
		}
		renewal := j.routeObstacle(ca.OCSPProfile, i.Name)
		if j.Now.Before(ends) {
			j.addEnd(End{Kind: EndOfResponder, Name: i.Name, At: ends, Renews: renewal == nil})
		}
		stop := j.keyObstacle(i.OCSP)
		if stop == nil && !j.Now.Before(ends) {
			stop = renewal
		}
		switch {
		case stop != nil:
			j.add(Finding{
				Kind: Responder, Severity: Broken, Subject: i.Name, Cure: stop.cure,
				Text:   say("No OCSP responses are signed for %s: %s", i.Name, stop.why),
				Public: "no OCSP responses are signed for the issuer " + i.Name,
			})
		case renewal != nil && j.within(renewal.horizon(), ends):
			j.add(Finding{
				Kind: Responder, Severity: Warning, Subject: i.Name, Cure: renewal.cure, Ends: ends,
				Text: say("OCSP for %s stops at %s, because the certificate of its responder cannot be renewed: %s",
					i.Name, date(ends), renewal.why),
				Public: "the certificate of the OCSP responder of " + i.Name + " ends at " + date(ends),
			})
		}
	}
}

// horizon returns how long before its end a certificate that cannot be renewed is reported. One from an offline key never can
// without officers, and a responder's lasts only 30 days, so it is reported when it is due.
func (o *obstacle) horizon() time.Duration {
	if o.offline {
		return Horizon / 3
	}
	return Horizon
}

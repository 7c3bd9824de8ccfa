package health

import (
	"crypto/sha256"
	"slices"
	"time"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/ca/lostissuer"
	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// revocationChecks evaluate CRLs and OCSP responders.
type revocationChecks struct{ *evaluation }

// What keeps clients from learning whether a certificate is revoked.
var (
	// CRLOld reports that a CRL has expired, is in the last quarter of its validity, cannot be renewed, or is waiting for an offline
	// key. See docs/certificates/revocation.md.
	CRLOld = &healthcheck.Kind{Name: "crl-old", Job: healthcheck.Revocation, Event: event.CRLOld}

	// Responder reports that an OCSP responder cannot sign, or its certificate cannot be renewed. See docs/certificates/revocation.md.
	Responder = &healthcheck.Kind{Name: "ocsp", Job: healthcheck.Revocation, Event: event.OCSPOld}
)

// relied reports whether clients may still check certificates of an issuer.
func (e *evaluation) relied(i *Issuer) bool {
	revoked := slices.ContainsFunc(e.chainOf(i), func(up *Issuer) bool { return up.Revoked })
	return !revoked && e.Now.Before(i.NotAfter) && (!i.Closed || e.Now.Before(i.LastEnds)) && !e.abandoned(i)
}

func (e revocationChecks) crls() {
	fresh, total := 0, 0
	for n := range e.Issuers {
		i := &e.Issuers[n]
		if !e.relied(i) {
			continue
		}

		end := healthcheck.End{Kind: EndOfCRL, Name: i.Name, Renews: e.keyObstacle(i.Key) == nil}
		for _, c := range i.CRLs {
			if c.Number == 0 {
				continue
			}

			total++
			if end.At.IsZero() || c.NextUpdate.Before(end.At) {
				end.At = c.NextUpdate
			}
			if e.Now.Before(c.NextUpdate) {
				fresh++
			}
			e.crl(i, c)
		}

		if !end.At.IsZero() {
			e.addEnd(end)
		}
	}

	for _, ends := range e.keylessCRLs() {
		total++
		if e.Now.Before(ends) {
			fresh++
		}
	}

	if total == 0 {
		e.summarize(healthcheck.Revocation, "no issuer in service has a CRL")
		return
	}
	e.summarize(healthcheck.Revocation, "%d of %d CRLs are valid", fresh, total)
}

// keylessCRLs reports the CRLs that nothing can renew since a restore, while an issuer below relies on them. It returns their expiry times.
func (e revocationChecks) keylessCRLs() (ends []time.Time) {
	var above lostissuer.Issuers
	below := map[*lostissuer.Issuer][]string{}
	for n := range e.Issuers {
		i := &e.Issuers[n]
		for _, k := range i.Keyless {
			if !e.relied(i) || e.issuerByName[k.Name] != nil { // the latter: it was adopted again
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
			e.keylessCRL(ca.CRLPath(k.Name, shard, false), at, someOf(below[k]))
			ends = append(ends, at)
		}
		if own := ends[first:]; len(own) > 0 {
			e.addEnd(healthcheck.End{Kind: EndOfCRL, Name: k.Name, At: slices.MinFunc(own, time.Time.Compare)})
		}
	}

	return ends
}

func (e revocationChecks) keylessCRL(name string, ends time.Time, below string) {
	f := healthcheck.Finding{Kind: CRLOld, Severity: healthcheck.Warning, Subject: name, Ends: ends}
	f.Remedy = phrase.Of("Replace them with CAs under another root, and close them: %s", "chancery ceremony run FILE")
	f.Text = phrase.Of(
		"The key that signs the CRL %s was not restored. From %s, clients that check the whole chain reject these CAs: %s",
		name, healthcheck.Date(ends), below)

	switch {
	case !e.Now.Before(ends):
		f.Severity = healthcheck.Broken
		f.Public = "the CRL " + name + " expired at " + healthcheck.Date(ends)
	case e.within(healthcheck.Horizon, ends):
		f.Public = "the CRL " + name + " is not being renewed, and ends at " + healthcheck.Date(ends)
	}

	e.add(f)
}

func (e revocationChecks) crl(i *Issuer, c ca.CRLRecord) {
	name, ends := ca.CRLPath(i.Name, c.Shard, false), healthcheck.Date(c.NextUpdate)
	f := healthcheck.Finding{Kind: CRLOld, Severity: healthcheck.Warning, Subject: name, Ends: c.NextUpdate}
	f.Public = "the CRL " + name + " is not being renewed, and ends at " + ends
	o := e.keyObstacle(i.Key)
	stillSignsCRLs := slices.ContainsFunc(e.Alarms, func(a integrity.Alarm) bool { return a.OnlyRows })
	if o == nil && !stillSignsCRLs && (e.Unwritten != nil || e.Unread != nil) {
		o = &healthcheck.Obstacle{
			Why: phrase.Of("nothing can be recorded"), Remedy: phrase.Literal("chancery doctor"), Err: audit.ErrUnavailable,
		}
	}

	if err := e.CRLsFailing[c.CRLKey]; o == nil && err != nil {
		o = &healthcheck.Obstacle{Why: phrase.Of("each attempt fails: %s", err), Remedy: phrase.Literal("chancery doctor")}
	}

	// CRLs are renewed when half of their validity has passed.
	late := e.within(c.NextUpdate.Sub(c.ThisUpdate)/4, c.NextUpdate)
	if o == nil && late {
		o = &healthcheck.Obstacle{
			Why: phrase.Of("its renewal is overdue, and the server's log has the cause"), Remedy: phrase.Literal("chancery doctor"),
		}
	}

	due := slices.ContainsFunc(i.Due, func(d ca.CRLRecord) bool { return d.Shard == c.Shard })
	switch {
	case o == nil, o.Offline && !due && !late:
		return
	case !e.Now.Before(c.NextUpdate):
		f.Severity = healthcheck.Broken
		f.Text = phrase.Of("Clients reject the certificates of %s, because the CRL %s expired at %s: %s", i.Name, name, ends, o.Why)
		f.Public = "the CRL " + name + " expired at " + ends
	case o.Offline && e.Now.Before(c.Renew):
		f.Text = phrase.Of("A certificate of %s was revoked, and its CRL does not list it yet: %s", i.Name, o.Why)
		f.Public = ""
	default:
		f.Text = phrase.Of("No new CRL %s is signed, and clients reject the certificates of %s from %s: %s", name, i.Name, ends,
			o.Why)
	}

	if o.Offline && f.Severity == healthcheck.Warning {
		f.Public = "" // routine for an offline key
	}
	f.Remedy = o.Remedy
	f.Err = o.Err
	e.add(f)
}

// responders evaluates OCSP. A responder gets its certificate when it first needs a certificate, so a missing certificate is not a fault as
// long as it can be issued.
func (e revocationChecks) responders() {
	for n := range e.Issuers {
		i := &e.Issuers[n]
		if i.OCSP == "" || !e.relied(i) {
			continue
		}

		var ends time.Time
		if k := e.keyByName[i.OCSP]; k != nil {
			ends = e.KeyCertificates[ca.KeyCertificate{Key: sha256.Sum256(k.SPKI), Issuer: i.SPKI, Profile: ca.OCSPProfile}]
		}

		renewal := e.routeObstacle(ca.OCSPProfile, i.Name).ToRenewal(ends)
		if e.Now.Before(ends) {
			e.addEnd(healthcheck.End{Kind: EndOfResponder, Name: i.Name, At: ends, Renews: renewal == nil})
		}

		stop := e.keyObstacle(i.OCSP)
		if stop == nil && !e.Now.Before(ends) {
			stop = renewal
		}

		switch {
		case stop != nil:
			e.add(healthcheck.Finding{
				Kind: Responder, Severity: healthcheck.Broken, Subject: i.Name, Remedy: stop.Remedy, Err: stop.Err,
				Text:   phrase.Of("No OCSP responses are signed for %s: %s", i.Name, stop.Why),
				Public: "no OCSP responses are signed for the issuer " + i.Name,
			})
		case renewal != nil && e.within(horizonOf(renewal), ends):
			e.add(healthcheck.Finding{
				Kind: Responder, Severity: healthcheck.Warning, Subject: i.Name, Remedy: renewal.Remedy, Err: renewal.Err, Ends: ends,
				Text: phrase.Of("OCSP for %s stops at %s, because the certificate of its responder cannot be renewed: %s",
					i.Name, healthcheck.Date(ends), renewal.Why),
				Public: "the certificate of the OCSP responder of " + i.Name + " ends at " + healthcheck.Date(ends),
			})
		}
	}
}

// horizonOf returns how long before its end a certificate that cannot be renewed is reported. One from an offline key never can
// without officers, and a responder's lasts only 30 days, so it is reported when it is due.
func horizonOf(o *healthcheck.Obstacle) time.Duration {
	if o.Offline {
		return healthcheck.Horizon / 3
	}
	return healthcheck.Horizon
}

package health

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// issuerChecks evaluate whether the CAs can issue certificates, and when they expire.
type issuerChecks struct{ *evaluation }

// What stops certificates, now or later.
var (
	// IssuerStopped reports that the issuing CA of a profile or provisioner cannot sign. If its key is unavailable, see
	// docs/operating/troubleshooting.md#hsms-and-keys. If the CA has expired, or is revoked or closed, see
	// docs/certificates/authorities.md. If it has reached the hourly rate of its signing limit, see docs/operating/signer.md.
	IssuerStopped = &healthcheck.Kind{Name: "issuer-stopped", Job: healthcheck.Certificates, Event: event.IssuanceStopped}

	// RouteBroken reports that a profile, provisioner or Vault role cannot issue certificates. Either it is incompatible with its
	// issuing CA, or no name is allowed by both, or a key that it needs cannot sign. The keys of SSH CAs are checked too. See
	// docs/certificates/profiles.md.
	RouteBroken = &healthcheck.Kind{Name: "policy-unusable", Job: healthcheck.Certificates, Event: event.IssuanceStopped}

	// IssuerShortens reports that a CA expires sooner than the certificates that it signs should, so new certificates get a shorter
	// lifetime. See docs/certificates/authorities.md.
	IssuerShortens = &healthcheck.Kind{Name: "issuer-shortens", Job: healthcheck.Certificates, Event: event.IssuerShortening}

	// IssuerEnds reports that a root or issuing CA expires within 30 days. See docs/certificates/authorities.md.
	IssuerEnds = &healthcheck.Kind{Name: "issuer-ends", Job: healthcheck.Certificates, Event: event.IssuerExpiring}

	// DeviceRootEnds reports that the last trusted root of a device manufacturer, or of device attestations, expires within 90 days.
	// See docs/certificates/devices.md.
	DeviceRootEnds = &healthcheck.Kind{Name: "device-root-ends", Job: healthcheck.Certificates, Event: event.IssuerExpiring}

	// SubordinateEnds reports that a subordinate CA whose key is outside Chancery expires within 90 days, or within a third of its
	// lifetime. See docs/certificates/authorities.md.
	SubordinateEnds = &healthcheck.Kind{Name: "subordinate-ends", Job: healthcheck.Certificates, Event: event.IssuerExpiring}
)

// nameOf returns what findings call a route.
func nameOf(r healthcheck.Route) string { return cmp.Or(r.Policy, "profile "+r.Profile) }

// setUp reports whether the CA is meant to issue by a route. A shipped profile that its issuer was never made for is not, such
// as smime under an issuer for TLS. Nor is the default provisioner, which cannot be removed, once its profile excludes ACME and no
// client is left to renew.
func setUp(r healthcheck.Route) bool {
	return (r.Policy != "" || r.Requests) && (r.Err == nil || !r.Shipped || r.InUse)
}

// chainOf returns an issuer and the local ones above it.
func (e *evaluation) chainOf(i *Issuer) (chain []*Issuer) {
	for ; i != nil && !slices.Contains(chain, i); i = e.issuerByName[i.Parent] {
		chain = append(chain, i)
	}
	return chain
}

// issuerObstacle returns why an issuer signs no certificates now, or nil.
func (e *evaluation) issuerObstacle(name string) *healthcheck.Obstacle {
	i := e.issuerByName[name]
	if i == nil {
		return &healthcheck.Obstacle{Why: phrase.Of("there is no issuer %s", name), Remedy: phrase.Literal("chancery ca list")}
	}

	for _, up := range e.chainOf(i) {
		switch {
		case up.Revoked:
			return &healthcheck.Obstacle{Why: phrase.Of("the certificate of %s is revoked", up.Name), Remedy: e.successorRemedy(up)}
		case e.Now.After(up.NotAfter):
			return &healthcheck.Obstacle{
				Why:    phrase.Of("the certificate of %s expired at %s", up.Name, healthcheck.Date(up.NotAfter)),
				Remedy: e.successorRemedy(up),
			}
		case e.Now.Before(up.NotBefore):
			return &healthcheck.Obstacle{
				Why:    phrase.Of("the certificate of %s is not valid before %s", up.Name, healthcheck.Date(up.NotBefore)),
				Remedy: phrase.Of("Check the clock, and if it is right: %s", e.successorRemedy(up)),
			}
		}
	}

	switch {
	case i.Closed:
		return &healthcheck.Obstacle{
			Why:    phrase.Of("it is closed"),
			Remedy: phrase.Of("Name another issuer in these policies: %s", "chancery apply -f DIR"),
		}
	case i.Halted:
		return &healthcheck.Obstacle{
			Why: phrase.Of("its CRL is incorrect and has not been reissued yet"), Remedy: phrase.Literal("chancery audit verify"),
			Err: integrity.ErrOverdue,
		}
	}

	return e.certifyingObstacle(i.Key)
}

// certifyingObstacle returns why a key signs no certificates now, or nil. It may still sign CRLs, which are counted apart.
func (e *evaluation) certifyingObstacle(key string) *healthcheck.Obstacle {
	o := e.keyObstacle(key)
	if o == nil && slices.Contains(e.SpentRates, key) {
		return e.rateObstacle(key)
	}
	return o
}

// issuance finds the profiles and provisioners that cannot issue. All that one issuer stops are one finding.
func (e issuerChecks) issuance() {
	works := map[string]bool{}
	stopped := map[string][]string{} // by issuer
	for _, r := range e.Routes {
		if !setUp(r) || isExcludedProfile(r) {
			continue
		}

		name := nameOf(r)
		if _, seen := works[name]; !seen {
			works[name] = true
		}

		if r.Err != nil {
			works[name] = false
			e.add(healthcheck.Finding{
				Kind: RouteBroken, Severity: healthcheck.Broken, Subject: name, Err: r.Err,
				Text:   phrase.Of("Every request to %s is refused: %s", name, r.Err),
				Remedy: r.Remedy.Or(phrase.Of("Correct the policy: %s", "chancery apply -f DIR")),
				Public: "a profile or provisioner cannot issue certificates",
			})
			continue
		}

		if o := e.certifyingObstacle(r.Key); r.Key != "" && o != nil {
			works[name] = false
			e.add(e.stoppedByKey(r, o))
			continue
		}

		if r.KeyAlone {
			continue
		}

		o := e.issuerObstacle(r.Issuer)
		if o == nil || o.Offline && r.Policy == "" { // users can wait for officers, programs cannot
			continue
		}

		works[name] = false
		if !slices.Contains(stopped[r.Issuer], name) {
			stopped[r.Issuer] = append(stopped[r.Issuer], name)
		}
	}
	for _, r := range e.Routes {
		if affects := stopped[r.Issuer]; affects != nil {
			delete(stopped, r.Issuer)
			o := e.issuerObstacle(r.Issuer)
			e.add(healthcheck.Finding{
				Kind: IssuerStopped, Severity: healthcheck.Broken, Subject: r.Issuer, Affects: affects,
				Text:   phrase.Of("The issuer %s signs no certificates: %s", r.Issuer, o.Why),
				Remedy: o.Remedy, Err: o.Err,
				Public: "the issuer " + r.Issuer + " signs no certificates",
			})
		}
	}

	// What has stopped comes before the roots that end, and other warnings after them.
	e.addDeclared(healthcheck.Certificates, healthcheck.Broken)
	e.deviceRootEnds()
	e.addDeclared(healthcheck.Certificates, healthcheck.Warning)

	working := 0
	for _, ok := range works {
		if ok {
			working++
		}
	}
	e.summarize(healthcheck.Certificates, "%d of %d profiles and provisioners can issue", working, len(works))
	if at := slices.IndexFunc(e.Routes, func(r healthcheck.Route) bool { return r.Policy != "" && !setUp(r) }); at >= 0 {
		off := e.Routes[at]
		e.summarize(healthcheck.Certificates, "%s; %s is off: %s", e.report.Summary[healthcheck.Certificates], nameOf(off), off.Err)
	}
	if excluded := e.excludedProfiles(); len(excluded) > 0 {
		e.summarize(healthcheck.Certificates, "%s; server/names allows no name for the profiles %s",
			e.report.Summary[healthcheck.Certificates], strings.Join(excluded, ", "))
	}
}

// stoppedByKey reports a route whose own key signs nothing. If that key was disabled, the route was stopped on purpose.
func (e issuerChecks) stoppedByKey(r healthcheck.Route, o *healthcheck.Obstacle) healthcheck.Finding {
	f := healthcheck.Finding{
		Kind: RouteBroken, Severity: healthcheck.Warning, Subject: nameOf(r), Remedy: o.Remedy, Err: o.Err,
		Text: phrase.Of("Every request to %s is refused: %s", nameOf(r), o.Why),
	}
	if k := e.keyByName[r.Key]; k == nil || k.State != hsmstore.KeyDisabled {
		f.Severity = healthcheck.Broken
		f.Public = "a profile or provisioner cannot issue certificates"
	}
	return f
}

// isExcludedProfile reports whether a route is a profile that the name limits stop. The officers have chosen that, so it is not a finding.
func isExcludedProfile(r healthcheck.Route) bool {
	return r.Policy == "" && errors.Is(r.Err, ca.ErrNoNameLeft)
}

func (e issuerChecks) excludedProfiles() (names []string) {
	for _, r := range e.Routes {
		if isExcludedProfile(r) {
			names = append(names, r.Profile)
		}
	}
	return names
}

// deviceRootEnds announces the end of the roots that vouch for the devices of a route.
func (e issuerChecks) deviceRootEnds() {
	told := map[string]bool{} // a provisioner has a route for each profile
	for _, r := range e.Routes {
		name := nameOf(r)
		if r.RootsEnd.IsZero() || !e.within(3*healthcheck.Horizon, r.RootsEnd) || told[name] {
			continue
		}
		told[name] = true

		ends := healthcheck.Date(r.RootsEnd)
		f := healthcheck.Finding{
			Kind: DeviceRootEnds, Severity: healthcheck.Warning, Subject: name, Ends: r.RootsEnd,
			Text:   phrase.Of("A root CA trusted for the devices of %s expires on %s", name, ends),
			Remedy: phrase.Of("Add the new root to the policy: %s", "chancery apply -f DIR"),
		}
		if e.within(0, r.RootsEnd) {
			f.Severity = healthcheck.Broken
			f.Text = phrase.Of("A root CA trusted for the devices of %s expired on %s, so these devices are refused", name, ends)
			f.Public = "a root CA trusted for devices has expired"
		}
		e.add(f)
	}
}

// open reports whether an issuer is meant to sign certificates.
func (e *evaluation) open(i *Issuer) bool {
	return !i.Closed && !slices.ContainsFunc(e.chainOf(i), func(up *Issuer) bool { return up.Revoked })
}

// reliance returns what needs an issuer, and which of them get shorter certificates because the issuer expires.
func (e issuerChecks) reliance(i *Issuer) (all, shortened []string) {
	note := func(name string, validity time.Duration) {
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
		if e.within(validity, i.NotAfter) && !slices.Contains(shortened, name) {
			shortened = append(shortened, name)
		}
	}

	for _, r := range e.Routes {
		validity := r.Validity
		if r.Shipped && r.Purpose == audit.PurposeTimestamp { // the check would warn for most of the issuer's lifetime
			if !e.stamps {
				continue
			}
			validity = min(validity, i.NotAfter.Sub(i.NotBefore)/3)
		}

		if r.Issuer == i.Name && setUp(r) && r.Err == nil {
			note(nameOf(r), validity)
		}
	}

	for _, below := range e.Issuers {
		relies := below.Parent == i.Name && below.Name != i.Name && i.Successor == "" // else its own successor goes to that one
		if relies && e.open(&below) && !e.within(-healthcheck.Horizon, below.NotAfter) {
			// An adopted issuer may last as long as its root, which is no reason to warn from the first day.
			note("issuer "+below.Name, min(below.NotAfter.Sub(below.NotBefore), i.NotAfter.Sub(i.NotBefore)/3))
		}
	}

	return all, shortened
}

// isParent reports whether an issuer has signed others. If none of them is in use, it was replaced, as in the rollover of a root.
func (e issuerChecks) isParent(i *Issuer) bool {
	return slices.ContainsFunc(e.Issuers, func(below Issuer) bool { return below.Parent == i.Name && below.Name != i.Name })
}

// issuerEnds announces the end of each issuer twice: when it begins to shorten certificates, and at the horizon.
func (e issuerChecks) issuerEnds() {
	for n := range e.Issuers {
		i := &e.Issuers[n]
		all, shortened := e.reliance(i)
		if !e.open(i) || len(all) == 0 && (e.isParent(i) || e.within(-healthcheck.Horizon, i.NotAfter)) {
			continue
		}

		kind := EndOfIssuer
		if i.Parent == i.Name && !i.External {
			kind = EndOfRoot
		}
		e.addEnd(healthcheck.End{Kind: kind, Name: i.Name, At: i.NotAfter})

		f := healthcheck.Finding{Severity: healthcheck.Warning, Subject: i.Name, Ends: i.NotAfter, Remedy: e.successorRemedy(i)}
		f.Public = "the certificate of the issuer " + i.Name + " ends at " + healthcheck.Date(i.NotAfter)
		if e.Now.After(i.NotAfter) && len(all) > 0 { // what relies on it is reported as stopped
			continue
		}

		if len(shortened) > 0 {
			f.Kind, f.Affects = IssuerShortens, shortened
			f.Text = phrase.Of("Certificates from %s are shortened, because its chain expires at %s", i.Name,
				healthcheck.Date(i.NotAfter))
			e.add(f)
		}

		if e.within(healthcheck.Horizon, i.NotAfter) {
			f.Kind, f.Affects = IssuerEnds, all
			f.Text = phrase.Of("Clients reject all certificates of %s from %s, when its chain expires", i.Name,
				healthcheck.Date(i.NotAfter))
			e.add(f)
		}
	}
}

// subordinateEnds announces the expiry of each CA whose key is elsewhere, until it is renewed or revoked. Only its owner can renew it, so a
// CA that lasts long is announced 90 days ahead.
func (e issuerChecks) subordinateEnds() {
	for n := range e.Issuers {
		cut := slices.ContainsFunc(e.chainOf(&e.Issuers[n]), func(up *Issuer) bool { return up.Revoked })
		for _, s := range e.Issuers[n].Subordinates {
			ends := s.Cert.NotAfter
			if cut || s.Revoked != nil || s.Renewed || e.within(-healthcheck.Horizon, ends) {
				continue
			}
			e.addEnd(healthcheck.End{Kind: EndOfSubordinate, Name: s.Name, At: ends})
			if !e.within(min(3*healthcheck.Horizon, ends.Sub(s.Cert.NotBefore)/3), ends) {
				continue
			}

			renew := "chancery ca sign " + s.Name + " --csr FILE"
			e.add(healthcheck.Finding{
				Kind: SubordinateEnds, Severity: healthcheck.Warning, Subject: s.Name, Ends: ends,
				Text: phrase.Of("Clients reject all certificates of %s from %s, when its chain expires", s.Name,
					healthcheck.Date(ends)),
				Remedy: phrase.Of("Have its owner create a new CSR, or revoke it if it is no longer used: %s", renew),
			})
		}
	}
}

// routeObstacle returns why the keys of the cluster get no certificates of a profile, or nil. issuer may be "".
func (e *evaluation) routeObstacle(profile, issuer string) *healthcheck.Obstacle {
	at := slices.IndexFunc(e.Routes, func(r healthcheck.Route) bool { return r.Profile == profile && r.Policy == "" })
	if at < 0 {
		return nil // the database has not been read yet
	}

	r := e.Routes[at]
	if r.Err != nil && issuer == "" {
		return &healthcheck.Obstacle{Why: phrase.OfError(r.Err), Remedy: phrase.Of("Correct the policy: %s", "chancery apply -f DIR")}
	}
	issuer = cmp.Or(issuer, r.Issuer)
	if i := e.issuerByName[issuer]; i != nil && i.Closed && !i.Revoked && e.Now.Before(i.NotAfter) {
		return e.certifyingObstacle(i.Key) // the issuer is closed only to requests
	}

	return e.issuerObstacle(issuer)
}

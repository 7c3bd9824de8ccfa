package health

import (
	"maps"
	"slices"

	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/ops/successors"
)

// What the CA needs in order to outlive its certificates (P13).
var (
	// SuccessorDue reports that a CA is in the last third of its lifetime, and its successor is waiting for approval or cannot be
	// requested. See docs/certificates/authorities.md.
	SuccessorDue = &healthcheck.Kind{Name: "successor-due", Job: healthcheck.Certificates, Event: event.SuccessorDue}

	// RotationUnfinished reports that a request to replace a CA failed after it had created the successor. Repeat the rotation, which
	// continues with that successor. To abandon the successor instead, set `closed: true` in its policy. See
	// docs/certificates/authorities.md.
	RotationUnfinished = &healthcheck.Kind{
		Name: "rotation-unfinished", Job: healthcheck.Certificates, Event: event.SuccessorDue, NotificationSubject: "rotation of {subject}",
	}

	// RootRetires reports that a root CA that has been replaced expires within 180 days. See docs/certificates/authorities.md.
	RootRetires = &healthcheck.Kind{
		Name: "root-retires", Job: healthcheck.Certificates, Event: event.IssuerExpiring, NotificationSubject: "trust in {subject}",
	}

	// IssuerUnusable reports that a CA could not be loaded, or its constraints cannot be applied. See docs/certificates/authorities.md.
	IssuerUnusable = &healthcheck.Kind{
		Name: "issuer-unusable", Job: healthcheck.Certificates, Event: event.IssuanceStopped, NotificationSubject: "loading {subject}",
	}
)

// distributeHorizon is how long before the expiry of a replaced root the operator is reminded of its clients. Nothing shows whether they
// have the new root, and distributing it to them takes longer than a vote.
const distributeHorizon = 180 * day

// successorRemedy returns the step that replaces an issuer.
func (e *evaluation) successorRemedy(i *Issuer) phrase.Phrase {
	if i.External && !i.Closed {
		return phrase.Of("Have its parent CA sign this CSR, then import the certificate: %s", "chancery ca csr "+i.Key)
	}

	for _, up := range e.chainOf(i) { // the issuer may have to wait for the successor of a CA above it
		if remedy := e.waitingRequest(func(n successors.Need) bool { return n.Issuer == up.Name }); !remedy.IsZero() {
			return remedy
		}
		if up.Parent != up.Name && e.issuerByName[up.Parent] != nil && e.issuerByName[up.Parent].NotAfter.After(e.Now) {
			break
		}
	}

	if i.Parent == i.Name || i.Closed || i.Revoked {
		return phrase.Literal("chancery ca rotate " + i.Name)
	}

	return phrase.Literal("chancery ca rotate " + i.Name + " --one-vote")
}

// waitingRequest returns the vote on the request that the server has made for a need; zero: there is none.
func (e *evaluation) waitingRequest(matches func(successors.Need) bool) phrase.Phrase {
	at := slices.IndexFunc(e.Needs, matches)
	if at < 0 || e.Needs[at].Request == "" {
		return phrase.Phrase{}
	}

	n := e.Needs[at]
	vote := "chancery approve sign " + n.Request + " --officer NAME --officer-key FILE"
	switch {
	case n.Obstacle == "":
		return phrase.Literal(vote)
	case n.Approved:
		return phrase.Of("Request %s is approved, and is waiting for this: %s", n.Request, phrase.Message(n.Obstacle))
	}

	return phrase.Of("Officers vote with %s and the request is also waiting for this: %s", vote, phrase.Message(n.Obstacle))
}

// successors reports the issuers that are in the last third of their lives, and the roots that clients must stop relying on.
func (e issuerChecks) successors() {
	for _, n := range e.Needs {
		i := e.issuerByName[n.Issuer]
		if i == nil || i.Successor != "" {
			continue
		}

		f := healthcheck.Finding{
			Kind: SuccessorDue, Severity: healthcheck.Warning, Subject: i.Name, Ends: i.NotAfter, Remedy: e.successorRemedy(i),
		}
		switch {
		case n.Request != "":
			f.Text = phrase.Of("%s needs a successor, because it expires at %s, and the server has requested one",
				i.Name, healthcheck.Date(i.NotAfter))
		case i.External:
			f.Text = phrase.Of("%s needs a new certificate, because it expires at %s", i.Name, healthcheck.Date(i.NotAfter))
		default:
			f.Text = phrase.Of("%s needs a successor, because it expires at %s, and none can be requested now: %s",
				i.Name, healthcheck.Date(i.NotAfter), phrase.Message(n.Obstacle))
		}

		if n.Failure != "" {
			failure := phrase.Of("the previous request failed: %s", n.Failure)
			f.Text = phrase.Of("%s; %s", f.Text, failure)
		}
		e.add(f)
	}

	for _, i := range e.Issuers {
		if i.Parent == i.Name && !i.External && i.Successor != "" && e.within(distributeHorizon, i.NotAfter) && e.Now.Before(i.NotAfter) {
			e.add(healthcheck.Finding{
				Kind: RootRetires, Severity: healthcheck.Warning, Subject: i.Name, Ends: i.NotAfter,
				Text: phrase.Of("Clients that trust only %s, and not %s, reject all certificates from %s",
					i.Name, i.Successor, healthcheck.Date(i.NotAfter)),
				Remedy: phrase.Literal("chancery ca rotate " + i.Name),
				Public: "the root " + i.Name + " ends at " + healthcheck.Date(i.NotAfter) + "; its successor is " + i.Successor,
			})
		}
	}
}

// fixes reports the weaknesses that need a decision of the officers.
func (e *evaluation) fixes() {
	for _, n := range e.Needs {
		if n.Fix == nil {
			continue
		}

		f := healthcheck.Finding{
			Kind: n.Fix.Kind, Severity: healthcheck.Warning, Subject: n.Fix.Subject, Text: n.Fix.Text, Remedy: n.Fix.Remedy,
		}
		switch {
		case n.Request != "":
			f.Text = phrase.Of("%s; the server has requested a fix", f.Text)
			f.Remedy = e.waitingRequest(func(other successors.Need) bool { return other.Request == n.Request })
		case n.Obstacle != "":
			f.Text = phrase.Of("%s; no fix can be requested now: %s", f.Text, phrase.Message(n.Obstacle))
		}

		if n.Failure != "" {
			f.Text = phrase.Of("%s; %s", f.Text, phrase.Of("the previous request failed: %s", n.Failure))
		}
		e.add(f)
	}
}

func (e issuerChecks) unfinishedRotations() {
	for _, i := range e.Issuers {
		successor := e.Unfinished[i.Name]
		if successor == "" {
			continue
		}

		e.add(healthcheck.Finding{
			Kind: RotationUnfinished, Severity: healthcheck.Warning, Subject: i.Name, Remedy: e.successorRemedy(&i),
			Text: phrase.Of("The rotation of %s is unfinished: %s was created, but has not taken over", i.Name, successor),
		})
	}
}

// unusableIssuers reports the issuers that did not load, or have constraints that cannot be applied.
func (e issuerChecks) unusableIssuers() {
	for _, name := range slices.Sorted(maps.Keys(e.Unusable)) {
		f := healthcheck.Finding{
			Kind: IssuerUnusable, Severity: healthcheck.Broken, Subject: name, Remedy: phrase.Literal("chancery audit verify"),
		}
		f.Text = phrase.Of("The issuer %s signs no certificates: %s", name, e.Unusable[name])
		f.Public = "the issuer " + name + " signs no certificates"

		if i := e.issuerByName[name]; i != nil {
			if !e.open(i) {
				continue
			}
			f.Remedy = e.successorRemedy(i)
		}

		e.add(f)
	}
}

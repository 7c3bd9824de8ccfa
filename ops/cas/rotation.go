package cas

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/ca/renewal"
	"chancery/hsmstore"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// Rotation is the path from an issuer to its successor. It keeps no state: progress is evident from the hierarchy and the
// policies in force.
type Rotation struct {
	Old   string        `json:"old"`
	New   string        `json:"new"`
	Steps []PlannedStep `json:"steps"`
}

// PlannedStep is one step of a [Rotation].
type PlannedStep struct {
	What  phrase.Phrase `json:"what"`
	State string        `json:"state"`          // done, next, later
	When  *time.Time    `json:"when,omitempty"` // earliest time it can be done

	Waves  bool   `json:"waves,omitempty"`  // clients are to be told to renew
	Advice string `json:"advice,omitempty"` // how users perform the step

	Act Step `json:"-"` // the step that officers decide on; no Action: a waiting step
}

// Compromise is how far the clients of a compromised issuer have migrated.
type Compromise struct {
	Left     int // certificates in use that it has signed
	Replaced int // … and its successor
	Window   renewal.Window
}

// Print writes the steps as a table.
func (r *Rotation) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for i, s := range r.Steps {
		when := ""
		if s.When != nil {
			when = "not before " + s.When.Format(time.RFC3339)
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\n", i+1, s.State, plaintext.Visible(s.What.String()), when)
	}
	return t.Flush()
}

// unannouncedTime returns how much of a successor's life does not count towards the overlap. It changes only once a day, so that a repeated
// command plans the same request.
func unannouncedTime(old, next api.Issuer) (time.Duration, error) {
	const day = 24 * time.Hour
	age := max(0, time.Since(next.NotBefore).Truncate(day))

	oldCert, err := ParseCertificate(old.Certificate)
	if err != nil {
		return 0, err
	}
	nextCert, err := ParseCertificate(next.Certificate)
	if err != nil {
		return 0, err
	}

	// Under the usual names, servers have been getting its CRL from the start. Otherwise they get it only once the officers have voted.
	usualName := next.Name == ca.Numbered(old.Name, "-")
	usualSubject := nextCert.Subject.CommonName == ca.Numbered(oldCert.Subject.CommonName, " ")
	if usualName && usualSubject {
		return age, nil
	}
	return age + day + quorum.DefaultLifetime, nil
}

// PlanRotation finds out where the rotation of an issuer stands. With now, its key is compromised.
func PlanRotation(h *Snapshot, policies []adminapi.Policy, name, to, commonName string, now *Compromise) (*Rotation, error) {
	old, _, err := h.find(name)
	if err != nil {
		return nil, err
	}
	if old.IsRoot() && now != nil && !old.Lost {
		return nil, exit.Errorf(exit.Usage,
			"%s is a root: create the new one in a ceremony and have the old one cross-sign it (docs/certificates/authorities.md)",
			plaintext.Visible(name))
	}
	if old.IsRoot() {
		return planRollover(h, policies, old, to, commonName)
	}
	to = cmp.Or(to, old.Successor)
	if to == "" {
		next, cn, err := successorName(h, old)
		if err != nil {
			return nil, err
		}
		to, commonName = next, cmp.Or(commonName, cn)
	}
	r := &Rotation{Old: name, New: to}
	if err := r.addCreation(h, policies, old, commonName, now != nil); err != nil {
		return nil, err
	}

	above, _ := h.Issuer(old.Parent)
	terms := handOverTerms{follow: true, overlap: true}
	if next, made := h.Issuer(to); made {
		if terms.waited, err = unannouncedTime(old, next); err != nil {
			return nil, err
		}
	}

	// Nothing follows a compromised issuer, with two exceptions. What has followed a predecessor to it must go on following, and after
	// a loss, the CAs below must find their new parent.
	if now != nil {
		isSuccessor := slices.ContainsFunc(h.Issuers, func(i api.Issuer) bool { return i.Successor == name })
		terms = handOverTerms{follow: isSuccessor || (old.Lost || above.Lost) && len(h.children(old)) > 0}
	}

	changes, err := handOver(policies, old, to, terms)
	if err != nil {
		return nil, err
	}
	text := StepHandOver
	if terms.overlap && !old.Lost {
		text = StepOverlap
	}
	r.add(phrase.Of(text, to, name), old.Closed && len(changes) == 0,
		Step{Action: admin.ChangePolicy, Parameters: policy.Parameters{Changes: changes}}, nil)

	if now != nil {
		r.addReplacementSteps(old, now)
		r.addRevocation(old, above, ca.CACompromise)
		return r, nil
	}
	var ends *time.Time
	if old.Closed {
		ends = &old.LastEnds
	}
	over := ends != nil && time.Now().After(*ends)
	if over {
		ends = nil
	}
	r.add(phrase.Of(StepLast, name), over || old.Revoked, Step{}, ends)
	r.addRevocation(old, above, ca.CessationOfOperation)
	return r, nil
}

// addCreation adds the steps that give the successor its key and certificates.
func (r *Rotation) addCreation(h *Snapshot, policies []adminapi.Policy, old api.Issuer, commonName string, compromised bool) error {
	create, err := successorStep(h, policies, old, r.New, commonName)
	if err != nil {
		return err
	}

	next, made := h.Issuer(r.New)
	if like, ok := create.Parameters.(admin.IssuerParameters); ok && old.ExternalParent != "" {
		key := admin.KeyParameters{
			Name: r.New, Purpose: audit.PurposeIssuer.String(), Algorithm: like.Algorithm, HSMs: like.HSMs, Subject: like.Subject,
		}
		hasKey := made || h.hasUsableKey(r.New, audit.PurposeIssuer)
		r.add(phrase.Of(StepKey, r.New), hasKey, Step{Action: admin.GenerateKey, Parameters: key}, nil)
		r.add(phrase.Of(StepImport, old.ExternalParent, r.New), made, Step{}, nil)
		r.Steps[1].Advice = fmt.Sprintf("Run chancery ca csr %s --out %[1]s.csr, and have %s sign that. "+
			"Then: chancery ca import %[1]s --cert FILE --chain FILE", r.New, old.ExternalParent)
		return nil
	}

	parent := cmp.Or(next.Parent, h.parentFor(old))
	if err := h.checkNotLost(parent); err != nil && !made {
		return err
	}
	r.add(phrase.Of(StepIssuer, r.New, parent), made, create, nil)
	if compromised {
		r.addCrossSteps(h, old, parent)
	}

	return nil
}

// addRevocation adds the last step, unless the CA above can sign no CRL.
func (r *Rotation) addRevocation(old, above api.Issuer, cause ca.Reason) {
	if old.ExternalParent != "" { // nothing here shows whether it has
		advice := fmt.Sprintf("Have %s revoke the certificate of %s, serial %s, for %s.", old.ExternalParent, old.Name, old.Serial, cause)
		if cause == ca.CACompromise {
			r.Steps[len(r.Steps)-1].Advice = "Clients are renewing; do not wait for the last. " + advice
		}
		r.add(phrase.Of(StepRevokeOutside, old.ExternalParent, old.Name), time.Now().After(old.NotAfter), Step{}, nil)
		r.Steps[len(r.Steps)-1].Advice = advice
		return
	}

	if above.Lost {
		r.Steps[len(r.Steps)-1].Advice = fmt.Sprintf("Renew the certificates of %s. It cannot be revoked, as the key of %s was lost.",
			old.Name, above.Name)
		return
	}

	r.add(phrase.Of(StepRevoked, old.Name), old.Revoked,
		Step{Action: admin.RevokeIssuer, Parameters: admin.RevokeIssuerParameters{Name: old.Name, Cause: cause.String()}}, nil)
}

// add records a step; the first that is not done is next.
func (r *Rotation) add(what phrase.Phrase, done bool, act Step, when *time.Time) {
	s := PlannedStep{What: what, State: "next", When: when, Act: act}
	if done {
		s.State = "done"
	} else if slices.ContainsFunc(r.Steps, func(s PlannedStep) bool { return s.State == "next" }) {
		s.State = "later"
	}
	r.Steps = append(r.Steps, s)
}

// successorName names an issuer's successor: the CA that a failed rotation has left, or the next number that is free or still issues.
func successorName(h *Snapshot, old api.Issuer) (name, commonName string, err error) {
	if name, commonName = h.unfinishedSuccessor(old); name != "" {
		return name, commonName, nil
	}

	cert, err := ParseCertificate(old.Certificate)
	if err != nil {
		return "", "", err
	}
	name, commonName = old.Name, cert.Subject.CommonName
	for {
		name, commonName = ca.Numbered(name, "-"), ca.Numbered(commonName, " ")
		if next, there := h.Issuer(name); !there || !next.Revoked && !next.Closed {
			return name, commonName, nil
		}
	}
}

// successorStep returns an issuer like another issuer, with a name and a key of its own.
func successorStep(h *Snapshot, policies []adminapi.Policy, old api.Issuer, to, commonName string) (s Step, err error) {
	cert, err := ParseCertificate(old.Certificate)
	if err != nil {
		return s, err
	}

	subject, err := dn.FromDER(cert.RawSubject)
	if err != nil {
		return s, err
	}
	if commonName == "" {
		commonName = ca.Numbered(cert.Subject.CommonName, " ")
	}

	subject = subject.WithCommonName(commonName)
	p := CAStep{Name: to, Issuer: h.parentFor(old), Subject: subject, Permit: PermittedNames(cert), Deny: ExcludedNames(cert)}
	switch {
	case old.Parent == old.Name:
		p.Profile = "root"
		p.Issuer = to
	case !cert.MaxPathLenZero:
		p.Profile = "intermediate"
	}

	p.useProfile(policies, old.Profile)
	for _, k := range h.Keys {
		if k.Name != old.Key {
			continue
		}
		p.Algorithm = k.Algorithm
		for _, m := range h.HSMs {
			if m.Role == hsmstore.RoleOffline && slices.Contains(k.HSMs, m.Name) {
				p.HSMs = []string{m.Name}
			}
		}
	}

	s.Kind = "intermediate"
	s.setIssuer(p, p.Issuer, "issuing")
	return s, nil
}

// useProfile names the profile of the issuer that is replaced, if it is still in force, and leaves out the name constraints that
// the profile brings.
func (p *CAStep) useProfile(policies []adminapi.Policy, name string) {
	prof := profileIn(policies, name)
	if prof == nil || !prof.IsCA() {
		return
	}

	p.Profile = name
	if prof.Constraints == nil {
		return
	}
	if len(prof.Constraints.Permit) > 0 {
		p.Permit = nil
	}

	for _, rule := range prof.Constraints.Deny {
		p.Deny = slices.DeleteFunc(p.Deny, func(text string) bool { return text == rule.String() })
	}
}

// profileIn reads a profile; nil if there is none that this version understands.
func profileIn(policies []adminapi.Policy, name string) *certprofile.Profile {
	at := slices.IndexFunc(policies, func(d adminapi.Policy) bool { return d.Kind == ca.ProfilePolicy && d.Name == name })
	if at < 0 {
		return nil
	}
	prof, _ := certprofile.Read(name, policies[at].Document)
	return prof
}

// PermittedNames returns the permitted subtrees of a certificate, written as in a ceremony.
func PermittedNames(c *x509.Certificate) []string {
	permitted, _ := certpath.Rules(c)
	return permitted
}

// ExcludedNames returns the excluded subtrees of a certificate, written as in a ceremony.
func ExcludedNames(c *x509.Certificate) []string {
	_, excluded := certpath.Rules(c)
	return excluded
}

// addCrossSteps adds the steps in which the successor gets the cross-certificates that the old issuer had.
func (r *Rotation) addCrossSteps(h *Snapshot, old api.Issuer, parent string) {
	next, made := h.Issuer(r.New)
	needed := false
	for _, x := range old.Cross {
		by, ok := h.Issuer(x.By)
		if !ok || by.Revoked || by.Lost || by.Name == old.Parent { // of an external CA, or its own previous certificate
			continue
		}

		needed = true
		done := false
		for _, has := range next.Cross {
			done = done || has.By == x.By
		}

		profile := "intermediate"
		if cert, err := ParseCertificate(old.Certificate); err == nil && cert.MaxPathLenZero {
			profile = "issuing"
		}
		r.add(phrase.Of(StepCross, r.New, x.By, old.Name), made && done,
			Step{Action: admin.CrossSign, Parameters: admin.CrossParameters{By: x.By, Of: r.New, Profile: profile}}, nil)
	}

	if !needed {
		r.add(phrase.Of(StepNoCross, parent, r.New), made, Step{}, nil)
	}
}

// addReplacementSteps adds the steps in which the certificates of a compromised issuer are replaced.
func (r *Rotation) addReplacementSteps(old api.Issuer, now *Compromise) {
	gone := old.Closed && now.Left == 0
	r.add(phrase.Of(StepWaves), gone || old.Revoked || !now.Window.End.IsZero(), Step{}, nil)
	r.Steps[len(r.Steps)-1].Waves = true
	r.add(phrase.Of(StepReplaced, now.Replaced, now.Replaced+now.Left), gone || old.Revoked, Step{}, nil)
}

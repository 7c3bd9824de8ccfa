package cas

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/ops/requests"
)

// IsDue reports whether a CA needs a successor: it is near its end, or a clock that had run ahead made it.
func IsDue(notBefore, notAfter, now time.Time) bool {
	return now.After(successorDue(notBefore, notAfter)) || isAhead(notBefore, now)
}

func isAhead(notBefore, now time.Time) bool { return notBefore.Sub(now) > time.Hour }

// successorDue returns when a CA needs a successor: with a third of its lifetime left. The shipped profiles then leave 20 months
// for a vote on an issuer, and over six years to distribute a root.
func successorDue(notBefore, notAfter time.Time) time.Time {
	return notAfter.Add(-notAfter.Sub(notBefore) / 3)
}

// NeedsSuccessor reports whether an issuer is to continue beyond its end, and nothing replaces it yet.
func (h *Snapshot) NeedsSuccessor(i api.Issuer, policies []adminapi.Policy, now time.Time) bool {
	if i.Revoked || i.Closed || i.Last || i.Successor != "" {
		return false
	}
	if isNamed(i, policies) {
		return true
	}

	cert, err := ParseCertificate(i.Certificate)
	if err != nil {
		return false
	}
	if cert.MaxPathLenZero || !i.IsRoot() && len(h.children(i)) == 0 {
		return !now.After(i.NotAfter) // requests may name it
	}

	return slices.ContainsFunc(h.children(i), func(child api.Issuer) bool { return h.NeedsSuccessor(child, policies, now) })
}

func (h *Snapshot) children(of api.Issuer) (out []api.Issuer) {
	for _, i := range h.Issuers {
		if i.Parent == of.Name && i.Name != of.Name {
			out = append(out, i)
		}
	}
	return out
}

// PlanSuccession returns the request that replaces an issuer in one vote. to and commonName name the successor; "": with the next
// number.
func PlanSuccession(h *Snapshot, policies []adminapi.Policy, name, to, commonName string) (p requests.RotationParameters, err error) {
	old, cert, err := h.replaceable(name)
	if err != nil {
		return p, err
	}
	if old.Successor != "" || old.Closed {
		return p, exit.Errorf(exit.Usage, "%s is already replaced; chancery ca rotate %[1]s --plan shows what is left",
			plaintext.Visible(name))
	}

	if to == "" {
		next, cn := h.freeName(old, cert)
		to = next
		commonName = cmp.Or(commonName, cn)
	}

	step, err := successorStep(h, policies, old, to, commonName)
	if err != nil {
		return p, err
	}

	issuer, _ := step.ParametersFor(h).(admin.IssuerParameters)
	p = requests.RotationParameters{Name: name, Successor: to, Issuer: &issuer}
	if _, p.Exists, err = h.hasIssuer(issuer); err != nil {
		return p, err
	}
	if p.Changes, err = succession(policies, old, to); err != nil {
		return p, err
	}

	ends := "expires on " + old.NotAfter.UTC().Format(time.DateOnly)
	if isAhead(old.NotBefore, time.Now()) {
		ends = "is not valid before " + old.NotBefore.UTC().Format(time.DateOnly)
	}

	if old.Parent != old.Name {
		p.Reason = fmt.Sprintf("Issuer %s %s. Its successor %s, under %s, takes over its profiles, provisioners, roles and "+
			"clients. Certificates in use stay valid, and their CRLs continue.", name, ends, to, issuer.Parent)
		p.Reason += widening(cert, issuer, policies)
		return p, h.checkParent(old, issuer.Parent, policies)
	}

	p.Reason = fmt.Sprintf("Root %s %s. Its successor %s is created, which every client must come to trust. "+
		"Issuers move to it as they are replaced.", name, ends, to)
	if old.Lost {
		p.Reason = fmt.Sprintf("The key of root %s was lost. Its successor %s is created without a cross-certificate, so every client "+
			"must trust it before issuers move to it.", name, to)
	}
	if p.Exists {
		p.Reason += " An earlier request has already created " + to + "."
	}
	p.Reason += widening(cert, issuer, policies)
	_, crossed, err := h.hasCrossCertificate(name, to)

	// Below a root that limits the path length, one more certificate would make chains too long.
	p.CrossSign = !crossed && !old.Lost && pathLen(cert) < 0 && time.Now().Before(old.NotAfter) && !isAhead(old.NotBefore, time.Now())
	return p, err
}

// checkSuccessor refuses a successor of another rank, and one that cannot take over.
func (h *Snapshot) checkSuccessor(old api.Issuer, p requests.RotationParameters) error {
	root := old.Parent == old.Name
	if root != (p.Issuer.Parent == p.Successor) || p.CrossSign && !root {
		return errors.New("the successor of a root must be a root, and only a root is cross-signed in a rotation")
	}
	if p.CrossSign && old.Lost {
		return fmt.Errorf("the key of %s was lost, so it cannot cross-sign; ask again: chancery ca rotate %[1]s", old.Name)
	}

	if err := h.checkNotLost(p.Issuer.Parent); err != nil && !p.Exists {
		return err
	}
	return h.checkTakesOver(p)
}

// checkTakesOver refuses an existing successor that is out of service or not as the request describes it.
func (h *Snapshot) checkTakesOver(p requests.RotationParameters) error {
	if next, there := h.Issuer(p.Successor); there && (next.Revoked || next.Lost || next.Closed || next.Unusable != "") {
		return fmt.Errorf("%s signs no certificates, so it cannot be a successor", plaintext.Visible(p.Successor))
	}

	_, _, err := h.hasIssuer(*p.Issuer)
	return err
}

// widening tells officers what an issuer's certificate limits and its successor's would not; "": nothing. The profile that made
// it may be unknown, as after an adoption or a restore, or have changed.
func widening(old *x509.Certificate, next admin.IssuerParameters, policies []adminapi.Policy) string {
	prof := profileIn(policies, next.Profile)
	if prof == nil {
		return ""
	}

	var lost []string
	usages := len(old.ExtKeyUsage) + len(old.UnknownExtKeyUsage)
	moreUsages := slices.ContainsFunc(prof.EKU, func(u x509.ExtKeyUsage) bool { return !slices.Contains(old.ExtKeyUsage, u) })
	if usages > 0 && (len(prof.ExtKeyUsage) == 0 || len(prof.ExtKeyUsage) > usages || moreUsages) {
		lost = append(lost, "extended key usages")
	}

	if pathLen(old) >= 0 && (prof.MaxPathLen() < 0 || prof.MaxPathLen() > old.MaxPathLen) {
		lost = append(lost, "path length")
	}
	if was := PermittedNames(old); len(was) > 0 && len(next.Permit) == 0 && prof.Constraints != nil &&
		slices.ContainsFunc(prof.Constraints.Permit, func(r certprofile.NameRule) bool { return !slices.Contains(was, r.String()) }) {
		lost = append(lost, "permitted names")
	}

	if lost == nil {
		return ""
	}

	return " Note: the successor has wider " + strings.Join(lost, " and ") + "."
}

func (h *Snapshot) find(name string) (api.Issuer, *x509.Certificate, error) {
	i, ok := h.Issuer(name)
	if _, parent := h.LastSigned(name); parent != "" {
		return i, nil, fmt.Errorf("the key of %s is elsewhere; create a request there, and renew it: chancery ca sign %[1]s --csr FILE",
			plaintext.Visible(name))
	}
	if !ok {
		return i, nil, fmt.Errorf("there is no CA %s; chancery ca list shows all", plaintext.Visible(name))
	}
	cert, err := ParseCertificate(i.Certificate)
	return i, cert, err
}

// replaceable finds an issuer that one vote can replace: a local CA, or it itself, has signed it.
func (h *Snapshot) replaceable(name string) (api.Issuer, *x509.Certificate, error) {
	old, cert, err := h.find(name)
	if err == nil && old.ExternalParent != "" {
		return old, nil, exit.Errorf(exit.Usage,
			"an external CA signed %s: have it sign the output of chancery ca csr %s, then run chancery ca import %[1]s",
			plaintext.Visible(name), plaintext.Visible(old.Key))
	}
	return old, cert, err
}

// freeName names an issuer's successor: the CA that a failed rotation has left, or else the next number that is free or was
// created since the issuer became due. Others with such a name, as team-2 beside team-1, have nothing to do with it.
func (h *Snapshot) freeName(old api.Issuer, cert *x509.Certificate) (name, commonName string) {
	if name, commonName = h.unfinishedSuccessor(old); name != "" {
		return name, commonName
	}

	name, commonName = old.Name, cert.Subject.CommonName
	for {
		name, commonName = ca.Numbered(name, "-"), ca.Numbered(commonName, " ")
		next, there := h.Issuer(name)
		hasKey := slices.ContainsFunc(h.Keys, func(k hsmapi.Key) bool { return k.Name == name })
		if !there && (!hasKey || h.hasUsableKey(name, audit.PurposeIssuer)) {
			return name, commonName
		}

		made, err := ParseCertificate(next.Certificate)
		if err == nil && !next.Revoked && !next.Closed && made.Subject.CommonName == commonName &&
			slices.Equal(PermittedNames(made), PermittedNames(cert)) &&
			next.NotBefore.After(successorDue(old.NotBefore, old.NotAfter).Add(-time.Hour)) {
			return name, commonName
		}
	}
}

// parentFor returns who signs an issuer's successor: the same CA for as long as it covers a whole lifetime, so that clients have
// the most time to trust a new root, and then that CA's own successor.
func (h *Snapshot) parentFor(old api.Issuer) string {
	wanted := time.Now().Add(old.NotAfter.Sub(old.NotBefore))
	parent, _ := h.Issuer(old.Parent)
	for range h.Issuers { // successors may form a loop
		next, ok := h.Issuer(parent.Successor)
		works := !parent.Closed && !parent.Lost && !parent.Revoked && !isAhead(parent.NotBefore, time.Now())
		if !ok || works && parent.NotAfter.After(wanted) {
			break
		}
		parent = next
	}

	return cmp.Or(parent.Name, old.Parent)
}

// checkNotLost refuses a parent that will never sign again.
func (h *Snapshot) checkNotLost(parent string) error {
	up, _ := h.Issuer(parent)
	if !up.Lost {
		return nil
	}
	return refusal.New(refusal.WrongState, "issuer",
		"the key of %s was lost with its HSMs, so that CA needs a successor first: chancery ca rotate %s",
		plaintext.Visible(parent), plaintext.Visible(parent))
}

// waitForParent is how long before its end an issuer stops waiting for the successor of its parent, and takes a short one.
const waitForParent = 90 * 24 * time.Hour

// checkParent refuses a successor that would end no later than the issuer it replaces. It also has an issuer wait while its parent
// is being replaced and would shorten the successor.
func (h *Snapshot) checkParent(old api.Issuer, parent string, policies []adminapi.Policy) error {
	if err := h.checkNotLost(parent); err != nil {
		return err
	}

	up, _, err := h.replaceable(parent)
	local := err == nil
	if up.Name == "" {
		return nil // the request says that it does not exist
	}

	now := time.Now()
	gainsNothing := now.After(up.NotAfter) || !up.NotAfter.After(old.NotAfter) && !isAhead(old.NotBefore, now)
	shortens := up.NotAfter.Before(now.Add(old.NotAfter.Sub(old.NotBefore)))
	parentFirst := local && shortens && IsDue(up.NotBefore, up.NotAfter, now) && h.NeedsSuccessor(up, policies, now)
	if gainsNothing || isAhead(up.NotBefore, now) || parentFirst && old.NotAfter.Sub(now) > waitForParent {
		return fmt.Errorf("%s cannot have a successor before %s has one: chancery ca rotate %[2]s",
			plaintext.Visible(old.Name), plaintext.Visible(parent))
	}

	return nil
}

// planRollover returns the steps from a root to its successor.
func planRollover(h *Snapshot, policies []adminapi.Policy, old api.Issuer, to, commonName string) (*Rotation, error) {
	r := &Rotation{Old: old.Name, New: old.Successor}
	var act Step
	first := StepRoot
	if old.Successor == "" {
		p, err := PlanSuccession(h, policies, old.Name, to, commonName)
		if err != nil {
			return nil, err
		}
		r.New = p.Successor
		act = Step{Action: admin.RotateIssuer, Parameters: p}
		if p.Exists {
			first = StepRootExists
		}
	}

	r.add(phrase.Of(first, r.New, old.Name), old.Successor != "", act, nil)
	ends := old.NotAfter.UTC()
	over := old.Successor != "" && time.Now().After(ends)
	distribute := phrase.Of(StepDistribute, r.New, old.Name, ends.Format(time.DateOnly))
	if old.Lost {
		distribute = phrase.Of(StepTrustNow, r.New, old.Name)
	}
	r.add(distribute, over, Step{}, nil)

	if next, made := h.Issuer(r.New); made {
		r.Steps[1].Advice = "On each client: chancery bootstrap --server URL --fingerprint " + next.SHA256 + " --install"
	}

	return r, nil
}

// pathLen returns the path length of a CA, or -1 for none, also for a root of version 1.
func pathLen(c *x509.Certificate) int {
	if !c.BasicConstraintsValid {
		return -1
	}
	return c.MaxPathLen
}

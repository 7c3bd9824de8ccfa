package ca

import (
	"crypto/sha256"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/period"
	"chancery/internal/refusal"
)

// Choices are what a requester may ask for beside a CSR. Many appliances keep their key and write a CSR that has only a common name, or
// names that are of no use. The profile evaluates chosen names as it evaluates the names of a CSR: nobody has verified them.
type Choices struct {
	Names        []san.Name    // names that are added to the names of the CSR
	ReplaceNames bool          // the names of the CSR are left out
	Lifetime     time.Duration // from now, or from the requested start; 0: as long as the profile allows
}

// ReadNames reads chosen names, each as [san.Typed] does. Errors: [*refusal.Error].
func ReadNames(texts []string) (names []san.Name, err error) {
	if err := certprofile.CheckNameCount(len(texts)); err != nil {
		return nil, err
	}
	for _, text := range texts {
		n, err := san.Typed(text)
		if r := refusal.As(err); r != nil {
			return nil, refusal.New(r.Code, "names", "%s", r.Phrase())
		}
		if err != nil {
			return nil, err
		}
		names = append(names, n)
	}
	return names, nil
}

// beside returns what, apart from the profile, decides how the CSR of a request is read.
func (r Request) beside() certprofile.Beside {
	return certprofile.Beside{Names: r.Choices.Names, ReplaceNames: r.Choices.ReplaceNames, Renews: r.Renews}
}

// Settled returns a request that lists all its names, as its preview has them, if it chose any. Which of a CSR's own names are kept beside
// chosen names depends on the profile, and officers must not have to work that out.
func (r Request) Settled(would *Preview) Request {
	if len(r.Choices.Names) > 0 {
		r.Choices.Names = would.Names
		r.Choices.ReplaceNames = true
	}
	return r
}

// ForOfficers returns the parameters with which officers are asked to approve a [Request.Settled] request, which the issuer would
// sign. Errors: [*refusal.Error].
func (r Request) ForOfficers(issuer string) (admin.IssueParameters, error) {
	if !r.NotBefore.IsZero() || !r.NotAfter.IsZero() {
		return admin.IssueParameters{}, refusal.New(refusal.BadValidity, "not_after",
			"officers must approve certificates of profile %s, which may take days; ask for a lifetime in place of exact times", r.Profile)
	}

	if r.Renewable {
		return admin.IssueParameters{}, refusal.New(refusal.BadValidity, "renewable",
			"officers must approve each certificate of profile %s, so it cannot renew itself", r.Profile)
	}

	asked, err := certprofile.RequestedWith(r.CSR, r.beside())
	if err != nil {
		return admin.IssueParameters{}, err
	}

	p := r.parameters(issuer)
	p.Asked = asked
	return p, nil
}

// parameters returns all of a request that an approval covers.
func (r Request) parameters(issuer string) admin.IssueParameters {
	p := admin.IssueParameters{
		Profile:   r.Profile,
		Issuer:    issuer,
		CSR:       r.CSR,
		Requester: r.Requester,
		Lifetime:  period.Duration(r.Choices.Lifetime),
	}
	for _, n := range r.Choices.Names {
		p.Names = append(p.Names, n.String())
	}
	return p
}

// RequestOf is the inverse of [Request.ForOfficers]. Errors: [*refusal.Error].
func RequestOf(p admin.IssueParameters) (Request, error) {
	names, err := ReadNames(p.Names)
	if err != nil {
		return Request{}, err
	}

	choices := Choices{Names: names, ReplaceNames: len(names) > 0, Lifetime: p.Lifetime.Std()}
	return Request{Profile: p.Profile, Issuer: p.Issuer, CSR: p.CSR, Requester: p.Requester, Choices: choices}, nil
}

// Digest returns a digest of what a request asks for, by which a repetition is told from another request: see [Once].
func (r Request) Digest() [32]byte {
	text := fmt.Sprintf("%s\n%s\n%d\n%d\n%v\n%s", r.Profile, r.Issuer, r.NotBefore.Unix(), r.NotAfter.Unix(), r.Names, r.CSR)

	// Without choices the digest is the same as in earlier releases, so that a repetition is recognized across an upgrade.
	if c := r.Choices; c.Any() {
		text = fmt.Sprintf("%q %t %d\n%s", c.Names, c.ReplaceNames, c.Lifetime, text)
	}
	if r.Renewable {
		text = "renewable\n" + text
	}
	return sha256.Sum256([]byte(text))
}

// Any reports whether anything was chosen.
func (c Choices) Any() bool {
	choosesNames := len(c.Names) > 0 || c.ReplaceNames
	return choosesNames || c.Lifetime != 0
}

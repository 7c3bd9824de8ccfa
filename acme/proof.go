package acme

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"chancery/acme/validation"
	"chancery/ca/san"
)

// prover decides which names may be ordered, and whether an account controls them.
type prover struct {
	cfg       *Config
	dirs      *directories
	validator *validation.Validator
}

// supportedChallenges are in the order in which clients should try them; some take the first that they find.
var supportedChallenges = []validation.Method{validation.HTTP01, validation.DNS01, validation.TLSALPN01, validation.DNSAccount01}

// defaultChallenges are the challenges that a provisioner offers by default.
var defaultChallenges = supportedChallenges[:3]

// acceptedChallenges returns the challenges that the provisioner accepts.
func (p *Provisioner) acceptedChallenges() []validation.Method {
	if p.Attestation != nil {
		return []validation.Method{validation.DeviceAttest01}
	}
	if len(p.Challenges) == 0 {
		return defaultChallenges
	}
	return p.Challenges
}

// challengesFor returns the accepted challenges that can prove a name, or the name together with its subdomains.
func (p *Provisioner) challengesFor(n san.Name, subdomains bool) (out []validation.Method) {
	if n.Kind == san.Device {
		return []validation.Method{validation.DeviceAttest01}
	}

	// Only control of the DNS zone proves all names in it (RFC 8555 §7.1.3, RFC 9444 §6). An address has no DNS record to prove it
	// with (RFC 8738 §7).
	needsDNS := n.Wildcard() || subdomains
	for _, m := range supportedChallenges {
		fits := !needsDNS
		if m == validation.DNS01 || m == validation.DNSAccount01 {
			fits = n.Kind != san.IP
		}
		if fits && slices.Contains(p.acceptedChallenges(), m) {
			out = append(out, m)
		}
	}
	return out
}

// canProveSubdomains reports whether one challenge may prove a name together with its subdomains (RFC 9444).
func (p *Provisioner) canProveSubdomains(n san.Name) bool {
	return p.Subdomains && len(p.challengesFor(n, true)) > 0
}

// host returns the name to validate: the name itself, or what follows the "*.".
func host(n san.Name) string { return strings.TrimPrefix(n.Value, "*.") }

// covers reports whether the authorization is for the name, or for a parent domain including its subdomains (RFC 9444).
func (a Authz) covers(n san.Name) bool {
	if a.Name == n {
		return true
	}
	bothDomains := a.Name.Kind == san.DNS && n.Kind == san.DNS
	if !a.Subdomains || !bothDomains {
		return false
	}
	return strings.HasSuffix(n.Value, "."+a.Name.Value)
}

// validate carries out a challenge and, if the provisioner asks for it, the CAA check. It stores nothing. A challenge that fails
// has a Failure in the report; an error means that the server could not try it.
func (pr *prover) validate(ctx context.Context, v PendingValidation) (validation.Report, error) {
	dir, err := pr.dirs.byName(ctx, v.Provisioner)
	if errors.As(err, new(*Problem)) {
		return validation.Report{
			Failure: &validation.Failure{
				Kind:   validation.Unauthorized,
				Detail: "the account's provisioner no longer exists; ask an administrator for another directory",
			},
		}, nil
	}
	if err != nil {
		return validation.Report{}, err
	}

	method := validation.Method(v.Challenge.Type)
	if v.Name.Kind == san.Device {
		return validation.Report{
			Failure: &validation.Failure{
				Kind:   validation.BadAttestation,
				Detail: "an attestation cannot be tested from here, as only the device can make one; let the device order again",
			},
		}, nil
	}

	// The policy may have changed since the challenge was offered.
	if !slices.Contains(dir.challengesFor(v.Name, false), method) {
		return validation.Report{
			Failure: &validation.Failure{
				Kind:   validation.Unauthorized,
				Detail: "this provisioner does not offer the challenge " + quote(v.Challenge.Type) + " for the name; create a new order",
			},
		}, nil
	}

	// The key authorization joins the token with the thumbprint of the account's key, so a response proves nothing for another
	// account.
	r := pr.validator.In(dir.Validation).Validate(ctx, validation.Task{Method: method, Host: host(v.Name),
		Token: v.Challenge.Token, KeyAuthorization: v.Challenge.Token + "." + v.Thumbprint, Accounts: dir.accounts(v.Account)})

	needsCAA := v.Name.Kind == san.DNS && len(dir.CAA) > 0
	if r.Failure == nil && needsCAA {
		caa := pr.checkCAA(ctx, dir, v.Account, v.Name, method)
		r.Failure = caa.Failure
		r.Steps = append(r.Steps, caa.Steps...)
	}

	return r, nil
}

// checkCAA asks who may issue for a name that the account proved by a method (RFC 8659).
func (pr *prover) checkCAA(ctx context.Context, dir directory, account string, n san.Name, by validation.Method) validation.Report {
	return pr.validator.In(dir.Validation).CheckCAA(ctx,
		validation.CAAQuery{Domain: host(n), Wildcard: n.Wildcard(), Issuers: dir.CAA, Accounts: dir.accounts(account), Method: by})
}

// problemOfFailure converts the failure of a validation to the form that clients see. It returns nil for nil.
func problemOfFailure(f *validation.Failure) *Problem {
	if f == nil {
		return nil
	}
	status := http.StatusBadRequest
	switch f.Kind {
	case validation.IncorrectResponse, validation.Unauthorized, validation.CAA:
		status = http.StatusForbidden
	}
	return problem(status, errorNS+ProblemType(f.Kind), "%s", f.Detail)
}

// recheckOrder checks, just before issuance, that the policy and CAA still let this CA issue every name of an order to the account. Both
// may have changed since the order was created, and an authorization can be weeks old. authzs has one authorization for each name.
//
// It does not check that the account and the authorizations are still valid. Its caller does.
func (pr *prover) recheckOrder(ctx context.Context, dir directory, account Account, o Order, authzs []Authz) error {
	if _, ok := dir.Profiles[o.Profile]; o.Profile != "" && !ok {
		return problem(http.StatusForbidden, InvalidProfile, "the order's profile is no longer offered; create a new order")
	}

	proofs := make([]validation.Method, len(o.Names))
	for i, n := range o.Names {
		// A name counts as proven in one of three ways, each under the current policy: it is pre-approved, it has passed a
		// challenge, or it belongs to an attested device.
		proven := authzs[i].Granted && dir.preapproved(account, n)
		if passed := slices.IndexFunc(authzs[i].Challenges, func(c Challenge) bool { return c.Status == Valid }); passed >= 0 {
			proofs[i] = validation.Method(authzs[i].Challenges[passed].Type)
			methodAccepted := slices.Contains(dir.acceptedChallenges(), proofs[i])
			scopeAccepted := dir.Subdomains || authzs[i].Name == n
			proven = methodAccepted && scopeAccepted
		}
		if n.Kind == san.Device {
			proven = dir.Attestation.accepts(authzs[i].attested(), n.Value)
		}

		if !dir.permits(account, n) || !proven {
			id := identifier(n)
			return &Problem{
				Type:   RejectedIdentifier,
				Status: http.StatusForbidden,
				Detail: "the policy of this CA has changed since the order and no longer permits one of its names; create a new order",
				Subproblems: []*Problem{
					{Type: RejectedIdentifier, Detail: "no longer permitted, or not with the existing validation", Identifier: &id},
				},
			}
		}
	}

	if len(dir.CAA) == 0 {
		return nil
	}

	// CAA is looked up for the order's own names, even if a parent domain was proved. Addresses and pre-approved names are
	// exempt.
	refused := make([]*Problem, len(o.Names))
	var g errgroup.Group
	g.SetLimit(16)

	for i, n := range o.Names {
		if n.Kind == san.DNS && !authzs[i].Granted {
			g.Go(func() error {
				refused[i] = problemOfFailure(pr.checkCAA(ctx, dir, o.Account, n, proofs[i]).Failure)
				return nil
			})
		}
	}

	_ = g.Wait() // none returns an error
	var bad []*Problem
	for i, p := range refused {
		if p != nil {
			id := identifier(o.Names[i])
			bad = append(bad, &Problem{Type: p.Type, Detail: p.Detail, Identifier: &id})
		}
	}

	if len(bad) == 0 {
		return nil
	}

	return &Problem{
		Type:        CAA,
		Status:      http.StatusForbidden,
		Detail:      "DNS does not let this CA issue for " + strconv.Itoa(len(bad)) + " of the names; the subproblems give the reasons",
		Subproblems: bad,
	}
}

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

// offered are the supported challenges, in the order in which clients should try them; some take the first that they find.
var offered = []validation.Method{validation.HTTP01, validation.DNS01, validation.TLSALPN01, validation.DNSAccount01}

// defaultChallenges are the challenges that a provisioner offers by default.
var defaultChallenges = offered[:3]

// allowed returns the challenges that the provisioner accepts.
func (p *Provisioner) allowed() []validation.Method {
	if p.Attestation != nil {
		return []validation.Method{validation.DeviceAttest01}
	}
	if len(p.Challenges) == 0 {
		return defaultChallenges
	}
	return p.Challenges
}

// methods returns the challenges that can prove a name with this provisioner: for an address there is no DNS record (RFC 8738
// §7), and only the owner of a zone speaks for all names in it (RFC 8555 §7.1.3, RFC 9444 §6).
func (p *Provisioner) methods(n san.Name, subdomains bool) (out []validation.Method) {
	if n.Kind == san.Device {
		return []validation.Method{validation.DeviceAttest01}
	}
	for _, m := range offered {
		dns := m == validation.DNS01 || m == validation.DNSAccount01
		if slices.Contains(p.allowed(), m) && !(dns && n.Kind == san.IP) && (dns || !n.Wildcard() && !subdomains) {
			out = append(out, m)
		}
	}
	return out
}

// host returns the name to validate: the name itself, or what follows the "*.".
func host(n san.Name) string { return strings.TrimPrefix(n.Value, "*.") }

// covers reports whether the authorization is for the name, or for a parent domain including its subdomains (RFC 9444).
func (a Authz) covers(n san.Name) bool {
	return a.Name == n || a.Subdomains && a.Name.Kind == san.DNS && n.Kind == san.DNS && strings.HasSuffix(n.Value, "."+a.Name.Value)
}

// check carries out the challenge of a pending validation.
func (pr *prover) check(ctx context.Context, v PendingValidation) (validation.Report, error) {
	at, err := pr.dirs.byName(ctx, v.Provisioner)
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

	if !slices.Contains(at.methods(v.Name, false), method) { // the policy has changed since it was offered
		return validation.Report{
			Failure: &validation.Failure{
				Kind:   validation.Unauthorized,
				Detail: "this provisioner does not offer the challenge " + quote(v.Challenge.Type) + " for the name; create a new order",
			},
		}, nil
	}

	r := pr.validator.In(at.Validation).Validate(ctx, validation.Task{Method: method, Host: host(v.Name),
		Token: v.Challenge.Token, KeyAuthorization: v.Challenge.Token + "." + v.Thumbprint, Accounts: at.accounts(v.Account)})
	if r.Failure == nil && v.Name.Kind == san.DNS && len(at.CAA) > 0 {
		caa := pr.checkCAA(ctx, at, v.Account, v.Name, method)
		r.Failure, r.Steps = caa.Failure, append(r.Steps, caa.Steps...)
	}

	return r, nil
}

// checkCAA asks who may issue for a name that the account proved by a method (RFC 8659).
func (pr *prover) checkCAA(ctx context.Context, at directory, account string, n san.Name, by validation.Method) validation.Report {
	return pr.validator.In(at.Validation).CheckCAA(ctx,
		validation.CAAQuery{Domain: host(n), Wildcard: n.Wildcard(), Issuers: at.CAA, Accounts: at.accounts(account), Method: by})
}

// failed converts a failure to the form that clients see.
func failed(f *validation.Failure) *Problem {
	if f == nil {
		return nil
	}
	status := http.StatusBadRequest
	if f.Kind == validation.IncorrectResponse || f.Kind == validation.Unauthorized || f.Kind == validation.CAA {
		status = http.StatusForbidden
	}
	return problem(status, errorNS+ProblemType(f.Kind), "%s", f.Detail)
}

// mayIssue rechecks, for every name of an order, whether the policy and DNS let this CA issue it to the account: both may
// have changed since.
func (pr *prover) mayIssue(ctx context.Context, at directory, account Account, o Order, authzs []Authz) error {
	if _, ok := at.Profiles[o.Profile]; o.Profile != "" && !ok {
		return problem(http.StatusForbidden, InvalidProfile, "the order's profile is no longer offered; create a new order")
	}

	proofs := make([]validation.Method, len(o.Names))
	for i, n := range o.Names {
		proven := authzs[i].Granted && at.preapproved(account, n)
		if by := slices.IndexFunc(authzs[i].Challenges, func(c Challenge) bool { return c.Status == Valid }); by >= 0 {
			proofs[i] = validation.Method(authzs[i].Challenges[by].Type)
			proven = slices.Contains(at.allowed(), proofs[i]) && (at.Subdomains || authzs[i].Name == n)
		}
		if n.Kind == san.Device {
			proven = at.Attestation.accepts(authzs[i].attested(), n.Value)
		}

		if !at.permits(account, n) || !proven {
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

	if len(at.CAA) == 0 {
		return nil
	}

	refused := make([]*Problem, len(o.Names))
	var g errgroup.Group
	g.SetLimit(16)

	for i, n := range o.Names {
		if n.Kind == san.DNS && !authzs[i].Granted {
			g.Go(func() error {
				refused[i] = failed(pr.checkCAA(ctx, at, o.Account, n, proofs[i]).Failure)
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

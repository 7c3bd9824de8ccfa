package admin

import (
	"slices"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
)

// PrincipalKind is how a caller authenticated.
type PrincipalKind string

// The kinds of principals.
const (
	ByAdminToken     PrincipalKind = "admin-token" // the token created at first start; not a person
	ByOfficer        PrincipalKind = "officer"     // a person on the user list, with a passkey
	ByServiceAccount PrincipalKind = "machine"     // an API token or a client certificate
	ByOIDC           PrincipalKind = "oidc"        // a person whom an OpenID provider vouches for; never votes
	ByLogin          PrincipalKind = "login"       // a pod or job that has a role of a login policy
)

// Principal is the authenticated caller. The zero value may do nothing.
type Principal struct {
	Kind        PrincipalKind
	Name        string
	Assignments []rbac.Assignment
	Owner       string            // of a service account: the requester who made it
	Created     time.Time         // of a service account
	Expires     time.Time         // of a service account or a login
	Login       string            // the ID of a person's login at the command line, or ""
	Stale       bool              // the login was confirmed too long ago to grant access to others
	Claims      map[string]string // of a workload: its token's claims

	// These are set only for a person with single sign-on whose token has the claim that oidc.username_claim names.
	User   string   // the value of that claim
	Groups []string // the person's groups that have a role

	OfOrganisation bool   // of a service account: see [ServiceAccount.OfOrganisation]
	Credential     string // of a service account: the ID of its token or certificate
	Short          bool   // the caller presented a short token, which must not lead to a credential that lasts longer

	// These become the [Origin] of what the principal creates.
	Account string      // of a service account: the ID that stays when its credentials change
	Roster  uint64      // of an officer: the version of the user list
	Token   *ShortToken // if the caller presented a short token
}

// Lineage knows which issuers took the place of others, as officers decided; ca.Registry implements it.
type Lineage interface {
	Successors(name string) []string
	// Predecessors names issuers by the SHA-256 of their SPKI.
	Predecessors(spki [32]byte) [][32]byte
}

// Following returns the principal with its roles extended to successors: a role that is limited to an issuer also holds for the
// issuers that took its place. l may be nil.
func (p Principal) Following(l Lineage) Principal {
	for _, a := range p.Assignments {
		if a.Issuer == "" || l == nil {
			continue
		}
		for _, a.Issuer = range l.Successors(a.Issuer) {
			if !slices.Contains(p.Assignments, a) {
				p.Assignments = append(slices.Clip(p.Assignments), a)
			}
		}
	}

	return p
}

// neverPermitted lists what a kind of principal may not do, whatever its roles. A caller without a passkey cannot create other
// principals or request what an officer decides, because the caller could be that officer.
var neverPermitted = map[PrincipalKind][]rbac.Permission{
	ByOIDC:           {rbac.Propose, rbac.Vote, rbac.ManageOfficers, rbac.ManageServiceAccounts},
	ByServiceAccount: {rbac.ManageOfficers, rbac.ManageServiceAccounts},
}

// NeedsPasskey reports whether single sign-on rules out a permission, so that no role would help.
func (p Principal) NeedsPasskey(perm rbac.Permission) bool {
	return p.Kind == ByOIDC && p.barred(perm)
}

// barred reports whether the way in which the principal authenticated rules out a permission, whatever its roles.
func (p Principal) barred(perm rbac.Permission) bool {
	if slices.Contains(neverPermitted[p.Kind], perm) {
		return true
	}

	switch perm {
	case rbac.Vote:
		// A login at the command line is only a bearer token.
		return p.Login != ""
	case rbac.ManageOfficers, rbac.ManageServiceAccounts:
		// The access that these create outlasts the caller's own, so an old login or a short token must not create it.
		return p.Stale || p.Short
	}
	return false
}

// May reports whether the principal has a permission on a resource.
func (p Principal) May(perm rbac.Permission, on rbac.Resource) bool {
	return p.anyAssignment(perm, func(a rbac.Assignment) bool { return a.Allows(perm, on) })
}

// MaySome reports whether the principal has a permission on anything: it guards lists, whose items are then checked against
// [Principal.May] one by one.
func (p Principal) MaySome(perm rbac.Permission) bool {
	return p.anyAssignment(perm, func(a rbac.Assignment) bool { return a.AllowsAny(perm) })
}

// Reach lists what the principal has a permission on, for filtering queries; an empty field matches anything. everything
// indicates that there is no limit.
func (p Principal) Reach(perm rbac.Permission) (on []rbac.Resource, everything bool) {
	if p.May(perm, rbac.Resource{}) {
		return nil, true
	}
	for _, a := range p.Assignments {
		if a.AllowsAny(perm) && !p.barred(perm) {
			on = append(on, rbac.Resource{Issuer: a.Issuer, Profile: a.Profile, Key: a.Key})
		}
	}
	return on, false
}

// anyAssignment reports whether one of the principal's roles gives a permission that is not barred. The admin token has no
// roles, and has every permission that exists.
func (p Principal) anyAssignment(perm rbac.Permission, gives func(rbac.Assignment) bool) bool {
	if p.Kind == ByAdminToken {
		return perm.Known() && !p.barred(perm)
	}
	return !p.barred(perm) && slices.ContainsFunc(p.Assignments, gives)
}

// isAdministrator reports whether the principal is an unrestricted administrator.
func (p Principal) isAdministrator() bool {
	if p.Kind == ByAdminToken {
		return true
	}
	return p.Kind == ByOfficer && slices.Contains(p.Assignments, rbac.Assignment{Role: rbac.Administrator})
}

// Requester is how the principal is named in entries and proposals.
func (p Principal) Requester() string {
	switch p.Kind {
	case ByAdminToken:
		return quorum.AdminToken
	case ByOfficer:
		return quorum.OfficerRequester(p.Name)
	case ByServiceAccount:
		if p.Owner != "" {
			return "machine:" + p.Name + "/" + p.Owner
		}
		return "machine:" + p.Name
	case ByOIDC:
		return "oidc:" + p.Name
	case ByLogin:
		return "login:" + p.Name
	}

	return "nobody"
}

// Proposer returns the requester that a proposal names when the principal submits it without a signature.
//
// Only a signature may name an officer. A login at the command line therefore asks under the name of a service account of that
// officer, which takes the officer's vote on the request away just the same. No real service account can have that name.
func (p Principal) Proposer() string {
	if p.OfOrganisation {
		return organisation
	}
	if p.Kind == ByOfficer && p.Login != "" {
		return LoginProposer(p.Requester())
	}
	return p.Requester()
}

// VouchedProposer is [Principal.Proposer] for a request whose parameters the server writes, such as one for a certificate. An officer at
// the command line cannot sign these parameters in advance, and so asks like a login also with a key.
func (p Principal) VouchedProposer() string {
	if p.MustSign() {
		return LoginProposer(p.Requester())
	}
	return p.Proposer()
}

// LoginProposer returns the [Principal.Proposer] of an officer's login at the command line.
func LoginProposer(officer string) string { return "machine:@cli/" + officer }

// MustSign reports whether the principal can ask the officers only with a signature.
func (p Principal) MustSign() bool { return p.Kind == ByOfficer && p.Login == "" }

// PrincipalOf returns the principal of a signed-in officer.
func PrincipalOf(r quorum.UserList, o quorum.Officer) Principal {
	p := Principal{Kind: ByOfficer, Name: o.Name, Assignments: o.Roles, Roster: r.Version}
	if r.Version == 0 {
		p.Assignments = []rbac.Assignment{{Role: rbac.CryptoOfficer}}
	}
	return p
}

// SelfSufficient reports whether the users can get a request approved without the admin token. Requesters cannot vote, so that takes
// an administrator who does not vote, or more officers than the quorum.
func SelfSufficient(r quorum.UserList) bool { return canDecideWithout(r) }

// Indispensable returns the users without whom the others would not be [SelfSufficient].
func Indispensable(r quorum.UserList) (names []string) {
	for _, o := range r.Officers {
		if !canDecideWithout(r, o.Name) {
			names = append(names, o.Name)
		}
	}
	return names
}

func canDecideWithout(r quorum.UserList, absent ...string) bool {
	return slices.ContainsFunc(r.Officers, func(o quorum.Officer) bool {
		mayAsk := !slices.Contains(absent, o.Name) && PrincipalOf(r, o).May(rbac.Propose, rbac.Resource{})
		return mayAsk && r.CanStillApprove(quorum.OfficerRequester(o.Name), absent)
	})
}

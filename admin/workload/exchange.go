package workload

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/admin/oidc"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/period"
)

// JobLifetime is how long a token of [Service.Exchange] lasts at most. It cannot be renewed.
const JobLifetime = 10 * time.Minute

// Exchange gives a CI job a token that can only sign, for at most [JobLifetime]. The same ID token can be exchanged again until it
// expires: GitLab gives a job only one, and a job signs more than one file.
//
// choice is LOGIN or LOGIN/ROLE. If it is empty, the job gets the one role of a login that admits it and may sign.
//
// Errors: *Denial, *oidc.TokenError, oidc.ErrUnavailable, and errors from the storage.
func (s *Service) Exchange(ctx context.Context, token, choice string) (*Token, error) {
	// The unverified issuer only chooses among the issuers that are trusted, so a token cannot make the server fetch keys from elsewhere.
	issuer, err := oidc.IssuerOf(token)
	if err != nil {
		return nil, err
	}
	candidates, err := s.signingRoles(ctx, issuer, choice)
	if err != nil {
		return nil, err
	}

	switch {
	case len(candidates) > 0:
		return s.exchangeByLogin(ctx, candidates, token)
	case choice != "":
		return nil, oidc.TokenErrorf("iss",
			"there is no login %q that lets jobs of the issuer %q sign; chancery workload list shows the logins",
			audit.Text(choice, 200), audit.Text(issuer, 200))
	}
	return nil, oidc.TokenErrorf("iss", "no login lets jobs of the issuer %q sign; an administrator can make one with chancery connect "+
		"NAME --for github, or --for gitlab", audit.Text(issuer, 200))
}

// loginRole is one role of a login.
type loginRole struct {
	login *Login
	name  string
}

func (r loginRole) String() string { return r.login.Name + "/" + r.name }

// signerRoles returns the role's grants that allow signing.
func (r loginRole) signerRoles() []rbac.Assignment {
	return slices.DeleteFunc(r.login.Roles[r.name].Assignments(), func(a rbac.Assignment) bool { return a.Role != rbac.Signer })
}

// IsForSigningJobs reports whether [Service.Exchange] can use the login.
func (l *Login) IsForSigningJobs() bool {
	for name := range l.Roles {
		if l.Method == JWT && len(loginRole{l, name}.signerRoles()) > 0 {
			return true
		}
	}
	return false
}

// signingRoles lists the roles in which jobs of an issuer may sign, as far as they fit a choice.
func (s *Service) signingRoles(ctx context.Context, issuer, choice string) (roles []loginRole, err error) {
	logins, err := s.Logins(ctx)
	if err != nil {
		return nil, err
	}

	for _, l := range logins {
		if l.Method != JWT || l.Issuer != issuer || l.broken != nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(l.Roles)) {
			r := loginRole{l, name}
			chosen := choice == "" || choice == l.Name || choice == r.String()
			if chosen && len(r.signerRoles()) > 0 {
				roles = append(roles, r)
			}
		}
	}
	return roles, nil
}

// exchangeByLogin logs a job in as the one candidate that admits it. A token has one name, so it cannot unite several roles.
func (s *Service) exchangeByLogin(ctx context.Context, candidates []loginRole, token string) (*Token, error) {
	var admitted []loginRole
	var holder content
	var denials []*Denial
	for _, r := range candidates {
		c, err := s.byJWT(ctx, r.login, Proof{Role: r.name, JWT: token})
		if denied, isDenial := errors.AsType[*Denial](err); isDenial {
			denials = append(denials, denied)
			continue
		}
		if err != nil {
			return nil, err
		}

		admitted = append(admitted, r)
		holder = c
	}

	switch {
	case len(admitted) == 0:
		return nil, noneAdmits(candidates, denials)
	case len(admitted) > 1:
		return nil, deny("several roles admit this job: %s; name one of them as its login, in CHANCERY_LOGIN", admitted)
	}

	r := admitted[0]
	holder.Login = r.login.Name
	holder.Roles = roleTexts(r.signerRoles())
	lifetime := min(r.login.Roles[r.name].TTL, period.Duration(JobLifetime))
	return s.issueFirst(ctx, holder, Lifetimes{TTL: lifetime, MaxTTL: lifetime})
}

// noneAdmits joins the denials of all candidates. Of several, only administrators learn the names.
func noneAdmits(candidates []loginRole, denials []*Denial) *Denial {
	if len(denials) == 1 {
		return denials[0]
	}

	var causes []string
	for i, d := range denials {
		causes = append(causes, candidates[i].String()+": "+d.Told)
	}
	return deny("no login admits this job; name its login in CHANCERY_LOGIN to learn why").because("%s", strings.Join(causes, "; "))
}

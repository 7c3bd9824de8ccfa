package workload

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/oidc"
	"chancery/admin/patterns"
	"chancery/api/rbac"
	"chancery/internal/period"
)

// Build is a rule of the setting signing.workloads. No officer has approved it, so it can only let builds sign.
type Build struct {
	Issuer   string // URL of the CI system, as it names itself in tokens
	Audience string // the only audience that the token may have
	Claims   map[string][]string
	Glob     bool // as in a [Role]
	Roles    []rbac.Assignment
}

// BuildLifetime is how long a token of [Service.Exchange] lasts at most. It cannot be renewed.
const BuildLifetime = 10 * time.Minute

func (s *Service) trustBuilders() (err error) {
	for i, b := range s.cfg.Builds {
		if s.builders[b.Issuer], err = oidc.NewIssuer(oidc.Trust{Issuer: b.Issuer}, s.cfg.Client, s.cfg.Loopback); err == nil {
			err = b.check()
		}
		if err != nil {
			return fmt.Errorf("workloads[%d]: %w", i, err)
		}
	}
	return nil
}

func (b Build) check() error {
	if b.Audience == "" {
		return errors.New("audience is missing: tokens for others must not work here")
	}
	if err := checkClaims(b.Claims, b.Glob); err != nil {
		return err
	}
	if len(b.Roles) == 0 || slices.ContainsFunc(b.Roles, func(a rbac.Assignment) bool { return a.Role != rbac.Signer }) {
		return fmt.Errorf("a workload must have the role %s, for all keys or for one: %[1]s,key=release", rbac.Signer)
	}
	return rbac.CheckAssignments(b.Roles)
}

// Mistakes returns the patterns that no token can match. A server starts with such a rule all the same, as earlier releases did.
func (b Build) Mistakes() []patterns.Mistake {
	return (&Role{Claims: b.Claims, Glob: b.Glob}).claimMistakes("claims", JWT)
}

// exchangeBySetting gives a build a token with the roles of all rules that its ID token matches. Errors: *oidc.TokenError,
// oidc.ErrUnavailable.
func (s *Service) exchangeBySetting(ctx context.Context, issuer, token string) (*Token, error) {
	t, err := s.builders[issuer].Verify(ctx, token, s.cfg.Now())
	if err != nil {
		return nil, err
	}
	roles, err := s.rolesOfBuild(issuer, t)
	if err != nil {
		return nil, err
	}

	name, err := IssuerName(issuer)
	if err != nil {
		return nil, err
	}

	c := content{Kind: admin.ByWorkload, Subject: name + "/" + t.Subject, Roles: roleTexts(roles), Claims: t.ForPolicies()}
	return s.issueFirst(ctx, c, Lifetimes{TTL: period.Duration(BuildLifetime), MaxTTL: period.Duration(BuildLifetime)})
}

func (s *Service) rolesOfBuild(issuer string, t *oidc.Token) (roles []rbac.Assignment, err error) {
	var lastRefusal error
	for _, b := range s.cfg.Builds {
		if b.Issuer != issuer {
			continue
		}
		if err := b.admits(t); err != nil {
			lastRefusal = err
			continue
		}

		for _, a := range b.Roles {
			if !slices.Contains(roles, a) {
				roles = append(roles, a)
			}
		}
	}

	if roles == nil {
		return nil, lastRefusal
	}

	return roles, nil
}

func (b Build) admits(t *oidc.Token) error {
	// A token for several audiences could be replayed here by any of the others.
	if !slices.Equal(t.Audience, []string{b.Audience}) {
		return oidc.TokenErrorf("aud", "%s; ask the CI system for a token for %q alone", t.Describe("aud"), b.Audience)
	}
	if name, found := unmatchedClaim(b.Claims, b.Glob, t); found {
		return oidc.TokenErrorf(name, "%s, which gets no access here; operators list the allowed values in signing.workloads",
			t.Describe(name))
	}
	return nil
}

// IssuerName returns the issuer in the name of a build. Many CI systems have an issuer for each customer, differing only in the path.
// Slashes in it are escaped: what follows the first slash is the subject, whatever it contains.
func IssuerName(issuer string) (string, error) {
	u, err := url.Parse(issuer)
	if err != nil {
		return "", fmt.Errorf("reading the issuer: %w", err)
	}
	return u.Host + strings.ReplaceAll(u.EscapedPath(), "/", "%2F"), nil
}

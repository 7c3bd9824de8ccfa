package workload

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/internal/refusal"
)

// Token is a credential that is valid now: a short token, an API token or the admin token.
type Token struct {
	admin.Principal // with the token's own times
	Text            string
	Accessor        string        // names a short token without being one
	Path            string        // of its login, or ""
	TTL             time.Duration // of a short token, without a renewal
	Renewable       bool
	Orphan          bool // the token has no parent

	content content
}

// Authenticate finds the holder of a token of any kind. Errors: *Denial, and errors from the storage.
func (s *Service) Authenticate(ctx context.Context, text string) (*Token, error) {
	if IsToken(text) {
		c, err := s.open(ctx, text)
		if err != nil {
			return nil, err
		}
		return s.checkShortToken(ctx, text, c)
	}

	who, err := s.byLongLivedToken(ctx, text)
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return nil, deny("the token is unknown, revoked or expired, or its owner may no longer grant its roles")
	}
	if err != nil {
		return nil, err
	}

	return &Token{Principal: who, Text: text, content: contentOf(who)}, nil
}

// byLongLivedToken returns the holder of the admin token or of a service account's API token.
func (s *Service) byLongLivedToken(ctx context.Context, text string) (admin.Principal, error) {
	if s.cfg.AdminToken(text) {
		return s.adminToken(ctx)
	}
	return s.cfg.ServiceAccounts.ByToken(ctx, text)
}

// adminToken returns the principal of the admin token, unless that token is refused by now.
func (s *Service) adminToken(ctx context.Context) (admin.Principal, error) {
	over, err := s.cfg.TokenOver(ctx)
	if err != nil {
		return admin.Principal{}, err
	}
	if over {
		return admin.Principal{}, admin.ErrUnknownServiceAccount
	}
	return admin.Principal{Kind: admin.ByAdminToken}, nil
}

// Principal is [Service.Authenticate] for callers that need no more.
func (s *Service) Principal(ctx context.Context, text string) (admin.Principal, error) {
	t, err := s.Authenticate(ctx, text)
	if err != nil {
		return admin.Principal{}, err
	}
	return t.Principal, nil
}

// issueFirst makes the first token of a chain.
func (s *Service) issueFirst(ctx context.Context, c content, lifetime Lifetimes) (*Token, error) {
	now := s.cfg.Now().Unix()
	first := link{ID: rand.Text(), Issued: now, TTL: seconds(lifetime.TTL.Std()), EndsBy: now + seconds(lifetime.MaxTTL.Std())}
	first.Extends = lifetime.MaxTTL > lifetime.TTL
	return s.issueLinked(ctx, c, first)
}

// issueLinked appends a link to a chain, and returns the token for it. A chain is a token with its ancestors; a child carries its parent's
// links, so that it expires or is revoked with any of them.
func (s *Service) issueLinked(ctx context.Context, c content, next link) (*Token, error) {
	// The first token records the present marks of its scopes, and its children inherit them. See [State].
	if len(c.Chain) == 0 {
		states, err := s.cfg.Storage.States(ctx, c.scopes())
		if err != nil {
			return nil, fmt.Errorf("reading revocations of tokens: %w", err)
		}
		c.Marks = c.marksIn(states)
	}

	// A token must not outlive the credential that it was obtained with.
	if c.notAfter != 0 {
		next.EndsBy = min(next.EndsBy, c.notAfter)
	}

	c.Chain = append(slices.Clip(c.Chain), next)
	text, c, err := s.seal(ctx, c)
	if err != nil {
		return nil, err
	}

	return s.checkShortToken(ctx, text, c)
}

func seconds(d time.Duration) int64 { return int64(d / time.Second) }

// maxSkew is how far the clock of another node may be ahead, in seconds.
const maxSkew = 300

// checkShortToken returns the holder of a short token whose MAC is valid, unless something has invalidated the token since it was issued.
func (s *Service) checkShortToken(ctx context.Context, text string, c content) (*Token, error) {
	own := c.ownLink()
	t := &Token{
		Text: text, Accessor: own.ID, TTL: time.Duration(own.TTL) * time.Second, Renewable: own.Extends, Orphan: len(c.Chain) == 1,
		content: c,
	}

	ends, err := s.checkState(ctx, c)
	if err == nil {
		err = s.checkOrigin(ctx, t)
	}

	// Administrators are told whose token was refused, unless the token may be forged.
	if denied, ok := errors.AsType[*Denial](err); ok && !denied.unproved {
		denied.Requester = c.requester()
	}
	if err != nil {
		return nil, err
	}

	t.Short = true
	t.Token = c.origin()
	t.Created = time.Unix(own.Issued, 0).UTC()
	t.Expires = time.Unix(ends, 0).UTC()
	return t, nil
}

// checkState refuses a token that is revoked or expired. Otherwise it returns when the token expires, in seconds since 1970: that is the
// earliest expiry of any link in its chain.
func (s *Service) checkState(ctx context.Context, c content) (ends int64, err error) {
	ids := c.scopes()
	for _, l := range c.Chain {
		ids = append(ids, l.ID)
	}
	states, err := s.cfg.Storage.States(ctx, ids)
	if err != nil {
		return 0, fmt.Errorf("reading revocations of tokens: %w", err)
	}

	// A scope that was revoked has a new mark, so the digest no longer matches.
	if !bytes.Equal(c.Marks, c.marksIn(states)) {
		return 0, deny("the token was revoked by an administrator, or by a recovery of the database; log in again")
	}

	now := s.cfg.Now().Unix()
	ends = c.Chain[0].EndsBy
	for _, l := range c.Chain {
		state := states[l.ID]
		if state.Mark == Revoked {
			return 0, deny("the token, or the one that it was made from, was revoked; log in again")
		}

		// A link lasts for its TTL, or as long as its last renewal says, but never beyond its maximum lifetime. An expiry more than one TTL
		// away can only come from a wrong clock.
		end := min(max(l.Issued+l.TTL, state.Expires), l.EndsBy)
		if end > now+l.TTL+maxSkew {
			return 0, deny("the token was issued or renewed while the server's clock was ahead; log in again")
		}
		ends = min(ends, end)
	}
	if ends <= now {
		return 0, deny("the token expired at %s; log in again", time.Unix(ends, 0).UTC().Format(time.RFC3339))
	}

	// This comes last because the row of a token that has expired is removed, and its holder should learn that it has expired.
	if c.record != "" && states[c.ownLink().ID].Mark != c.record {
		return 0, errForeign()
	}
	return ends, nil
}

// checkOrigin gives a token its holder, with the roles that the origin still gives. Only the kinds of tokens that are listed here exist,
// and each only while the operator has configured its origin.
func (s *Service) checkOrigin(ctx context.Context, t *Token) (err error) {
	c := t.content
	if c.Login != "" {
		if t.Path, err = s.checkLogin(ctx, c); err != nil {
			return err
		}
	}

	fromLoginInForce := c.Kind == admin.ByLogin && c.Login != ""
	switch {
	case c.Kind == admin.ByServiceAccount:
		// The token has only the roles that it was issued with and that the account still has.
		t.Principal, err = s.cfg.ServiceAccounts.ByID(ctx, c.Credential)
		t.Assignments = c.narrow(t.Assignments)
	case c.Kind == admin.ByAdminToken:
		t.Principal, err = s.adminToken(ctx)
	case fromLoginInForce:
		t.Principal, err = c.programPrincipal()
	default:
		return deny("the server's configuration no longer allows this token; log in again")
	}
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return deny("the credential that the token was made from is revoked or expired")
	}
	if err != nil {
		return err
	}

	t.Principal = t.Following(s.cfg.Lineage)
	return s.checkCertificate(ctx, c.Certificate)
}

// narrow returns the roles of a service account that the token has.
func (c content) narrow(roles []rbac.Assignment) []rbac.Assignment {
	return slices.DeleteFunc(slices.Clone(roles), func(a rbac.Assignment) bool { return !slices.Contains(c.Roles, a.String()) })
}

// checkLogin returns the path of the login that gave a token, if that would still give it.
func (s *Service) checkLogin(ctx context.Context, c content) (path string, err error) {
	all, err := s.Logins(ctx)
	if err != nil {
		return "", err
	}

	for _, l := range all {
		if l.Name != c.Login || l.broken != nil {
			continue
		}

		// The token of a pod or job needs its role to be unchanged, and the token of a service account only a login for service accounts.
		roleUnchanged := c.Kind == admin.ByLogin && l.hasRole(c.Role, c.Terms)
		byRole := roleUnchanged && s.gives(l.Roles[c.Role].assignments, c.Roles)
		byAccount := c.Kind == admin.ByServiceAccount && !l.Method.TakesJWT()
		if byRole || byAccount {
			return l.Path, nil
		}
	}
	return "", deny("officers have changed or removed the login or role that gave the token; log in again")
}

// gives reports whether some assignments include all the roles of a token. A child may name the successor of an issuer.
func (s *Service) gives(given []rbac.Assignment, roles []string) bool {
	texts := roleTexts(admin.Principal{Assignments: given}.Following(s.cfg.Lineage).Assignments)
	return !slices.ContainsFunc(roles, func(role string) bool { return !slices.Contains(texts, role) })
}

func (s *Service) checkCertificate(ctx context.Context, der []byte) error {
	if der == nil {
		return nil
	}

	trusted, err := s.cfg.Trusted(ctx, der)
	if err != nil {
		return err
	}
	if !trusted {
		return deny("the certificate with which the token was obtained is revoked, or its key is blocked")
	}

	return nil
}

// programPrincipal returns the pod or job that a token names. It refuses every other kind of holder, and roles that a program may not have.
func (c content) programPrincipal() (admin.Principal, error) {
	who := admin.Principal{Kind: c.Kind, Name: c.Subject, Claims: c.Claims}
	if c.Kind == admin.ByLogin {
		who.Name = c.Login + "/" + c.Role + "/" + c.Subject
	}

	for _, text := range c.Roles {
		a, err := rbac.ParseAssignment(text)
		if err != nil {
			return admin.Principal{}, admin.ErrUnknownServiceAccount
		}
		who.Assignments = append(who.Assignments, a)
	}

	isProgram := c.Kind == admin.ByLogin
	hasOnlyProgramRoles := admin.CheckProgramRoles(who.Assignments) == nil
	if !isProgram || !hasOnlyProgramRoles {
		return admin.Principal{}, admin.ErrUnknownServiceAccount
	}

	return who, nil
}

func (c content) requester() string {
	if who, err := c.programPrincipal(); err == nil {
		return who.Requester()
	}
	return c.Subject
}

// Child holds the options for a child token.
type Child struct {
	TTL, MaxTTL time.Duration // 0: the parent's
	Renewable   bool
	Roles       []string // some of the parent's; nil: all
}

// maxChain bounds a token with its ancestors.
const maxChain = 4

// Child makes a token that has no more rights than its parent, and expires or is revoked with it. Errors: *refusal.Error, and errors from
// the storage.
func (s *Service) Child(ctx context.Context, parent *Token, asked Child) (*Token, error) {
	c := parent.content
	if len(c.Chain) == maxChain {
		return nil, refusal.New(refusal.Invalid, "", "a token has at most %d ancestors; use one of those", maxChain-1)
	}

	// The admin token has its permissions by its kind and not by roles, so a list of roles would limit nothing.
	if asked.Roles != nil && parent.Kind == admin.ByAdminToken {
		return nil, refusal.New(refusal.Invalid, "", "a child of the admin token has all its rights; for fewer, create a service account")
	}

	if asked.Roles != nil {
		c.Roles = nil
		for _, text := range asked.Roles {
			a, err := rbac.ParseAssignment(text)
			parentHasIt := err == nil && slices.Contains(parent.Assignments, a)
			if !parentHasIt {
				return nil, refusal.New(refusal.Invalid, "", "child policies must be subset of parent, which has %s",
					quoted(roleTexts(parent.Assignments)))
			}
			if !slices.Contains(c.Roles, a.String()) {
				c.Roles = append(c.Roles, a.String())
			}
		}
	}

	now := s.cfg.Now().Unix()
	lifetime := min(cmp.Or(asked.MaxTTL, maxLifetime.Std()), maxLifetime.Std())
	ttl := min(cmp.Or(asked.TTL, parent.TTL, defaultTTL.Std()), maxTTL.Std(), lifetime)
	child := link{ID: rand.Text(), Issued: now, TTL: seconds(ttl), EndsBy: now + seconds(lifetime), Extends: asked.Renewable}
	return s.issueLinked(ctx, c, child)
}

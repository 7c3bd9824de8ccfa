package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"chancery/admin"
)

// origin returns what outlasts a short token in the invitations and external account keys that are created with it.
func (c content) origin() *admin.ShortToken {
	return &admin.ShortToken{Login: c.Login, Role: c.Role, Terms: c.Terms, Subject: c.Subject, Roles: c.Roles, Marks: c.Marks}
}

// Creator returns the creator of an invitation or an external account key, of any kind, with the roles that it has now.
//
// What a short token created stays valid when that token expires or revokes itself, as a job's token does within minutes. It becomes
// invalid when administrators or officers revoke the token. Errors: admin.ErrAccessEnded, and errors from the storage.
func (s *Service) Creator(ctx context.Context, creator admin.Creator) (admin.Principal, error) {
	who, err := s.creator(ctx, creator)
	if _, denied := errors.AsType[*Denial](err); denied || errors.Is(err, admin.ErrUnknownServiceAccount) {
		return admin.Principal{}, admin.ErrAccessEnded
	}
	if err != nil {
		return admin.Principal{}, err
	}
	return who.Following(s.cfg.Lineage), nil
}

func (s *Service) creator(ctx context.Context, creator admin.Creator) (admin.Principal, error) {
	token := creator.Origin.Token

	// Rows of releases before 0.4.0 have only the creator's name.
	if name, byLogin := strings.CutPrefix(creator.Requester, "login:"); byLogin && token == nil {
		return s.holderOfRole(ctx, name)
	}
	if token == nil {
		return s.cfg.ServiceAccounts.Creator(ctx, creator)
	}

	// These are the checks of a token in use, without its expiry and its own revocation.
	c := content{
		Kind: creator.Origin.Kind, Login: token.Login, Role: token.Role, Terms: token.Terms, Subject: token.Subject, Roles: token.Roles,
	}
	states, err := s.cfg.Storage.States(ctx, c.scopes())
	if err != nil {
		return admin.Principal{}, fmt.Errorf("reading revocations of tokens: %w", err)
	}
	if !bytes.Equal(token.Marks, c.marksIn(states)) {
		return admin.Principal{}, admin.ErrAccessEnded
	}

	if c.Login != "" {
		if _, err := s.checkLogin(ctx, c); err != nil {
			return admin.Principal{}, err
		}
	}
	if c.Kind == admin.ByLogin {
		return c.programPrincipal()
	}
	return s.cfg.ServiceAccounts.Creator(ctx, creator)
}

// holderOfRole returns a pod or job that is known only by its name, LOGIN/ROLE/SUBJECT, with what that role grants now.
func (s *Service) holderOfRole(ctx context.Context, name string) (admin.Principal, error) {
	all, err := s.Logins(ctx)
	if err != nil {
		return admin.Principal{}, err
	}

	login, rest, _ := strings.Cut(name, "/")
	role, _, _ := strings.Cut(rest, "/")
	for _, l := range all {
		usable := l.Name == login && l.broken == nil
		if usable && l.Roles[role] != nil {
			return admin.Principal{Kind: admin.ByLogin, Name: name, Assignments: l.Roles[role].Assignments()}, nil
		}
	}
	return admin.Principal{}, admin.ErrAccessEnded
}

package ssh

import (
	"context"
	"strings"
	"time"

	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/sshca"
	"chancery/sshca/sshapi"
	"chancery/web"
)

// CAs is the part of *sshca.Service that says what to trust.
type CAs interface {
	CAs(ctx context.Context) ([]*sshca.CA, error)
	Find(ctx context.Context, name string) (*sshca.CA, error)
	TrustLines(ctx context.Context, signer *sshca.Signer) ([]string, error)
	KRL(ctx context.Context, withExpired bool) ([]byte, error)
}

// roles handles [sshapi.ListRoles]. Anyone who cannot read policies sees the roles that list them.
func (s *Handlers) roles(ctx context.Context, c web.Context) (sshapi.RoleList, error) {
	all, err := s.CAs.CAs(ctx)
	if err != nil {
		return sshapi.RoleList{}, err
	}

	caller := sshca.Caller{Principal: web.Principal(c)}
	var out sshapi.RoleList
	for _, ca := range all {
		for _, signer := range ca.Signers() {
			for _, r := range signer.SortedRoles() {
				one := sshapi.Role{
					CA: ca.Name, Name: r.Name, Type: string(signer.Type), Key: signer.Key, Path: signer.Path,
					Principals: r.Principals, TTL: int64(r.TTL.Std() / time.Second), MaxTTL: int64(r.MaxTTL.Std() / time.Second),
					Extensions: r.Extensions, CriticalOptions: r.CriticalOptions,
				}
				if caller.May(rbac.ReadPolicies, rbac.Resource{}) {
					one.Requesters = r.Requesters
				}

				invitesHosts := signer.Type == sshca.Host && caller.May(rbac.IssueCertificates, r.Resource())
				if r.VisibleTo(caller) || invitesHosts {
					out.Roles = append(out.Roles, one)
				}
			}
		}
	}

	return out, nil
}

func (s *Handlers) trust(_ context.Context, c web.Context) (none sshapi.Trust, _ error) {
	query, err := web.ReadQuery(c, "ca")
	if err != nil {
		return none, err
	}

	ctx, cancel := web.Detach(c) // development may generate keys
	defer cancel()

	ca, err := s.CAs.Find(ctx, query.Get("ca"))
	if err != nil {
		return none, err
	}

	out := sshapi.Trust{CA: ca.Name, KRLURL: s.base + sshapi.DownloadKRL.Path}
	if ca.Users != nil {
		out.UserKeysURL = s.base + "/ssh/" + ca.Name + "/user_ca.pub"
		if out.UserKeys, out.UsersProblem, err = s.half(ctx, ca.Users); err != nil {
			return none, err
		}
	}

	if ca.Hosts != nil {
		out.HostsURL = s.base + "/ssh/" + ca.Name + "/known_hosts"
		if out.KnownHosts, out.HostsProblem, err = s.half(ctx, ca.Hosts); err != nil {
			return none, err
		}
	}

	return out, nil
}

// half makes no error of a missing key, which must not keep a change of the other half from the machines.
func (s *Handlers) half(ctx context.Context, signer *sshca.Signer) (lines []string, problem string, err error) {
	lines, err = s.CAs.TrustLines(ctx, signer)
	if refused := refusal.As(err); refused != nil {
		return nil, refused.Detail, nil
	}
	return lines, "", err
}

// lines handles [sshapi.UserCAKeys] and known_hosts.
func (s *Handlers) lines(t sshca.Type) web.Handler {
	return func(c web.Context) error {
		ctx, cancel := web.Detach(c)
		defer cancel()

		signer, err := s.Issuer.Signer(ctx, c.Param("name"), t)
		if err != nil {
			return err
		}
		lines, err := s.CAs.TrustLines(ctx, signer)
		if err != nil {
			return err
		}

		return web.ServeBytes(c, "text/plain; charset=utf-8", []byte(strings.Join(lines, "\n")+"\n"), time.Time{}, web.CRLAge)
	}
}

// krl handles [sshapi.DownloadKRL]. Nothing signs it, so plain HTTP does not serve it.
func (s *Handlers) krl(c web.Context) error {
	list, err := s.CAs.KRL(c.Request().Context(), c.Request().URL.Query().Get(sshapi.WithExpired) == "true")
	if err != nil {
		return err
	}
	return web.ServeBytes(c, "application/octet-stream", list, time.Time{}, web.CRLAge)
}

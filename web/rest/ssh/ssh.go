// Package ssh serves the routes of SSH certificates.
package ssh

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/api"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
	"chancery/sshca"
	"chancery/sshca/krl"
	"chancery/sshca/sshapi"
	"chancery/web"
	"chancery/web/problem"
)

// Issuer is the part of *sshca.Service that gives certificates.
type Issuer interface {
	Signer(ctx context.Context, name string, t sshca.Type) (*sshca.Signer, error)
	Sign(ctx context.Context, c sshca.Caller, signer *sshca.Signer, o sshca.Order) (sshca.Certificate, error)
	Invite(ctx context.Context, by admin.Principal, signer *sshca.Signer, role string, hosts []string, lifetime time.Duration) (
		devices.Invited, error)
	Enrol(ctx context.Context, address, password string, key ssh.PublicKey) (sshca.Certificate, error)
	Renew(ctx context.Context, address string, asked sshca.Renewal) (sshca.Certificate, error)
	Report(ctx context.Context, kept workload.Refusal, err error) error
}

// Inventory is the part of *sshca.Service that lists and revokes them.
type Inventory interface {
	List(ctx context.Context, by admin.Principal, q sshca.Query) (list []sshca.Certificate, next uint64, err error)
	RevokeSerial(ctx context.Context, by admin.Principal, serial sshca.Serial, reason string) (sshca.Revocation, error)
	RevokeCertificate(ctx context.Context, by admin.Principal, cert *ssh.Certificate, reason string) (sshca.Revocation, error)
	RevokeKey(ctx context.Context, by admin.Principal, fingerprint, reason string) (sshca.Revocation, error)
	Import(ctx context.Context, by admin.Principal, list *krl.List, reason string) ([]sshca.Revocation, error)
}

// Handlers holds what these routes need.
type Handlers struct {
	Issuer    Issuer
	Inventory Inventory
	CAs       CAs
	HasKeys   bool // there is, or was, a key of an SSH CA

	base string
}

// Routes implements [web.Handlers].
func (s *Handlers) Routes(site web.Site) []web.Route {
	s.base = site.Base

	// A revocation reaches the hosts only by this list, so it stays for as long as they may trust a key of ours.
	revoked := web.Custom(sshapi.DownloadKRL.Operation, s.krl)
	if s.HasKeys {
		revoked = revoked.EvenIfOff()
	}

	return []web.Route{
		web.Custom(sshapi.SignKey.Operation, s.issuing(s.sign)),
		web.Custom(sshapi.EnrolHost.Operation, s.issuing(s.enrol)),
		web.Custom(sshapi.RenewHost.Operation, s.issuing(s.renew)),
		web.Action(sshapi.InviteHost, s.invite),
		web.Query(sshapi.ListCertificates, s.list).EvenIfOff(),
		web.Action(sshapi.Revoke, s.revoke).EvenIfOff(),
		web.Action(sshapi.ImportKRL, s.importKRL).EvenIfOff(),
		web.Query(sshapi.ListRoles, s.roles),
		web.Query(sshapi.ShowTrust, s.trust),
		revoked,
		web.Custom(sshapi.UserCAKeys.Operation, s.lines(sshca.User)),
		web.Custom(sshapi.KnownHosts.Operation, s.lines(sshca.Host)),
	}
}

// issuing answers with a certificate, or keeps the refusal for administrators.
func (s *Handlers) issuing(issue func(context.Context, web.Context) (sshca.Certificate, error)) web.Handler {
	return func(c web.Context) error {
		ctx, cancel := web.Detach(c)
		defer cancel()

		cert, err := issue(ctx, c)
		if young, ok := errors.AsType[sshca.NotDueError](err); ok {
			return web.WriteJSON(c, http.StatusOK, sshapi.NotDue{Due: young.Until})
		}
		if err != nil {
			kept := workload.Refusal{ID: web.RequestID(c), Path: c.Request().URL.Path, Address: web.ClientAddress(c)}
			if who := web.Principal(c); who.Kind != "" {
				kept.Requester = who.Requester()
			}
			return s.Issuer.Report(ctx, kept, err)
		}

		return web.WriteJSON(c, http.StatusCreated, cert.Shown(time.Now()))
	}
}

func readKey(text string) (ssh.PublicKey, error) {
	key, err := sshapi.ReadKey([]byte(text))
	if err != nil {
		return nil, refusal.New(refusal.BadPublicKey, "public_key", "%v", err)
	}
	return key, nil
}

func readCertificate(text string) (*ssh.Certificate, error) {
	cert, err := sshapi.ReadCertificate([]byte(text))
	if err != nil {
		return nil, refusal.New(refusal.Invalid, "/certificate", "certificate: %v", err)
	}
	return cert, nil
}

func readType(text string) (sshca.Type, error) {
	if t := sshca.Type(text); t == "" || t == sshca.User || t == sshca.Host {
		return t, nil
	}
	return "", refusal.New(refusal.Invalid, "type", "type must be user or host")
}

func (s *Handlers) sign(ctx context.Context, c web.Context) (none sshca.Certificate, err error) {
	body, err := web.Body(c, sshapi.SignKey)
	if err != nil {
		return none, err
	}

	t, err := readType(body.Type)
	if err != nil {
		return none, err
	}

	o := sshca.Order{
		Role: body.Role, Principals: body.Principals, Otherwise: body.Otherwise, Lifetime: sshca.Seconds(body.Lifetime),
		Extensions: body.Extensions,
	}
	if o.Key, err = readKey(body.PublicKey); err != nil {
		return none, err
	}

	signer, err := s.Issuer.Signer(ctx, body.CA, cmp.Or(t, sshca.User))
	if err != nil {
		return none, err
	}

	return s.Issuer.Sign(ctx, sshca.Caller{Principal: web.Principal(c), Address: web.ClientAddress(c)}, signer, o)
}

func (s *Handlers) enrol(ctx context.Context, c web.Context) (none sshca.Certificate, err error) {
	body, err := web.Body(c, sshapi.EnrolHost)
	if err != nil {
		return none, err
	}
	key, err := readKey(body.PublicKey)
	if err != nil {
		return none, err
	}
	return s.Issuer.Enrol(ctx, web.ClientAddress(c), body.Password, key)
}

func (s *Handlers) renew(ctx context.Context, c web.Context) (none sshca.Certificate, err error) {
	body, err := web.Body(c, sshapi.RenewHost)
	if err != nil {
		return none, err
	}

	old, err := readCertificate(body.Certificate)
	if err != nil {
		return none, err
	}

	var proof ssh.Signature
	if ssh.Unmarshal(body.Signature, &proof) != nil {
		return none, refusal.New(refusal.Invalid, "/signature", "signature is not in the format of SSH (RFC 4253 §6.6)")
	}

	asked := sshca.Renewal{Old: old, At: time.Unix(body.Time, 0), Proof: &proof, IfDue: body.IfDue}
	return s.Issuer.Renew(ctx, web.ClientAddress(c), asked)
}

func (s *Handlers) invite(ctx context.Context, c web.Context, body sshapi.InvitationRequest) (api.Invitation, error) {
	signer, err := s.Issuer.Signer(ctx, body.CA, sshca.Host)
	if err != nil {
		return api.Invitation{}, err
	}
	i, err := s.Issuer.Invite(ctx, web.Principal(c), signer, body.Role, body.Names, sshca.Seconds(body.Lifetime))
	if err != nil {
		return api.Invitation{}, err
	}

	return api.Invitation{
		ID: i.ID, Provisioner: i.Provisioner, Names: i.Names, State: devices.Open, Inviter: i.Inviter,
		Created: i.Created, Expires: i.Expires, Password: i.Secret,
	}, nil
}

func (s *Handlers) list(ctx context.Context, c web.Context) (none sshapi.CertificateList, _ error) {
	query, err := web.ReadQuery(c, "q", "type", "expired", "ends_within", "before", "limit")
	if err != nil {
		return none, err
	}

	q := sshca.Query{Text: query.Get("q"), EndsAfter: time.Now()}
	if q.Type, err = readType(query.Get("type")); err != nil {
		return none, err
	}
	if q.Limit, err = web.ReadLimit(query); err != nil {
		return none, err
	}
	if q.Before, err = strconv.ParseUint(cmp.Or(query.Get("before"), "0"), 10, 63); err != nil {
		return none, problem.New(problem.BadParameter, "before must be the value of the field \"next\" in the previous response").
			At("", "before")
	}

	if query.Has("ends_within") {
		seconds, err := strconv.ParseUint(query.Get("ends_within"), 10, 63)
		if err != nil {
			return none, problem.New(problem.BadParameter, "ends_within must be a number of seconds").At("", "ends_within")
		}
		q.EndsBefore = q.EndsAfter.Add(sshca.Seconds(int64(seconds)))
	}

	expired, err := strconv.ParseBool(cmp.Or(query.Get("expired"), "false"))
	if err != nil {
		return none, problem.New(problem.BadParameter, "expired must be true or false").At("", "expired")
	}
	if expired {
		q.EndsAfter = time.Time{}
	}

	list, next, err := s.Inventory.List(ctx, web.Principal(c), q)
	if err != nil {
		return none, err
	}

	var out sshapi.CertificateList
	for _, one := range list {
		out.Certificates = append(out.Certificates, one.Shown(time.Now()))
	}
	if next != 0 {
		query.Set("before", strconv.FormatUint(next, 10))
		out.Next = s.base + sshapi.ListCertificates.Where(query).Path
	}

	return out, nil
}

func (s *Handlers) revoke(ctx context.Context, c web.Context, body sshapi.RevokeRequest) (*sshapi.Revocation, error) {
	r, err := s.revokeOne(ctx, web.Principal(c), body)
	if err != nil {
		return nil, err
	}

	out := r.Shown()
	if r.Key != "" { // a mistyped fingerprint is as good as any
		found, _, err := s.Inventory.List(ctx, web.Principal(c), sshca.Query{Text: r.Key, Limit: 1})
		out.Unknown = err == nil && len(found) == 0
	}

	return out, nil
}

func (s *Handlers) importKRL(ctx context.Context, c web.Context, body sshapi.ImportRequest) (sshapi.Imported, error) {
	list, err := krl.Parse(body.KRL)
	if err != nil {
		return sshapi.Imported{}, refusal.New(refusal.Invalid, "/krl", "%v", err)
	}

	added, err := s.Inventory.Import(ctx, web.Principal(c), list, body.Reason)
	if err != nil {
		return sshapi.Imported{}, err
	}

	out := sshapi.Imported{Revocations: []sshapi.Revocation{}}
	for _, r := range added {
		out.Revocations = append(out.Revocations, *r.Shown())
	}
	return out, nil
}

func (s *Handlers) revokeOne(ctx context.Context, by admin.Principal, body sshapi.RevokeRequest) (none sshca.Revocation, err error) {
	given := slices.DeleteFunc([]string{body.Serial, body.Certificate, body.Key}, func(value string) bool { return value == "" })
	if len(given) != 1 {
		return none, refusal.New(refusal.Invalid, "/serial", "give exactly one of serial, certificate and key")
	}

	switch {
	case body.Key != "":
		return s.Inventory.RevokeKey(ctx, by, body.Key, body.Reason)
	case body.Serial != "":
		serial, err := sshca.ParseSerial(body.Serial)
		if err != nil {
			return none, err
		}
		return s.Inventory.RevokeSerial(ctx, by, serial, body.Reason)
	default:
		cert, err := readCertificate(body.Certificate)
		if err != nil {
			return none, err
		}
		return s.Inventory.RevokeCertificate(ctx, by, cert, body.Reason)
	}
}

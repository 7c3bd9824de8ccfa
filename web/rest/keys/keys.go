// Package keys serves the routes of keys in the HSM cluster, as far as they need no officers.
package keys

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/dn"
	"chancery/internal/plaintext"
	"chancery/ops/keys"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Authority Authority
	Lifecycle Lifecycle
	Imports   Imports
	Cluster   Cluster
	Life      keys.Service
	Purposes  feature.Purposes // of the features

	on feature.Set
}

// Routes implements [web.Face].
func (s *Face) Routes(site web.Site) []web.Route {
	s.on = site.Features
	return []web.Route{
		web.Get("/api/v1/keys", rbac.ReadKeys, s.listKeys),
		web.Post("/api/v1/keys/inspect", rbac.ManageHSM, s.inspectKey),
		web.Post("/api/v1/keys/import-sessions", rbac.ManageHSM, s.openImport),
		web.Post("/api/v1/keys/import-sessions/close", rbac.ManageHSM, s.closeImport),
		web.Get("/api/v1/keys/{name}", rbac.ReadKeys, s.showKey),
		web.Get("/api/v1/keys/{name}/versions", rbac.ReadKeys, s.versions),
		web.Get("/api/v1/keys/{name}/activity", rbac.ReadKeys, s.activity),
		web.Get("/api/v1/keys/{name}/impact", rbac.ReadKeys, s.impact),
		web.Post("/api/v1/keys/{name}/disable", rbac.ManageKeys,
			s.withExistingKey(web.WithReason(func(ctx context.Context, name, reason string) error {
				return s.Lifecycle.Disable(ctx, name, reason)
			}))),
		web.Post("/api/v1/keys/{name}/enable", rbac.ManageKeys,
			s.withExistingKey(web.WithReason(func(ctx context.Context, name, reason string) error {
				return s.Lifecycle.Enable(ctx, name, reason)
			}))),
		web.Post("/api/v1/keys/{name}/describe", rbac.ManageKeys, s.withExistingKey(s.describeKey)),
		web.Post("/api/v1/keys/{name}/certificate-request", rbac.ManageKeys, s.withExistingKey(s.certificateRequest)),
	}
}

// Cluster reports the current state of the HSM cluster.
type Cluster interface {
	Members() []hsmstore.MemberStatus
}

// Lifecycle is what can be done to a key without the officers.
type Lifecycle interface {
	Attributes(ctx context.Context, name string) ([]hsmstore.MemberAttributes, error)
	Disable(ctx context.Context, name, reason string) error
	Enable(ctx context.Context, name, reason string) error
	Describe(ctx context.Context, name, text string) error
	InspectKey(ctx context.Context, member string, ckaID []byte, label string) (hsmstore.AdoptReport, error)
}

// Imports opens and closes the session in which a wrapped key is imported.
type Imports interface {
	OpenImport(ctx context.Context, member string) (hsmstore.ImportTerms, error)
	CloseImport() error
}

// Authority is the part of the CA that these routes use.
type Authority interface {
	// CreateCSR creates the DER CSR with which an issuer's key asks another CA for a certificate.
	CreateCSR(ctx context.Context, key string, subject dn.Name, requester string) ([]byte, error)
}

// listKeys handles GET /api/v1/keys.
func (s *Face) listKeys(c web.Context) error {
	out := hsmapi.KeyList{Keys: []hsmapi.Key{}}
	all, err := s.Life.List(c.Request().Context())
	if err != nil {
		return err
	}

	for _, k := range all {
		for _, v := range k.ReadableVersions(web.Principal(c)) {
			one := keyOf(v.Info)
			one.Of = hsmapi.KeyVersion{
				Key: k.Name, KeyState: string(k.State), Version: v.Number, State: string(v.State), Current: k.Current,
			}
			out.Keys = append(out.Keys, one)
		}
	}

	slices.SortFunc(out.Keys, func(a, b hsmapi.Key) int { return cmp.Compare(a.Name, b.Name) })
	return web.WriteJSON(c, http.StatusOK, out)
}

// showKey handles GET /api/v1/keys/{name}.
func (s *Face) showKey(c web.Context) error {
	k, err := s.key(c, web.Param(c, "name", ""))
	if err != nil {
		return err
	}
	out := keyOf(k)
	out.PublicKey = k.SPKI
	if out.Attributes, err = s.Lifecycle.Attributes(c.Request().Context(), k.Name); err != nil {
		return problem.ForHSM(err)
	}
	return web.WriteJSON(c, http.StatusOK, out)
}

// describeKey handles POST /api/v1/keys/{name}/describe. The text is a human-readable note and is not recorded in the ledger.
func (s *Face) describeKey(c web.Context) error {
	var body api.ReasonRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	ctx, cancel := web.Detach(c)
	defer cancel()
	return web.Done(c, s.Lifecycle.Describe(ctx, web.Param(c, "name", ""), body.Reason))
}

// withExistingKey wraps an act on a key that must exist.
func (s *Face) withExistingKey(act web.Handler) web.Handler {
	return func(c web.Context) error {
		name := web.Param(c, "name", "")
		if _, err := s.key(c, name); err != nil {
			return err
		}
		if err := web.Require(c, rbac.ManageKeys, rbac.Resource{Key: name}); err != nil {
			return err
		}
		return act(c)
	}
}

// inspectKey handles POST /api/v1/keys/inspect: a key generated elsewhere, before it is adopted.
func (s *Face) inspectKey(c web.Context) error {
	var body hsmapi.InspectRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	id, err := hex.DecodeString(body.CKAID)
	if err != nil {
		return problem.New(problem.BadProposal, "cka_id must be hex digits").At("/cka_id", "")
	}
	if len(id) == 0 && body.Label == "" {
		return problem.New(problem.BadProposal, "cka_id and label are both missing; give one of them, or both").At("/cka_id", "")
	}
	if err := s.requireMember(body.Member); err != nil {
		return err
	}

	r, err := s.Lifecycle.InspectKey(c.Request().Context(), body.Member, id, body.Label)
	if errors.Is(err, hsmstore.ErrNoKey) {
		return problem.New(problem.NotFound, "%s", plaintext.Clip(err.Error(), 500))
	}
	if err != nil {
		return problem.ForHSM(err)
	}

	return web.WriteJSON(c, http.StatusOK, r)
}

// openImport handles POST /api/v1/keys/import-sessions: a one-time key to wrap a private key to. The officers decide on the
// import itself.
func (s *Face) openImport(c web.Context) error {
	var body hsmapi.ImportRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	if err := s.requireMember(body.Member); err != nil {
		return err
	}

	terms, err := s.Imports.OpenImport(c.Request().Context(), body.Member)
	if err != nil {
		return problem.ForHSM(err)
	}

	return web.WriteJSON(c, http.StatusOK, terms)
}

// closeImport handles POST /api/v1/keys/import-sessions/close: its one-time key is destroyed.
func (s *Face) closeImport(c web.Context) error {
	if err := s.Imports.CloseImport(); err != nil {
		return problem.ForHSM(err)
	}
	return web.WriteJSON(c, http.StatusOK, struct{}{})
}

// certificateRequest handles POST /api/v1/keys/{name}/certificate-request.
func (s *Face) certificateRequest(c web.Context) error {
	var body hsmapi.CSRRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	name := web.Param(c, "name", "")
	k, err := s.Life.Find(ctx, name)
	if err != nil {
		return err
	}
	if err := s.on.Require(s.Purposes.Named(k.Purpose).Feature); err != nil { // the key signs the request
		return err
	}

	if k.Name == name { // the certificate must fit the version that signs
		name = k.InUse().ClusterKey
	}

	der, err := s.Authority.CreateCSR(ctx, name, body.Subject, web.Requester(c))
	if err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, hsmapi.CSR{CSR: der})
}

// requireMember returns a problem if a body names no member of the cluster, or nil.
func (s *Face) requireMember(member string) error {
	if slices.ContainsFunc(s.Cluster.Members(), func(m hsmstore.MemberStatus) bool { return m.Name == member }) {
		return nil
	}
	return problem.New(problem.BadProposal, "member: HSM %s does not exist; chancery hsm list shows the HSMs", problem.Quote(member)).
		At("/member", "")
}

// key returns the key of that name, or a not-found problem, also for a caller who may not see it.
func (s *Face) key(c web.Context, name string) (hsmstore.KeyInfo, error) {
	if k, ok := s.Life.ClusterKey(web.Principal(c), name); ok {
		return k, nil
	}
	return hsmstore.KeyInfo{}, problem.New(problem.NotFound, "there is no key %s; chancery key list shows them", problem.Quote(name)).
		At("", "name")
}

func keyOf(k hsmstore.KeyInfo) hsmapi.Key {
	hash := sha256.Sum256(k.SPKI)
	return hsmapi.Key{
		Name:        k.Name,
		ID:          hex.EncodeToString(k.ID[:]),
		Purpose:     k.Purpose.String(),
		Algorithm:   k.Algorithm,
		State:       k.ShownState(),
		SPKI:        hex.EncodeToString(hash[:]),
		Origin:      k.Origin,
		Members:     append([]string{}, k.Members...),
		Ready:       append([]string{}, k.Ready...),
		Birth:       k.CreationEntry,
		Adopted:     k.Adopted != nil,
		Description: k.Description,
		Uses:        k.Uses,
		LastUse:     k.LastUse,
		Witnesses:   witnessesOf(k),
	}
}

func witnessesOf(k hsmstore.KeyInfo) hsmapi.KeyWitnesses {
	if k.Witnesses == nil {
		return hsmapi.KeyWitnesses{}
	}
	return hsmapi.KeyWitnesses{Keys: k.Witnesses.Names(), Quorum: k.Witnesses.Need}
}

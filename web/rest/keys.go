package rest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"

	"chancery/api"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/plaintext"
	"chancery/ops/keys"
	"chancery/ops/opsapi"
	"chancery/web"
	"chancery/web/problem"
)

// KeyHandlers has the routes for keys and their versions.
type KeyHandlers struct {
	Authority Authority
	Cluster   Cluster
	Keys      keys.Service
	Lifecycle Lifecycle
	Imports   Imports
	Features  feature.List // all that are declared, whether on or off

	site web.Site
}

// Routes implements [web.Handlers].
func (s *KeyHandlers) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Query(hsmapi.ListKeys, s.listKeys),
		web.Action(hsmapi.InspectKey, s.inspectKey),
		web.Action(hsmapi.OpenImport, s.openImport),
		web.Command(hsmapi.CloseImport, s.closeImport),
		web.Query(hsmapi.ShowKey, s.showKey),
		web.Query(opsapi.ListKeyVersions, s.keyInPath),
		web.Query(opsapi.ShowKeyActivity, s.keyActivity),
		web.Query(opsapi.ShowKeyImpact, s.keyImpact),
		web.Command(hsmapi.DisableKey, s.disableKey).Requiring(s.mayManageKey),
		web.Command(hsmapi.EnableKey, s.enableKey).Requiring(s.mayManageKey),
		web.Command(hsmapi.DescribeKey, s.describeKey).Requiring(s.mayManageKey),
		web.Action(hsmapi.CreateCSR, s.createCSR).Requiring(s.maySignCSR),
	}
}

// Lifecycle is what can be done to a key without the officers.
type Lifecycle interface {
	keys.Switch
	Attributes(ctx context.Context, name string) ([]hsmstore.HSMAttributes, error)
	InspectKey(ctx context.Context, hsm string, ckaID []byte, label string) (hsmstore.AdoptReport, error)
}

// Imports opens and closes the session in which a wrapped key is imported.
type Imports interface {
	BeginImportByID(ctx context.Context, hsm string) (hsmstore.ImportTerms, error)
	CloseImport() error
}

// listKeys handles [hsmapi.ListKeys].
func (s *KeyHandlers) listKeys(ctx context.Context, c web.Context) (hsmapi.KeyList, error) {
	out := hsmapi.KeyList{Keys: []hsmapi.Key{}}
	all, err := s.Keys.List(ctx)
	if err != nil {
		return hsmapi.KeyList{}, err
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
	return out, nil
}

// showKey handles [hsmapi.ShowKey].
func (s *KeyHandlers) showKey(ctx context.Context, c web.Context) (hsmapi.Key, error) {
	k, err := s.key(c, c.Param("name"))
	if err != nil {
		return hsmapi.Key{}, err
	}
	out := keyOf(k)
	out.PublicKey = k.SPKI
	if out.Attributes, err = s.Lifecycle.Attributes(ctx, k.Name); err != nil {
		return hsmapi.Key{}, problem.ForHSM(err)
	}
	return out, nil
}

func (s *KeyHandlers) disableKey(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	return problem.ForHSM(s.keyManager().Disable(ctx, web.Principal(c), c.Param("name"), web.ReasonOf(c, body.Reason)))
}

func (s *KeyHandlers) enableKey(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	return problem.ForHSM(s.keyManager().Enable(ctx, web.Principal(c), c.Param("name"), web.ReasonOf(c, body.Reason)))
}

// describeKey handles [hsmapi.DescribeKey]. The text is a human-readable note and is not recorded in the audit log.
func (s *KeyHandlers) describeKey(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	return problem.ForHSM(s.keyManager().Describe(ctx, web.Principal(c), c.Param("name"), body.Reason))
}

func (s *KeyHandlers) keyManager() keys.Manager {
	return keys.Manager{Keys: s.Keys, Switch: s.Lifecycle}
}

// mayManageKey asks before the body is read, so that a refusal comes before any complaint about the body.
func (s *KeyHandlers) mayManageKey(c web.Context) error {
	return s.Keys.MayManage(c.Request().Context(), web.Principal(c), c.Param("name"))
}

func (s *KeyHandlers) maySignCSR(c web.Context) error {
	return s.Keys.MaySignCSR(web.Principal(c), c.Param("name"))
}

// inspectKey handles [hsmapi.InspectKey]: a key generated elsewhere, before it is adopted.
func (s *KeyHandlers) inspectKey(ctx context.Context, _ web.Context, body hsmapi.InspectRequest) (hsmstore.AdoptReport, error) {
	id, err := hex.DecodeString(body.CKAID)
	if err != nil {
		return hsmstore.AdoptReport{}, problem.New(problem.BadProposal, "cka_id must be hex digits").At("/cka_id", "")
	}
	if len(id) == 0 && body.Label == "" {
		return hsmstore.AdoptReport{}, problem.New(problem.BadProposal, "cka_id and label are both missing; give one of them, or both").
			At("/cka_id", "")
	}
	if err := s.requireHSM(body.HSM); err != nil {
		return hsmstore.AdoptReport{}, err
	}

	r, err := s.Lifecycle.InspectKey(ctx, body.HSM, id, body.Label)
	if errors.Is(err, hsmstore.ErrNoKey) {
		return hsmstore.AdoptReport{}, problem.New(problem.NotFound, "%s", plaintext.Clip(err.Error(), 500))
	}
	if err != nil {
		return hsmstore.AdoptReport{}, problem.ForHSM(err)
	}

	return r, nil
}

// openImport handles [hsmapi.OpenImport]: a one-time key to wrap a private key to. The officers decide on the
// import itself.
func (s *KeyHandlers) openImport(ctx context.Context, _ web.Context, body hsmapi.ImportRequest) (hsmstore.ImportTerms, error) {
	if err := s.requireHSM(body.HSM); err != nil {
		return hsmstore.ImportTerms{}, err
	}

	terms, err := s.Imports.BeginImportByID(ctx, body.HSM)
	if err != nil {
		return hsmstore.ImportTerms{}, problem.ForHSM(err)
	}

	return terms, nil
}

// closeImport handles [hsmapi.CloseImport].
func (s *KeyHandlers) closeImport(context.Context, web.Context, api.Empty) error {
	return problem.ForHSM(s.Imports.CloseImport())
}

// createCSR handles [hsmapi.CreateCSR].
func (s *KeyHandlers) createCSR(ctx context.Context, c web.Context, body hsmapi.CSRRequest) (hsmapi.CSR, error) {
	name := c.Param("name")
	k, err := s.Keys.Find(ctx, name)
	if err != nil {
		return hsmapi.CSR{}, err
	}
	if err := s.site.Features.Require(s.Features.Purposes().Named(k.Purpose).Feature); err != nil { // the key signs the request
		return hsmapi.CSR{}, err
	}

	if k.Name == name { // the certificate must fit the version that signs
		name = k.InUse().ClusterKey
	}

	der, err := s.Authority.CreateCSR(ctx, name, body.Subject, web.Requester(c))
	if err != nil {
		return hsmapi.CSR{}, err
	}

	return hsmapi.CSR{CSR: der}, nil
}

// requireHSM returns a problem if a body names no HSM of the cluster, or nil.
func (s *KeyHandlers) requireHSM(hsm string) error {
	if slices.ContainsFunc(s.Cluster.HSMs(), func(m hsmstore.HSMStatus) bool { return m.Name == hsm }) {
		return nil
	}
	return problem.New(problem.BadProposal, "HSM %s does not exist; chancery hsm list shows the HSMs", problem.Quote(hsm)).
		At("/member", "")
}

// key returns the key of that name, or a not-found problem, also for a caller who may not see it.
func (s *KeyHandlers) key(c web.Context, name string) (hsmstore.KeyInfo, error) {
	if k, ok := s.Keys.ClusterKey(web.Principal(c), name); ok {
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
		HSMs:        append([]string{}, k.Members...),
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

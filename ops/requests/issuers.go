package requests

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/revocation"
	"chancery/feature/request"
	"chancery/hsmstore"
)

// Issuers creates, cross-signs, adopts and revokes CAs.
type Issuers struct {
	HSM       *hsmstore.Store
	Authority *ca.Authority
	Revoker   *revocation.Revoker
	Publisher *revocation.Publisher
	Adoptions *adopt.Service
	Log       *slog.Logger
	PublicURL string // base of the link to an issued certificate
}

// Actions implements [Group].
func (a Issuers) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.MakeIssuer: makeIssuer.Bind(request.Handler[admin.IssuerParameters]{
			Check: a.checkMakeIssuer, Execute: a.makeIssuer, Obstacle: a.readyToMake, Terms: certifying(issuerParties, a.issuerContent),
		}),
		admin.CrossSign: crossSign.Bind(request.Handler[admin.CrossParameters]{
			Check: a.checkCrossSign, Execute: a.crossSign, Obstacle: a.readyToCrossSign, Terms: certifying(crossParties, a.crossContent),
		}),
		admin.SignSubordinate: signSubordinate.Bind(request.Handler[admin.SubordinateParameters]{
			Check: a.checkSubordinate, Execute: a.signSubordinate, Obstacle: a.readyToSignSubordinate,
			Terms: certifying(subordinateParties, a.subordinateContent),
		}),
		admin.AdoptIssuer: adoptIssuer.Bind(request.Handler[admin.AdoptIssuerParameters]{
			Check: a.checkAdoptIssuer, Execute: a.adoptIssuer,
		}),
		admin.RevokeIssuer: revokeIssuer.Bind(request.Handler[admin.RevokeIssuerParameters]{
			Check: a.checkRevokeIssuer, Execute: a.revokeIssuer,
		}),
	}
}

// checkMakeIssuer refuses a request that is bound to fail, before any officer is asked.
func (a Issuers) checkMakeIssuer(ctx context.Context, p admin.IssuerParameters) error {
	if _, _, err := issuerPlan(p); err != nil {
		return err
	}
	if err := checkLimitsMatch(p.Permit, p.Deny); err != nil {
		return err
	}

	for _, m := range a.HSM.Members() {
		if slices.Contains(p.Members, m.Name) && m.State == hsmstore.Inactive {
			return &hsmstore.InactiveError{Member: m.Name}
		}
	}
	if err := a.requireActive(ctx, p.Parent); err != nil {
		return err
	}
	return a.mayMake(ctx, p)
}

// mayMake is checkMakeIssuer for a request that may wait for an offline parent.
func (a Issuers) mayMake(ctx context.Context, p admin.IssuerParameters) error {
	key, spec, err := issuerPlan(p)
	if err != nil {
		return err
	}
	if p.KeyThere {
		return cmp.Or(a.notImported(ctx, p.Name), lacksOnlyGrant(a.Authority.Hierarchy.PrepareIssuer(ctx, nil, spec)))
	}

	if err := a.Authority.Hierarchy.MayMakeIssuer(ctx, spec, p.Algorithm); err != nil {
		return err
	}
	return mayGenerate(a.HSM, key)
}

// notImported keeps an imported key from being taken for one that an interrupted request generated: the officers, who vote for a
// new CA, would certify a key of which somebody has a copy.
func (a Issuers) notImported(ctx context.Context, key string) error {
	imported, err := a.HSM.Lifecycle.WasImported(ctx, key)
	if err != nil {
		return err
	}
	if imported {
		return fmt.Errorf("name: key %s was imported, so somebody may have a copy; give the new CA another name", key)
	}
	return nil
}

// lacksOnlyGrant takes the result of preparing a certificate without a grant. The grant is spent after all other checks, so
// its absence means that they passed.
func lacksOnlyGrant(_ *ca.Prepared, err error) error {
	if errors.Is(err, quorum.ErrNotGranted) {
		return nil
	}
	return err
}

// makeIssuer generates the key of an issuer and has its certificate signed. If the program ends in between, the key exists;
// the next request says so (key_there), and no second one is generated.
func (a Issuers) makeIssuer(ctx context.Context, g *admin.Grant, p admin.IssuerParameters) (any, error) {
	key, spec, err := issuerPlan(p)
	if err != nil {
		return nil, err
	}

	if !p.KeyThere {
		if _, err := a.HSM.Lifecycle.GenerateKeys(ctx, g, key); err != nil {
			return nil, err
		}
		audit.Failpoint("issuer-key")
	}

	prepared, err := a.Authority.Hierarchy.PrepareIssuer(ctx, g, spec)
	if err != nil {
		return nil, err
	}

	return a.issueCA(ctx, prepared)
}

func (a Issuers) checkCrossSign(ctx context.Context, p admin.CrossParameters) error {
	if err := a.requireActive(ctx, p.By); err != nil {
		return err
	}
	return lacksOnlyGrant(a.Authority.Hierarchy.PrepareCross(ctx, nil, p.By, p.Of, p.Profile))
}

func (a Issuers) crossSign(ctx context.Context, g *admin.Grant, p admin.CrossParameters) (any, error) {
	prepared, err := a.Authority.Hierarchy.PrepareCross(ctx, g, p.By, p.Of, p.Profile)
	if err != nil {
		return nil, err
	}
	return a.issueCA(ctx, prepared)
}

// checkSubordinate lets the request wait for an offline parent.
func (a Issuers) checkSubordinate(ctx context.Context, p admin.SubordinateParameters) error {
	if err := checkLimitsMatch(p.Permit, p.Deny); err != nil {
		return err
	}
	return lacksOnlyGrant(a.Authority.Hierarchy.PrepareSubordinate(ctx, nil, p))
}

func (a Issuers) signSubordinate(ctx context.Context, g *admin.Grant, p admin.SubordinateParameters) (any, error) {
	prepared, err := a.Authority.Hierarchy.PrepareSubordinate(ctx, g, p)
	if err != nil {
		return nil, err
	}
	result, err := a.issueCA(ctx, prepared)
	if err != nil {
		return nil, err
	}
	result["certificate"] = a.PublicURL + "/api/v1/certificates/" + prepared.Serial()
	return result, nil
}

// checkAdoptIssuer refuses a request that is bound to fail, before any officer is asked.
func (a Issuers) checkAdoptIssuer(ctx context.Context, p admin.AdoptIssuerParameters) error {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()
	_, err := a.Adoptions.Adoptable(ctx, adoptedIssuer(p))
	return err
}

func (a Issuers) adoptIssuer(ctx context.Context, g *admin.Grant, p admin.AdoptIssuerParameters) (any, error) {
	spec := adoptedIssuer(p)
	if err := a.Adoptions.Adopt(ctx, g, spec); err != nil {
		return nil, err
	}
	if err := a.Publisher.FreshCRLs(ctx); err != nil {
		a.Log.Warn("the first CRL of an adopted issuer is late", "err", err)
	}
	sum := sha256.Sum256(spec.DER)
	return map[string]any{"issuer": spec.Name, "certificate_sha256": hex.EncodeToString(sum[:]), "crl_number_above": spec.CRLNumber}, nil
}

// checkRevokeIssuer refuses a request that is bound to fail, before any officer is asked.
func (a Issuers) checkRevokeIssuer(ctx context.Context, p admin.RevokeIssuerParameters) error {
	if len(p.Serials) > 0 {
		return lacksOnlyGrant(nil, a.Revoker.RevokeSubordinate(ctx, nil, p))
	}
	return a.Revoker.MayRevokeIssuer(ctx, p.Name, p.Cause)
}

func (a Issuers) revokeIssuer(ctx context.Context, g *admin.Grant, p admin.RevokeIssuerParameters) (any, error) {
	if len(p.Serials) > 0 {
		return map[string]string{"revoked": p.Name}, a.Revoker.RevokeSubordinate(ctx, g, p)
	}
	return map[string]string{"revoked": p.Name}, a.Revoker.RevokeIssuer(ctx, g, p.Name, p.Cause)
}

// requireActive returns an error if an issuer's key is on an offline member which nobody has activated, or its witnesses are away.
func (a Issuers) requireActive(ctx context.Context, issuer string) error {
	issuers, err := a.Authority.Registry.Issuers(ctx)
	if err != nil {
		return err
	}

	for _, i := range issuers {
		if i.Name != issuer {
			continue
		}

		k, err := a.HSM.Key(i.Key)
		if err != nil {
			return err
		}
		if _, err := k.Offline(); err != nil {
			return fmt.Errorf("issuer %s cannot sign: %w", issuer, err)
		}
		if err := k.ReadyForWitnesses(); err != nil {
			return fmt.Errorf("issuer %s cannot sign: %w", issuer, err)
		}
	}

	return nil
}

func (a Issuers) issueCA(ctx context.Context, p *ca.Prepared) (map[string]any, error) {
	c, err := a.Authority.Issue(ctx, p, ca.Projections{})
	if err != nil {
		return nil, err
	}
	if err := a.Publisher.FreshCRLs(ctx); err != nil {
		a.Log.Warn("the first CRL of a new issuer is late", "err", err)
	}

	sum := sha256.Sum256(c.DER)
	result := map[string]any{"serial": c.Serial, "certificate_sha256": hex.EncodeToString(sum[:]), "entry": c.Done}
	if warnings := c.Warnings(); warnings != nil {
		result["warnings"] = warnings
	}

	return result, nil
}

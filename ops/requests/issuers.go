package requests

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"

	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/revocation"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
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

// lacksOnlyGrant takes the result of preparing a certificate without a grant. The grant is spent after all other checks, so
// its absence means that they passed.
func lacksOnlyGrant(_ *ca.Prepared, err error) error {
	if errors.Is(err, quorum.ErrNotGranted) {
		return nil
	}
	return err
}

// requireActive returns an error if an issuer's key is on an offline HSM which nobody has activated, or its witnesses are unavailable.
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
			return phrase.Errorf("issuer %s cannot sign: %w", issuer, err)
		}
		if err := k.ReadyForWitnesses(); err != nil {
			return phrase.Errorf("issuer %s cannot sign: %w", issuer, err)
		}
	}

	return nil
}

func (a Issuers) issueCA(ctx context.Context, p *ca.Prepared) (map[string]any, error) {
	c, err := a.Authority.Issue(ctx, p, ca.RowChanges{})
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

// readyToSign returns what an issuer's key waits for. A lost key never comes back, so the operation fails instead.
func (a Issuers) readyToSign(ctx context.Context, issuer string) error {
	if err := a.requireActive(ctx, issuer); !refusal.Is(err, refusal.WrongState) {
		return err
	}
	return nil
}

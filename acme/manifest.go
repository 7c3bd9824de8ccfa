package acme

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/feature"
)

func manifestMember() *feature.ManifestMember {
	return &feature.ManifestMember{Name: "acme_accounts", Decode: feature.DecodesAs[manifestAccounts]}
}

// manifestAccounts are all accounts, which a backup manifest holds so that clients can still renew after a restore.
type manifestAccounts []manifestAccount

// manifestAccount is an ACME account without its contacts, which are personal data.
type manifestAccount struct {
	ID          string    `json:"id"`
	Provisioner string    `json:"provisioner"`
	Group       string    `json:"group,omitempty"`
	Thumbprint  string    `json:"thumbprint"`
	JWK         string    `json:"jwk"`
	Status      Status    `json:"status"`
	TermsAgreed bool      `json:"terms_agreed,omitzero"`
	Created     time.Time `json:"created"`
}

// accountPage is how many ACME accounts are read or written at once.
const accountPage = 1000

func (s stored) backup(ctx context.Context, _ time.Time) (feature.ManifestItems, error) {
	var all manifestAccounts
	for after := (Cursor{}); ; {
		page, err := s.rows.ACMEAccounts(ctx, after, accountPage)
		if err != nil {
			return nil, fmt.Errorf("ACME accounts for the manifest: %w", err)
		}

		for _, a := range page {
			after = Cursor{Created: a.Created, ID: a.ID}
			all = append(all, manifestAccount{
				ID: a.ID, Provisioner: a.Provisioner, Group: a.Group, Thumbprint: a.Thumbprint, JWK: string(a.JWK), Status: a.Status,
				TermsAgreed: a.TermsAgreed, Created: a.Created,
			})
		}
		if len(page) < accountPage {
			return all, nil
		}
	}
}

// Len implements [feature.ManifestItems].
func (m manifestAccounts) Len() int { return len(m) }

// Check implements [feature.ManifestItems]. No account keeps a CA from being restored.
func (m manifestAccounts) Check() error { return nil }

// Restore gives the predecessor's accounts their access again.
func (m manifestAccounts) Restore(ctx context.Context, to feature.Restoration) error {
	for page := range slices.Chunk(m, accountPage) {
		var rows []audit.RowChange
		for _, a := range page {
			rows = append(rows, CreateAccount{Account: Account{
				ID: a.ID, Provisioner: a.Provisioner, Group: a.Group, Thumbprint: a.Thumbprint, JWK: []byte(a.JWK), Status: a.Status,
				TermsAgreed: a.TermsAgreed, Created: a.Created,
			}})
		}

		if err := to.Ledger.Write(ctx, rows...); err != nil {
			return fmt.Errorf("restoring ACME accounts: %w", err)
		}
	}

	return nil
}

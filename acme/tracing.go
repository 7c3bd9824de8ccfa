package acme

import (
	"context"
	"errors"
	"fmt"

	"chancery/api"
	"chancery/audit"
	"chancery/feature/tracing"
)

// The kinds of descendants of a credential that ACME has.
const (
	AccountKeyKind tracing.Kind = "external-account-key"
	AccountKind    tracing.Kind = "acme-account"
)

// tracePage is how many rows a search reads at once.
const tracePage = 500

func endings() []tracing.Ending {
	return []tracing.Ending{
		{Kind: AccountKeyKind, Operation: api.RevokeACMEBinding.Operation},
		{Kind: AccountKind, Operation: api.DeactivateACMEAccount.Operation},
	}
}

// descent traces the lineage of a leaked credential. It finds external account keys by their creator, and accounts by the key with which
// they were registered.
type descent struct{ rows Storage }

func (d descent) tracer() tracing.Tracer {
	return tracing.Tracer{
		Stage: tracing.Accounts,
		Forms: []tracing.Form{
			{Prefix: "acme", Placeholder: "ACCOUNT", Read: d.startAtAccount},
			{Prefix: "eab", Placeholder: "KID", Read: d.startAtAccountKey},
		},
		Find: d.find,
	}
}

func (d descent) startAtAccount(ctx context.Context, id string) (from tracing.Start, exists bool, err error) {
	if !IsID(id) {
		return from, false, nil
	}
	_, err = d.rows.Accounts.ACMEAccount(ctx, id)
	return startIfFound(tracing.Start{Requester: "acme:" + id}, err)
}

func (d descent) startAtAccountKey(ctx context.Context, id string) (from tracing.Start, exists bool, err error) {
	if !IsID(id) {
		return from, false, nil
	}
	_, err = d.rows.Accounts.ACMEBinding(ctx, id)
	return startIfFound(tracing.Start{AccountKey: id, Only: tracing.CertificateKind}, err)
}

func startIfFound(from tracing.Start, lookup error) (_ tracing.Start, exists bool, err error) {
	if errors.Is(lookup, audit.ErrNotFound) {
		return tracing.Start{}, false, nil
	}
	return from, lookup == nil, lookup
}

func (d descent) find(ctx context.Context, s tracing.Search) error {
	keys, err := d.findAccountKeys(ctx, s)
	if err != nil {
		return err
	}
	if len(keys) == 0 {
		return nil
	}
	return d.findAccounts(ctx, s, keys)
}

// findAccountKeys adds the external account keys that can still create an account. It returns all whose accounts may be descendants.
func (d descent) findAccountKeys(ctx context.Context, s tracing.Search) (map[string]tracing.Certainty, error) {
	keys := map[string]tracing.Certainty{}
	for after := (Cursor{}); ; {
		page, err := d.rows.Inspector.ACMEBindings(ctx, after, tracePage)
		if err != nil {
			return nil, fmt.Errorf("listing external account keys: %w", err)
		}

		for _, b := range page {
			after = Cursor{Created: b.Created, ID: b.ID}
			found := s.ObtainedBy(b.Creator, b.Created)
			switch {
			case b.ID == s.AccountKey:
				found = tracing.Finding{Sure: tracing.Certain}
			case found.Sure == 0:
				continue
			case b.Created.Before(s.Since):
				// The key is older than the leak. The server shows a key only once, but it may have leaked with the credential.
				keys[b.ID] = tracing.Possible
				continue
			}
			keys[b.ID] = found.Sure

			spent := !b.Reusable && b.Accounts != 0
			if b.isValidAt(s.Now) && !spent {
				s.Add(found, tracing.Descendant{
					Kind: AccountKeyKind, ID: b.ID, Names: []string{b.Label}, Through: b.Creator, Expires: b.Expires,
				})
			}
		}
		if len(page) < tracePage {
			return keys, nil
		}
	}
}

// findAccounts adds the accounts that were registered with one of the keys.
func (d descent) findAccounts(ctx context.Context, s tracing.Search, keys map[string]tracing.Certainty) error {
	for after := (Cursor{}); ; {
		page, err := d.rows.Inspector.ACMEAccounts(ctx, after, tracePage)
		if err != nil {
			return fmt.Errorf("listing ACME accounts: %w", err)
		}

		for _, a := range page {
			after = Cursor{Created: a.Created, ID: a.ID}
			if a.Created.Before(s.Since) {
				continue
			}

			found := tracing.Finding{Sure: keys[a.Binding]}

			// Certificates outlast their account, so the certificates of a deactivated account are traced too.
			if found.Sure == tracing.Certain {
				s.AddRequester("acme:" + a.ID)
			}
			if a.Status == Valid {
				s.Add(found, tracing.Descendant{Kind: AccountKind, ID: a.ID, Names: a.Contact, Through: "eab:" + a.Binding})
			}
		}
		if len(page) < tracePage {
			return nil
		}
	}
}

package acme

import (
	"context"
	"errors"
	"fmt"

	"chancery/api"
	"chancery/audit"
	"chancery/feature/lineage"
)

// The kinds of descendants of a credential that ACME has.
const (
	AccountKeyKind lineage.Kind = "external-account-key"
	AccountKind    lineage.Kind = "acme-account"
)

// tracePage is how many rows a search reads at once.
const tracePage = 500

func endings() []lineage.Ending {
	return []lineage.Ending{
		{Kind: AccountKeyKind, Operation: api.RevokeACMEBinding.Operation},
		{Kind: AccountKind, Operation: api.DeactivateACMEAccount.Operation},
	}
}

// descendants traces the lineage of a leaked credential. It finds external account keys by their creator, and accounts by the key with
// which they were registered.
type descendants struct{ rows Storage }

func (d descendants) tracer() lineage.Tracer {
	return lineage.Tracer{
		Stage: lineage.Accounts,
		Forms: []lineage.Form{
			{Prefix: "acme", Placeholder: "ACCOUNT", Read: d.startAtAccount},
			{Prefix: "eab", Placeholder: "KID", Read: d.startAtAccountKey},
		},
		Find: d.find,
	}
}

func (d descendants) startAtAccount(ctx context.Context, id string) (from lineage.Start, exists bool, err error) {
	if !IsID(id) {
		return from, false, nil
	}
	_, err = d.rows.Accounts.ACMEAccount(ctx, id)
	return startIfFound(lineage.Start{Requester: "acme:" + id}, err)
}

func (d descendants) startAtAccountKey(ctx context.Context, id string) (from lineage.Start, exists bool, err error) {
	if !IsID(id) {
		return from, false, nil
	}
	_, err = d.rows.Accounts.ACMEBinding(ctx, id)
	return startIfFound(lineage.Start{AccountKey: id, Only: lineage.CertificateKind}, err)
}

func startIfFound(from lineage.Start, lookup error) (_ lineage.Start, exists bool, err error) {
	if errors.Is(lookup, audit.ErrNotFound) {
		return lineage.Start{}, false, nil
	}
	return from, lookup == nil, lookup
}

func (d descendants) find(ctx context.Context, s lineage.Search) error {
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
func (d descendants) findAccountKeys(ctx context.Context, s lineage.Search) (map[string]lineage.Certainty, error) {
	keys := map[string]lineage.Certainty{}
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
				found = lineage.Finding{Sure: lineage.Certain}
			case found.Sure == 0:
				continue
			case b.Created.Before(s.Since):
				// The key is older than the leak. The server shows a key only once, but it may have leaked with the credential.
				keys[b.ID] = lineage.Possible
				continue
			}
			keys[b.ID] = found.Sure

			spent := !b.Reusable && b.Accounts != 0
			if b.isValidAt(s.Now) && !spent {
				s.Add(found, lineage.Descendant{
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
func (d descendants) findAccounts(ctx context.Context, s lineage.Search, keys map[string]lineage.Certainty) error {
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

			found := lineage.Finding{Sure: keys[a.Binding]}

			// Certificates outlast their account, so the certificates of a deactivated account are traced too.
			if found.Sure == lineage.Certain {
				s.AddRequester("acme:" + a.ID)
			}
			if a.Status == Valid {
				s.Add(found, lineage.Descendant{Kind: AccountKind, ID: a.ID, Names: a.Contact, Through: "eab:" + a.Binding})
			}
		}
		if len(page) < tracePage {
			return nil
		}
	}
}

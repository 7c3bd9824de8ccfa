package acme

import (
	"context"
	"fmt"

	"chancery/audit"
	"chancery/feature/recoverypolicy"
)

// StoredRows reads the ACME rows that a backup and an export hold. Lists have the newest first.
type StoredRows interface {
	ACMEAccounts(ctx context.Context, after Cursor, limit int) ([]Account, error)
	ACMEBindings(ctx context.Context, after Cursor, limit int) ([]Binding, error)
	// ExportAccounts calls fn for each account, oldest first.
	ExportAccounts(ctx context.Context, fn func(AccountExport) error) error
}

// stored backs up and exports ACME's rows.
type stored struct{ rows StoredRows }

// records declares what becomes of ACME's rows when the database is lost. A recovery puts back an older database and repeats what
// the journal has of the time since. A restore makes a new CA from a backup manifest.
func records() []recoverypolicy.Kind {
	return []recoverypolicy.Kind{
		{
			What: "ends of ACME accounts and their keys", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
			Ops:  []audit.Op{audit.OpACME},
			Rows: []audit.RowChange{DeactivateAccount{}, ChangeAccountKey{}},
			Journaled: []recoverypolicy.Format{
				recoverypolicy.Whole[DeactivateAccount]("account-deactivated"),
				recoverypolicy.Part("account-key", func(p ChangeAccountKey) ChangeAccountKey { return ChangeAccountKey{ID: p.ID} }),
			},
		},
		{
			What: "new ACME accounts", Place: recoverypolicy.AfterServiceAccounts, Recovery: recoverypolicy.Gone,
			Restore: recoverypolicy.Returns,
			Rows:    []audit.RowChange{CreateAccount{}},
		},
		{
			What: "external account keys", Place: recoverypolicy.AfterServiceAccounts, Recovery: recoverypolicy.Returns,
			Restore: recoverypolicy.Gone,
			Rows:    []audit.RowChange{PutBinding{}, RevokeBinding{}},
			Journaled: []recoverypolicy.Format{
				recoverypolicy.Part("binding", func(p PutBinding) PutBinding { return PutBinding{ID: p.ID} }),
				recoverypolicy.Whole[RevokeBinding]("binding-revoked"),
			},
		},
		{
			What: "ACME orders, authorizations, contacts and early renewals", Place: recoverypolicy.AfterAuditLog,
			Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone,
			Rows: []audit.RowChange{
				UpdateContact{}, CreateOrder{}, CreateAuthz{}, PurgeOrders{}, ChallengeProcessing{}, ChallengeValid{}, ChallengeInvalid{},
				DeactivateAuthz{}, OrderProcessing{}, OrderValid{}, OrderInvalid{}, PutIncident{}, SetWindow{},
			},
		},
		{What: "ACME rate limits", Recovery: recoverypolicy.Needless, Restore: recoverypolicy.Needless, Rows: []audit.RowChange{Spend{}}},
	}
}

func replayers() map[audit.Op]recoverypolicy.Replayer {
	return map[audit.Op]recoverypolicy.Replayer{audit.OpACME: replayRevocation}
}

// replayRevocation repeats, in a recovery, the end of an account or of an external account key. Nothing that gives access is
// repeated, because no officer has signed it (P12: decisions survive the loss of the database).
func replayRevocation(_ context.Context, e *recoverypolicy.Entry, report recoverypolicy.Report) (recoverypolicy.Change, error) {
	repeat := func(row audit.RowChange, says string) (recoverypolicy.Change, error) {
		return recoverypolicy.Change{Rows: []audit.RowChange{row}, Says: says, Optional: true}, nil
	}

	if row, ok := recoverypolicy.First[RevokeBinding](e.Rows); ok {
		report.Ended(row.ID)
		return repeat(RevokeBinding{ID: row.ID, At: e.RowTime()}, fmt.Sprintf("external account key %s is revoked", row.ID))
	}
	if row, ok := recoverypolicy.First[DeactivateAccount](e.Rows); ok {
		return repeat(row, fmt.Sprintf("ACME account %s is deactivated", row.ID))
	}

	// After a change of key the old key must not work again, and only the unsigned journal vouches for the new key. So the account is
	// deactivated.
	if row, ok := recoverypolicy.First[ChangeAccountKey](e.Rows); ok {
		e.Set(audit.TagState, []byte(AccountDeactivated))
		return repeat(DeactivateAccount{ID: row.ID},
			fmt.Sprintf("ACME account %s is deactivated, because its key was replaced: its client must register again", row.ID))
	}

	if row, ok := recoverypolicy.First[PutBinding](e.Rows); ok {
		report.Unsigned(row.ID, "external account key "+row.ID)
	}
	return recoverypolicy.Change{}, recoverypolicy.ErrNothing
}

package acme

import (
	"context"
	"fmt"

	"chancery/audit"
	"chancery/feature/fate"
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
func records() []fate.Kind {
	return []fate.Kind{
		{
			What: "ends of ACME accounts and their keys", Recovery: fate.Returns, Restore: fate.Returns,
			Ops:  []audit.Op{audit.OpACME},
			Rows: []audit.Projection{DeactivateAccount{}, ChangeAccountKey{}},
			Journaled: []fate.Format{
				fate.Whole[DeactivateAccount]("account-deactivated"),
				fate.Part("account-key", func(p ChangeAccountKey) ChangeAccountKey { return ChangeAccountKey{ID: p.ID} }),
			},
		},
		{
			What: "new ACME accounts", Place: fate.AfterServiceAccounts, Recovery: fate.Gone, Restore: fate.Returns,
			Rows: []audit.Projection{CreateAccount{}},
		},
		{
			What: "external account keys", Place: fate.AfterServiceAccounts, Recovery: fate.Returns, Restore: fate.Gone,
			Rows: []audit.Projection{PutBinding{}, RevokeBinding{}},
			Journaled: []fate.Format{
				fate.Part("binding", func(p PutBinding) PutBinding { return PutBinding{Binding: Binding{ID: p.ID}} }),
				fate.Whole[RevokeBinding]("binding-revoked"),
			},
		},
		{
			What: "ACME orders, authorizations, contacts and early renewals", Place: fate.AfterAuditLog,
			Recovery: fate.Gone, Restore: fate.Gone,
			Rows: []audit.Projection{
				UpdateContact{}, CreateOrder{}, CreateAuthz{}, PurgeOrders{}, ChallengeProcessing{}, ChallengeValid{}, ChallengeInvalid{},
				DeactivateAuthz{}, OrderProcessing{}, OrderValid{}, OrderInvalid{}, PutIncident{}, SetWindow{},
			},
		},
		{What: "ACME rate limits", Recovery: fate.Needless, Restore: fate.Needless, Rows: []audit.Projection{Spend{}}},
	}
}

func replayers() map[audit.Op]fate.Replayer {
	return map[audit.Op]fate.Replayer{audit.OpACME: replayWithdrawal}
}

// replayWithdrawal repeats, in a recovery, the end of an account or of an external account key. Nothing that gives access is
// repeated, because no officer has signed it (P12: decisions survive the loss of the database).
func replayWithdrawal(_ context.Context, e *fate.Entry, report fate.Report) (fate.Change, error) {
	repeat := func(row audit.Projection, says string) (fate.Change, error) {
		return fate.Change{Rows: []audit.Projection{row}, Says: says, Optional: true}, nil
	}

	if row, ok := fate.First[RevokeBinding](e.Rows); ok {
		report.Ended(row.ID)
		return repeat(RevokeBinding{ID: row.ID, At: e.RowTime()}, fmt.Sprintf("external account key %s is revoked", row.ID))
	}
	if row, ok := fate.First[DeactivateAccount](e.Rows); ok {
		return repeat(row, fmt.Sprintf("ACME account %s is deactivated", row.ID))
	}

	// After a change of key the old key must not work again, and only the unsigned journal vouches for the new key. So the account is
	// deactivated.
	if row, ok := fate.First[ChangeAccountKey](e.Rows); ok {
		e.Set(audit.TagState, []byte(AccountDeactivated))
		return repeat(DeactivateAccount{ID: row.ID},
			fmt.Sprintf("ACME account %s is deactivated, because its key was replaced: its client must register again", row.ID))
	}

	if row, ok := fate.First[PutBinding](e.Rows); ok {
		report.Unsigned(row.ID, "external account key "+row.ID)
	}
	return fate.Change{}, fate.ErrNothing
}

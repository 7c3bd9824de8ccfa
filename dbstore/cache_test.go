package dbstore_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/dbstore/tables"
)

// What is withdrawn is refused by the very next read, however often it was read before; on PostgreSQL by another node too.
func TestWithdrawnAtOnce(t *testing.T) {
	r := newACMERoom(t)
	ctx, other := t.Context(), r.store
	if r.store.Shared() {
		var err error
		if other, err = tables.Open(ctx, r.url); err != nil {
			t.Fatal(err)
		}
		defer other.Close()
	}

	a, later := r.account(), r.now.Add(time.Hour)
	order := r.newOrder(a.ID, nil, "a.example")
	second := r.newOrder(a.ID, nil, "b.example")
	charge := []acme.Charge{{Bucket: "once", Size: 1, Per: time.Hour, Now: r.now}}
	r.write(nil, order, second,
		acme.PutBinding{ID: "binding", Key: []byte{1}, Created: r.now, Expires: later},
		admin.PutServiceAccount{
			ID: "machine", Name: "build", Kind: admin.ServiceAccountToken, Created: r.now, Expires: later,
		})

	challenge := order.New[0].Challenges[0]
	authzIs := func(status acme.Status) func() (bool, error) {
		return func() (bool, error) {
			authz, err := other.ACME().ACMEAuthzByChallenge(ctx, challenge.ID)
			return authz.Status == status, err
		}
	}

	for _, c := range []struct {
		change audit.RowChange
		holds  func() (bool, error)
	}{
		{acme.ChallengeProcessing{ID: challenge.ID, Authz: challenge.Authz, Now: r.now}, func() (bool, error) {
			authz, err := other.ACME().ACMEAuthzByChallenge(ctx, challenge.ID)
			return slices.ContainsFunc(authz.Challenges, func(c acme.Challenge) bool { return c.Status == acme.Processing }), err
		}},
		{acme.ChallengeValid{ID: challenge.ID, Authz: challenge.Authz, Validated: r.now, Expires: later}, authzIs(acme.Valid)},
		{acme.DeactivateAuthz{ID: order.New[0].ID, Account: a.ID}, authzIs(acme.Deactivated)},
		{acme.DeactivateAuthz{ID: second.New[0].ID, Account: a.ID}, func() (bool, error) {
			o, err := other.ACME().ACMEOrder(ctx, second.Order.ID)
			return o.Status == acme.Invalid, err
		}},
		{acme.ChangeAccountKey{ID: a.ID, Old: a.Thumbprint, Thumbprint: "new", JWK: a.JWK}, func() (bool, error) {
			a, err := other.ACME().ACMEAccount(ctx, a.ID)
			return a.Thumbprint == "new", err
		}},
		{acme.DeactivateAccount{ID: a.ID}, func() (bool, error) {
			a, err := other.ACME().ACMEAccount(ctx, a.ID)
			return a.Status == acme.Deactivated, err
		}},
		{acme.RevokeBinding{ID: "binding", At: r.now}, func() (bool, error) {
			b, err := other.ACME().ACMEBinding(ctx, "binding")
			return !b.Revoked.IsZero(), err
		}},
		{admin.RevokeServiceAccount{ID: "machine", At: r.now}, func() (bool, error) {
			m, err := other.ServiceAccounts().ServiceAccount(ctx, "machine")
			return !m.Revoked.IsZero(), err
		}},
		{acme.Spend{Cost: charge}, func() (bool, error) {
			return errors.As(other.ACME().ACMEAfford(ctx, charge), new(*acme.Limited)), nil
		}},
	} {
		r.write(audit.ErrConflict, c.change, acme.DeactivateAccount{ID: "nobody"})
		if holds, err := c.holds(); holds || err != nil {
			t.Errorf("%T holds although it was rolled back: %v", c.change, err)
		}
		r.write(nil, c.change)
		if holds, err := c.holds(); !holds || err != nil {
			t.Errorf("%T does not hold at once: %v", c.change, err)
		}
	}
}

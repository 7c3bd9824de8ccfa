package acme

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strconv"

	"chancery/acme"
	"chancery/audit"
	"chancery/dbstore"
)

// A tag cannot tell a row from an older copy of it. So whatever revokes access is also noted in the protected table acme_withdrawal, under
// one of these subjects. The table is written and trusted only while the database is protected.
const (
	// ofAccount and an ID: the account is deactivated or revoked. The value is its status.
	ofAccount = "account:"
	// ofKey and an ID: the account has changed its key. The value is the thumbprint of the only key that counts.
	ofKey = "key:"
	// ofAuthz and ACCOUNT/ID: the authorization was deactivated. It is removed once every copy of the row has expired.
	ofAuthz = "authz:"
	// ofAllAuthzs and an account: its authorizations are revoked if they were created up to the time in the value.
	ofAllAuthzs = "authzs:"
	// ofEra names the last recovery, which has revoked the authorizations of all other eras, including the authorizations of the lost time.
	ofEra = "era"
	// ofUntagged has the latest expiry among the orders and authorizations that were adopted without a tag.
	ofUntagged = "untagged"
)

const (
	insertRevocation = "INSERT INTO acme_withdrawal (subject, value, expires) VALUES (?, ?, ?) ON CONFLICT (subject) "
	setRevocation    = insertRevocation + "DO UPDATE SET value = excluded.value, expires = excluded.expires"
	selectRevocation = "SELECT value FROM acme_withdrawal WHERE subject = ?"
)

// withdraw notes the revocation of an account or authorization. The error is audit.ErrConflict if it was revoked before.
func withdraw(t *dbstore.Tx, subject string, status acme.Status, expires int64) error {
	if t.RowKey() == nil {
		return nil
	}
	return t.CAS(insertRevocation+"DO NOTHING", subject, string(status), expires)
}

func authzSubject(account, id string) string { return ofAuthz + account + "/" + id }

// Any client can deactivate authorizations by the million, and each node has the revocations in memory. So beyond manyDeactivations in all,
// the deactivations of an account that has fewDeactivations are replaced by one revocation of all its authorizations. The account proves
// its names again.
const (
	manyDeactivations = 20_000
	fewDeactivations  = 10
)

// withdrawAuthz notes that an authorization is deactivated.
func (w writer) withdrawAuthz(t *dbstore.Tx, p acme.DeactivateAuthz) error {
	if t.RowKey() == nil {
		return nil
	}

	subject := authzSubject(p.Account, p.ID)
	t.AfterCommit(func() { w.cache.revocations.Forget(subject) })
	if err := withdraw(t, subject, acme.GivenUp.Authz.To, micros(p.Until)); err != nil {
		return err
	}

	// The tilde sorts after every character of an ID.
	const withPrefix = " FROM acme_withdrawal WHERE subject > ? AND subject < ? || '~'"
	own := authzSubject(p.Account, "")
	var ofThisAccount, ofAll int
	if err := t.Row([]any{&ofThisAccount}, "SELECT count(*)"+withPrefix, own, own); err != nil {
		return err
	}
	if ofThisAccount < fewDeactivations {
		return nil
	}
	if err := t.Row([]any{&ofAll}, "SELECT count(*)"+withPrefix, ofAuthz, ofAuthz); err != nil {
		return err
	}
	if ofAll <= manyDeactivations {
		return nil
	}

	t.AfterCommit(w.cache.revocations.Clear)
	if err := t.Put("DELETE"+withPrefix, own, own); err != nil {
		return err
	}
	return t.Put(setRevocation, ofAllAuthzs+p.Account, strconv.FormatInt(micros(p.Now), 10), micros(p.Until))
}

// checkNotWithdrawn refuses an order whose account, key or authorization was revoked during the request; see [Reader.revocationsOf].
func checkNotWithdrawn(t *dbstore.Tx, p acme.OrderProcessing) error {
	if t.RowKey() == nil {
		return nil
	}

	subjects := []any{ofAccount + p.Account, ofKey + p.Account, ofAllAuthzs + p.Account}
	for _, id := range p.Authzs {
		subjects = append(subjects, authzSubject(p.Account, id))
	}

	found := revocations{}
	query := "SELECT subject, value FROM acme_withdrawal WHERE subject IN " + placeholders(len(subjects))
	if err := t.Each(found.scan, query, subjects...); err != nil {
		return err
	}

	for subject, value := range found {
		ended := true
		switch subject {
		case ofKey + p.Account:
			ended = p.Signer != "" && p.Signer != value
		case ofAllAuthzs + p.Account:
			ended = micros(p.OldestAuthz) <= found.timeOf(subject)
		}
		if ended {
			return fmt.Errorf("%w: %s has ended", audit.ErrConflict, subject)
		}
	}
	return nil
}

// currentEra returns the era of new authorizations.
func (w writer) currentEra(t *dbstore.Tx) (string, error) {
	if t.RowKey() == nil {
		return "", nil
	}
	if t.Postgres() { // nothing keeps the cache current there
		return readEra(t)
	}
	return w.cache.revocations.Get(ofEra, func() (string, error) { return readEra(t) })
}

func readEra(t *dbstore.Tx) (era string, err error) {
	err = t.Row([]any{&era}, selectRevocation, ofEra)
	if errors.Is(err, audit.ErrNotFound) {
		return "", nil
	}
	return era, err
}

// revocations are values by their subject; "" means that there is none.
type revocations map[string]string

func (w revocations) scan(rows *sql.Rows) error {
	var subject, value string
	if err := rows.Scan(&subject, &value); err != nil {
		return err
	}
	w[subject] = value
	return nil
}

// revocationsOf looks subjects up in the protected table, as this node knows it.
//
// Asking the database for updates would double the reads of an order, and gain little: an honest database shows a revocation in the row
// itself, and a dishonest database can withhold updates. Issuance looks again, under the audit log's lock.
func (s *Reader) revocationsOf(ctx context.Context, subjects ...string) (revocations, error) {
	args := make([]any, len(subjects))
	for i, subject := range subjects {
		args[i] = subject
	}

	found := revocations{}
	query := "SELECT subject, value FROM acme_withdrawal WHERE subject IN " + placeholders(len(args))
	err := s.db.Protected().AsKnown().Each(ctx, found.scan, query, args...)
	return found, err
}

// cachedRevocationsOf is revocationsOf for the subjects about authorizations, which each order that reuses an authorization asks for.
func (s *Reader) cachedRevocationsOf(ctx context.Context, subjects ...string) (revocations, error) {
	if s.cache.revocations == nil {
		return s.revocationsOf(ctx, subjects...)
	}

	found := revocations{}
	for _, subject := range subjects {
		value, err := s.cache.revocations.Get(subject, func() (string, error) {
			one, err := s.revocationsOf(ctx, subject)
			return one[subject], err
		})
		if err != nil {
			return nil, err
		}
		found[subject] = value
	}
	return found, nil
}

// statusOf returns the status of an account, whatever its row says.
func (w revocations) statusOf(r *accountRow) string {
	if ended := w[ofAccount+r.ID]; ended != "" {
		return ended
	}
	return string(acme.Valid)
}

// replacedKeyOf reports whether a row has a key that its account has given up.
func (w revocations) replacedKeyOf(r *accountRow) bool {
	current := w[ofKey+r.ID]
	return current != "" && current != r.Thumbprint
}

// contradict reports whether the row of an authorization is from before its end.
func (w revocations) contradict(r *authzRow) bool {
	ended := w[authzSubject(r.Account, r.ID)] != "" || r.Era != w[ofEra]
	return ended && !r.hasEnded()
}

// endedWithAll reports whether an authorization was revoked together with all authorizations of its account, which leaves their rows as
// they are.
func (w revocations) endedWithAll(r *authzRow) bool {
	return !r.hasEnded() && r.Created <= w.timeOf(ofAllAuthzs+r.Account)
}

// untaggedUntil returns the expiry up to which rows may lack a tag.
func (w revocations) untaggedUntil() int64 { return w.timeOf(ofUntagged) }

// timeOf returns a value in microseconds, or the earliest of all times if there is none.
func (w revocations) timeOf(subject string) int64 {
	at, err := strconv.ParseInt(w[subject], 10, 64)
	if err != nil {
		return math.MinInt64
	}
	return at
}

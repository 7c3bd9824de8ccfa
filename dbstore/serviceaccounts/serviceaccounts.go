// Package serviceaccounts has the SQL of service accounts, which the code calls machines. A row is one credential. Every request of a
// program reads its row, so on SQLite the rows are kept in memory.
package serviceaccounts

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json/v2"
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/cache"
	"chancery/dbstore/internal/column"
)

// Cache is what is kept in memory. The zero value keeps nothing.
type Cache struct {
	serviceAccounts *cache.Rows[admin.ServiceAccount] // by the ID of a credential
}

// NewCache returns an empty cache, to be shared by one [TableSet] and the readers of the same store.
func NewCache() Cache { return Cache{serviceAccounts: cache.NewRows[admin.ServiceAccount](cache.Size)} }

// TableSet declares the row changes that this package stores, and what each does to the cache.
func TableSet(c Cache) dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "machine", Review: "credentials of service accounts", Redact: redactToken},
		},
		Caches: []dbstore.Cache{c.serviceAccounts},
		Writers: []dbstore.Writer{
			dbstore.Write(createServiceAccount).KeepsCache(),
			dbstore.Write(learnSecret).Forgets(func(p admin.LearnSecret) { c.serviceAccounts.Forget(p.ID) }),
			dbstore.Write(touchServiceAccount).Forgets(func(p admin.TouchServiceAccount) { c.serviceAccounts.Forget(p.ID) }),

			// These change all credentials of an account, and the cache does not know which those are.
			dbstore.Write(revokeServiceAccount).Forgets(func(admin.RevokeServiceAccount) { c.serviceAccounts.Clear() }),
			dbstore.Write(renewServiceAccount).Forgets(func(admin.RenewServiceAccount) { c.serviceAccounts.Clear() }),
			dbstore.Write(rotateServiceAccount).Forgets(func(admin.RotateServiceAccount) { c.serviceAccounts.Clear() }),
			dbstore.Write(replayRotation).Forgets(func(admin.ReplayRotation) { c.serviceAccounts.Clear() }),
			dbstore.Write(retireCredentials).Forgets(func(admin.RetireCredentials) { c.serviceAccounts.Clear() }),
			dbstore.Write(adoptServiceAccount).Forgets(func(admin.AdoptServiceAccount) { c.serviceAccounts.Clear() }),
		},
	}
}

// redactToken replaces the hash of a token, from which its keys for cfssl and AWS follow, by its verifier. If the database secret is
// ever lost, the token therefore still works, and its first use brings the hash back.
func redactToken(row dbstore.Row) (keep bool) {
	if row["kind"] != string(admin.ServiceAccountToken) {
		return true
	}

	id, _ := row["id"].(string)
	secret, _ := row["secret"].([]byte)
	verifier, _ := row["verifier"].([]byte)
	subject := admin.ServiceAccount{ID: id, Secret: column.Hash32(secret), Verifier: column.Hash32(verifier)}.Subject()

	row["secret"] = []byte{}
	row["verifier"] = subject[:]
	return true
}

// Reader reads service accounts.
type Reader struct {
	db    *dbstore.DB
	cache Cache
}

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB, c Cache) *Reader { return &Reader{db: db, cache: c} }

var _ admin.ServiceAccountStorage = (*Reader)(nil)

// putServiceAccount adds a credential, unless another account has its name at that time.
func putServiceAccount(t *dbstore.Tx, p admin.ServiceAccount, at time.Time) error {
	roles, err := json.Marshal(p.Roles)
	if err != nil {
		return err
	}

	var n int
	if err := t.Row([]any{&n},
		"SELECT count(*) FROM machine WHERE name = ? AND revoked = 0 AND expires > ? AND ? NOT IN (id, account)",
		p.Name, at.Unix(), p.AccountID()); err != nil {
		return err
	}
	if n > 0 {
		return fmt.Errorf("%w: the name of a service account", audit.ErrExists)
	}

	if p.Kind == admin.ServiceAccountCertificate {
		if err := t.Row([]any{&n}, "SELECT count(*) FROM machine WHERE kind = ? AND issuer = ? AND secret = ? AND revoked = 0",
			string(p.Kind), p.Issuer[:], p.Secret[:]); err != nil {
			return err
		}
		if n > 0 {
			return fmt.Errorf("%w: the certificate of a service account", audit.ErrExists)
		}
	}

	renewedItself := 0
	if p.RenewedItself {
		renewedItself = 1
	}

	_, err = t.Exec("INSERT INTO machine ("+serviceAccountFields+") VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 0, 0, ?, ?, ?, ?, ?, ?)",
		p.ID, p.Name, string(p.Kind), p.Secret[:], p.Issuer[:], p.Verifier[:], string(roles), p.Owner, p.Created.Unix(), p.Expires.Unix(),
		p.Account, secondsOrZero(p.AccountEnds), int64(p.TokenLife/time.Second), renewedItself, secondsOrZero(p.Replaced),
		secondsOrZero(p.Adopted))
	return err
}

// changeAccount runs a statement that must change a credential of an account, or both.
func changeAccount(t *dbstore.Tx, query string, args ...any) error {
	n, err := t.Exec(query, args...)
	if err == nil && n == 0 {
		return audit.ErrConflict
	}
	return err
}

func revokeServiceAccount(t *dbstore.Tx, p admin.RevokeServiceAccount) error {
	if p.Account {
		return changeAccount(t, "UPDATE machine SET revoked = ? WHERE ? IN (id, account) AND revoked = 0", p.At.Unix(), p.ID)
	}
	return t.CAS("UPDATE machine SET revoked = ? WHERE id = ? AND revoked = 0", p.At.Unix(), p.ID)
}

func renewServiceAccount(t *dbstore.Tx, p admin.RenewServiceAccount) error {
	until, now := p.Expires.Unix(), p.At.Unix()
	err := changeAccount(t, `UPDATE machine SET account_ends = ? WHERE ? IN (id, account) AND revoked = 0 AND expires < ?
		AND account_ends < ? AND NOT EXISTS
		(SELECT 1 FROM machine o WHERE o.name = machine.name AND ? NOT IN (o.id, o.account) AND o.revoked = 0 AND o.expires > ?)`,
		until, p.ID, until, until, p.ID, now)
	if err != nil {
		return err
	}

	_, err = t.Exec(`UPDATE machine SET expires = CASE WHEN token_life > 0 AND token_life + ? < account_ends THEN token_life + ?
		ELSE account_ends END WHERE ? IN (id, account) AND replaced = 0`, now, now, p.ID)
	return err
}

func rotateServiceAccount(t *dbstore.Tx, p admin.RotateServiceAccount) error {
	unchanged := `UPDATE machine SET revoked = 0
		WHERE id = ? AND revoked = 0 AND expires = ? AND account_ends = ? AND replaced = ? AND adopted = ?`
	if p.Retire.Keep != p.From.ID {
		unchanged += " AND last_used = 0"
	}

	err := t.CAS(unchanged, p.From.ID, p.From.Expires.Unix(), secondsOrZero(p.From.AccountEnds), secondsOrZero(p.From.Replaced),
		secondsOrZero(p.From.Adopted))
	if err != nil {
		return err
	}

	return replaceCredentials(t, p.Retire, p.To)
}

func replayRotation(t *dbstore.Tx, p admin.ReplayRotation) error {
	var expires, ends, lifetime, adopted int64
	err := t.Row([]any{&expires, &ends, &lifetime, &adopted},
		"SELECT expires, account_ends, token_life, adopted FROM machine WHERE ? IN (id, account) AND revoked = 0 "+newestFirst+" LIMIT 1",
		p.Retire.Account)
	if errors.Is(err, audit.ErrNotFound) {
		return audit.ErrConflict
	}
	if err != nil {
		return err
	}

	p.To.Adopted = timeOrNever(adopted)
	if p.To.TokenLife == 0 {
		p.To.TokenLife = time.Duration(lifetime) * time.Second
	}

	p.To.EndAccountAt(time.Unix(max(expires, ends), 0), p.Retire.At)
	return replaceCredentials(t, p.Retire, p.To)
}

func replaceCredentials(t *dbstore.Tx, old admin.RetireCredentials, next admin.ServiceAccount) error {
	if _, err := t.Exec("DELETE FROM machine WHERE ? IN (id, account) AND id <> ?", old.Account, old.Keep); err != nil {
		return err
	}
	if err := retireCredentials(t, old); err != nil {
		return err
	}
	return putServiceAccount(t, next, old.At)
}

func retireCredentials(t *dbstore.Tx, p admin.RetireCredentials) error {
	_, err := t.Exec(`UPDATE machine SET replaced = ?, account_ends = CASE WHEN expires > account_ends THEN expires ELSE account_ends END
		WHERE ? IN (id, account) AND replaced = 0`, max(p.At.Unix(), 1), p.Account)
	if err != nil {
		return err
	}

	const shorten = "UPDATE machine SET expires = ? WHERE ? IN (id, account) AND expires > ?"
	if _, err := t.Exec(shorten, p.Ends.Unix(), p.Account, p.Ends.Unix()); err != nil {
		return err
	}

	_, err = t.Exec(shorten+" AND id <> ?", p.At.Unix(), p.Account, p.At.Unix(), p.Keep)
	return err
}

func secondsOrZero(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}

func timeOrNever(seconds int64) time.Time {
	if seconds <= 0 {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}

const (
	serviceAccountFields = "id, name, kind, secret, issuer, verifier, roles, owner, created, expires, last_used, revoked, " +
		"account, account_ends, token_life, renewed_itself, replaced, adopted"
	serviceAccountColumns = "SELECT " + serviceAccountFields + " FROM machine "
	newestFirst           = "ORDER BY CASE WHEN replaced = 0 THEN 0 ELSE 1 END, replaced DESC, expires DESC"
)

func (s *Reader) serviceAccounts(ctx context.Context, query string, args ...any) (out []admin.ServiceAccount, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var m admin.ServiceAccount
		var kind, roles string
		var secret, issuer, verifier []byte
		var created, expires, used, revoked, ends, lifetime, renewedItself, replaced, adopted int64
		err := rows.Scan(&m.ID, &m.Name, &kind, &secret, &issuer, &verifier, &roles, &m.Owner, &created, &expires, &used, &revoked,
			&m.Account, &ends, &lifetime, &renewedItself, &replaced, &adopted)
		if err != nil {
			return err
		}

		m.Kind, m.Secret, m.Issuer = admin.ServiceAccountKind(kind), column.Hash32(secret), column.Hash32(issuer)
		if len(secret) == 0 { // see redactToken
			rand.Read(m.Secret[:])
		}
		copy(m.Verifier[:], verifier)
		m.Created, m.Expires = time.Unix(created, 0).UTC(), time.Unix(expires, 0).UTC()
		m.LastUsed, m.Revoked = timeOrNever(used), timeOrNever(revoked)
		m.AccountEnds, m.Replaced, m.Adopted = timeOrNever(ends), timeOrNever(replaced), timeOrNever(adopted)
		m.TokenLife = time.Duration(lifetime) * time.Second
		m.RenewedItself = renewedItself != 0
		if err := json.Unmarshal([]byte(roles), &m.Roles); err != nil {
			return fmt.Errorf("%w: the roles of service account %s cannot be read", audit.ErrTampered, m.ID)
		}

		out = append(out, m)
		return nil
	}, query, args...)

	return out, err
}

func (s *Reader) serviceAccount(ctx context.Context, query string, args ...any) (admin.ServiceAccount, error) {
	found, err := s.serviceAccounts(ctx, query, args...)
	if err == nil && len(found) == 0 {
		err = audit.ErrNotFound
	}
	if err != nil {
		return admin.ServiceAccount{}, err
	}
	return found[0], nil
}

// ServiceAccount implements [admin.ServiceAccountStorage].
func (s *Reader) ServiceAccount(ctx context.Context, id string) (admin.ServiceAccount, error) {
	return s.cache.serviceAccounts.Get(id, func() (admin.ServiceAccount, error) {
		return s.serviceAccount(ctx, serviceAccountColumns+"WHERE id = ?", id)
	})
}

// Credentials implements [admin.ServiceAccountStorage].
func (s *Reader) Credentials(ctx context.Context, id string) (admin.Credentials, error) {
	return s.serviceAccounts(ctx,
		serviceAccountColumns+`WHERE COALESCE((SELECT NULLIF(o.account, '') FROM machine o WHERE o.id = ?), ?) IN (id, account)
		AND ? <> '' `+newestFirst, id, id, id)
}

// ServiceAccountByCertificate implements [admin.ServiceAccountStorage].
func (s *Reader) ServiceAccountByCertificate(ctx context.Context, issuer, spki [32]byte) (admin.ServiceAccount, error) {
	return s.serviceAccount(ctx, serviceAccountColumns+"WHERE kind = ? AND issuer = ? AND secret = ? AND revoked = 0",
		string(admin.ServiceAccountCertificate),
		issuer[:], spki[:])
}

// ServiceAccounts implements [admin.ServiceAccountStorage].
func (s *Reader) ServiceAccounts(ctx context.Context, limit int) ([]admin.ServiceAccount, error) {
	return s.serviceAccounts(ctx,
		serviceAccountColumns+"ORDER BY CASE WHEN revoked = 0 THEN expires ELSE 0 END DESC, created DESC, id LIMIT ?", limit)
}

// LiveServiceAccounts implements [admin.ServiceAccountStorage].
func (s *Reader) LiveServiceAccounts(ctx context.Context, at time.Time) ([]admin.ServiceAccount, error) {
	return s.serviceAccounts(ctx, serviceAccountColumns+"WHERE revoked = 0 AND expires > ? ORDER BY created DESC, id", at.Unix())
}

func createServiceAccount(t *dbstore.Tx, p admin.PutServiceAccount) error {
	return putServiceAccount(t, p.ServiceAccount, p.Created)
}

func adoptServiceAccount(t *dbstore.Tx, p admin.AdoptServiceAccount) error {
	return changeAccount(t, "UPDATE machine SET adopted = ? WHERE ? IN (id, account) AND revoked = 0 AND adopted = 0",
		p.At.Unix(), p.Account)
}

func learnSecret(t *dbstore.Tx, p admin.LearnSecret) error {
	_, err := t.Exec("UPDATE machine SET secret = ?, verifier = NULL WHERE id = ?", p.Secret[:], p.ID)
	return err
}

func touchServiceAccount(t *dbstore.Tx, p admin.TouchServiceAccount) error {
	_, err := t.Exec("UPDATE machine SET last_used = ? WHERE id = ?", p.At.Unix(), p.ID)
	return err
}

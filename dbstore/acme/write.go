package acme

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
)

// set and in express a state transition in SQL.
func set(a acme.Arrow) string { return "status = '" + string(a.To) + "'" }

// in hides the column from the planner. The partial indexes of passing states look empty to PostgreSQL, which would read them, with all
// their dead rows, instead of the primary key.
func in(a acme.Arrow) string {
	var list []string
	for _, s := range a.From {
		list = append(list, "'"+string(s)+"'")
	}
	return "status || '' IN (" + strings.Join(list, ", ") + ")"
}

func updateContact(t *dbstore.Tx, p acme.UpdateContact) error {
	return t.Swap("UPDATE acme_account SET contact = ? WHERE id = ? AND status = 'valid'", toJSON(p.Contact), p.ID)
}

func deactivateAccount(t *dbstore.Tx, p acme.DeactivateAccount) error {
	update := "UPDATE acme_account SET " + set(acme.Left.Account) + " WHERE id = ?"
	if t.RowKey() == nil {
		return t.Swap(update+" AND "+in(acme.Left.Account), p.ID)
	}

	// The row has no say. It may be missing, as in a recovery for an account of the lost time, and be restored later.
	if err := withdraw(t, ofAccount+p.ID, acme.Left.Account.To, 0); err != nil {
		return err
	}
	return t.Put(update, p.ID)
}

func changeAccountKey(t *dbstore.Tx, p acme.ChangeAccountKey) error {
	key := t.RowKey()
	if key != nil {
		if err := t.CAS(setRevocation+" WHERE acme_withdrawal.value = ?", ofKey+p.ID, p.Thumbprint, 0, p.Old); err != nil {
			return err
		}
	}

	next := accountRow{ID: p.ID, Thumbprint: p.Thumbprint, JWK: p.JWK}
	return t.Swap("UPDATE acme_account SET thumbprint = ?, jwk = ?, proof = ? WHERE id = ? AND thumbprint = ? AND status = 'valid'",
		p.Thumbprint, p.JWK, next.proof(key), p.ID, p.Old)
}

func challengeProcessing(t *dbstore.Tx, p acme.ChallengeProcessing) error {
	return t.Swap("UPDATE acme_challenge SET "+set(acme.Answered.Challenge)+" WHERE id = ? AND authz = ? AND "+
		in(acme.Answered.Challenge)+`
		AND EXISTS (SELECT 1 FROM acme_authz a WHERE a.id = ? AND a.status = 'pending' AND a.expires > ?)
		AND NOT EXISTS (SELECT 1 FROM acme_challenge c WHERE c.authz = ? AND c.status || '' = 'processing')`,
		p.ID, p.Authz, p.Authz, micros(p.Now), p.Authz)
}

// certificateOf keeps an older copy of an order's row from giving a second certificate.
func certificateOf(order string, deadline time.Time) dbstore.Once {
	return dbstore.Once{Kind: "ACME order", ID: order, Until: deadline}
}

func orderValid(t *dbstore.Tx, p acme.OrderValid) error {
	if err := certificateOf(p.ID, p.Deadline).Use(t); err != nil {
		return err
	}

	next := orderRow{ID: p.ID, Status: string(acme.Issued.Order.To), Serial: p.Serial}
	return t.Swap("UPDATE acme_order SET "+set(acme.Issued.Order)+", csr = NULL, warning = ?, proof = ? WHERE id = ? AND serial = ? AND "+
		in(acme.Issued.Order), p.Warning, next.proof(t.RowKey()), p.ID, p.Serial)
}

func orderInvalid(t *dbstore.Tx, p acme.OrderInvalid) error {
	return t.Swap("UPDATE acme_order SET "+set(acme.Abandoned.Order)+", error = ?, csr = NULL WHERE id = ? AND serial = ? AND "+
		in(acme.Abandoned.Order),
		toJSON(p.Error), p.ID, p.Serial)
}

func (w writer) createAccount(t *dbstore.Tx, p acme.CreateAccount) error {
	if err := w.pay(t, p.Cost); err != nil {
		return err
	}

	// This comes first: anyone who runs the database sees the tags of a row even if it is rolled back.
	a := p.Account
	if err := useBinding(t, a); err != nil {
		return err
	}

	r := accountRow{
		ID: a.ID, Provisioner: a.Provisioner, Binding: a.Binding, Grp: a.Group, Thumbprint: a.Thumbprint, JWK: a.JWK,
		Created: micros(a.Created),
	}
	if a.TermsAgreed {
		r.TermsAgreed = 1
	}
	if err := t.Put(
		"INSERT INTO acme_account (id, provisioner, binding, grp, thumbprint, jwk, contact, status, terms_agreed, created, tag, proof) "+
			"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
		r.ID, r.Provisioner, r.Binding, r.Grp, r.Thumbprint, r.JWK, toJSON(a.Contact), string(a.Status), r.TermsAgreed, r.Created,
		r.tag(t.RowKey()), r.proof(t.RowKey())); err != nil {
		return err
	}

	// A restore also brings back the accounts that are no longer valid.
	if a.Status != acme.Valid {
		return withdraw(t, ofAccount+a.ID, a.Status, 0)
	}
	return nil
}

// openOrders are the orders that the partial index acme_order_open has.
const openOrders = "FROM acme_order WHERE account = ? AND status IN ('pending', 'ready') AND expires > ?"

// checkOpenOrders refuses an account that has too many open orders, or too many names in them. It reads the index alone, and at most as
// many entries of it as are allowed. An id has 22 characters, and ids are comma-separated.
func checkOpenOrders(t *dbstore.Tx, o acme.Order, limit int) error {
	// SQLite would plan the statement again for each value bound to LIMIT.
	open := "SELECT expires, length(authzs) AS len " + openOrders + " ORDER BY expires LIMIT " + strconv.Itoa(limit)
	tooMany := "SELECT min(expires) FROM (" + open + ") AS open HAVING count(*) > 0 AND (count(*) >= ? OR sum(len + 1) / 23 > ?)"

	var first int64
	refusal := func() error { return &acme.TooManyOrders{Until: fromMicros(first)} }
	return t.Forbid([]any{&first}, refusal, tooMany, o.Account, micros(o.Created), limit, limit*acme.NamesPerOpen-len(o.Names))
}

var errAuthzNotValid = fmt.Errorf("authorization is not valid: %w", audit.ErrConflict)

func (w writer) createOrder(t *dbstore.Tx, p acme.CreateOrder) error {
	o := p.Order
	if p.MaxOpen > 0 {
		if err := checkOpenOrders(t, o, p.MaxOpen); err != nil {
			return err
		}
	}

	if p.FirstRenewal {
		exists := func() error { return fmt.Errorf("successor of the certificate: %w", audit.ErrExists) }
		const successor = "SELECT 1 FROM acme_order WHERE " + Successor + " LIMIT 1"
		if err := t.Forbid([]any{new(int)}, exists, successor, o.Replaces, micros(o.Created)); err != nil {
			return err
		}
	}

	if err := w.pay(t, p.Cost); err != nil {
		return err
	}

	if err := insertOrder(t, o); err != nil {
		return fmt.Errorf("an order of a valid account: %w", err)
	}

	fresh := make(map[string]bool, len(p.New))
	for _, a := range p.New {
		fresh[a.ID] = true
		if err := w.createAuthz(t, a); err != nil {
			return err
		}
	}

	for i, id := range o.Authzs {
		if slices.Contains(o.Authzs[:i], id) {
			continue
		}

		if !fresh[id] {
			const valid = "SELECT 1 FROM acme_authz WHERE id = ? AND account = ? AND status = 'valid' AND expires > ?"
			if err := t.Require(errAuthzNotValid, valid, id, o.Account, micros(o.Expires)); err != nil {
				return err
			}
		}

		if err := t.Put("INSERT INTO acme_order_authz (order_id, authz) VALUES (?, ?)", o.ID, id); err != nil {
			return err
		}
	}

	return nil
}

func insertOrder(t *dbstore.Tx, o acme.Order) error {
	r := orderRow{
		ID:          o.ID,
		Account:     o.Account,
		Provisioner: o.Provisioner,
		Status:      string(o.Status),
		Names:       column.JoinNames(o.Names),
		Authzs:      strings.Join(o.Authzs, ","),
		Created:     micros(o.Created),
		Expires:     micros(o.Expires),
		Profile:     o.Profile,
		NotBefore:   micros(o.NotBefore),
		NotAfter:    micros(o.NotAfter),
		Replaces:    o.Replaces,
	}

	return t.Swap(`INSERT INTO acme_order (id, account, provisioner, status, names, authzs, created, expires, profile, not_before,
		not_after, replaces, serial, error, tag, proof)
		SELECT ?, id, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, '', '', ?, ? FROM acme_account WHERE id = ? AND status = 'valid'`,
		r.ID, r.Provisioner, r.Status, r.Names, r.Authzs, r.Created, r.Expires, r.Profile, r.NotBefore, r.NotAfter, r.Replaces,
		r.tag(t.RowKey()), r.proof(t.RowKey()), r.Account)
}

// createAloneAuthz stores an authorization that no order asked for.
func (w writer) createAloneAuthz(t *dbstore.Tx, p acme.CreateAuthz) error {
	a := p.Authz
	var n int
	var first int64
	if err := t.Row([]any{&n, &first},
		"SELECT count(*), coalesce(min(expires), 0) FROM acme_authz WHERE alone AND account = ? AND expires > ?",
		a.Account, micros(a.Created)); err != nil {
		return err
	}
	if p.Max > 0 && n >= p.Max {
		return &acme.TooManyOrders{Until: fromMicros(first)}
	}

	if err := w.createAuthz(t, a); err != nil {
		return err
	}

	return t.Swap(
		"UPDATE acme_authz SET alone = TRUE WHERE id = ? AND EXISTS (SELECT 1 FROM acme_account c WHERE c.id = acme_authz.account "+
			"AND c.status = 'valid')", a.ID)
}

func (w writer) createAuthz(t *dbstore.Tx, a acme.Authz) error {
	era, err := w.currentEra(t)
	if err != nil {
		return err
	}

	key := t.RowKey()
	r := authzRow{
		ID: a.ID, Account: a.Account, Name: a.Name.String(), Subdomains: a.Subdomains, Granted: a.Granted, Status: string(a.Status),
		Created: micros(a.Created), Expires: micros(a.Expires), Era: era,
	}
	if err := t.Put(
		"INSERT INTO acme_authz (id, account, name, subdomains, granted, status, created, expires, era, tag, proof) "+
			"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
		r.ID, r.Account, r.Name, r.Subdomains, r.Granted, r.Status, r.Created, r.Expires, r.Era, r.tag(key), r.proof(key)); err != nil {
		return err
	}

	for _, c := range a.Challenges {
		offered := challengeRow{ID: c.ID, Authz: a.ID, Type: c.Type, Token: c.Token}
		if err := t.Put(
			"INSERT INTO acme_challenge (id, authz, type, token, status, validated, error, tag) VALUES (?, ?, ?, ?, ?, 0, '', ?)",
			c.ID, a.ID, c.Type, c.Token, string(c.Status), offered.tag(key)); err != nil {
			return err
		}
	}

	return nil
}

func purgeOrders(t *dbstore.Tx, p acme.PurgeOrders) error {
	if err := t.Put("DELETE FROM rate_bucket WHERE full_at < ?", micros(p.Now)); err != nil {
		return err
	}
	if err := t.Put("DELETE FROM acme_incident WHERE at < ?", micros(p.Before)); err != nil {
		return err
	}
	if err := t.Put("DELETE FROM renewal_window WHERE ends < ?", micros(p.Before)); err != nil {
		return err
	}
	if err := t.Put("DELETE FROM acme_withdrawal WHERE expires > 0 AND expires < ?", micros(p.Now)); err != nil {
		return err
	}
	if err := dbstore.DeleteReceipts(t, p.Now); err != nil {
		return err
	}

	for _, id := range p.Authzs {
		n, err := t.Exec(
			"DELETE FROM acme_authz WHERE id = ? AND alone AND expires < ? AND NOT EXISTS (SELECT 1 FROM acme_order_authz oa WHERE "+
				"oa.authz = acme_authz.id)", id, micros(p.Before))
		if err == nil && n == 1 {
			_, err = t.Exec("DELETE FROM acme_challenge WHERE authz = ?", id)
		}
		if err != nil {
			return err
		}
	}

	for _, id := range p.IDs {
		n, err := t.Exec("DELETE FROM acme_order WHERE id = ? AND status IN ('pending', 'ready', 'invalid') AND expires < ?",
			id, micros(p.Before))
		if err != nil {
			return err
		}

		if n == 1 {
			if err := purgeAuthzs(t, id, micros(p.Now)); err != nil {
				return err
			}
		}
	}

	return nil
}

// purgeAuthzs deletes the expired authorizations that no order but this one needs.
func purgeAuthzs(t *dbstore.Tx, order string, now int64) error {
	for _, q := range []struct {
		query string
		args  []any
	}{
		{"DELETE FROM acme_challenge WHERE authz IN (SELECT a.id " + lastNeeded + ")", []any{order, now}},
		{"DELETE FROM acme_authz WHERE id IN (SELECT a.id " + lastNeeded + ")", []any{order, now}},
		{"DELETE FROM acme_order_authz WHERE order_id = ?", []any{order}},
	} {
		if err := t.Put(q.query, q.args...); err != nil {
			return err
		}
	}

	return nil
}

const lastNeeded = `FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz WHERE oa.order_id = ? AND a.expires < ?
	AND NOT EXISTS (SELECT 1 FROM acme_order_authz other WHERE other.authz = oa.authz AND other.order_id <> oa.order_id)`

func challengeValid(t *dbstore.Tx, p acme.ChallengeValid) error {
	c := challengeRow{ID: p.ID, Status: string(acme.Proved.Challenge.To), Validated: micros(p.Validated)}
	if p.Attested != nil {
		c.Attested = toJSON(p.Attested)
	}
	if err := t.Swap("UPDATE acme_challenge SET "+set(acme.Proved.Challenge)+
		", validated = ?, steps = ?, attested = ?, proof = ? WHERE id = ? AND authz = ? AND "+
		in(acme.Proved.Challenge), c.Validated, toJSON(p.Steps), c.Attested, c.proof(t.RowKey()), p.ID, p.Authz); err != nil {
		return err
	}

	a := authzRow{ID: p.Authz, Status: string(acme.Proved.Authz.To), Expires: micros(p.Expires)}
	if err := t.Swap("UPDATE acme_authz SET "+set(acme.Proved.Authz)+", expires = ?, proof = ? WHERE id = ? AND "+in(acme.Proved.Authz),
		a.Expires, a.proof(t.RowKey()), a.ID); err != nil {
		return err
	}

	// Only valid authorizations are reused, so at most one order waits for this one.
	return t.Put("UPDATE acme_order SET "+set(acme.Proved.Order)+
		" WHERE id = (SELECT order_id FROM acme_order_authz WHERE authz = ?) AND "+in(acme.Proved.Order)+`
		AND NOT EXISTS (SELECT 1 FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz WHERE oa.order_id = acme_order.id
		AND a.status <> 'valid')`, p.Authz)
}

// failOrders fails the orders that need an authorization that is no longer usable.
func failOrders(t *dbstore.Tx, e acme.Event, authz string, why *acme.Problem) error {
	return t.Put("UPDATE acme_order SET "+set(e.Order)+
		", error = ? WHERE id IN (SELECT order_id FROM acme_order_authz WHERE authz = ?) AND "+in(e.Order), toJSON(why), authz)
}

func (w writer) challengeInvalid(t *dbstore.Tx, p acme.ChallengeInvalid) error {
	if err := t.Swap("UPDATE acme_challenge SET "+set(acme.Failed.Challenge)+", error = ?, steps = ? WHERE id = ? AND authz = ? AND "+
		in(acme.Failed.Challenge), toJSON(p.Error), toJSON(p.Steps), p.ID, p.Authz); err != nil {
		return err
	}

	a := authzRow{ID: p.Authz, Status: string(acme.Failed.Authz.To)}
	if err := t.Swap("UPDATE acme_authz SET "+set(acme.Failed.Authz)+", proof = ? WHERE id = ? AND "+in(acme.Failed.Authz),
		a.proof(t.RowKey()), a.ID); err != nil {
		return err
	}
	if err := w.pay(t, p.Cost); err != nil {
		return err
	}

	return failOrders(t, acme.Failed, p.Authz, p.Error)
}

func (w writer) deactivateAuthz(t *dbstore.Tx, p acme.DeactivateAuthz) error {
	if err := w.withdrawAuthz(t, p); err != nil {
		return err
	}

	a := authzRow{ID: p.ID, Status: string(acme.GivenUp.Authz.To)}
	if err := t.Swap("UPDATE acme_authz SET "+set(acme.GivenUp.Authz)+", proof = ? WHERE id = ? AND account = ? AND "+
		in(acme.GivenUp.Authz), a.proof(t.RowKey()), p.ID, p.Account); err != nil {
		return err
	}
	if err := t.Put("UPDATE acme_challenge SET "+set(acme.GivenUp.Challenge)+" WHERE authz = ? AND "+in(acme.GivenUp.Challenge),
		p.ID); err != nil {
		return err
	}
	return failOrders(t, acme.GivenUp, p.ID, p.Error)
}

// entitled checks that the account and its authorization for each name are currently valid.
const entitled = ` AND EXISTS (SELECT 1 FROM acme_account c WHERE c.id = acme_order.account AND c.status = 'valid')
	AND NOT EXISTS (SELECT 1 FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz
		WHERE oa.order_id = acme_order.id AND (a.status <> 'valid' OR a.expires <= ? OR a.account <> acme_order.account))`

func orderProcessing(t *dbstore.Tx, p acme.OrderProcessing) error {
	if err := certificateOf(p.ID, p.Deadline).CheckUnused(t); err != nil {
		return err
	}
	if err := checkNotWithdrawn(t, p); err != nil {
		return err
	}

	now := micros(p.Now)
	next := orderRow{ID: p.ID, Status: string(acme.Finalized.Order.To), Serial: p.Serial, CSR: p.CSR}
	proof := next.proof(t.RowKey())

	if p.Old == "" {
		return t.Swap("UPDATE acme_order SET "+set(acme.Finalized.Order)+
			", csr = ?, serial = ?, proof = ? WHERE id = ? AND account = ? AND expires > ? AND "+in(acme.Finalized.Order)+entitled,
			p.CSR, p.Serial, proof, p.ID, p.Account, now, now)
	}
	return t.Swap("UPDATE acme_order SET csr = ?, serial = ?, proof = ? WHERE id = ? AND account = ? AND status = 'processing' "+
		"AND serial = ?"+entitled,
		p.CSR, p.Serial, proof, p.ID, p.Account, p.Old, now)
}

// giveUpAll revokes all authorizations after a recovery: a client may have deactivated an authorization in the lost time, which leaves no
// entry.
func giveUpAll(t *dbstore.Tx, _ audit.PutRecovery, at *audit.StoredLeaf) error {
	// The era is named by the entry and not by its index, which a second recovery from the same backup may have again.
	if t.RowKey() != nil {
		digest := sha256.Sum256(at.Bytes)
		if err := t.Put(setRevocation, ofEra, hex.EncodeToString(digest[:8]), 0); err != nil {
			return err
		}
	}

	for _, query := range []string{
		"UPDATE acme_challenge SET " + set(acme.GivenUp.Challenge) + " WHERE " + in(acme.GivenUp.Challenge),
		"UPDATE acme_authz SET " + set(acme.GivenUp.Authz) + " WHERE " + in(acme.GivenUp.Authz),
		"UPDATE acme_order SET " + set(acme.GivenUp.Order) + " WHERE " + in(acme.GivenUp.Order),
	} {
		if _, err := t.Exec(query); err != nil {
			return err
		}
	}
	return nil
}

// micros returns a time as it is stored; the zero time is 0.
func micros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func fromMicros(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.UnixMicro(n).UTC()
}

// toJSON also accepts invalid UTF-8, because a value that cannot be stored would be retried forever.
func toJSON(v any) string {
	b, err := json.Marshal(v, jsontext.AllowInvalidUTF8(true))
	if err != nil {
		panic(fmt.Sprintf("dbstore: %T cannot be encoded: %v", v, err))
	}
	return string(b)
}

// fromJSON returns nil for an empty or unreadable column.
func fromJSON[T any](s string) *T {
	if s == "" {
		return nil
	}
	p := new(T)
	if json.Unmarshal([]byte(s), p) != nil {
		return nil
	}
	return p
}

package acme

import (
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
	return t.Swap("UPDATE acme_account SET "+set(acme.Left.Account)+" WHERE id = ? AND "+in(acme.Left.Account), p.ID)
}

func changeAccountKey(t *dbstore.Tx, p acme.ChangeAccountKey) error {
	return t.Swap("UPDATE acme_account SET thumbprint = ?, jwk = ? WHERE id = ? AND thumbprint = ? AND status = 'valid'",
		p.Thumbprint, p.JWK, p.ID, p.Old)
}

func challengeProcessing(t *dbstore.Tx, p acme.ChallengeProcessing) error {
	return t.Swap("UPDATE acme_challenge SET "+set(acme.Answered.Challenge)+" WHERE id = ? AND authz = ? AND "+
		in(acme.Answered.Challenge)+`
		AND EXISTS (SELECT 1 FROM acme_authz a WHERE a.id = ? AND a.status = 'pending' AND a.expires > ?)
		AND NOT EXISTS (SELECT 1 FROM acme_challenge c WHERE c.authz = ? AND c.status || '' = 'processing')`,
		p.ID, p.Authz, p.Authz, micros(p.Now), p.Authz)
}

func orderValid(t *dbstore.Tx, p acme.OrderValid) error {
	return t.Swap("UPDATE acme_order SET "+set(acme.Issued.Order)+", csr = NULL WHERE id = ? AND serial = ? AND "+
		in(acme.Issued.Order), p.ID, p.Serial)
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

	a := p.Account
	agreed := 0
	if a.TermsAgreed {
		agreed = 1
	}
	if err := t.Put(
		"INSERT INTO acme_account (id, provisioner, binding, grp, thumbprint, jwk, contact, status, terms_agreed, created) VALUES (?, ?, "+
			"?, ?, ?, ?, ?, ?, ?, ?)",
		a.ID, a.Provisioner, a.Binding, a.Group, a.Thumbprint, a.JWK, toJSON(a.Contact), string(a.Status), agreed,
		micros(a.Created)); err != nil {
		return err
	}
	return useBinding(t, a)
}

// openOrders are those that the partial index acme_order_open has.
const openOrders = "FROM acme_order WHERE account = ? AND status IN ('pending', 'ready') AND expires > ?"

// checkOpenOrders refuses an account that has too many open orders, or too many names in them. It reads the index alone, and at most as
// many entries of it as are allowed. An id has 22 characters, and ids are comma-separated.
func checkOpenOrders(t *dbstore.Tx, o acme.Order, limit int) error {
	var n, names int
	var first int64
	return t.Require([]any{&n, &names, &first}, func(bool) error {
		if n > 0 && (n >= limit || names+len(o.Names) > limit*acme.NamesPerOpen) {
			return &acme.TooManyOrders{Until: fromMicros(first)}
		}
		return nil
	}, "SELECT count(*), CAST(coalesce(sum(len + 1), 0) / 23 AS BIGINT), coalesce(min(expires), 0) FROM "+
		// SQLite would plan the statement again for each value bound to LIMIT.
		"(SELECT expires, length(authzs) AS len "+openOrders+" ORDER BY expires LIMIT "+strconv.Itoa(limit)+") AS open",
		o.Account, micros(o.Created))
}

func (w writer) createOrder(t *dbstore.Tx, p acme.CreateOrder) error {
	o := p.Order
	if p.MaxOpen > 0 {
		if err := checkOpenOrders(t, o, p.MaxOpen); err != nil {
			return err
		}
	}

	if o.Replaces != "" {
		if err := t.Require([]any{new(int)}, func(found bool) error {
			if found {
				return fmt.Errorf("successor of the certificate: %w", audit.ErrExists)
			}
			return nil
		}, "SELECT 1 FROM acme_order WHERE "+Successor+" LIMIT 1", o.Replaces, micros(o.Created)); err != nil {
			return err
		}
	}

	if err := w.pay(t, p.Cost); err != nil {
		return err
	}

	err := t.Swap(`INSERT INTO acme_order (id, account, provisioner, status, names, authzs, created, expires, profile, not_before,
		not_after, replaces, serial, error)
		SELECT ?, id, provisioner, ?, ?, ?, ?, ?, ?, ?, ?, ?, '', '' FROM acme_account WHERE id = ? AND status = 'valid'`,
		o.ID, string(o.Status), column.JoinNames(o.Names), strings.Join(o.Authzs, ","), micros(o.Created), micros(o.Expires), o.Profile,
		micros(o.NotBefore), micros(o.NotAfter), o.Replaces, o.Account)
	if err != nil {
		return fmt.Errorf("an order of a valid account: %w", err)
	}

	fresh := make(map[string]bool, len(p.New))
	for _, a := range p.New {
		fresh[a.ID] = true
		if err := createAuthz(t, a); err != nil {
			return err
		}
	}

	for i, id := range o.Authzs {
		if slices.Contains(o.Authzs[:i], id) {
			continue
		}

		if !fresh[id] {
			if err := t.Require([]any{new(int)}, func(found bool) error {
				if !found {
					return fmt.Errorf("authorization is not valid: %w", audit.ErrConflict)
				}
				return nil
			}, "SELECT 1 FROM acme_authz WHERE id = ? AND account = ? AND status = 'valid' AND expires > ?",
				id, o.Account, micros(o.Expires)); err != nil {
				return err
			}
		}

		if err := t.Put("INSERT INTO acme_order_authz (order_id, authz) VALUES (?, ?)", o.ID, id); err != nil {
			return err
		}
	}

	return nil
}

// createAloneAuthz stores an authorization that no order asked for.
func createAloneAuthz(t *dbstore.Tx, p acme.CreateAuthz) error {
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

	if err := createAuthz(t, a); err != nil {
		return err
	}

	return t.Swap(
		"UPDATE acme_authz SET alone = TRUE WHERE id = ? AND EXISTS (SELECT 1 FROM acme_account c WHERE c.id = acme_authz.account "+
			"AND c.status = 'valid')", a.ID)
}

func createAuthz(t *dbstore.Tx, a acme.Authz) error {
	if err := t.Put(
		"INSERT INTO acme_authz (id, account, name, subdomains, granted, status, created, expires) VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
		a.ID, a.Account, a.Name.String(), a.Subdomains, a.Granted, string(a.Status), micros(a.Created), micros(a.Expires)); err != nil {
		return err
	}

	for _, c := range a.Challenges {
		if err := t.Put(
			"INSERT INTO acme_challenge (id, authz, type, token, status, validated, error) VALUES (?, ?, ?, ?, ?, 0, '')",
			c.ID, a.ID, c.Type, c.Token, string(c.Status)); err != nil {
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
	attested := ""
	if p.Attested != nil {
		attested = toJSON(p.Attested)
	}

	if err := t.Swap("UPDATE acme_challenge SET "+set(acme.Proved.Challenge)+
		", validated = ?, steps = ?, attested = ? WHERE id = ? AND authz = ? AND "+
		in(acme.Proved.Challenge), micros(p.Validated), toJSON(p.Steps), attested, p.ID, p.Authz); err != nil {
		return err
	}
	if err := t.Swap("UPDATE acme_authz SET "+set(acme.Proved.Authz)+", expires = ? WHERE id = ? AND "+in(acme.Proved.Authz),
		micros(p.Expires), p.Authz); err != nil {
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
	if err := t.Swap("UPDATE acme_authz SET "+set(acme.Failed.Authz)+" WHERE id = ? AND "+in(acme.Failed.Authz), p.Authz); err != nil {
		return err
	}
	if err := w.pay(t, p.Cost); err != nil {
		return err
	}

	return failOrders(t, acme.Failed, p.Authz, p.Error)
}

func deactivateAuthz(t *dbstore.Tx, p acme.DeactivateAuthz) error {
	if err := t.Swap("UPDATE acme_authz SET "+set(acme.GivenUp.Authz)+" WHERE id = ? AND account = ? AND "+in(acme.GivenUp.Authz), p.ID,
		p.Account); err != nil {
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
	now := micros(p.Now)
	if p.Old == "" {
		return t.Swap("UPDATE acme_order SET "+set(acme.Finalized.Order)+
			", csr = ?, serial = ? WHERE id = ? AND account = ? AND expires > ? AND "+in(acme.Finalized.Order)+entitled,
			p.CSR, p.Serial, p.ID, p.Account, now, now)
	}
	return t.Swap("UPDATE acme_order SET csr = ?, serial = ? WHERE id = ? AND account = ? AND status = 'processing' AND serial = ?"+
		entitled,
		p.CSR, p.Serial, p.ID, p.Account, p.Old, now)
}

// giveUpAll ends all authorizations after a recovery: a client may have deactivated one in the lost time, which leaves no entry.
func giveUpAll(t *dbstore.Tx, _ audit.PutRecovery) error {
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

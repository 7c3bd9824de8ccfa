package dbstore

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

// applyACME applies the projections of package acme. Each is a few statements by primary key; the WHERE clauses are the
// compare of its compare-and-swap.
func (w *acmeWriter) applyACME(p audit.Projection) (handled bool, err error) {
	switch p := p.(type) {
	case acme.CreateAccount:
		if err = w.pay(p.Cost); err == nil {
			err = w.createAccount(p.Account)
		}
	case acme.UpdateContact:
		err = w.tx.swap("UPDATE acme_account SET contact = ? WHERE id = ? AND status = 'valid'", toJSON(p.Contact), p.ID)
	case acme.DeactivateAccount:
		err = w.tx.swap("UPDATE acme_account SET "+set(acme.Left.Account)+" WHERE id = ? AND "+in(acme.Left.Account), p.ID)
	case acme.ChangeAccountKey:
		err = w.tx.swap("UPDATE acme_account SET thumbprint = ?, jwk = ? WHERE id = ? AND thumbprint = ? AND status = 'valid'",
			p.Thumbprint, p.JWK, p.ID, p.Old)
	case acme.CreateOrder:
		err = w.createOrder(p)
	case acme.CreateAuthz:
		err = w.createAloneAuthz(p)
	case acme.PurgeOrders:
		err = w.purgeOrders(p)
	case acme.ChallengeProcessing:
		err = w.tx.swap("UPDATE acme_challenge SET "+set(acme.Answered.Challenge)+" WHERE id = ? AND authz = ? AND "+
			in(acme.Answered.Challenge)+`
			AND EXISTS (SELECT 1 FROM acme_authz a WHERE a.id = ? AND a.status = 'pending' AND a.expires > ?)
			AND NOT EXISTS (SELECT 1 FROM acme_challenge c WHERE c.authz = ? AND c.status || '' = 'processing')`,
			p.ID, p.Authz, p.Authz, micros(p.Now), p.Authz)
	case acme.ChallengeValid:
		err = w.challengeValid(p)
	case acme.ChallengeInvalid:
		err = w.challengeInvalid(p)
	case acme.DeactivateAuthz:
		err = w.deactivateAuthz(p)
	case acme.OrderProcessing:
		err = w.orderProcessing(p)
	case acme.OrderValid:
		err = w.tx.swap("UPDATE acme_order SET "+set(acme.Issued.Order)+", csr = NULL WHERE id = ? AND serial = ? AND "+
			in(acme.Issued.Order), p.ID, p.Serial)
	case acme.OrderInvalid:
		err = w.tx.swap("UPDATE acme_order SET "+set(acme.Abandoned.Order)+", error = ?, csr = NULL WHERE id = ? AND serial = ? AND "+
			in(acme.Abandoned.Order),
			toJSON(p.Error), p.ID, p.Serial)
	case acme.PutBinding:
		err = w.putBinding(p.Binding)
	case acme.RevokeBinding:
		err = w.tx.swap("UPDATE acme_binding SET revoked = ? WHERE id = ? AND revoked = 0", micros(p.At), p.ID)
	case acme.PutIncident:
		err = w.putIncident(p)
	case acme.Spend:
		err = w.pay(p.Cost)
	case acme.SetWindow:
		err = w.setWindow(p)
	default:
		return false, nil
	}
	return true, err
}

func (w *acmeWriter) createAccount(a acme.Account) error {
	agreed := 0
	if a.TermsAgreed {
		agreed = 1
	}
	if err := w.tx.put(
		"INSERT INTO acme_account (id, provisioner, binding, grp, thumbprint, jwk, contact, status, terms_agreed, created) VALUES (?, ?, "+
			"?, ?, ?, ?, ?, ?, ?, ?)",
		a.ID, a.Provisioner, a.Binding, a.Group, a.Thumbprint, a.JWK, toJSON(a.Contact), string(a.Status), agreed,
		micros(a.Created)); err != nil {
		return err
	}
	return w.useBinding(a)
}

// openOrders are those that the partial index acme_order_open has.
const openOrders = "FROM acme_order WHERE account = ? AND status IN ('pending', 'ready') AND expires > ?"

// checkOpenOrders refuses an account that has too many open orders, or too many names in them. It reads the index alone, and at most as
// many entries of it as are allowed. An id has 22 characters, and ids are comma-separated.
func (w *acmeWriter) checkOpenOrders(o acme.Order, limit int) error {
	var n, names int
	var first int64
	return w.tx.require([]any{&n, &names, &first}, func(bool) error {
		if n > 0 && (n >= limit || names+len(o.Names) > limit*acme.NamesPerOpen) {
			return &acme.TooManyOrders{Until: fromMicros(first)}
		}
		return nil
	}, "SELECT count(*), CAST(coalesce(sum(len + 1), 0) / 23 AS BIGINT), coalesce(min(expires), 0) FROM "+
		// SQLite would plan the statement again for each value bound to LIMIT.
		"(SELECT expires, length(authzs) AS len "+openOrders+" ORDER BY expires LIMIT "+strconv.Itoa(limit)+") AS open",
		o.Account, micros(o.Created))
}

func (w *acmeWriter) createOrder(p acme.CreateOrder) error {
	o := p.Order
	if p.MaxOpen > 0 {
		if err := w.checkOpenOrders(o, p.MaxOpen); err != nil {
			return err
		}
	}
	if o.Replaces != "" {
		if err := w.tx.require([]any{new(int)}, func(found bool) error {
			if found {
				return fmt.Errorf("successor of the certificate: %w", audit.ErrExists)
			}
			return nil
		}, "SELECT 1 FROM acme_order WHERE "+successor+" LIMIT 1", o.Replaces, micros(o.Created)); err != nil {
			return err
		}
	}
	if err := w.pay(p.Cost); err != nil {
		return err
	}
	err := w.tx.swap(`INSERT INTO acme_order (id, account, provisioner, status, names, authzs, created, expires, profile, not_before,
		not_after, replaces, serial, error)
		SELECT ?, id, provisioner, ?, ?, ?, ?, ?, ?, ?, ?, ?, '', '' FROM acme_account WHERE id = ? AND status = 'valid'`,
		o.ID, string(o.Status), joinNames(o.Names), strings.Join(o.Authzs, ","), micros(o.Created), micros(o.Expires), o.Profile,
		micros(o.NotBefore), micros(o.NotAfter), o.Replaces, o.Account)
	if err != nil {
		return fmt.Errorf("an order of a valid account: %w", err)
	}
	fresh := make(map[string]bool, len(p.New))
	for _, a := range p.New {
		fresh[a.ID] = true
		if err := w.createAuthz(a); err != nil {
			return err
		}
	}
	for i, id := range o.Authzs {
		if slices.Contains(o.Authzs[:i], id) {
			continue
		}
		if !fresh[id] {
			if err := w.tx.require([]any{new(int)}, func(found bool) error {
				if !found {
					return fmt.Errorf("authorization is not valid: %w", audit.ErrConflict)
				}
				return nil
			}, "SELECT 1 FROM acme_authz WHERE id = ? AND account = ? AND status = 'valid' AND expires > ?",
				id, o.Account, micros(o.Expires)); err != nil {
				return err
			}
		}
		if err := w.tx.put("INSERT INTO acme_order_authz (order_id, authz) VALUES (?, ?)", o.ID, id); err != nil {
			return err
		}
	}
	return nil
}

// createAloneAuthz stores an authorization that no order asked for.
func (w *acmeWriter) createAloneAuthz(p acme.CreateAuthz) error {
	a := p.Authz
	var n int
	var first int64
	if err := w.tx.row([]any{&n, &first},
		"SELECT count(*), coalesce(min(expires), 0) FROM acme_authz WHERE alone AND account = ? AND expires > ?",
		a.Account, micros(a.Created)); err != nil {
		return err
	}
	if p.Max > 0 && n >= p.Max {
		return &acme.TooManyOrders{Until: fromMicros(first)}
	}
	if err := w.createAuthz(a); err != nil {
		return err
	}
	return w.tx.swap(
		"UPDATE acme_authz SET alone = TRUE WHERE id = ? AND EXISTS (SELECT 1 FROM acme_account c WHERE c.id = acme_authz.account "+
			"AND c.status = 'valid')", a.ID)
}

func (w *acmeWriter) createAuthz(a acme.Authz) error {
	if err := w.tx.put(
		"INSERT INTO acme_authz (id, account, name, subdomains, granted, status, created, expires) VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
		a.ID, a.Account, a.Name.String(), a.Subdomains, a.Granted, string(a.Status), micros(a.Created), micros(a.Expires)); err != nil {
		return err
	}
	for _, c := range a.Challenges {
		if err := w.tx.put(
			"INSERT INTO acme_challenge (id, authz, type, token, status, validated, error) VALUES (?, ?, ?, ?, ?, 0, '')",
			c.ID, a.ID, c.Type, c.Token, string(c.Status)); err != nil {
			return err
		}
	}
	return nil
}

func (w *acmeWriter) purgeOrders(p acme.PurgeOrders) error {
	if err := w.tx.put("DELETE FROM rate_bucket WHERE full_at < ?", micros(p.Now)); err != nil {
		return err
	}
	if err := w.tx.put("DELETE FROM acme_incident WHERE at < ?", micros(p.Before)); err != nil {
		return err
	}
	if err := w.tx.put("DELETE FROM renewal_window WHERE ends < ?", micros(p.Before)); err != nil {
		return err
	}
	for _, id := range p.Authzs {
		n, err := w.tx.exec(
			"DELETE FROM acme_authz WHERE id = ? AND alone AND expires < ? AND NOT EXISTS (SELECT 1 FROM acme_order_authz oa WHERE "+
				"oa.authz = acme_authz.id)", id, micros(p.Before))
		if err == nil && n == 1 {
			_, err = w.tx.exec("DELETE FROM acme_challenge WHERE authz = ?", id)
		}
		if err != nil {
			return err
		}
	}
	for _, id := range p.IDs {
		n, err := w.tx.exec("DELETE FROM acme_order WHERE id = ? AND status IN ('pending', 'ready', 'invalid') AND expires < ?",
			id, micros(p.Before))
		if err != nil {
			return err
		}
		if n == 1 {
			if err := w.purgeAuthzs(id, micros(p.Now)); err != nil {
				return err
			}
		}
	}
	return nil
}

// purgeAuthzs deletes the expired authorizations that no order but this one needs.
func (w *acmeWriter) purgeAuthzs(order string, now int64) error {
	for _, q := range []struct {
		query string
		args  []any
	}{
		{"DELETE FROM acme_challenge WHERE authz IN (SELECT a.id " + lastNeeded + ")", []any{order, now}},
		{"DELETE FROM acme_authz WHERE id IN (SELECT a.id " + lastNeeded + ")", []any{order, now}},
		{"DELETE FROM acme_order_authz WHERE order_id = ?", []any{order}},
	} {
		if err := w.tx.put(q.query, q.args...); err != nil {
			return err
		}
	}
	return nil
}

const lastNeeded = `FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz WHERE oa.order_id = ? AND a.expires < ?
	AND NOT EXISTS (SELECT 1 FROM acme_order_authz other WHERE other.authz = oa.authz AND other.order_id <> oa.order_id)`

func (w *acmeWriter) challengeValid(p acme.ChallengeValid) error {
	attested := ""
	if p.Attested != nil {
		attested = toJSON(p.Attested)
	}
	if err := w.tx.swap("UPDATE acme_challenge SET "+set(acme.Proved.Challenge)+
		", validated = ?, steps = ?, attested = ? WHERE id = ? AND authz = ? AND "+
		in(acme.Proved.Challenge), micros(p.Validated), toJSON(p.Steps), attested, p.ID, p.Authz); err != nil {
		return err
	}
	if err := w.tx.swap("UPDATE acme_authz SET "+set(acme.Proved.Authz)+", expires = ? WHERE id = ? AND "+in(acme.Proved.Authz),
		micros(p.Expires), p.Authz); err != nil {
		return err
	}
	// Only valid authorizations are reused, so at most one order waits for this one.
	return w.tx.put("UPDATE acme_order SET "+set(acme.Proved.Order)+
		" WHERE id = (SELECT order_id FROM acme_order_authz WHERE authz = ?) AND "+in(acme.Proved.Order)+`
		AND NOT EXISTS (SELECT 1 FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz WHERE oa.order_id = acme_order.id
		AND a.status <> 'valid')`, p.Authz)
}

// failOrders fails the orders that need an authorization that is no longer usable.
func (w *acmeWriter) failOrders(e acme.Event, authz string, why *acme.Problem) error {
	return w.tx.put("UPDATE acme_order SET "+set(e.Order)+
		", error = ? WHERE id IN (SELECT order_id FROM acme_order_authz WHERE authz = ?) AND "+in(e.Order), toJSON(why), authz)
}

func (w *acmeWriter) challengeInvalid(p acme.ChallengeInvalid) error {
	if err := w.tx.swap("UPDATE acme_challenge SET "+set(acme.Failed.Challenge)+", error = ?, steps = ? WHERE id = ? AND authz = ? AND "+
		in(acme.Failed.Challenge), toJSON(p.Error), toJSON(p.Steps), p.ID, p.Authz); err != nil {
		return err
	}
	if err := w.tx.swap("UPDATE acme_authz SET "+set(acme.Failed.Authz)+" WHERE id = ? AND "+in(acme.Failed.Authz), p.Authz); err != nil {
		return err
	}
	if err := w.pay(p.Cost); err != nil {
		return err
	}
	return w.failOrders(acme.Failed, p.Authz, p.Error)
}

func (w *acmeWriter) deactivateAuthz(p acme.DeactivateAuthz) error {
	if err := w.tx.swap("UPDATE acme_authz SET "+set(acme.GivenUp.Authz)+" WHERE id = ? AND account = ? AND "+in(acme.GivenUp.Authz), p.ID,
		p.Account); err != nil {
		return err
	}
	if err := w.tx.put("UPDATE acme_challenge SET "+set(acme.GivenUp.Challenge)+" WHERE authz = ? AND "+in(acme.GivenUp.Challenge),
		p.ID); err != nil {
		return err
	}
	return w.failOrders(acme.GivenUp, p.ID, p.Error)
}

// entitled checks that the account and its authorization for each name are currently valid.
const entitled = ` AND EXISTS (SELECT 1 FROM acme_account c WHERE c.id = acme_order.account AND c.status = 'valid')
	AND NOT EXISTS (SELECT 1 FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz
		WHERE oa.order_id = acme_order.id AND (a.status <> 'valid' OR a.expires <= ? OR a.account <> acme_order.account))`

func (w *acmeWriter) orderProcessing(p acme.OrderProcessing) error {
	now := micros(p.Now)
	if p.Old == "" {
		return w.tx.swap("UPDATE acme_order SET "+set(acme.Finalized.Order)+
			", csr = ?, serial = ? WHERE id = ? AND account = ? AND expires > ? AND "+in(acme.Finalized.Order)+entitled,
			p.CSR, p.Serial, p.ID, p.Account, now, now)
	}
	return w.tx.swap("UPDATE acme_order SET csr = ?, serial = ? WHERE id = ? AND account = ? AND status = 'processing' AND serial = ?"+
		entitled,
		p.CSR, p.Serial, p.ID, p.Account, p.Old, now)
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

package acme

import (
	"context"
	"encoding/json/v2"
	"strings"
	"time"

	"gorm.io/gorm"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/ca/san"
	"chancery/dbstore"
	"chancery/dbstore/dbkey"
)

type incidentRow struct {
	ID                                             string `gorm:"primaryKey"`
	At                                             int64
	Account, OrderID, Path, Client, Agent, Problem string
}

func (incidentRow) TableName() string { return "acme_incident" }

func (r incidentRow) incident() acme.Incident {
	return acme.Incident{
		ID:      r.ID,
		At:      fromMicros(r.At),
		Account: r.Account,
		Order:   r.OrderID,
		Path:    r.Path,
		Client:  r.Client,
		Agent:   r.Agent,
		Problem: fromJSON[acme.Problem](r.Problem),
	}
}

func (w writer) putIncident(t *dbstore.Tx, p acme.PutIncident) error {
	if err := w.pay(t, p.Cost); err != nil {
		return err
	}
	i := p.Incident
	return t.Put(
		"INSERT INTO acme_incident (id, at, account, order_id, path, client, agent, problem) VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
		i.ID, micros(i.At), i.Account, i.Order, i.Path, i.Client, i.Agent, toJSON(i.Problem))
}

func toSteps(s string) (out []validation.Step) {
	if s == "" || json.Unmarshal([]byte(s), &out) != nil {
		return nil
	}
	return out
}

// ACMEIncident implements [acme.Inspector].
func (s *Reader) ACMEIncident(ctx context.Context, id string) (acme.Incident, error) {
	var r incidentRow
	err := s.db.ORM(ctx).Where("id = ?", id).Take(&r).Error
	return r.incident(), dbstore.MapError(err)
}

// ACMEIncidents implements [acme.Inspector].
func (s *Reader) ACMEIncidents(ctx context.Context, account, order string, limit int) ([]acme.Incident, error) {
	q := s.db.ORM(ctx).Where("account = ?", account)
	if order != "" {
		q = q.Where("order_id = ?", order)
	}

	var rows []incidentRow
	err := q.Order("at DESC").Limit(limit).Find(&rows).Error
	out := make([]acme.Incident, len(rows))
	for i, r := range rows {
		out[i] = r.incident()
	}

	return out, dbstore.MapError(err)
}

// afterCursor continues a list that is newest first.
func afterCursor(q *gorm.DB, after acme.Cursor, limit int) *gorm.DB {
	if after.ID != "" || !after.Created.IsZero() {
		at := micros(after.Created)
		q = q.Where("created <= ? AND (created < ? OR id < ?)", at, at, after.ID)
	}
	return q.Order("created DESC, id DESC").Limit(limit)
}

// The conditions that an order has an authorization for one of some names, or for a name that matches a pattern.
const (
	withName     = "id IN (SELECT oa.order_id FROM acme_authz a JOIN acme_order_authz oa ON oa.authz = a.id WHERE a.name IN ?)"
	withNameLike = "id IN (SELECT oa.order_id FROM acme_authz a JOIN acme_order_authz oa ON oa.authz = a.id " +
		"WHERE lower(a.name) LIKE lower(?) ESCAPE '!')"
)

// containing returns the pattern for LIKE … ESCAPE '!' that matches every text with a part.
func containing(part string) string {
	return "%" + strings.NewReplacer("!", "!!", "%", "!%", "_", "!_").Replace(part) + "%"
}

// ACMESearchOrders implements [acme.Inspector].
func (s *Reader) ACMESearchOrders(ctx context.Context, f acme.OrderFilter, after acme.Cursor, limit int) ([]acme.Order, error) {
	q := s.db.ORM(ctx)
	if f.Account != "" {
		q = q.Where("account = ?", f.Account)
	}
	if f.Provisioner != "" {
		q = q.Where("account IN (SELECT id FROM acme_account WHERE provisioner = ?)", f.Provisioner)
	}
	if !f.Since.IsZero() {
		q = q.Where("created >= ?", micros(f.Since))
	}

	switch now := micros(f.Now); f.Status { // open orders expire with time, see acme.Order.At
	case "":
	case acme.Pending, acme.Ready:
		q = q.Where("status = ? AND expires > ?", string(f.Status), now)
	case acme.Invalid: // the first condition is [Unissued]
		q = q.Where("(status IN ('pending', 'ready') OR status = 'invalid') AND (status = 'invalid' OR expires <= ?)", now)
	default:
		q = q.Where("status = ?", string(f.Status))
	}

	if f.Name != "" {
		var names []string
		name := acme.WithoutKind(f.Name)
		for _, kind := range []san.Kind{san.DNS, san.IP, san.Device} {
			names = append(names, san.Name{Kind: kind, Value: name}.String())
		}
		names = append(names, san.Name{Kind: san.Device, Value: strings.ToUpper(name)}.String()) // the console lowers its case
		q = q.Where(withName, names)
	}
	if f.NamePart != "" { // a stored name begins with its kind and a colon
		q = q.Where(withNameLike, "%:"+containing(acme.WithoutKind(f.NamePart)))
	}

	return s.pageOfOrders(ctx, q, after, limit)
}

// ACMEAccounts implements [acme.Inspector]. Backups are made from it, so it leaves out forged rows, and makes up for them.
func (s *Reader) ACMEAccounts(ctx context.Context, after acme.Cursor, limit int) ([]acme.Account, error) {
	key := s.db.RowKey()
	out := []acme.Account{}
	for len(out) < limit {
		wanted := limit - len(out)
		var rows []accountRow
		if err := afterCursor(s.db.ORM(ctx), after, wanted).Find(&rows).Error; err != nil {
			return nil, dbstore.MapError(err)
		}
		w, err := s.revocationsOfAccounts(ctx, key, rows...)
		if err != nil {
			return nil, err
		}

		for _, r := range rows {
			after = acme.Cursor{Created: time.UnixMicro(r.Created), ID: r.ID}
			a, err := s.listedAccount(ctx, key, r, w)
			if isGoneOrForged(err) {
				continue
			}
			if err != nil {
				return nil, err
			}
			out = append(out, a)
		}
		if len(rows) < wanted {
			break
		}
	}

	return out, nil
}

// listedAccount reads a doubtful row again, because the account may just have changed its key.
func (s *Reader) listedAccount(ctx context.Context, key *dbkey.Key, r accountRow, w revocations) (acme.Account, error) {
	if currentAccount(key, &r, w) {
		return r.account()
	}
	return s.acmeAccount(ctx, func(again *accountRow) bool { return again.ID == r.ID }, "id = ?", r.ID)
}

// ACMERefusals lists the newest refused requests that belong to no order, among the last few thousand. account and name narrow
// the list unless they are ""; name is looked for in the problem document.
func (s *Reader) ACMERefusals(ctx context.Context, account, name string, limit int) (out []acme.Incident, err error) {
	var rows []incidentRow
	err = s.db.ORM(ctx).Raw(`SELECT * FROM (SELECT * FROM acme_incident ORDER BY at DESC LIMIT 5000) x
		WHERE order_id = '' AND (account = ? OR ? = '') AND lower(problem) LIKE lower(?) ESCAPE '!' ORDER BY at DESC LIMIT ?`,
		account, account, containing(acme.WithoutKind(name)), limit).Scan(&rows).Error
	for _, r := range rows {
		out = append(out, r.incident())
	}
	return out, dbstore.MapError(err)
}

package acme

import (
	"context"
	"database/sql"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/acme"
	"chancery/acme/attest"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca/san"
	"chancery/dbstore"
	"chancery/dbstore/cache"
	"chancery/dbstore/internal/column"
)

type accountRow struct {
	ID          string `gorm:"primaryKey"`
	Provisioner string
	Binding     string
	Grp         string
	Thumbprint  string
	JWK         []byte `gorm:"column:jwk"`
	Contact     string
	Status      string
	TermsAgreed int
	Created     int64
}

func (accountRow) TableName() string { return "acme_account" }

func (r accountRow) account() (acme.Account, error) {
	a := acme.Account{
		ID:          r.ID,
		Provisioner: r.Provisioner,
		Binding:     r.Binding,
		Group:       r.Grp,
		Thumbprint:  r.Thumbprint,
		JWK:         r.JWK,
		Status:      acme.Status(r.Status),
		TermsAgreed: r.TermsAgreed == 1,
		Created:     fromMicros(r.Created),
	}

	if err := json.Unmarshal([]byte(r.Contact), &a.Contact); err != nil {
		return a, fmt.Errorf("account %s: contact: %w", r.ID, err)
	}

	return a, nil
}

type orderRow struct {
	ID                  string `gorm:"primaryKey"`
	Account             string
	Provisioner         string
	Status              string
	Names               string
	Authzs              string
	Created             int64
	Expires             int64
	Profile             string
	NotBefore, NotAfter int64
	Replaces            string
	CSR                 []byte `gorm:"column:csr"`
	Serial              string
	Error               string
}

func (orderRow) TableName() string { return "acme_order" }

func (r orderRow) order() acme.Order {
	return acme.Order{
		ID:          r.ID,
		Account:     r.Account,
		Provisioner: r.Provisioner,
		Status:      acme.Status(r.Status),
		Names:       column.SplitNames(r.Names),
		Authzs:      strings.Split(r.Authzs, ","),
		Created:     fromMicros(r.Created),
		Expires:     fromMicros(r.Expires),
		Profile:     r.Profile,
		NotBefore:   fromMicros(r.NotBefore),
		NotAfter:    fromMicros(r.NotAfter),
		Replaces:    r.Replaces,
		CSR:         r.CSR,
		Serial:      r.Serial,
		Error:       fromJSON[acme.Problem](r.Error),
	}
}

type authzRow struct {
	ID         string `gorm:"primaryKey"`
	Account    string
	Name       string
	Subdomains bool
	Granted    bool
	Status     string
	Created    int64
	Expires    int64
}

func (authzRow) TableName() string { return "acme_authz" }

func (r authzRow) authz() acme.Authz {
	kind, value, _ := strings.Cut(r.Name, ":")
	return acme.Authz{
		ID:         r.ID,
		Account:    r.Account,
		Name:       san.Name{Kind: san.Kind(kind), Value: value},
		Subdomains: r.Subdomains,
		Granted:    r.Granted,
		Status:     acme.Status(r.Status),
		Created:    fromMicros(r.Created),
		Expires:    fromMicros(r.Expires),
	}
}

type challengeRow struct {
	ID        string `gorm:"primaryKey"`
	Authz     string
	Type      string
	Token     string
	Status    string
	Validated int64
	Error     string
	Steps     string
	Attested  string
}

func (challengeRow) TableName() string { return "acme_challenge" }

func (r challengeRow) challenge() acme.Challenge {
	return acme.Challenge{
		ID:        r.ID,
		Authz:     r.Authz,
		Type:      r.Type,
		Token:     r.Token,
		Status:    acme.Status(r.Status),
		Validated: fromMicros(r.Validated),
		Error:     fromJSON[acme.Problem](r.Error),
		Steps:     toSteps(r.Steps),
		Attested:  fromJSON[attest.Result](r.Attested),
	}
}

// ACMEAccount implements [acme.AccountRows].
func (s *Reader) ACMEAccount(ctx context.Context, id string) (acme.Account, error) {
	return s.cache.accounts.Get(id, func() (acme.Account, error) { return s.acmeAccount(ctx, "id = ?", id) })
}

// ACMEAccountByKey implements [acme.AccountRows].
func (s *Reader) ACMEAccountByKey(ctx context.Context, provisioner, thumbprint string) (acme.Account, error) {
	if s.cache.thumbprints.Lacks(thumbprint, cache.Column(ctx, s.db.Each, "SELECT thumbprint FROM acme_account")) {
		return acme.Account{}, audit.ErrNotFound
	}
	if provisioner == "" {
		return s.acmeAccount(ctx, "thumbprint = ?", thumbprint)
	}
	return s.acmeAccount(ctx, "thumbprint = ? AND provisioner = ?", thumbprint, provisioner)
}

func (s *Reader) acmeAccount(ctx context.Context, where string, args ...any) (acme.Account, error) {
	var r accountRow
	if err := s.db.One(ctx,
		[]any{&r.ID, &r.Provisioner, &r.Binding, &r.Grp, &r.Thumbprint, &r.JWK, &r.Contact, &r.Status, &r.TermsAgreed, &r.Created},
		"SELECT id, provisioner, binding, grp, thumbprint, jwk, contact, status, terms_agreed, created FROM acme_account WHERE "+where,
		args...); err != nil {
		return acme.Account{}, err
	}
	return r.account()
}

// ACMEOrder implements [acme.OrderRows].
func (s *Reader) ACMEOrder(ctx context.Context, id string) (acme.Order, error) {
	if o, ok := s.cache.orders.ByID(id); ok {
		return o, nil
	}

	r := orderRow{ID: id}
	if err := s.db.One(ctx, []any{&r.Account, &r.Provisioner, &r.Status, &r.Names, &r.Authzs, &r.Created, &r.Expires, &r.Profile,
		&r.NotBefore, &r.NotAfter, &r.Replaces, &r.CSR, &r.Serial, &r.Error},
		`SELECT account, provisioner, status, names, authzs, created, expires, profile, not_before, not_after, replaces, csr, serial, error
		FROM acme_order WHERE id = ?`, id); err != nil {
		return acme.Order{}, err
	}

	return r.order(), nil
}

func acmeOrders(rows []orderRow) []acme.Order {
	out := make([]acme.Order, len(rows))
	for i, r := range rows {
		out[i] = r.order()
	}
	return out
}

// ACMEOrders implements [acme.OrderRows].
func (s *Reader) ACMEOrders(ctx context.Context, account string, after acme.Cursor, limit int) ([]acme.Order, error) {
	q := s.db.ORM(ctx).Omit("csr").Where("account = ? AND status <> 'invalid'", account)
	var rows []orderRow
	err := afterCursor(q, after, limit).Find(&rows).Error
	return acmeOrders(rows), dbstore.MapError(err)
}

// Unissued is the condition of the index acme_order_failed, word for word as SQLite needs it.
const Unissued = "(status IN ('pending', 'ready') OR status = 'invalid')"

// ACMEStaleOrders implements [acme.BacklogRows].
func (s *Reader) ACMEStaleOrders(ctx context.Context, before time.Time, limit int) ([]string, error) {
	var ids []string
	err := s.db.Each(ctx, func(r *sql.Rows) error {
		ids = append(ids, "")
		return r.Scan(&ids[len(ids)-1])
	}, "SELECT id FROM acme_order WHERE "+Unissued+" AND created < ? AND expires < ? ORDER BY created LIMIT ?",
		micros(before), micros(before), limit)
	return ids, err
}

// ACMEStaleAuthzs implements [acme.BacklogRows].
func (s *Reader) ACMEStaleAuthzs(ctx context.Context, before time.Time, limit int) ([]string, error) {
	var ids []string
	err := s.db.ORM(ctx).Model(&authzRow{}).Where(
		"alone AND expires < ? AND NOT EXISTS (SELECT 1 FROM acme_order_authz oa WHERE oa.authz = acme_authz.id)", micros(before)).
		Limit(limit).Pluck("id", &ids).Error
	return ids, dbstore.MapError(err)
}

// ACMEProcessingOrders implements [acme.BacklogRows].
func (s *Reader) ACMEProcessingOrders(ctx context.Context, limit int) ([]acme.Order, error) {
	var rows []orderRow
	if err := s.db.ORM(ctx).Where("status = 'processing'").Order("created").Limit(limit).Find(&rows).Error; err != nil {
		return nil, dbstore.MapError(err)
	}
	if len(rows) == 0 {
		return nil, nil
	}

	// Read after the orders: an attempt of theirs that is not open now has ended.
	open, err := s.openSerials(ctx)
	if err != nil {
		return nil, err
	}

	return acmeOrders(slices.DeleteFunc(rows, func(r orderRow) bool { return open[r.Serial] })), nil
}

// ACMEAuthzs implements [acme.OrderRows].
func (s *Reader) ACMEAuthzs(ctx context.Context, ids ...string) ([]acme.Authz, error) {
	out := make([]acme.Authz, len(ids))
	var missing []any
	for i, id := range ids {
		var ok bool
		if out[i], ok = s.cache.orders.Authz(id); !ok {
			missing = append(missing, id)
		}
	}

	if len(missing) == 0 {
		return out, nil
	}

	read, err := s.authzs(ctx, "a.id IN "+placeholders(len(missing)), missing...)
	if err != nil {
		return nil, err
	}

	for i, id := range ids {
		if a, ok := read[id]; ok {
			out[i] = a
		} else if out[i].ID == "" {
			return nil, fmt.Errorf("authorization: %w", audit.ErrNotFound)
		}
	}

	return out, nil
}

func placeholders(n int) string { return "(?" + strings.Repeat(", ?", n-1) + ")" }

const authzColumns = "SELECT a.id, a.account, a.name, a.subdomains, a.granted, a.status, a.created, a.expires"

func (r *authzRow) fields() []any {
	return []any{&r.ID, &r.Account, &r.Name, &r.Subdomains, &r.Granted, &r.Status, &r.Created, &r.Expires}
}

// authzs reads authorizations, by id, with their challenges in the order of types.
func (s *Reader) authzs(ctx context.Context, where string, args ...any) (map[string]acme.Authz, error) {
	out := map[string]acme.Authz{}
	err := s.db.Each(s.db.Brief(ctx), func(rows *sql.Rows) error {
		var r authzRow
		var c challengeRow
		fields := append(r.fields(), &c.ID, &c.Type, &c.Token, &c.Status, &c.Validated, &c.Error, &c.Steps, &c.Attested)
		if err := rows.Scan(fields...); err != nil {
			return err
		}

		a := r.authz()
		c.Authz = a.ID
		if c.ID != "" {
			a.Challenges = append(out[a.ID].Challenges, c.challenge())
			slices.SortFunc(a.Challenges, func(x, y acme.Challenge) int { return strings.Compare(x.Type, y.Type) })
		}

		out[a.ID] = a
		return nil
	}, authzColumns+`, coalesce(c.id, ''), coalesce(c.type, ''), coalesce(c.token, ''), coalesce(c.status, ''), coalesce(c.validated, 0),
		coalesce(c.error, ''), coalesce(c.steps, ''), coalesce(c.attested, '')
		FROM acme_authz a LEFT JOIN acme_challenge c ON c.authz = a.id WHERE `+where, args...)

	return out, err
}

// ACMEAuthzByChallenge implements [acme.OrderRows].
func (s *Reader) ACMEAuthzByChallenge(ctx context.Context, challenge string) (acme.Authz, error) {
	if a, ok := s.cache.orders.AuthzOf(challenge); ok {
		return a, nil
	}

	read, err := s.authzs(ctx, "a.id = (SELECT authz FROM acme_challenge WHERE id = ?)", challenge)
	if err != nil {
		return acme.Authz{}, err
	}

	for _, a := range read {
		return a, nil
	}

	return acme.Authz{}, audit.ErrNotFound
}

// ACMEValidAuthz implements [acme.OrderRows].
func (s *Reader) ACMEValidAuthz(
	ctx context.Context, account string, name san.Name, above []string, by []validation.Method, until time.Time,
) (acme.Authz, error) {
	if len(by) == 0 {
		return acme.Authz{}, audit.ErrNotFound
	}

	args := []any{account, micros(until), name.String(), name.String()}
	for _, d := range above {
		args = append(args, san.Name{Kind: san.DNS, Value: d}.String())
	}
	for _, m := range by {
		args = append(args, string(m))
	}
	var r authzRow

	// Asking for a challenge excludes pre-approved ones.
	if err := s.db.One(ctx, r.fields(), authzColumns+` FROM acme_authz a WHERE account = ? AND expires > ? AND status = 'valid'
		AND (subdomains OR name = ?) AND name IN `+placeholders(1+len(above))+`
		AND EXISTS (SELECT 1 FROM acme_challenge c WHERE c.authz = a.id AND c.status = 'valid' AND c.type IN `+placeholders(len(by))+`)
		ORDER BY expires DESC LIMIT 1`, args...); err != nil {
		return acme.Authz{}, err
	}

	return r.authz(), nil
}

// ACMEProcessingChallenges implements [acme.BacklogRows].
func (s *Reader) ACMEProcessingChallenges(ctx context.Context, limit int) ([]acme.PendingValidation, error) {
	var rows []struct {
		Challenge   challengeRow `gorm:"embedded"`
		Account     string
		Provisioner string
		Thumbprint  string
		Name        string
	}
	err := s.db.ORM(ctx).Table("acme_challenge").
		Select("acme_challenge.*, acme_authz.account, acme_authz.name, acme_account.thumbprint, acme_account.provisioner").
		Joins("JOIN acme_authz ON acme_authz.id = acme_challenge.authz").
		Joins("JOIN acme_account ON acme_account.id = acme_authz.account").
		Where("acme_challenge.status = 'processing'").Order("acme_challenge.id").Limit(limit).Scan(&rows).Error

	var out []acme.PendingValidation
	for _, r := range rows {
		kind, value, _ := strings.Cut(r.Name, ":")
		out = append(out, acme.PendingValidation{
			Challenge:   r.Challenge.challenge(),
			Account:     r.Account,
			Provisioner: r.Provisioner,
			Thumbprint:  r.Thumbprint,
			Name:        san.Name{Kind: san.Kind(kind), Value: value},
		})
	}

	return out, dbstore.MapError(err)
}

// openSerials returns the serials, in lower-case hex, that open intents of all nodes name.
func (s *Reader) openSerials(ctx context.Context) (map[string]bool, error) {
	rows, err := s.db.Query(ctx, "SELECT l.leaf FROM ledger_open o JOIN ledger_leaf l ON l.idx = o.idx")
	if err != nil {
		return nil, dbstore.MapError(err)
	}
	defer rows.Close()

	out := map[string]bool{}
	for rows.Next() {
		var b []byte
		if err := rows.Scan(&b); err != nil {
			return nil, dbstore.MapError(err)
		}

		leaf, err := audit.DecodeLeaf(b)
		if err != nil {
			return nil, fmt.Errorf("%w: an open intent: %v", audit.ErrTampered, err)
		}
		if serial, ok := leaf.Get(audit.TagSerial); ok {
			out[hex.EncodeToString(serial)] = true
		}
	}

	return out, dbstore.MapError(rows.Err())
}

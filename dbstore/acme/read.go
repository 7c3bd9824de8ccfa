package acme

import (
	"context"
	"database/sql"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"gorm.io/gorm"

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
	Tag         []byte
	Proof       []byte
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
	Warning             string
	Tag                 []byte
	Proof               []byte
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
		Warning:     r.Warning,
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
	Era        string
	Tag        []byte
	Proof      []byte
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
	Tag       []byte
	Proof     []byte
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
	if !s.db.Cacheable() {
		return s.storedAccount(ctx, id)
	}
	return s.cache.accounts.Get(id, func() (acme.Account, error) { return s.storedAccount(ctx, id) })
}

func (s *Reader) storedAccount(ctx context.Context, id string) (acme.Account, error) {
	return s.acmeAccount(ctx, func(r *accountRow) bool { return r.ID == id }, "id = ?", id)
}

// ACMESigner implements [acme.AccountRows]. Apart from its contacts, an account can change only its status and its key. A protected table
// has both, and so shows whether a copy in memory is current.
func (s *Reader) ACMESigner(ctx context.Context, id string) (acme.Account, error) {
	if s.db.Cacheable() || s.db.RowKey() == nil {
		return s.ACMEAccount(ctx, id)
	}

	a, err := s.cache.accounts.Get(id, func() (acme.Account, error) { return s.storedAccount(ctx, id) })
	if err != nil {
		return acme.Account{}, err
	}
	if err := s.db.Protected().CatchUp(ctx); err != nil {
		return acme.Account{}, err
	}
	revoked, err := s.revocationsOf(ctx, ofAccount+id, ofKey+id)
	if err != nil {
		return acme.Account{}, err
	}

	row := &accountRow{ID: id, Thumbprint: a.Thumbprint}
	if revoked.statusOf(row) != string(a.Status) || revoked.replacedKeyOf(row) {
		s.cache.accounts.Forget(id)
		return s.storedAccount(ctx, id)
	}
	return a, nil
}

// ACMEAccountByKey implements [acme.AccountRows].
func (s *Reader) ACMEAccountByKey(ctx context.Context, provisioner, thumbprint string) (acme.Account, error) {
	if s.cache.thumbprints.Lacks(thumbprint, cache.Column(ctx, s.db.Each, "SELECT thumbprint FROM acme_account")) {
		return acme.Account{}, audit.ErrNotFound
	}

	isAsked := func(r *accountRow) bool {
		return r.Thumbprint == thumbprint && (provisioner == "" || r.Provisioner == provisioner)
	}
	if provisioner == "" {
		return s.acmeAccount(ctx, isAsked, "thumbprint = ?", thumbprint)
	}
	return s.acmeAccount(ctx, isAsked, "thumbprint = ? AND provisioner = ?", thumbprint, provisioner)
}

// accountReads is how often an account is read before it counts as forged. Its key may change between the read of its row and the read of
// the revocations.
const accountReads = 3

func (s *Reader) acmeAccount(ctx context.Context, isAsked func(*accountRow) bool, where string, args ...any) (acme.Account, error) {
	key := s.db.RowKey()
	var r accountRow
	for range accountReads {
		if err := s.db.One(ctx, r.fields(), selectFrom(&r)+"WHERE "+where, args...); err != nil {
			return acme.Account{}, err
		}

		w, err := s.revocationsOfAccounts(ctx, key, r)
		if err != nil {
			return acme.Account{}, err
		}
		if isAsked(&r) && currentAccount(key, &r, w) {
			return r.account()
		}
	}

	return acme.Account{}, forgedAccountError{s.db.Forged(r.TableName())}
}

// forgedAccountError lets a list tell a row to skip from a database that is unavailable.
type forgedAccountError struct{ error }

func (e forgedAccountError) Unwrap() error { return e.error }

func isGoneOrForged(err error) bool {
	return errors.Is(err, audit.ErrNotFound) || errors.As(err, new(forgedAccountError))
}

// ACMEOrder implements [acme.OrderRows].
func (s *Reader) ACMEOrder(ctx context.Context, id string) (acme.Order, error) {
	key := s.db.RowKey()
	var r orderRow
	query := "SELECT " + r.columns() + ", r.warning FROM acme_order r WHERE id = ?"
	if err := s.db.One(ctx, append(r.fields(), &r.Warning), query, id); err != nil {
		return acme.Order{}, err
	}

	trusted, err := s.trustOrder(ctx, key, &r)
	if err != nil {
		return acme.Order{}, err
	}
	if !trusted || r.ID != id {
		return acme.Order{}, s.db.Forged(r.TableName())
	}
	return r.order(), nil
}

// findOrders runs a query, and leaves out what is forged. It returns all rows too.
func (s *Reader) findOrders(ctx context.Context, q *gorm.DB) (out []acme.Order, rows []orderRow, err error) {
	key := s.db.RowKey()
	if err := q.Find(&rows).Error; err != nil {
		return nil, nil, dbstore.MapError(err)
	}

	for _, r := range rows {
		trusted, err := s.trustOrder(ctx, key, &r)
		if err != nil {
			return nil, nil, err
		}
		if !trusted {
			_ = s.db.Forged(r.TableName()) // status reports it
			continue
		}
		out = append(out, r.order())
	}
	return out, rows, nil
}

// pageOfOrders lists orders without their CSRs. It makes up for forged rows, because callers take a short page for the last.
func (s *Reader) pageOfOrders(ctx context.Context, q *gorm.DB, after acme.Cursor, limit int) ([]acme.Order, error) {
	q = q.Session(&gorm.Session{})
	out := []acme.Order{}
	for len(out) < limit {
		wanted := limit - len(out)
		found, rows, err := s.findOrders(ctx, afterCursor(q, after, wanted))
		if err != nil {
			return nil, err
		}

		for _, o := range found {
			o.CSR = nil
			out = append(out, o)
		}
		if len(rows) < wanted {
			break
		}

		last := rows[len(rows)-1]
		after = acme.Cursor{Created: time.UnixMicro(last.Created), ID: last.ID}
	}
	return out, nil
}

// ACMEOrders implements [acme.OrderRows].
func (s *Reader) ACMEOrders(ctx context.Context, account string, after acme.Cursor, limit int) ([]acme.Order, error) {
	q := s.db.ORM(ctx).Where("account = ? AND status <> 'invalid'", account)
	return s.pageOfOrders(ctx, q, after, limit)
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
	orders, _, err := s.findOrders(ctx, s.db.ORM(ctx).Where("status = 'processing'").Order("created").Limit(limit))
	if err != nil {
		return nil, err
	}
	if len(orders) == 0 {
		return nil, nil
	}

	// Read after the orders: an attempt of theirs that is not open now has ended.
	open, err := s.openSerials(ctx)
	if err != nil {
		return nil, err
	}

	return slices.DeleteFunc(orders, func(o acme.Order) bool { return open[o.Serial] }), nil
}

// ACMEAuthzs implements [acme.OrderRows].
func (s *Reader) ACMEAuthzs(ctx context.Context, ids ...string) ([]acme.Authz, error) {
	if len(ids) != 1 { // several take one query, and so are as they were at one moment
		return s.storedAuthzs(ctx, ids...)
	}

	a, err := s.recentAuthz(ctx, ids[0])
	if err != nil {
		return nil, err
	}
	return []acme.Authz{a}, nil
}

func (s *Reader) storedAuthzs(ctx context.Context, ids ...string) ([]acme.Authz, error) {
	out := make([]acme.Authz, len(ids))
	if len(ids) == 0 {
		return out, nil
	}

	args := make([]any, len(ids))
	for i, id := range ids {
		args[i] = id
	}
	read, err := s.authzs(ctx, "r.id IN "+placeholders(len(ids)), args...)
	if err != nil {
		return nil, err
	}
	if read.forged != nil {
		return nil, read.forged
	}

	for i, id := range ids {
		a, found := read.trusted[id]
		if !found {
			return nil, fmt.Errorf("authorization: %w", audit.ErrNotFound)
		}
		out[i] = a
	}

	return out, nil
}

func placeholders(n int) string { return "(?" + strings.Repeat(", ?", n-1) + ")" }

var selectAuthzs = "SELECT " + new(authzRow).columns() + `, coalesce(c.id, ''), coalesce(c.type, ''), coalesce(c.token, ''),
	coalesce(c.status, ''), coalesce(c.validated, 0), coalesce(c.error, ''), coalesce(c.steps, ''), coalesce(c.attested, ''), c.tag, c.proof
	FROM acme_authz r LEFT JOIN acme_challenge c ON c.authz = r.id WHERE `

// authzs reads authorizations with their challenges, and authenticates both.
func (s *Reader) authzs(ctx context.Context, where string, args ...any) (readAuthzs, error) {
	key := s.db.RowKey()
	found := map[string]*storedAuthz{}
	err := s.db.Each(s.db.Brief(ctx), func(rows *sql.Rows) error {
		var r authzRow
		var c challengeRow
		fields := append(r.fields(), &c.ID, &c.Type, &c.Token, &c.Status, &c.Validated, &c.Error, &c.Steps, &c.Attested, &c.Tag, &c.Proof)
		if err := rows.Scan(fields...); err != nil {
			return err
		}

		if found[r.ID] == nil {
			found[r.ID] = &storedAuthz{authzRow: r}
		}
		if c.ID != "" {
			c.Authz = r.ID
			found[r.ID].challenges = append(found[r.ID].challenges, c)
		}
		return nil
	}, selectAuthzs+where, args...)
	if err != nil {
		return readAuthzs{}, err
	}

	return s.authenticateAuthzs(ctx, key, found)
}

// ACMEAuthzByChallenge implements [acme.OrderRows].
func (s *Reader) ACMEAuthzByChallenge(ctx context.Context, challenge string) (acme.Authz, error) {
	isAsked := func(c acme.Challenge) bool { return c.ID == challenge }
	if id, ok := s.cache.challenges.Peek(challenge); ok {
		a, err := s.recentAuthz(ctx, id)
		if err != nil || slices.ContainsFunc(a.Challenges, isAsked) {
			return a, err
		}
	}

	read, err := s.authzs(ctx, "r.id = (SELECT authz FROM acme_challenge WHERE id = ?)", challenge)
	if err != nil {
		return acme.Authz{}, err
	}
	if read.forged != nil {
		return acme.Authz{}, read.forged
	}

	for _, a := range read.trusted {
		if slices.ContainsFunc(a.Challenges, isAsked) {
			return a, nil
		}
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

	// Asking for a challenge excludes pre-approved ones.
	read, err := s.authzs(ctx, `c.status || '' = 'valid' AND r.id = (SELECT a.id FROM acme_authz a
		WHERE account = ? AND expires > ? AND status = 'valid' AND (subdomains OR name = ?) AND name IN `+placeholders(1+len(above))+`
		AND EXISTS (SELECT 1 FROM acme_challenge p WHERE p.authz = a.id AND p.status = 'valid' AND p.type IN `+placeholders(len(by))+`)
		ORDER BY expires DESC LIMIT 1)`, args...)
	if err != nil {
		return acme.Authz{}, err
	}

	// The query only finds a candidate. If the candidate is forged or revoked, the client proves the name again.
	for _, a := range read.trusted {
		coversName := a.Name == name || a.Subdomains && a.Name.Kind == san.DNS && slices.Contains(above, a.Name.Value)
		proved := slices.ContainsFunc(a.Challenges, func(c acme.Challenge) bool {
			return c.Status == acme.Valid && slices.Contains(by, validation.Method(c.Type))
		})
		if a.Account == account && a.At(until) == acme.Valid && coversName && proved {
			a.Challenges = nil
			return a, nil
		}
	}

	return acme.Authz{}, audit.ErrNotFound
}

// ACMEProcessingChallenges implements [acme.BacklogRows].
func (s *Reader) ACMEProcessingChallenges(ctx context.Context, limit int) ([]acme.PendingValidation, error) {
	read, err := s.authzs(ctx, "r.id IN (SELECT authz FROM acme_challenge WHERE status = 'processing' ORDER BY id LIMIT ?)", limit)
	if err != nil {
		return nil, err
	}

	var out []acme.PendingValidation
	for _, id := range slices.Sorted(maps.Keys(read.trusted)) {
		a := read.trusted[id]
		answered := slices.IndexFunc(a.Challenges, func(c acme.Challenge) bool { return c.Status == acme.Processing })
		if answered < 0 || a.Status != acme.Pending {
			continue
		}

		account, err := s.ACMEAccount(ctx, a.Account)
		if isGoneOrForged(err) {
			continue
		}
		if err != nil {
			return nil, err
		}

		out = append(out, acme.PendingValidation{
			Challenge:   a.Challenges[answered],
			Account:     account.ID,
			Provisioner: account.Provisioner,
			Thumbprint:  account.Thumbprint,
			Name:        a.Name,
		})
	}

	return out, nil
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

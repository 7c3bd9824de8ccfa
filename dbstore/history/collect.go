package history

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca/san"
	"chancery/internal/certfile"
)

// maxOrders is how many orders go with one stretch: twice as many as it can have certificates, so that a backlog shrinks.
const maxOrders = 16384

// Collect adds to the entries of a stretch what belongs to them, and the orders that had ended by a time.
func (r Reader) Collect(ctx context.Context, c *archive.Contents, ended time.Time) (err error) {
	from, to := int64(c.From), int64(c.To())
	err = r.Each(ctx, func(rows *sql.Rows) error {
		var cert archive.Certificate
		var issuer, serial []byte
		var names string
		if err := rows.Scan(&cert.Done, &cert.Intent, &issuer, &serial, &cert.Profile, &cert.Requester, &names, &cert.DER); err != nil {
			return err
		}
		parsed, err := certfile.Parse(cert.DER)
		if err != nil {
			return fmt.Errorf("%w: the certificate of entry %d: %w", audit.ErrTampered, cert.Done, err)
		}
		if !NamesAgree(names, parsed) { // no entry records this column, and the copy is for good
			return fmt.Errorf("%w: the certificate of entry %d is listed under other names", audit.ErrTampered, cert.Done)
		}
		copy(cert.Issuer[:], issuer)
		cert.Serial = hex.EncodeToString(serial)
		cert.Names = strings.FieldsFunc(names, func(r rune) bool { return r == ',' })
		c.Certificates = append(c.Certificates, cert)
		return nil
	}, "SELECT done, intent, issuer, serial, profile, requester, names, der FROM certificate WHERE done >= ? AND done < ? ORDER BY done",
		from, to)
	if err != nil {
		return err
	}
	if err := r.collectEvidence(ctx, c); err != nil {
		return err
	}
	err = r.Each(ctx, func(rows *sql.Rows) error {
		c.Checkpoints = append(c.Checkpoints, "")
		return rows.Scan(&c.Checkpoints[len(c.Checkpoints)-1])
	}, "SELECT note FROM ledger_checkpoint WHERE size > ? AND size <= ? AND note <> '' ORDER BY size", from, to)
	if err != nil {
		return err
	}
	c.Orders, err = r.finishedOrders(ctx, ended)
	return err
}

// NamesAgree reports whether the column names of a certificate has its host names, addresses, user principal names and devices.
func NamesAgree(column string, c *x509.Certificate) bool {
	counts := func(k san.Kind) bool { return k == san.DNS || k == san.IP || k == san.UPN || k == san.Device }
	var have, want []string
	for part := range strings.SplitSeq(column, ",") {
		if kind, value, ok := strings.Cut(part, ":"); ok && counts(san.Kind(kind)) {
			have = append(have, san.Name{Kind: san.Kind(kind), Value: value}.String())
		}
	}
	for _, n := range san.Of(c) {
		if counts(n.Kind) {
			want = append(want, n.String())
		}
	}
	slices.Sort(have)
	slices.Sort(want)
	return slices.Equal(have, want)
}

// collectEvidence goes by the entries, because serials have no index by intent.
func (r Reader) collectEvidence(ctx context.Context, c *archive.Contents) error {
	for i, raw := range c.Leaves {
		l, err := audit.DecodeLeaf(raw)
		if err != nil {
			continue // it is reported with the summary
		}
		if l.Kind != audit.KindIntent || l.Op != audit.OpCertificate {
			continue
		}
		issuer, _ := l.Get(audit.TagIssuer)
		serial, _ := l.Get(audit.TagSerial)
		e := archive.Indexed{Index: c.From + uint64(i)}
		err = r.Each(ctx, func(rows *sql.Rows) error { return rows.Scan(&e.Value) },
			"SELECT evidence FROM serial WHERE issuer = ? AND serial = ? AND intent = ?", issuer, serial, int64(e.Index))
		if err != nil {
			return err
		}
		if e.Value != nil {
			c.Evidence = append(c.Evidence, e)
		}
	}
	return nil
}

// finishedOrders returns the oldest valid orders that have expired with all their authorizations, so that no new order can reuse
// one of those. An order that still has its request is from before evidence was kept, and stays in its place.
func (r Reader) finishedOrders(ctx context.Context, ended time.Time) (out []archive.Order, err error) {
	at := ended.UnixMicro()
	err = r.Each(ctx, func(rows *sql.Rows) error {
		var o archive.Order
		var a archive.Authorization
		var created, validated int64
		if err := rows.Scan(&o.ID, &o.Account, &o.Provisioner, &created, &o.Serial, &o.Replaces, &a.ID, &a.Name, &a.Challenge,
			&validated); err != nil {
			return err
		}
		if len(out) == 0 || out[len(out)-1].ID != o.ID {
			o.Created = time.UnixMicro(created).UTC()
			out = append(out, o)
		}
		if validated != 0 {
			a.Validated = time.UnixMicro(validated).UTC()
		}
		if last := &out[len(out)-1]; a.ID != "" {
			last.Authorizations = append(last.Authorizations, a)
		}
		return nil
	}, `SELECT o.id, o.account, o.provisioner, o.created, o.serial, o.replaces, coalesce(a.id, ''), coalesce(a.name, ''),
			coalesce(c.type, ''), coalesce(c.validated, 0)
		FROM (SELECT id, account, provisioner, created, serial, replaces FROM acme_order x
			WHERE created < ? AND expires < ? AND status = 'valid' AND csr IS NULL AND NOT EXISTS
				(SELECT 1 FROM acme_order_authz oa JOIN acme_authz a ON a.id = oa.authz WHERE oa.order_id = x.id AND a.expires >= ?)
			ORDER BY created, id LIMIT ?) o
		LEFT JOIN acme_order_authz oa ON oa.order_id = o.id LEFT JOIN acme_authz a ON a.id = oa.authz
		LEFT JOIN acme_challenge c ON c.authz = a.id AND c.status = 'valid'
		ORDER BY o.created, o.id, a.name, a.id`, at, at, at, maxOrders)
	return out, err
}

// Expired returns the next certificates that may leave: those of archived entries that expired before a time, by expiry and done
// entry, after the given one. Certificates stay if they are revoked, or for a key of the cluster, or if their entries stay.
func (r Reader) Expired(ctx context.Context, archived uint64, before time.Time, after archive.Expired, limit int) (
	out []archive.Expired, err error,
) {
	err = r.Each(ctx, func(rows *sql.Rows) error {
		var e archive.Expired
		var der []byte
		if err := rows.Scan(&e.NotAfter, &e.Done, &der); err != nil {
			return err
		}
		e.Hash = sha256.Sum256(der)
		out = append(out, e)
		return nil
	}, `SELECT i.not_after, i.done, c.der FROM inventory i CROSS JOIN certificate c
		WHERE c.done = i.done AND (i.not_after, i.done) > (?, ?) AND i.not_after < ? AND c.not_after < ? AND i.done < ?
			AND i.revoked IS NULL AND NOT EXISTS (SELECT 1 FROM ledger_leaf l WHERE l.idx = i.done)
			AND NOT EXISTS (SELECT 1 FROM hsm_key k WHERE k.spki_hash = c.spki_hash)
		ORDER BY i.not_after, i.done LIMIT ?`, after.NotAfter, int64(after.Done), before.Unix(), before.Unix(), int64(archived), limit)
	return out, err
}

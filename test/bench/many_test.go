package bench

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/san"
	"chancery/dbstore/tables"
	"chancery/test/kit/site"
)

const (
	manyRows  = 1_000_000
	firstHost = "w000000"
)

// fillMany gives a CA that is stopped a million certificates: two years of 83,000 hosts that renew every 61 days, each with
// its two entries in the ledger. They are like the one that it issued last but for serial, name, key and time; their
// signature is that of the first, as nothing inspects it again.
func fillMany(s *site.Site, b *testing.B) { fillWith(s, b, manyRows) }

// fillWith is [fillMany] for the first so many of them.
func fillWith(s *site.Site, b *testing.B, certificates int) {
	ctx := b.Context()
	db := s.OpenAsNode()
	defer db.Close()
	journal := must1(audit.OpenJournal(filepath.Join(s.Dir, "journal", "intents")))
	defer journal.Close()
	ledger := must1(audit.Open(ctx, db,
		audit.Options{Node: "filled", Build: "test", Journal: journal, Log: slog.New(slog.DiscardHandler), Queue: 1 << 14}))
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan struct{})
	go func() { defer close(ended); _ = ledger.Run(running) }()
	defer func() { cancel(); <-ended }()

	first := newLike(b, ctx, db, ledger)
	const hosts, batch, lifetime = manyRows / 12, 20_000, 90 * 24 * time.Hour
	mark := must1(db.Inventory().InventoryMark(ctx))
	if mark != first.Done {
		b.Fatalf("the inventory is at %d, the newest certificate at %d", mark, first.Done)
	}
	now := time.Now()
	for n := 0; n < certificates; n += batch {
		rows := make([]ca.InventoryRow, batch)
		var next atomic.Int64
		var wg sync.WaitGroup
		for range 2048 {
			wg.Go(func() {
				for i := int(next.Add(1)) - 1; i < batch; i = int(next.Add(1)) - 1 {
					from := now.Add(-time.Duration(manyRows-n-i) * (12 * 61 * 24 * time.Hour / manyRows)).UTC().Truncate(time.Second)
					rows[i] = first.another(ctx, fmt.Sprintf("w%06d", (n+i)%hosts), from, from.Add(lifetime-time.Second))
					if (n+i)%200 == 5 {
						first.revoke(ctx, rows[i].Serial, from)
					}
				}
			})
		}

		wg.Wait()
		slices.SortFunc(rows, func(x, y ca.InventoryRow) int { return int(x.Done) - int(y.Done) })
		if err := ledger.Write(ctx, ca.PutInventory{After: mark, Rows: rows}); err != nil {
			b.Fatal(err)
		}

		mark = rows[batch-1].Done
		for range batch / 500 { // the index of parts of names goes in steps
			if err := ledger.Write(ctx, ca.PutInventory{After: mark}); err != nil {
				b.Fatal(err)
			}
		}
	}
}

// like makes certificates after the pattern of one.
type like struct {
	*ca.StoredCertificate
	ledger   *audit.Ledger
	point    []byte // public key as in the certificate
	tbs, end int    // where its TBSCertificate is
	intent   audit.Intent
	attempts []audit.Attempt
	evidence []byte
}

func newLike(b *testing.B, ctx context.Context, db *tables.Store, ledger *audit.Ledger) *like {
	newest := must1(db.Inventory().Newest(ctx, 0, 0, 1))[0]
	l := &like{StoredCertificate: &newest, ledger: ledger}
	c := must1(x509.ParseCertificate(l.DER))
	l.point = must1(c.PublicKey.(*ecdsa.PublicKey).Bytes())
	l.tbs = bytes.Index(l.DER, c.RawTBSCertificate)
	l.end = l.tbs + len(c.RawTBSCertificate)
	l.evidence = must1(db.CA().Evidence(ctx, l.Issuer, l.Serial))

	in, done := must1(ledger.Leaf(ctx, l.Intent)), must1(ledger.Leaf(ctx, l.Done))
	algorithm, _ := in.Get(audit.TagAlgorithm)
	profile, _ := in.Hash(audit.TagProfile)
	l.intent = audit.Intent{
		Op: audit.OpCertificate, Key: l.Issuer, Purpose: audit.PurposeIssuer, Algorithm: algorithm, TBSLength: uint64(l.end - l.tbs),
		Issuer: l.Issuer, Shard: l.Shard,
		Profile: profile, Evidence: audit.EvidenceDigest(l.evidence), Requester: l.Requester, MaxAttempts: 3,
	}

	tries, _ := done.Get(audit.TagAttempts)
	for _, member := range must1(audit.ParseList(tries))[:1] {
		l.attempts = append(l.attempts, audit.Attempt{HSM: string(member), Count: 1})
	}
	if !bytes.Contains(l.DER, []byte(firstHost)) || !bytes.Contains(l.DER, l.point) || len(l.Serial) != 16 {
		b.Fatal("the certificate has another form")
	}

	return l
}

// another issues one, as far as ledger and rows go.
func (l *like) another(ctx context.Context, host string, from, to time.Time) ca.InventoryRow {
	serial := newSerial()
	point := must1(must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)).PublicKey.Bytes())
	const clock = "060102150405Z" // RFC 5280 §4.1.2.5.1
	der := bytes.Clone(l.DER)
	for _, change := range [][2][]byte{
		{l.Serial, serial}, {l.point, point}, {[]byte(firstHost), []byte(host)}, {[]byte(l.NotBefore.UTC().Format(clock)),
			[]byte(from.Format(clock))}, {[]byte(l.NotAfter.UTC().Format(clock)), []byte(to.Format(clock))},
	} {
		der = bytes.ReplaceAll(der, change[0], change[1])
	}

	cert := must1(x509.ParseCertificate(der))
	return l.commit(ctx, ca.PutCertificate{
		Issuer: l.Issuer, Serial: serial, Shard: l.Shard, Profile: l.Profile, Requester: l.Requester,
		Names:     []san.Name{{Kind: san.DNS, Value: cert.DNSNames[0]}},
		NotBefore: from, NotAfter: to, SPKI: sha256.Sum256(cert.RawSubjectPublicKeyInfo), DER: der,
	}, cert.Signature, ca.RowChanges{})
}

func newSerial() []byte {
	serial := make([]byte, 16)
	rand.Read(serial)
	serial[0] = serial[0]&0x7f | 0x40
	return serial
}

// commit writes the intent and the done entry of a certificate with one name, and returns its row for the inventory.
func (l *like) commit(ctx context.Context, row ca.PutCertificate, signature []byte, with ca.RowChanges) ca.InventoryRow {
	name := row.Names[0]
	in := l.intent
	in.Serial, in.TBSHash = row.Serial, sha256.Sum256(row.DER[l.tbs:l.end])
	in.Private = []audit.Private{{Tag: audit.TagAddress, Value: "192.0.2.7"}, {Tag: audit.TagAsked, Value: name.String()}}
	reserve := ca.ReserveSerial{Issuer: l.Issuer, Serial: row.Serial, Shard: l.Shard, NotAfter: row.NotAfter, Evidence: l.evidence}
	opened := must1(l.ledger.Begin(ctx, in, append([]audit.RowChange{reserve}, with.Intent...)...))
	row.Intent = opened.Index

	outcome := audit.Done{Signature: sha256.Sum256(signature), Artefact: sha256.Sum256(row.DER), Attempts: l.attempts}
	done := must1(l.ledger.Done(ctx, opened, outcome, append([]audit.RowChange{row}, with.Done...)...))
	return ca.InventoryRow{
		Done: done.Index, Issuer: l.Issuer, Serial: row.Serial, Profile: l.Profile, Requester: l.Requester, Names: name.Value,
		NotAfter: row.NotAfter, Due: ca.RenewalDue(row.NotBefore, row.NotAfter), Chain: ca.Lineage(l.Profile, row.Names, nil),
	}
}

func (l *like) revoke(ctx context.Context, serial []byte, at time.Time) {
	var f audit.Fields
	f.Hash(audit.TagIssuer, l.Issuer)
	f.Bytes(audit.TagSerial, serial)
	f.Text(audit.TagReason, ca.Superseded.String())
	f.Uint64(audit.TagRevokedAt, uint64(at.Unix()))
	must1(l.ledger.Append(ctx, audit.Event(audit.OpRevoke, f),
		ca.RevokeSerial{Issuer: l.Issuer, Serial: serial, Reason: ca.Superseded, At: at}))
}

// manyOrders repeats that order a million times, with its authorization, challenges and ECDSA nonce, for 100,000 accounts. Like the
// certificates, they are spread over two years, so all but the last have expired. Times are in microseconds.
const manyOrders = `PRAGMA cache_size = -2000000; PRAGMA temp_store = MEMORY; BEGIN;
	CREATE TEMP TABLE n AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000000)
		SELECT i, printf('%021dA', i) AS id, printf('%021dA', i % 100000 + 1) AS account, (1000001 - i) * 63000000 AS age,
		'dns:h' || lower(hex(randomblob(6))) || '.old.example' AS name FROM n;
	CREATE TEMP TABLE account AS SELECT * FROM acme_account;
	CREATE TEMP TABLE authz AS SELECT * FROM acme_authz;
	CREATE TEMP TABLE challenge AS SELECT * FROM acme_challenge;
	CREATE TEMP TABLE o AS SELECT * FROM acme_order;
	INSERT INTO acme_account (id, provisioner, thumbprint, jwk, contact, status, terms_agreed, created)
		SELECT n.id, provisioner, hex(randomblob(21)), jwk, contact, status, 1, created - i FROM n, account WHERE i <= 100000;
	INSERT INTO acme_order (id, account, status, names, authzs, created, expires, serial, error)
		SELECT n.id, n.account, status, name, n.id, created - age, expires - age, serial, '' FROM n, o;
	INSERT INTO acme_authz (id, account, name, status, created, expires)
		SELECT n.id, n.account, n.name, status, created - age, expires - age FROM n, authz;
	INSERT INTO acme_order_authz (order_id, authz) SELECT id, id FROM n;
	INSERT INTO acme_challenge (id, authz, type, token, status, validated, error, steps)
		SELECT printf('%020d%dA', i, c.rowid), n.id, type, token, status, validated, error, steps FROM n CROSS JOIN challenge c;
	INSERT INTO hsm_nonce (spki_hash, r, message)
		SELECT substr(spki_hash, 1, 16), randomblob(16), randomblob(16) FROM n, hsm_key k WHERE k.name = 'issuing';
	COMMIT`

package dbstore

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"chancery/audit"
	"chancery/hsmstore/record"
)

// deferred is the state of a transaction whose items succeed or fail as one, which saves a savepoint for each. On PostgreSQL
// it also collects rows from all items and stores them at the end in one go. If one cannot be stored, the error is
// audit.ErrTogether and the batch is retried item by item.
type deferred struct {
	queued   pgx.Batch
	failed   error // of a queued statement
	fast     bool
	leaves   []audit.StoredLeaf
	closed   []int64 // intents
	nonces   []record.SeenNonce
	openings []openingRow
}

// Apart implements [audit.Tx].
func (t *tx) Apart() { t.fast = false }

// store writes the deferred rows. Entries are deferred in both modes, because their position in the ledger is certain.
func (t *tx) store() error {
	if len(t.closed) > 0 {
		t.expect(len(t.closed), "DELETE FROM ledger_open WHERE idx = ANY(?::bigint[])", t.closed)
	}
	if len(t.nonces) > 0 {
		t.storeNonces()
	}
	t.closed, t.nonces = nil, nil
	return t.storeLeaves()
}

// storeNonces records the nonces of a batch; one that already exists, or of a key that is quarantined, is examined
// separately.
func (t *tx) storeNonces() {
	var key, cut, r, message [][]byte
	for _, n := range t.nonces {
		key = append(key, n.Key[:])
		cut = append(cut, n.Key[:nonceBytes])
		r = append(r, n.R[:nonceBytes])
		message = append(message, n.Message[:nonceBytes])
	}
	t.expect(len(t.nonces), `INSERT INTO hsm_nonce (spki_hash, r, message) SELECT x.cut, x.r, x.message
		FROM unnest(?::bytea[], ?::bytea[], ?::bytea[], ?::bytea[]) AS x (key, cut, r, message)
		JOIN hsm_key k ON k.spki_hash = x.key WHERE k.state <> 'quarantined' ON CONFLICT DO NOTHING`, key, cut, r, message)
}

// storeLeaves adds the entries of a transaction, and the open intents and openings among them, in one statement each.
func (t *tx) storeLeaves() error {
	if len(t.leaves) == 0 {
		return nil
	}
	var index, openIndex []int64
	var kind []int16
	var closes []*int64
	var leaf [][]byte
	var openNode []string
	for _, l := range t.leaves {
		index = append(index, int64(l.Index))
		kind = append(kind, int16(l.Kind))
		leaf = append(leaf, l.Bytes)
		var c *int64
		if l.Closes != audit.NoIndex {
			v := int64(l.Closes)
			c = &v
		}
		closes = append(closes, c)
		if l.Kind == audit.KindIntent {
			openIndex = append(openIndex, int64(l.Index))
			openNode = append(openNode, l.Node)
		}
	}
	t.leaves = nil
	if err := t.put(
		"INSERT INTO ledger_leaf (idx, kind, closes, leaf) SELECT * FROM unnest(?::bigint[], ?::smallint[], ?::bigint[], ?::bytea[])",
		index, kind, closes, leaf); err != nil {
		if errors.Is(err, audit.ErrExists) {
			return fmt.Errorf("%w: a leaf from %d on already exists", audit.ErrTampered, index[0])
		}
		return err
	}
	if len(openIndex) > 0 {
		if err := t.put("INSERT INTO ledger_open (idx, node) SELECT * FROM unnest(?::bigint[], ?::text[])",
			openIndex, openNode); err != nil {
			return err
		}
	}
	return t.storeOpenings()
}

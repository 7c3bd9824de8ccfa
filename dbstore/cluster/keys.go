package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
)

func keyCopied(t *dbstore.Tx, p record.KeyCopied) error {
	return keyHSMs(t, p.ID, func(list []string) ([]string, error) {
		if slices.Contains(list, p.Member) {
			return nil, fmt.Errorf("key %x on HSM %s: %w", p.ID, p.Member, audit.ErrExists)
		}
		return append(list, p.Member), nil
	})
}

func keyGone(t *dbstore.Tx, p record.KeyGone) error {
	return keyHSMs(t, p.ID, func(list []string) ([]string, error) {
		return slices.DeleteFunc(list, func(m string) bool { return m == p.Member }), nil
	})
}

func setKeyState(t *dbstore.Tx, p record.SetKeyState) error {
	from := make([]any, len(p.From))
	for i, s := range p.From {
		from[i] = string(s)
	}
	return t.CAS("UPDATE hsm_key SET state = ? WHERE id = ? AND state IN (?"+strings.Repeat(", ?", len(from)-1)+")",
		append([]any{string(p.To), p.ID[:]}, from...)...)
}

func describeKey(t *dbstore.Tx, p record.KeyDescribed) error {
	return t.CAS("UPDATE hsm_key SET description = ? WHERE id = ?", p.Description, p.ID[:])
}

// putHSM lets an HSM that left rejoin under its old name.
func putHSM(t *dbstore.Tx, p record.PutHSM, at *audit.StoredLeaf) error {
	_, err := t.Exec("DELETE FROM hsm_member WHERE (name = ? OR serial = ?) AND standing = ?",
		p.Name, p.Serial, string(hsmstore.StandingRemoved))
	if err != nil {
		return err
	}

	_, err = t.Exec("INSERT INTO hsm_member (name, serial, label, replication, role, standing, leaf) VALUES (?, ?, ?, ?, ?, ?, ?)",
		p.Name, p.Serial, p.Label, string(p.Replication), string(p.Role), string(p.Standing), int64(at.Index))
	return err
}

func setStanding(t *dbstore.Tx, p record.SetStanding) error {
	return t.CAS("UPDATE hsm_member SET standing = ? WHERE name = ?", string(p.To), p.HSM)
}

func putKey(t *dbstore.Tx, p record.PutKey, at *audit.StoredLeaf) error {
	adopted := ""
	if p.Adopted != nil {
		b, err := json.Marshal(p.Adopted)
		if err != nil {
			return err
		}
		adopted = string(b)
	}

	hash := sha256.Sum256(p.SPKI)
	_, err := t.Exec(
		"INSERT INTO hsm_key (id, name, purpose, algorithm, spki, spki_hash, subject, origin, members, birth, state, adopted, "+
			"description, confined) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
		p.ID[:], p.Name, int(p.Purpose), p.Algorithm, p.SPKI, hash[:], p.Subject, p.Origin, strings.Join(p.Members, ","), int64(at.Index),
		string(p.State), adopted, p.Description, column.Flag(p.Confined))

	return err
}

// nonceBytes is how much of each hash is kept: chance collisions stay out of reach.
const nonceBytes = 16

// seenNonce records an ECDSA r, unless it is already recorded for the same message. A key that another node has since
// quarantined releases no more signatures. The normal case is one statement; COALESCE tells PostgreSQL the type of a
// parameter.
func seenNonce(t *dbstore.Tx, p record.SeenNonce) error {
	n, err := t.Exec(`INSERT INTO hsm_nonce (spki_hash, r, message) SELECT COALESCE(?, spki_hash), COALESCE(?, spki_hash),
		COALESCE(?, spki_hash)
		FROM hsm_key WHERE spki_hash = ? AND state <> 'quarantined' ON CONFLICT DO NOTHING`,
		p.Key[:nonceBytes], p.R[:nonceBytes], p.Message[:nonceBytes], p.Key[:])
	if err != nil {
		return err
	}
	if n == 1 {
		return nil
	}

	var state string
	if err := t.Row([]any{&state}, "SELECT state FROM hsm_key WHERE spki_hash = ?", p.Key[:]); err != nil {
		return fmt.Errorf("recording a nonce of key %x: %w", p.Key[:8], err)
	}

	var old []byte
	if state != string(hsmstore.KeyQuarantined) {
		// There is none only if the key's row in the database was changed, which must not pass for a reused nonce.
		err := t.Row([]any{&old}, "SELECT message FROM hsm_nonce WHERE spki_hash = ? AND r = ?", p.Key[:nonceBytes], p.R[:nonceBytes])
		if err != nil {
			return fmt.Errorf("recording a nonce of key %x: %w", p.Key[:8], err)
		}
	}

	if state == string(hsmstore.KeyQuarantined) || !bytes.Equal(old, p.Message[:nonceBytes]) {
		return fmt.Errorf("%w: %w", audit.ErrConflict, hsmstore.ErrNonceReused)
	}

	return nil
}

// keyHSMs changes the list of HSMs that hold a key.
func keyHSMs(t *dbstore.Tx, id hsmstore.KeyID, change func([]string) ([]string, error)) error {
	var hsms string
	if err := t.Row([]any{&hsms}, "SELECT members FROM hsm_key WHERE id = ?", id[:]); err != nil {
		return err
	}
	list, err := change(splitList(hsms))
	if err != nil {
		return err
	}
	return t.CAS("UPDATE hsm_key SET members = ? WHERE id = ?", strings.Join(list, ","), id[:])
}

func splitList(s string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, ",")
}

// Keys returns the keys of the cluster in order of creation.
func (s *Reader) Keys(ctx context.Context) (out []hsmstore.KeyRecord, err error) {
	const query = "SELECT id, name, purpose, algorithm, spki, subject, origin, members, birth, state, adopted, description, confined " +
		"FROM hsm_key ORDER BY birth"

	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var k hsmstore.KeyRecord
		var id []byte
		var hsms, adopted string
		err := rows.Scan(&id, &k.Name, &k.Purpose, &k.Algorithm, &k.SPKI, &k.Subject, &k.Origin, &hsms, &k.CreationEntry, &k.State,
			&adopted, &k.Description, &k.Confined)
		if err != nil {
			return err
		}

		copy(k.ID[:], id)
		k.Members = splitList(hsms)
		if adopted != "" {
			k.Adopted = &hsmstore.Adopted{}
			if err := json.Unmarshal([]byte(adopted), k.Adopted); err != nil {
				return fmt.Errorf("row of key %s: %w", k.Name, err)
			}
		}

		out = append(out, k)
		return nil
	}, query)
	return out, err
}

// HSMs returns the enrolled HSMs.
func (s *Reader) HSMs(ctx context.Context) (out []hsmstore.HSMRecord, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var m hsmstore.HSMRecord
		err := rows.Scan(&m.Name, &m.Serial, &m.Label, &m.Replication, &m.Role, &m.Standing)
		out = append(out, m)
		return err
	}, "SELECT name, serial, label, replication, role, standing FROM hsm_member ORDER BY leaf")
	return out, err
}

// storeNonces records the nonces of a batch; a nonce that already exists, or that belongs to a key that is quarantined, is examined
// separately.
func storeNonces(t *dbstore.Tx, nonces []record.SeenNonce) {
	var key, cut, r, message [][]byte
	for _, n := range nonces {
		key = append(key, n.Key[:])
		cut = append(cut, n.Key[:nonceBytes])
		r = append(r, n.R[:nonceBytes])
		message = append(message, n.Message[:nonceBytes])
	}
	t.Expect(len(nonces), `INSERT INTO hsm_nonce (spki_hash, r, message) SELECT x.cut, x.r, x.message
		FROM unnest(?::bytea[], ?::bytea[], ?::bytea[], ?::bytea[]) AS x (key, cut, r, message)
		JOIN hsm_key k ON k.spki_hash = x.key WHERE k.state <> 'quarantined' ON CONFLICT DO NOTHING`, key, cut, r, message)
}

// Package preupgrade reads what the check before an upgrade needs to know. Its queries run on the schema of every release, because the
// database has not been migrated yet.
package preupgrade

import (
	"context"
	"database/sql"
	"encoding/json/v2"
	"fmt"
	"io/fs"
	"time"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/migrations"
)

// Facts describe a database.
type Facts struct {
	Migration    int             // the newest that was applied
	Policies     map[string]bool // has KIND and KIND/NAME for each policy in force
	Purposes     map[audit.Purpose]bool
	ACMEAccounts bool
	ExternalKeys bool // ACME has external account keys that are not revoked
	Accounts     []Account
	Renewals     int // unexpired certificates that have renewed themselves at the API

	SharedNames        bool // an ACME provisioner has names behind an external account key, and does not reserve them
	UncheckedApprovals bool // a signing policy needs approval, and omits checked
}

// Account is a credential of a service account that has not expired and is not revoked.
type Account struct {
	Name, Owner string
	Created     time.Time
	Transferred bool // it belongs to the organisation
	KeyRevoked  bool // a certificate for its key is revoked, for a reason other than superseded
}

// Read reads a snapshot. It returns [audit.ErrSchema] if a newer program has migrated the database.
func Read(ctx context.Context, db *dbstore.DB) (f Facts, err error) {
	const general = `SELECT (SELECT max(version_id) FROM goose_db_version),
		EXISTS (SELECT 1 FROM acme_account), EXISTS (SELECT 1 FROM acme_binding WHERE revoked = 0),
		(SELECT count(*) FROM certificate WHERE not_after > ? AND substr(requester, 1, 8) = 'renewal:')`
	columns := []any{&f.Migration, &f.ACMEAccounts, &f.ExternalKeys, &f.Renewals}
	if err := db.One(ctx, columns, general, time.Now().Unix()); err != nil {
		return f, err
	}
	if known, _ := fs.Glob(migrations.SQLite, fmt.Sprintf("sqlite/%04d_*", f.Migration)); len(known) == 0 {
		return f, fmt.Errorf("%w: schema %d is from a newer version, and you cannot downgrade", audit.ErrSchema, f.Migration)
	}

	purposes, err := db.Numbers(ctx, "SELECT DISTINCT purpose FROM hsm_key")
	if err != nil {
		return f, err
	}
	f.Purposes = map[audit.Purpose]bool{}
	for _, purpose := range purposes {
		f.Purposes[audit.Purpose(purpose)] = true
	}

	f.Policies = map[string]bool{}
	err = db.Each(ctx, func(rows *sql.Rows) error {
		var kind, name string
		var document []byte
		err := rows.Scan(&kind, &name, &document)
		f.notePolicy(kind, document)
		f.Policies[kind] = true
		f.Policies[kind+"/"+name] = true
		return err
	}, "SELECT kind, name, document FROM policy WHERE state = 'active'")
	if err != nil {
		return f, err
	}

	f.Accounts, err = readAccounts(ctx, db, f.Migration)
	return f, err
}

// notePolicy looks for members that earlier releases did not write.
func (f *Facts) notePolicy(kind string, document []byte) {
	var members map[string]any
	if json.Unmarshal(document, &members) != nil {
		return
	}

	switch kind {
	case "provisioner":
		isGuarded := members["external_account_required"] == true && members["names"] != nil
		f.SharedNames = f.SharedNames || isGuarded && members["exclusive"] == nil
	case "signing":
		needsApproval := members["approval"] == true || members["approvers"] != nil
		f.UncheckedApprovals = f.UncheckedApprovals || needsApproval && members["checked"] == nil
	}
}

func readAccounts(ctx context.Context, db *dbstore.DB, migration int) (all []Account, err error) {
	transferred := "adopted <> 0"
	if migration < 140 {
		transferred = "1 = 0"
	}

	// The inventory has the keys of imported certificates. Reason 4 is superseded (RFC 5280 §5.3.1).
	query := `SELECT name, owner, created, ` + transferred + `, kind = 'certificate' AND (
			EXISTS (SELECT 1 FROM certificate c JOIN revocation r ON r.issuer = c.issuer AND r.serial = c.serial
				WHERE c.spki_hash = m.secret AND r.reason <> 4)
			OR EXISTS (SELECT 1 FROM inventory i WHERE i.done < 0 AND i.spki_hash = m.secret AND i.revoked <> 4))
		FROM machine m WHERE revoked = 0 AND expires > ? ORDER BY name`

	err = db.Each(ctx, func(rows *sql.Rows) error {
		var a Account
		var created int64
		err := rows.Scan(&a.Name, &a.Owner, &created, &a.Transferred, &a.KeyRevoked)
		a.Created = time.Unix(created, 0)
		all = append(all, a)
		return err
	}, query, time.Now().Unix())
	return all, err
}

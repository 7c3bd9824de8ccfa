package dbstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/protection"
	"chancery/dbstore/replica"
	"chancery/internal/sharedread"
	"chancery/migrations"
)

type (
	// Table declares a protected table; see the package comment.
	Table = replica.Table
	// Row is a row of a protected table, by column.
	Row = replica.Row
)

// Protection is what a node brings to protect its database.
type Protection struct {
	Secret []byte // empty: this node has none, and cannot use a protected database
	// AsItIs disregards the database's protection, which the first entry then removes or [Store.Adopt] replaces.
	AsItIs bool
	// Required refuses a database that has an audit log and no protection, with [ErrUnprotected].
	Required bool
}

// ErrUnprotected means that a database lacks the protection that [Protection.Required] demands.
var ErrUnprotected = errors.New("the database is not protected")

// protector is what a store knows of the protection. A snapshot has none.
type protector struct {
	secret *protection.Secret // nil: none was given
	schema replica.Schema
	covers map[string]bool // results of schema.Covers; only the write transaction uses it

	// SQLite in memory has no snapshots, so readers need a copy apart from the copy in which a transaction is open.
	working   *follower
	committed *follower

	salvaged salvage
	news     *sharedread.Group // of the head row, before a protected table is read

	asItIs atomic.Bool
	unsure atomic.Bool // a commit may have happened that the readers' copy lacks

	mu     sync.Mutex // for changes of the fields below
	newest atomic.Pointer[sighting]
	mark   *protection.Mark    // nil: none is kept
	marked protection.Position // the position in the mark
	forged map[string]time.Time
}

// sighting is an authentic head row.
type sighting struct {
	protection.State
	row  protection.Head // as it is stored
	size uint64          // the size of the audit log
	key  *dbkey.Key      // of the epoch; nil if the database is not protected
}

func newProtector() *protector {
	p := &protector{covers: map[string]bool{}, forged: map[string]time.Time{}, news: sharedread.New()}
	p.newest.Store(&sighting{})
	return p
}

// ProtectedSchema returns the tables that the stores have declared as protected.
func (s *Store) ProtectedSchema() (replica.Schema, error) {
	var tables []Table
	for _, tableSet := range s.declared.tableSets {
		tables = append(tables, tableSet.Protected...)
	}

	// The database's own catalog will not do, because anybody who writes to the database can change it.
	return replica.NewSchema(migrations.Protected, tables)
}

// Protect loads the protected tables. It is called once, before anything is read. A database without an audit log is protected at once; any
// other database that is not protected yet stays so until [Store.Adopt]. Errors wrap [protection.ErrOtherSecret] or audit.ErrTampered.
func (s *Store) Protect(ctx context.Context, with Protection) error {
	if err := s.loadProtected(ctx, with); err != nil {
		return err
	}

	// A store that has once seen a protected head row accepts no other, so nobody can change this answer afterwards.
	if with.Required && !s.Protection().Protected() {
		return ErrUnprotected
	}
	return nil
}

func (s *Store) loadProtected(ctx context.Context, with Protection) (err error) {
	p := s.db.protector
	p.secret = protection.NewSecret(with.Secret)
	s.UnlockArchive(with.Secret)
	p.asItIs.Store(with.AsItIs)

	seen, err := p.sight(ctx, s.db)
	if err != nil {
		return err
	}
	if p.secret == nil {
		return nil
	}

	if p.schema, err = s.ProtectedSchema(); err != nil {
		return err
	}
	if err := p.load(ctx, s.db); err != nil {
		return err
	}

	s.mu.Lock()
	err = s.announceSecret(ctx)
	s.mu.Unlock()
	if err != nil {
		return err
	}

	if seen.size == 0 && !seen.Protected() {
		return s.Update(ctx, func(t audit.Tx) error { return t.(*Tx).protected.protectEmpty() })
	}
	return nil
}

// ProtectionBy returns the state of the database's protection, and changes nothing. It returns the errors of [protection.Secret.Open].
func (s *Store) ProtectionBy(ctx context.Context, secret []byte) (protection.State, error) {
	row, err := s.db.headRow(ctx)
	if err != nil {
		return protection.State{}, err
	}
	return protection.NewSecret(secret).Open(row)
}

// Protection returns the newest state that this node has seen.
func (s *Store) Protection() protection.State { return s.db.protector.newest.Load().State }

// KeepMark refuses a database that is behind this node's [protection.Mark], and then keeps that file up to date.
func (s *Store) KeepMark(ctx context.Context, path string) error {
	p := s.db.protector
	marked, err := protection.ReadMark(path)
	if err != nil {
		return err
	}

	seen := p.newest.Load()
	switch {
	case p.asItIs.Load():
		return p.openMark(path, marked)
	case seen.size == 0: // a new CA; the intent journal shows an emptied audit log
		return s.ResetMark(path)
	case !seen.MayFollow(marked):
		return protection.ErrRolledBack
	}

	err = s.db.Snapshot(ctx, func(snap *DB) error {
		now, err := p.sight(ctx, snap)
		if err != nil {
			return err
		}
		return checkContinues(ctx, recordsIn(snap.Each), marked, now.State)
	})
	if err != nil {
		return err
	}
	return s.ResetMark(path)
}

// ResetMark is [Store.KeepMark] for a database that the officers have agreed to continue from, whatever the mark says.
func (s *Store) ResetMark(path string) error {
	return s.db.protector.openMark(path, s.Protection().Position)
}

func (p *protector) openMark(path string, at protection.Position) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.marked = at
	p.mark, err = protection.OpenMark(path, at)
	return err
}

// headRow reads the head row as it is stored.
func (db *DB) headRow(ctx context.Context) (row protection.Head, err error) {
	query := "SELECT size, nodes, protection, '' FROM ledger_head WHERE id = 1"
	switch {
	case db.unprotectable:
		query = "SELECT size, nodes, NULL, '' FROM ledger_head WHERE id = 1"
	case db.quiet != nil:
		query = "SELECT size, nodes, protection, pg_catalog.txid_current_snapshot() FROM ledger_head WHERE id = 1"
	}

	var snapshot string
	err = db.One(ctx, []any{&row.Size, &row.Nodes, &row.Protection, &snapshot}, query)
	if err == nil && db.quiet != nil {
		db.quiet.note(snapshot)
	}
	if errors.Is(err, audit.ErrNotFound) {
		return row, fmt.Errorf("%w: the table ledger_head is empty", audit.ErrTampered)
	}
	return row, err
}

// sight reads the head row and checks it. In a snapshot it must be the first read.
func (p *protector) sight(ctx context.Context, db *DB) (*sighting, error) {
	known := p.newest.Load()
	row, err := db.headRow(ctx)
	if err != nil {
		return nil, err
	}
	return p.accept(row, known)
}

// authenticate returns the state in a head row. known is what this node knew before the row was read.
func (p *protector) authenticate(row protection.Head, known *sighting) (protection.State, error) {
	if p.asItIs.Load() {
		return protection.State{}, p.salvaged.checkHead(row)
	}

	state, err := p.secret.Open(row)
	if known.Protected() && !state.Protected() {
		return state, protection.ErrForged
	}
	return state, err
}

// accept checks that a head row is authentic and not older than a head row that was known before it was read, and remembers it.
func (p *protector) accept(row protection.Head, known *sighting) (*sighting, error) {
	state, err := p.authenticate(row, known)
	if err != nil {
		return nil, err
	}

	seen := &sighting{State: state, row: row, size: uint64(row.Size), key: known.key}
	if known.Protected() && seen.size < known.size {
		return nil, audit.Lost(seen.size, known.size)
	}
	if !seen.MayFollow(known.Position) {
		return nil, protection.ErrRolledBack
	}
	if seen.Epoch != known.Epoch {
		seen.key = p.secret.EpochKey(seen.Position)
	}

	p.remember(seen)
	return seen, nil
}

// remember notes a head row, unless a later head row is known.
func (p *protector) remember(seen *sighting) {
	p.mu.Lock()
	defer p.mu.Unlock()

	known := p.newest.Load()
	if seen.MayFollow(known.Position) && seen.size >= known.size {
		p.newest.Store(seen)
	}
}

// advanceMark records a position up to which this node has checked the log, unless the mark is further.
func (p *protector) advanceMark(to protection.Position) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.mark == nil || !to.MayFollow(p.marked) {
		return nil
	}
	p.marked = to
	return p.mark.Write(to)
}

func (p *protector) close() error {
	var errs []error
	for _, f := range []*follower{p.working, p.committed} {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	if p.mark != nil {
		errs = append(errs, p.mark.Close())
	}
	return errors.Join(errs...)
}

// RowKey returns the key for the tags of rows, or nil while the database is not protected. Take it before reading the row, because a
// row that was read earlier may have had no tag yet.
func (db *DB) RowKey() *dbkey.Key {
	if db.protector == nil {
		return db.rowKey
	}
	return db.protector.newest.Load().key
}

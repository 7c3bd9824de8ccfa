package replay

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/feature"
	"chancery/feature/recoverypolicy"
	"chancery/hsmstore/record"
	"chancery/hsmstore/rollback"
)

// Database reads the rows that remain.
type Database struct {
	Ledger interface {
		audit.Reader
		audit.DecisionReader
		// EachRemainingLeaf calls fn for the leaves from an index up to a head, except the leaves that have left for the archive. They
		// belong to that head only if it returns nil.
		EachRemainingLeaf(ctx context.Context, head audit.Head, from uint64, fn audit.LeafFunc) error
	}
	Admin interface {
		admin.Storage
		ProposalOfGrant(ctx context.Context, grant [32]byte) (id string, err error)
	}
	ServiceAccounts interface {
		Credentials(ctx context.Context, id string) (admin.Credentials, error)
	}
	Cluster interface {
		Keys(ctx context.Context) ([]record.KeyRecord, error)
		HSMs(ctx context.Context) ([]record.HSMRecord, error)
	}
	CA interface {
		Issuers(ctx context.Context) ([]ca.IssuerRecord, error)
		BlockedKey(ctx context.Context, spki [32]byte) (*ca.BlockedKey, error)
		SerialState(ctx context.Context, issuer [32]byte, serial []byte) (ca.SerialState, error)
	}
	Features []feature.Stored
}

// Replayer restores lost entries to one audit log.
//
// Somebody who can write to the decision journal can remove or add a revocation of access, or add entries that change nobody's access,
// such as a false record of a backup, but cannot gain access. The officers see the list of changes before they sign, though only the
// number of revoked certificates. Every repeated entry has the tag "replays". If a change of users is lost from both the database and
// the journal, ceremonies and recovery are blocked.
//
// A node that missed a recovery accepts the same approval again until it expires, if its journal has nothing later. Anyone with a shell
// there can restore the old database and repeat the recovery without the officers. The other nodes then refuse to start.
type Replayer struct {
	table   *Table
	db      Database
	ledger  *audit.Ledger
	genesis audit.Leaf

	size    uint64                  // of the audit log, as far as it was read
	events  []*entry                // the events that later entries are evaluated by
	present map[entryID]storedEntry // those events, and the decision records
}

// entryID is the identity that an entry keeps when it is restored.
type entryID struct {
	id   audit.OpID
	kind audit.Kind
}

// storedEntry is an entry that the database claims to have.
type storedEntry struct {
	index uint64
	hash  [32]byte
}

// NewReplayer reads the audit log's decisions. The audit log's sequencer must not run during [Replayer.Plan] and [Replayer.Run].
func NewReplayer(ctx context.Context, table *Table, db Database, ledger *audit.Ledger) (*Replayer, error) {
	if err := table.CheckReplayers(db.Features); err != nil {
		return nil, err
	}

	genesis, err := ledger.Leaf(ctx, 0)
	if err != nil {
		return nil, fmt.Errorf("reading entry 0: %w", err)
	}
	p := &Replayer{table: table, db: db, ledger: ledger, genesis: genesis, present: map[entryID]storedEntry{}}
	return p, p.read(ctx, ledger.Head())
}

// read continues up to a head.
func (p *Replayer) read(ctx context.Context, head audit.Head) error {
	err := p.db.Ledger.DecisionRecords(ctx, p.size, head.Size, func(l audit.DecisionRecord) error {
		leaf, err := audit.DecodeLeaf(l.Leaf)
		if err != nil {
			return err
		}
		p.present[entryID{leaf.ID, leaf.Kind}] = storedEntry{l.Index, audit.LeafHash(l.Leaf)}
		return nil
	})

	// A damaged backup must still be recoverable. Without its record, an entry that the journals have is repeated.
	if err != nil && !errors.Is(err, audit.ErrDecisionsMissing) {
		return fmt.Errorf("reading the audit log's decisions: %w", err)
	}

	events, err := p.judgingEvents(ctx, head)
	if err != nil {
		return err
	}
	for _, e := range events {
		p.present[entryID{e.ID, e.Kind}] = storedEntry{e.index, e.hash}
	}

	p.events = append(p.events, events...)
	p.size = head.Size
	return nil
}

// evaluators reports whether lost entries are evaluated by the events of an operation.
func (p *Replayer) evaluators(op audit.Op) bool {
	return op == audit.OpRestore || p.table.replayed[op] && op != audit.OpRevoke
}

// judgingEvents returns the events that have not been read yet. A writer of the database could hide an event from any list of events, and
// so keep a lost revocation that follows from it from being repeated. So this reads all entries, and proves them against the head.
func (p *Replayer) judgingEvents(ctx context.Context, head audit.Head) ([]*entry, error) {
	var events []*entry
	var unreadable error
	err := p.db.Ledger.EachRemainingLeaf(ctx, head, p.size, func(index uint64, raw []byte, hash tlog.Hash) {
		leaf, err := audit.DecodeLeaf(raw)
		switch {
		case err != nil:
			unreadable = cmp.Or(unreadable, fmt.Errorf("reading entry %d: %w", index, err))
		case leaf.Kind == audit.KindEvent && p.evaluators(leaf.Op):
			events = append(events, &entry{Leaf: leaf, index: index, hash: hash})
		}
	})
	if err != nil {
		return nil, fmt.Errorf("reading the audit log's events: %w", err)
	}
	return events, unreadable
}

// Outcome is the result of putting entries back.
type Outcome struct {
	Head      audit.Head // afterwards
	Replayed  uint64     // entries
	UserLists admin.History
	HSMs      []record.HSMRecord
	Revoked   int      // serials that are still to be revoked
	Back      []string // in words
	NotBack   []string
	Unchecked []string // names of keys that come back although none of their HSMs could be asked
}

// KeyCheck compares keys with the contents of the HSMs.
type KeyCheck func(context.Context, []record.KeyRecord, []record.HSMRecord) (map[string]rollback.Presence, error)

// Plan rehearses a recovery. It adds to lost.Skipped the entries that only the whole run shows to be useless or false.
func (p *Replayer) Plan(ctx context.Context, lost *Lost, check KeyCheck) (*Outcome, error) {
	for {
		skipped := len(lost.Skipped)
		var r *run
		err := p.ledger.Rehearse(ctx, func(tx *audit.Replay) (err error) {
			r, err = p.run(ctx, tx, lost)
			return err
		})
		if err != nil {
			return nil, err
		}

		r.skipUngranted()
		for _, hash := range r.unclosed {
			lost.skip(hash, "")
		}

		if len(lost.Skipped) > skipped {
			continue
		}
		if err := r.checkKeys(check); err != nil {
			return nil, err
		}
		if len(lost.Skipped) == skipped {
			return &r.Outcome, nil
		}
	}
}

// Run puts back what [Replayer.Plan] has rehearsed.
func (p *Replayer) Run(ctx context.Context, tx *audit.Replay, lost *Lost) (*Outcome, error) {
	r, err := p.run(ctx, tx, lost)
	if err != nil {
		return nil, err
	}
	return &r.Outcome, nil
}

// run is one pass over the lost entries, within one transaction.
type run struct {
	Outcome
	ctx   context.Context
	db    Database // shows the state before the pass
	tx    *audit.Replay
	lost  *Lost
	rules *integrity.Rules
	id    audit.LedgerID

	ofFeatures map[audit.Op]recoverypolicy.Replayer

	events    []*entry              // of the audit log
	intents   map[[32]byte]*entry   // lost ones, by leaf hash
	grants    map[[32]byte][32]byte // proposals, by the hash that their grant had
	requests  map[[32]byte]*request // by proposal
	keys      []*key
	withdrawn map[string]record.Standing // HSMs that the database does not have as active
	issuers   []ca.IssuerRecord
	changed   map[[2]string]bool // policies that were decided after the loss
	unsigned  []credential
	unclosed  [][32]byte      // done entries that failed after their intent was restored
	kept      map[string]bool // the lost serials whose certificates were restored
}

var errReplaced = errors.New("the database is older than a replacement of the HSMs, which a recovery cannot repeat. Nothing was " +
	"changed. Restore a database from after the replacement, or continue from the newest manifest: chancery recover from-manifest")

func (p *Replayer) run(ctx context.Context, tx *audit.Replay, lost *Lost) (*run, error) {
	before := tx.Head().Size
	if err := p.read(ctx, tx.Head()); err != nil {
		return nil, err
	}

	if err := tx.RepairRows(); err != nil {
		return nil, err
	}

	r := &run{ctx: ctx, db: p.db, tx: tx, lost: lost, rules: integrity.NewRules(p.genesis), id: p.genesis.Ledger}
	r.ofFeatures = featureReplayers(p.db.Features)
	r.Revoked = len(lost.Serials)
	r.kept = map[string]bool{}
	if err := r.load(p.events); err != nil {
		return nil, err
	}

	for _, e := range r.decode(p.table) {
		why, skipped := lost.Skipped[hex.EncodeToString(e.hash[:])]
		stored, isPresent := p.present[entryID{e.ID, e.Kind}]
		switch {
		case e.Kind == audit.KindIntent:
		case isPresent: // a forged row must not keep a revocation from being repeated
			if err := p.ledger.CheckIncluded(ctx, stored.index, stored.hash); err != nil {
				return nil, err
			}
		case e.Op == audit.OpReplace: // no request may skip it
			return nil, errReplaced
		case skipped && why != "":
			r.notBack("%s", why)
		case !skipped:
			if err := r.replay(e); err != nil {
				return nil, fmt.Errorf("putting entry %d back: %w", e.index, err)
			}
		}
	}

	r.reportUnsigned()
	r.reportSerials()
	r.Head = tx.Head()
	r.Replayed = r.Head.Size - before
	return r, nil
}

// load reads the state to which the restored entries are applied.
func (r *run) load(events []*entry) (err error) {
	r.events = events
	r.changed, r.requests, r.withdrawn = map[[2]string]bool{}, map[[32]byte]*request{}, map[string]record.Standing{}

	for _, e := range events {
		if err := r.rules.Admit(e.index, e.Leaf); err != nil {
			return fmt.Errorf("the database that is left does not verify: %w", err)
		}
		if e.Op == audit.OpPolicy && e.index >= r.lost.Common && !e.Has(audit.TagReplays) {
			r.changed[[2]string{e.Text(audit.TagPolicyKind), e.Text(audit.TagPolicyName)}] = true
		}
	}

	if r.UserLists, err = r.db.Admin.UserLists(r.ctx); err != nil {
		return fmt.Errorf("reading the officers: %w", err)
	}
	if r.issuers, err = r.db.CA.Issuers(r.ctx); err != nil {
		return fmt.Errorf("reading the CAs: %w", err)
	}
	if r.HSMs, err = r.db.Cluster.HSMs(r.ctx); err != nil {
		return fmt.Errorf("reading the HSMs: %w", err)
	}

	for _, m := range r.HSMs {
		if m.Standing != record.StandingActive {
			r.withdrawn[m.Name] = m.Standing
		}
	}

	keys, err := r.db.Cluster.Keys(r.ctx)
	if err != nil {
		return fmt.Errorf("reading the keys: %w", err)
	}

	for _, k := range keys {
		r.keys = append(r.keys, &key{KeyRecord: k, hash: sha256.Sum256(k.SPKI), wasDisabled: k.State == record.KeyDisabled})
	}

	return nil
}

// decode returns the entries that can be read, and notes the entries that others refer to.
func (r *run) decode(table *Table) (out []*entry) {
	r.intents, r.grants = map[[32]byte]*entry{}, map[[32]byte][32]byte{}
	for _, l := range r.lost.Entries {
		e, err := table.decodeEntry(l)
		if err == nil && e.Ledger != r.id {
			err = errors.New("it belongs to another audit log")
		}
		if err != nil {
			r.notBack("entry %d, which cannot be read: %v", l.Index, err)
			continue
		}

		switch {
		case e.Kind == audit.KindIntent:
			r.intents[e.hash] = e
		case e.Op == audit.OpGrant:
			r.grants[e.Digest(audit.TagGrant)] = e.Digest(audit.TagProposalHash)
		}

		out = append(out, e)
	}

	return out
}

// replay restores one entry, or reports why not. An error ends the recovery.
func (r *run) replay(e *entry) error {
	var c recoverypolicy.Change
	err := recoverypolicy.ErrNothing
	switch {
	case e.Kind == audit.KindDone:
		c, err = r.done(e)
	case e.Kind == audit.KindEvent && replayers[e.Op] != nil:
		c, err = replayers[e.Op](r, e)
	case e.Kind == audit.KindEvent && r.ofFeatures[e.Op] != nil:
		c, err = r.ofFeatures[e.Op](r.ctx, &e.Entry, recoverypolicy.Report{NotBack: r.notBack, Unsigned: r.noteUnsigned, Ended: r.ended})
	}

	var back audit.Opened
	if err == nil {
		back, err = r.append(e, c.Rows...)
		if err != nil && e.Kind == audit.KindDone {
			r.unclosed = append(r.unclosed, e.hash)
		}
	}

	switch {
	case errors.Is(err, audit.ErrUnavailable), errors.Is(err, audit.ErrTampered), r.ctx.Err() != nil:
		return errors.Join(err, r.ctx.Err())
	case e.Kind == audit.KindEvent && errors.Is(err, audit.ErrFromDatabase):
		// An event may revoke access, and a writer of the database must not choose which events are repeated.
		return err
	case errors.Is(err, recoverypolicy.ErrNothing), c.Optional && errors.Is(err, audit.ErrConflict):
	case err != nil:
		// The officers sign this line, and the run that follows compares it. So both runs need a version with the same wording.
		r.notBack("entry %d (%s): %v", e.index, e.Op, err)
	default:
		if c.Then != nil {
			c.Then(back.Index)
		}
		if c.Says != "" {
			r.Back = append(r.Back, audit.Text(c.Says, maxLine))
		}
	}

	return nil
}

// append records an entry under its new index.
func (r *run) append(e *entry, rows ...audit.RowChange) (audit.Opened, error) {
	if e.Has(audit.TagGrant) && e.Op != audit.OpGrant {
		q, err := r.granted(e)
		if err != nil {
			return audit.Opened{}, err
		}
		e.Set(audit.TagGrant, q.Grant[:])
	}

	// Personal values are not journaled, so their commitments could not be opened.
	e.Fields = slices.DeleteFunc(slices.Clone(e.Fields), func(f audit.Field) bool { return f.Tag.Committed() })

	// With a proof of this entry, a forged line would make a forged manifest pass. Its kind still says that there was one.
	if manifest, ok := e.Get(audit.TagManifest); ok {
		veiled := audit.Digest("lost-manifest", manifest)
		e.Set(audit.TagManifest, veiled[:])
	}

	e.Set(audit.TagReplays, binary.BigEndian.AppendUint64(nil, e.index))
	return r.tx.Append(e.Leaf, func(index uint64, leaf audit.Leaf) error {
		err := r.rules.Admit(index, leaf)
		if v, ok := errors.AsType[*audit.Violation](err); ok { // the journal is wrong, not the audit log
			return errors.New(v.What)
		}
		return err
	}, rows...)
}

// maxLine bounds a line of the report, in bytes.
const maxLine = 240

func (r *run) notBack(format string, args ...any) {
	r.NotBack = append(r.NotBack, audit.Text(fmt.Sprintf(format, args...), maxLine))
}

// done puts back a signature that made a key usable or a CA, after its intent.
func (r *run) done(e *entry) (recoverypolicy.Change, error) {
	intent, inLedger, err := r.intentOf(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	q, err := r.granted(intent)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	var c recoverypolicy.Change
	var reserved []audit.RowChange
	switch e.Op {
	case audit.OpKeyProof:
		c, err = r.proof(intent, e)
	case audit.OpCertificate:
		c, reserved, err = r.certificate(q, intent, e)
	default:
		err = recoverypolicy.ErrMismatch
	}
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	if !inLedger {
		again := *intent
		opened, err := r.append(&again, reserved...)
		if err != nil {
			return recoverypolicy.Change{}, err
		}
		e.Closes = opened.Index
		e.Set(audit.TagIntentHash, opened.Hash[:])
	}

	for i, row := range c.Rows {
		if cert, ok := row.(ca.PutCertificate); ok {
			cert.Intent = e.Closes
			c.Rows[i] = cert
		}
	}

	return c, nil
}

// intentOf finds the intent that an entry closes: among the lost entries, or in the audit log if the backup was made between the two.
func (r *run) intentOf(e *entry) (intent *entry, inLedger bool, err error) {
	hash := e.Digest(audit.TagIntentHash)
	intent = r.intents[hash]
	if e.Closes < r.lost.Common {
		err = r.db.Ledger.Leaves(r.ctx, e.Closes, e.Closes+1, func(index uint64, b []byte) error {
			leaf, err := audit.DecodeLeaf(b)
			intent, inLedger = &entry{Leaf: leaf, index: index, hash: audit.LeafHash(b)}, true
			return err
		})
	}
	if err != nil {
		return nil, false, err
	}
	if intent == nil || intent.hash != hash || intent.Kind != audit.KindIntent || intent.Op != e.Op || intent.ID != e.ID {
		return nil, false, errors.New("the journal lacks its intent")
	}

	return intent, inLedger, nil
}

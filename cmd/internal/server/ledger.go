package server

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/refusal"
	"chancery/web/problem"
)

// ledgerView answers searches in the ledger and requests for proofs, for the API and the console.
type ledgerView struct {
	ledger     *audit.Ledger
	checkpoint *audit.Checkpointer
	cosigned   cosignedCheckpoints
	search     audit.FindStorage
	inventory  *ca.Inventory
	rosters    func(context.Context) (admin.History, error)
}

// find looks for operations in the ledger. A certificate's row points to its issuance; later changes are events.
func (v ledgerView) find(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
	if below < v.ledger.Head().Size {
		return v.findFor(ctx, searchTime, below, f, limit)
	}
	return v.findQuickly(ctx, below, f, limit)
}

// findQuickly is find for pages, which continue the search automatically.
func (v ledgerView) findQuickly(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
	return v.findFor(ctx, glanceTime, below, f, limit)
}

func (v ledgerView) findFor(ctx context.Context, timeout time.Duration, below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
	if f.Actor != "" {
		h, err := v.rosters(ctx)
		if err != nil {
			return audit.FoundPage{}, err
		}
		f.ActedIn = h.ActedIn(f.Actor)
	}

	size := v.ledger.Head().Size
	look := func(below uint64, f audit.Filter, limit int) (audit.FoundPage, error) {
		return audit.Find(ctx, v.search, size, below, f, limit, timeout)
	}
	if f.Serial == nil || f.Events {
		return look(below, f, limit)
	}

	c, err := v.inventory.Certificate(ctx, hex.EncodeToString(f.Serial))
	if err != nil || c.Predecessor || c.Done == 0 || c.Done >= size {
		return look(below, f, limit)
	}

	later := f
	later.Events = true
	page, err := look(below, later, limit)
	if err != nil || page.Next > c.Done || below <= c.Done {
		return page, err
	}

	issued, err := look(c.Done+1, f, 1)
	page.Found, page.Looked, page.Next = append(page.Found, issued.Found...), page.Looked+issued.Looked, 0
	return page, err
}

// bundle returns the proof of an entry with entry 0, for chancery-verify.
func (v ledgerView) bundle(ctx context.Context, index uint64) ([]byte, error) {
	return v.bundleWith(ctx, index, nil)
}

// useBundle returns the proof of one use of the batch that a done entry closes.
func (v ledgerView) useBundle(ctx context.Context, index uint64, position int) ([]byte, error) {
	if index >= v.ledger.Head().Size {
		return nil, audit.ErrNotFound
	}

	done, err := v.ledger.Leaf(ctx, index)
	if err != nil || done.Kind != audit.KindDone || !done.Op.ListsUses() {
		return nil, cmp.Or(err, audit.ErrNotFound)
	}

	intent, err := v.ledger.Leaf(ctx, done.Closes)
	if err != nil {
		return nil, err
	}
	uses, err := v.ledger.Uses(ctx, done.Closes, intent)
	if err != nil || position >= len(uses.List) {
		return nil, cmp.Or(err, audit.ErrNotFound)
	}

	return v.bundleWith(ctx, index, new(uses.Prove(position)))
}

// freshUseBundle is useBundle for a browser, which would not ask again: it has a missing checkpoint signed.
func (v ledgerView) freshUseBundle(ctx context.Context, index uint64, position int) ([]byte, error) {
	bundle, err := v.useBundle(ctx, index, position)
	if errors.Is(err, problem.ErrProofPending) {
		if err = v.checkpoint.Sign(ctx); err == nil {
			return v.useBundle(ctx, index, position)
		}
	}
	return bundle, err
}

func (v ledgerView) bundleWith(ctx context.Context, index uint64, use *audit.UseProof) ([]byte, error) {
	proof, err := v.leafProof(ctx, index)
	if err != nil {
		return nil, err
	}

	genesis, err := v.genesis(ctx)
	if err != nil {
		return nil, err
	}

	b := audit.Bundle{Genesis: genesis, Proof: string(proof), Use: use}
	if b.Replacement, err = v.replacement(ctx); err != nil {
		return nil, err
	}

	return b.Encode()
}

// publicBundle returns the proof of a certificate with entry 0, which has the ledger's keys and only a digest of the roster. A
// replacement of HSMs names the officers, so it is left out.
func (v ledgerView) publicBundle(ctx context.Context, serial string) ([]byte, error) {
	proof, err := v.proof(ctx, serial)
	if err != nil {
		return nil, err
	}
	genesis, err := v.genesis(ctx)
	if err != nil {
		return nil, err
	}
	b := audit.Bundle{Genesis: genesis, Proof: string(proof)}
	return b.Encode()
}

func (v ledgerView) genesis(ctx context.Context) ([]byte, error) {
	zero, err := v.ledger.Leaf(ctx, 0)
	if err != nil {
		return nil, err
	}
	return zero.Encode()
}

// replacement returns the JSON of the newest [admin.Replacement], or nil.
func (v ledgerView) replacement(ctx context.Context) ([]byte, error) {
	at := v.ledger.Replaced()
	if at == 0 {
		return nil, nil
	}

	leaf, err := v.ledger.Leaf(ctx, at)
	if err != nil {
		return nil, err
	}

	var r admin.Replacement
	if r.Entry, err = leaf.Encode(); err != nil {
		return nil, err
	}
	if r.Officers, err = v.rosters(ctx); err != nil {
		return nil, err
	}

	r.Officers.Changes = slices.DeleteFunc(slices.Clone(r.Officers.Changes), func(c quorum.RosterChange) bool { return c.Leaf > at })
	return json.Marshal(r)
}

func (s *openCA) ledgerView() ledgerView {
	return ledgerView{
		ledger: s.ledger, checkpoint: s.checkpoint, cosigned: s.cosigned, search: s.db.Searched(),
		inventory: s.authority.Inventory, rosters: s.db.People().Rosters,
	}
}

// How long a search in the ledger may take before it shows what it has: when a page opens, and when the user asks to
// continue.
const (
	glanceTime = 10 * time.Millisecond
	searchTime = time.Second
)

// proof returns the inclusion proof of a certificate's done entry (C2SP tlog-proof).
func (v ledgerView) proof(ctx context.Context, serial string) ([]byte, error) {
	c, err := v.inventory.Certificate(ctx, serial)
	if err != nil {
		return nil, err
	}

	if c.Predecessor {
		return nil, &refusal.Error{
			Code:   refusal.NotFound,
			Field:  "serial",
			Detail: fmt.Sprintf("certificate %s was issued before its issuer was adopted; no entry of this audit log records it", c.Serial),
		}
	}

	return v.leafProof(ctx, c.Done)
}

// leafProof returns the inclusion proof of any entry.
func (v ledgerView) leafProof(ctx context.Context, index uint64) ([]byte, error) {
	proof, err := v.cosigned.proof(ctx, index)
	if errors.Is(err, audit.ErrNotFound) && index < v.ledger.Head().Size {
		return nil, problem.ErrProofPending
	}
	return proof, err
}

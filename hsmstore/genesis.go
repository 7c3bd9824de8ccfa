package hsmstore

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/account"
	"chancery/hsmstore/record"
)

// Bootstrap starts a ledger: with new keys (genesis), or with the keys of a predecessor's backup (restore).
type Bootstrap struct {
	ledger      *audit.Ledger
	log         *slog.Logger
	keys        *keyring
	cluster     *cluster
	coordinator *coordinator
	lifecycle   *Lifecycle

	restore *keybackup.Restore // set by Restore
}

// GenesisActs lists the acts of [Bootstrap.Genesis] and those that generate further keys, to which the caller adds its own
// (roots to be signed).
func (bs *Bootstrap) GenesisActs(more ...KeySpec) []string {
	var acts []string
	for _, p := range bs.checkpointSpecs() {
		acts = append(acts, p.Act())
	}

	for _, m := range bs.cluster.list() {
		acts = append(acts, joinActs(m.cfg.Name, m.status().Serial, m.cfg.Role, []KeySpec{bs.keys.probeSpec(m.cfg.Name)})...)
	}
	for _, p := range more {
		acts = append(acts, p.Act())
	}

	return acts
}

// Genesis begins a ledger, in one ceremony: it generates a checkpoint key and a probe key for each member, and generates and
// copies whatever keys the caller wants besides; writes leaf 0 with the checkpoint keys' public halves; then enrols the
// members and records and proves the keys like any others. g.CheckpointKeys is filled in here; g.Acts must list all acts of
// grant, see [Bootstrap.GenesisActs].
//
// A crash before leaf 0 leaves keys on the tokens that no ledger knows: start with empty tokens again. After leaf 0,
// admin.ResumeGenesis and [Bootstrap.ResumeGenesis] continue.
func (bs *Bootstrap) Genesis(ctx context.Context, grant *admin.Grant, g audit.Genesis, more ...KeySpec) error {
	if head := bs.ledger.Head(); head.Size != 0 {
		return fmt.Errorf("genesis: %w: the ledger has %d leaves", audit.ErrExists, head.Size)
	}
	for _, a := range bs.GenesisActs(more...) {
		if !slices.Contains(g.Acts, a) {
			return fmt.Errorf("genesis: %w: leaf 0 must list %q", admin.ErrNotGranted, a)
		}
	}
	return bs.genesis(ctx, grant, g, append(bs.checkpointSpecs(), more...))
}

func (bs *Bootstrap) genesis(ctx context.Context, grant *admin.Grant, g audit.Genesis, specs []KeySpec) error {
	bs.coordinator.acting.Lock()
	defer bs.coordinator.acting.Unlock()

	// 1. The keys, on every member.
	for _, m := range bs.cluster.list() {
		specs = append(specs, bs.keys.probeSpec(m.cfg.Name))
	}

	pending, acts, err := bs.lifecycle.prepare(grant, specs)
	if err != nil {
		return err
	}

	auth := protocol.Mandate{Acts: acts, RosterChain: protocol.RosterChain{Roster: hex.EncodeToString(g.Roster[:])}}
	if err := checkTargets(ctx, auth, pending); err != nil {
		return err
	}

	sources, err := openSources(ctx, auth, pending)
	defer sources.end()
	if err != nil {
		return err
	}
	if err := bs.lifecycle.generateAtOrigins(ctx, auth, pending); err != nil {
		return err
	}

	copies := map[*pendingKey][]copied{}
	err = bs.lifecycle.copyToMembers(ctx, sources, auth, pending, func(c copied, b *pendingKey) error {
		copies[b] = append(copies[b], c)
		return nil
	})
	if err != nil {
		return err
	}

	// 2. Leaf 0, and what happened before it.
	err = bs.startLedger(ctx, grant, g, pending, func(b *pendingKey) error {
		for _, c := range copies[b] {
			if err := bs.lifecycle.recordCopy(ctx, grant, c, b); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	if err := bs.enrol(ctx, grant); err != nil {
		return err
	}

	// 3. The proofs, with which the keys become usable.
	_, err = bs.lifecycle.prove(ctx, grant, pending)
	return err
}

// checkTargets logs the SO in on each member that is to receive copies. Keys that are generated before a login fails would stay on
// their token without a ledger that knows them.
func checkTargets(ctx context.Context, auth protocol.Mandate, pending []*pendingKey) error {
	checked := map[*member]bool{}
	for _, b := range pending {
		for _, m := range b.targets() {
			if checked[m] || m.cfg.WeakUnwrap || m.cfg.DeviceSO { // people are asked to the device only once
				continue
			}
			checked[m] = true
			c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, auth, true)
			if err != nil {
				return err
			}
			c.End()
		}
	}

	return nil
}

// startLedger writes leaf 0, and with it the rows of the checkpoint keys: from here in the ledger has its id and origin. Then
// come the leaves of what happened before, each key's generation and what recorded writes for it.
func (bs *Bootstrap) startLedger(
	ctx context.Context, grant *admin.Grant, g audit.Genesis, pending []*pendingKey, recorded func(*pendingKey) error,
) error {
	g.CheckpointKeys = nil
	var rows []audit.Projection
	for _, b := range pending {
		if b.rec.Purpose == audit.PurposeCheckpoint {
			g.CheckpointKeys, rows = append(g.CheckpointKeys, b.rec.SPKI), append(rows, record.PutKey{KeyRecord: b.rec})
		}
	}

	if err := bs.ledger.Genesis(ctx, g, rows...); err != nil {
		return fmt.Errorf("writing the genesis leaf: %w", err)
	}

	for _, b := range pending {
		var row []audit.Projection
		named := b.rec.Purpose == audit.PurposeCheckpoint
		if !named {
			row = append(row, record.PutKey{KeyRecord: b.rec})
		}

		index, err := bs.lifecycle.recordGeneration(ctx, grant, b, row...)
		if err != nil {
			return err
		}

		if !named {
			b.rec.CreationEntry = index
		}
		if err := recorded(b); err != nil {
			return err
		}
	}

	return nil
}

// ResumeGenesis continues where a crash after leaf 0 stopped [Bootstrap.Genesis]. grant comes from admin.ResumeGenesis;
// [Bootstrap.ActDone] tells it what is done.
func (bs *Bootstrap) ResumeGenesis(ctx context.Context, grant *admin.Grant) error {
	known := false
	var unproved []KeySpec
	for _, k := range bs.keys.all() {
		if k.purpose != audit.PurposeCheckpoint {
			continue
		}

		known = true
		if k.State() == KeyUnproved {
			spec := KeySpec{Name: k.name, Purpose: k.purpose, Algorithm: k.alg.Name}
			if k.confined { // an older genesis had one for all members
				spec.Members = k.Members()
			}
			unproved = append(unproved, spec)
		}
	}

	if !known {
		return fmt.Errorf("resuming genesis: %w: a checkpoint key, which leaf 0 names", ErrNoKey)
	}

	if len(unproved) > 0 {
		if _, err := bs.lifecycle.GenerateKeys(ctx, grant, unproved...); err != nil {
			return err
		}
	}

	bs.coordinator.acting.Lock()
	defer bs.coordinator.acting.Unlock()

	if err := bs.enrol(ctx, grant); err != nil {
		return err
	}

	var probes []KeySpec
	for _, m := range bs.cluster.list() {
		if p := bs.keys.probeSpec(m.cfg.Name); !bs.ActDone(p.Act()) {
			probes = append(probes, p)
		}
	}

	_, err := bs.lifecycle.generate(ctx, grant, protocol.Mandate{}, probes)
	return err
}

// ActDone reports whether the generation that an act allows is done: its key is usable. Other acts are not known here.
func (bs *Bootstrap) ActDone(act string) bool {
	for _, k := range bs.keys.all() {
		whole := admin.GenerateKeyAct(k.name, k.purpose.String(), k.alg.Name, k.subject)
		if k.usable() && (act == whole || strings.HasPrefix(act, whole+" on ")) {
			return true
		}
	}
	return false
}

// enrol records the members; those whose act is spent were enrolled before a crash.
func (bs *Bootstrap) enrol(ctx context.Context, grant *admin.Grant) error {
	for _, m := range bs.cluster.list() {
		err := grant.Spend(admin.AddMemberAct(m.cfg.Name, m.status().Serial, string(m.cfg.Role)))
		if errors.Is(err, admin.ErrNotGranted) {
			continue
		}
		st := m.status()
		if err := bs.cluster.recordMember(ctx, grant, st, StandingActive); err != nil {
			return err
		}
	}

	return nil
}

// SealGenesis tells every member that genesis is over: its ceremonies require the officers' warrant from now on. Call it when
// the CA is complete; a second call does nothing.
func (bs *Bootstrap) SealGenesis(ctx context.Context) error {
	for _, m := range bs.cluster.list() {
		a, err := account.Read(m.cfg.JournalPath + protocol.AccountSuffix)
		if err != nil || a.Sealed {
			if err != nil {
				return err
			}
			continue
		}

		l := m.worker()
		if l == nil {
			continue // at its next start
		}

		var ok json.RawMessage
		if err := l.Control(ctx, protocol.OpSeal, struct{}{}, &ok); err != nil {
			return fmt.Errorf("sealing the genesis of member %s: %w", m.cfg.Name, err)
		}
	}

	return nil
}

// checkpointSpecs returns the checkpoint keys of a genesis.
func (bs *Bootstrap) checkpointSpecs() (out []KeySpec) {
	for _, m := range bs.cluster.list() {
		if bs.cluster.getsCheckpointKey(m.cfg.Role) {
			out = append(out, bs.keys.checkpointSpec(m.cfg.Name, m.hasEdwards()))
		}
	}
	return out
}

package hsmstore

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
)

// keyCopy is a copy of a key that was made on an HSM.
type keyCopy struct {
	key       protocol.KeyObject
	hsm       *hsm
	mechanism string
	created   protocol.CreatedKey
}

// replicate copies keys from one HSM to others, one target after the other; package transfer explains how. It calls report for each copy as
// soon as the copy exists.
func (lc *Lifecycle) replicate(
	ctx context.Context, from *hsm, src *transfer.Source, auth protocol.Approval, keys map[*hsm][]protocol.KeyObject,
	report func(keyCopy) error,
) error {
	if err := src.Wait(); err != nil {
		return err
	}

	for _, target := range lc.cluster.list() {
		if len(keys[target]) == 0 {
			continue
		}
		done := func(key protocol.KeyObject, mechanism string, created protocol.CreatedKey) error {
			return report(keyCopy{key: key, hsm: target, mechanism: mechanism, created: created})
		}
		if err := lc.copier.Copy(ctx, src, target.cfg, target.status().Serial, auth, keys[target], done); err != nil {
			return fmt.Errorf("copying keys from HSM %s to %s: %w", from.cfg.Name, target.cfg.Name, err)
		}
	}

	return nil
}

// openSource starts the sending side of a ceremony on the HSM.
func (m *hsm) openSource(ctx context.Context, auth protocol.Approval) (*transfer.Source, error) {
	return transfer.OpenSource(ctx, m.cfg, m.status().Serial, auth)
}

// sources are the sending sides of a ceremony, by source HSM.
type sources map[*hsm]*transfer.Source

// openSources starts a source on every HSM that has keys to be copied or backed up. The caller must end the result even after an error.
func openSources(ctx context.Context, auth protocol.Approval, pending []*pendingKey) (sources, error) {
	out := sources{}
	for _, pk := range pending {
		leavesOrigin := len(pk.targets()) > 0 || pk.backup
		if !leavesOrigin || out[pk.origin] != nil {
			continue
		}
		src, err := pk.origin.openSource(ctx, auth)
		if err != nil {
			return out, err
		}
		out[pk.origin] = src
	}

	return out, nil
}

func (ss sources) end() {
	for _, src := range ss {
		src.End()
	}
}

// targets returns the HSMs that should hold the key and do not.
func (pk *pendingKey) targets() (out []*hsm) {
	for _, m := range pk.hsms {
		if m != pk.origin && !slices.Contains(pk.rec.Members, m.cfg.Name) {
			out = append(out, m)
		}
	}
	return out
}

// copyToHSMs copies each key to its HSMs that do not hold it yet, and calls record for each copy.
func (lc *Lifecycle) copyToHSMs(
	ctx context.Context, from sources, auth protocol.Approval, pending []*pendingKey, record func(keyCopy, *pendingKey) error,
) error {
	byID := map[KeyID]*pendingKey{}
	for _, pk := range pending {
		byID[pk.rec.ID] = pk
	}

	for _, m := range lc.cluster.list() {
		if from[m] == nil {
			continue
		}

		keys := map[*hsm][]protocol.KeyObject{}
		for _, pk := range pending {
			if pk.origin != m {
				continue
			}
			for _, target := range pk.targets() {
				keys[target] = append(keys[target], pk.object)
			}
		}

		err := lc.replicate(ctx, m, from[m], auth, keys, func(c keyCopy) error {
			pk := byID[c.key.ID]
			if err := record(c, pk); err != nil {
				return err
			}
			pk.rec.Members = append(pk.rec.Members, c.hsm.cfg.Name)

			// If a later step fails, another attempt or a destruction must know of this copy.
			if k := lc.keys.lookup(pk.rec.Name); k != nil && k.id == pk.rec.ID {
				k.setHSMs(pk.rec.Members)
			}

			return nil
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// recordCopy writes the entry for a copy, with the rows p.
func (lc *Lifecycle) recordCopy(ctx context.Context, grant *admin.Grant, c keyCopy, pk *pendingKey, p ...audit.RowChange) error {
	f := keyFields(grant, pk, c.hsm, c.created.Attributes)
	f.Text(audit.TagSource, pk.rec.Origin)
	f.Text(audit.TagMechanism, c.mechanism)
	if _, err := lc.ledger.Append(ctx, audit.Event(audit.OpKeyReplicate, f), p...); err != nil {
		return fmt.Errorf("recording the copy of key %q on HSM %s: %w", pk.rec.Name, c.hsm.cfg.Name, err)
	}
	return nil
}

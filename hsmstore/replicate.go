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

// copied is one copy that was made.
type copied struct {
	key       protocol.KeyObject
	member    *member
	mechanism string
	created   protocol.CreatedKey
}

// replicate copies keys from one member to others by the reverse-KEK flow,
// with one transport pair for all. Each copy is reported as soon as it is there.
func (lc *Lifecycle) replicate(
	ctx context.Context, from *member, src *transfer.Source, auth protocol.Mandate, keys map[*member][]protocol.KeyObject,
	report func(copied) error,
) error {
	if err := src.Wait(); err != nil {
		return err
	}

	for _, target := range lc.cluster.list() {
		if len(keys[target]) == 0 {
			continue
		}
		done := func(key protocol.KeyObject, mechanism string, created protocol.CreatedKey) error {
			return report(copied{key: key, member: target, mechanism: mechanism, created: created})
		}
		if err := lc.copier.Copy(ctx, src, target.cfg, target.status().Serial, auth, keys[target], done); err != nil {
			return fmt.Errorf("copying keys from member %s to %s: %w", from.cfg.Name, target.cfg.Name, err)
		}
	}

	return nil
}

// openSource starts the sending side of a ceremony on the member.
func (m *member) openSource(ctx context.Context, auth protocol.Mandate) (*transfer.Source, error) {
	return transfer.OpenSource(ctx, m.cfg, m.status().Serial, auth)
}

// sources are the sending sides of a ceremony, by source member.
type sources map[*member]*transfer.Source

// openSources starts one for every member whose keys must be copied to others or
// backed up.
func openSources(ctx context.Context, auth protocol.Mandate, pending []*pendingKey) (sources, error) {
	out := sources{}
	for _, b := range pending {
		if len(b.targets()) == 0 && !b.backup || out[b.origin] != nil {
			continue
		}
		src, err := b.origin.openSource(ctx, auth)
		if err != nil {
			return out, err
		}
		out[b.origin] = src
	}

	return out, nil
}

func (ss sources) end() {
	for _, src := range ss {
		src.End()
	}
}

// targets returns the members that should hold the key and do not.
func (b *pendingKey) targets() (out []*member) {
	for _, m := range b.members {
		if m != b.origin && !slices.Contains(b.rec.Members, m.cfg.Name) {
			out = append(out, m)
		}
	}
	return out
}

// copyToMembers copies keys to those of their members that do not hold them yet.
func (lc *Lifecycle) copyToMembers(
	ctx context.Context, from sources, auth protocol.Mandate, pending []*pendingKey, record func(copied, *pendingKey) error,
) error {
	byID := map[KeyID]*pendingKey{}
	for _, b := range pending {
		byID[b.rec.ID] = b
	}

	for _, m := range lc.cluster.list() {
		if from[m] == nil {
			continue
		}

		keys := map[*member][]protocol.KeyObject{}
		for _, b := range pending {
			if b.origin != m {
				continue
			}
			for _, target := range b.targets() {
				keys[target] = append(keys[target], b.object)
			}
		}

		err := lc.replicate(ctx, m, from[m], auth, keys, func(c copied) error {
			b := byID[c.key.ID]
			if err := record(c, b); err != nil {
				return err
			}
			b.rec.Members = append(b.rec.Members, c.member.cfg.Name)

			// If a later step fails, another attempt or a destruction must know of this copy.
			if k := lc.keys.lookup(b.rec.Name); k != nil && k.id == b.rec.ID {
				k.setMembers(b.rec.Members)
			}

			return nil
		})
		if err != nil {
			return err
		}
	}

	return nil
}

func (lc *Lifecycle) recordCopy(ctx context.Context, grant *admin.Grant, c copied, b *pendingKey, p ...audit.Projection) error {
	f := keyFields(grant, b, c.member, c.created.Attributes)
	f.Text(audit.TagSource, b.rec.Origin)
	f.Text(audit.TagMechanism, c.mechanism)
	if _, err := lc.ledger.Append(ctx, audit.Event(audit.OpKeyReplicate, f), p...); err != nil {
		return fmt.Errorf("recording the copy of key %q on member %s: %w", b.rec.Name, c.member.cfg.Name, err)
	}
	return nil
}

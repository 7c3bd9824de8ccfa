package hsmstore

import (
	"context"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// idleTimeout bounds the wait for operations that have begun.
const idleTimeout = 10 * time.Second

// awaitIdle waits until no operation is between its intent and its signature: after the leaf that retires the cluster there
// is no intent (audit verify checks that).
func (dr *door) awaitIdle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()
	for tick := time.NewTicker(5 * time.Millisecond); dr.begun.Load() > 0; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			dr.log.Warn("retired with operations in progress", "begun", dr.begun.Load())
			return
		}
	}
}

// Retire ends the use of every key here, because another cluster continues with them: no new operation starts, every member
// is recorded as retired, permanently, and the workers and ceremony processes record it too in their own account, whatever
// the database says later. last, if not nil, is called when the leaves are written and the members still sign: for the
// checkpoint that covers them. The act is admin.RetireAct.
//
// The keys stay on the tokens: destroy or wipe them with the vendor's tools when the
// other cluster has proved itself.
func (s *Store) Retire(ctx context.Context, grant *admin.Grant, reason string, last func(context.Context) error) error {
	unlock, err := s.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()

	if err := grant.Spend(admin.RetireAct()); err != nil {
		return err
	}

	s.cluster.retired.Store(true)
	s.Backups.hooks.EndVerification()
	s.door.awaitIdle(ctx)

	for _, m := range s.cluster.list() {
		var f audit.Fields
		f.Text(audit.TagReason, audit.Text(reason, 500))
		f.Text(audit.TagMember, m.cfg.Name)
		f.Text(audit.TagSerialNumber, m.status().Serial)
		f.Text(audit.TagState, string(StandingRetired))
		f.Hash(audit.TagGrant, grant.Hash())
		if _, err := s.ledger.Append(context.WithoutCancel(ctx), audit.Event(audit.OpMemberState, f),
			record.SetStanding{Member: m.cfg.Name, To: StandingRetired}); err != nil {
			return fmt.Errorf("recording that member %s is retired: %w; signing has stopped here regardless", m.cfg.Name, err)
		}
	}

	if last != nil {
		if err := last(ctx); err != nil {
			s.log.Warn("last checkpoint of a retired cluster not signed", "err", err)
		}
	}

	for _, m := range s.cluster.list() {
		s.cluster.retireMember(ctx, m)
	}

	s.cluster.resizeQueue()
	s.log.Warn("the cluster is retired; nothing is signed any more", "reason", reason)
	return nil
}

// retireMember retires a member permanently, here and in its worker's own account.
func (cl *cluster) retireMember(ctx context.Context, m *member) {
	if err := m.awaitIdle(ctx); err != nil {
		m.log.Warn("retired with requests in progress", "err", err)
	}
	if l := m.worker(); l != nil {
		if err := l.Control(ctx, protocol.OpRetire, struct{}{}, &struct{}{}); err != nil {
			m.log.Error("a worker could not record its retirement; after a restart only the database will show it", "err", err)
		}
	}
	m.setState(Fenced, protocol.ErrRetired)
	m.halt()
}

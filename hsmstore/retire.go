package hsmstore

import (
	"context"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/record"
)

// idleTimeout bounds the wait for operations that have begun.
const idleTimeout = 10 * time.Second

// awaitIdle waits until no operation is between Begin and its signature, for at most idleTimeout. No intent may follow the entry
// that retires the cluster, which audit verify checks.
func (dr *signingPath) awaitIdle(ctx context.Context) {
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

// Retire permanently ends the use of every key here, because another cluster continues with them. The act is quorum.RetireAct. last, if not
// nil, is called when the entries are written and the HSMs can still sign, to make the checkpoint that covers them.
//
// The keys stay on the tokens. Destroy them with the vendor's tools when the other cluster has proved itself.
func (s *Store) Retire(ctx context.Context, grant *admin.Grant, reason string, last func(context.Context) error) error {
	unlock, err := s.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return err
	}
	defer unlock()

	if err := grant.Spend(quorum.RetireAct()); err != nil {
		return err
	}

	// 1. Let no new intent begin, neither on the signing path nor for the verification of a backup, and wait for the intents that have
	// begun.
	s.cluster.retired.Store(true)
	s.Backups.hooks.EndVerification()
	s.signingPath.awaitIdle(ctx)

	// 2. Record each HSM as retired. One such row is enough to keep the store from opening after a crash.
	for _, m := range s.cluster.list() {
		var f audit.Fields
		f.Text(audit.TagReason, audit.Text(reason, 500))
		f.Text(audit.TagMember, m.cfg.Name)
		f.Text(audit.TagSerialNumber, m.status().Serial)
		f.Text(audit.TagState, string(StandingRetired))
		f.Hash(audit.TagGrant, grant.Hash())
		if _, err := s.ledger.Append(context.WithoutCancel(ctx), audit.Event(audit.OpHSMState, f),
			record.SetStanding{HSM: m.cfg.Name, To: StandingRetired}); err != nil {
			return fmt.Errorf("recording that HSM %s is retired: %w; signing has stopped here regardless", m.cfg.Name, err)
		}
	}

	// The HSMs can still sign the last checkpoint, because that needs no intent.
	if last != nil {
		if err := last(ctx); err != nil {
			s.log.Warn("last checkpoint of a retired cluster not signed", "err", err)
		}
	}

	// 3. Have each worker note the retirement in its token's state log, where it holds even if an older database is restored.
	for _, m := range s.cluster.list() {
		s.cluster.retireHSM(ctx, m)
	}

	s.cluster.resizeQueue()
	s.log.Warn("the cluster is retired; nothing is signed any more", "reason", reason)
	return nil
}

// retireHSM retires an HSM permanently, here and in its worker's own state log.
func (cl *cluster) retireHSM(ctx context.Context, m *hsm) {
	if err := m.awaitIdle(ctx); err != nil {
		m.log.Warn("retired with requests in progress", "err", err)
	}
	cl.tellSigner(ctx)
	if l := m.worker(); l != nil && !cl.signerWouldRefuse(quorum.RetireAct()) {
		// The worker exits at once, which may overtake its answer. Its state log shows the outcome.
		err := l.Control(ctx, protocol.OpRetire, struct{}{}, &struct{}{})
		if err != nil && !m.accountIsRetired() {
			m.log.Error("a worker could not record its retirement; after a restart only the database will show it", "err", err)
		}
	}
	m.setState(Fenced, protocol.ErrRetired)
	m.halt()
}

func (m *hsm) accountIsRetired() bool {
	a, err := statelog.Read(m.cfg.JournalPath + protocol.StateLogSuffix)
	return err == nil && a.Retired
}

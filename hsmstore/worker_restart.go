package hsmstore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// Some modules read what is on the token when they are initialized, and never again: tpm2-pkcs11, Yubico's, and nShield's by
// default. The worker there does not see what a ceremony process has made or destroyed, and a new worker does. Nothing
// distinguishes such a module from a vendor's cluster whose nodes learn of a key a little later, so a worker is restarted
// once, when a key has been missing for a while.

// restartAfter is how long a vendor's cluster gets before its worker is restarted.
const restartAfter = 2 * time.Second

// cardRestartTimeout is how long a new key waits for a smart card that is unplugged, or busy with another program's key. After that the
// officers must approve the key again.
const cardRestartTimeout = 10 * time.Minute

// errRestartWanted is the reason with which a worker is stopped on purpose. Its supervisor starts the next worker without a pause.
var errRestartWanted = errors.New("a new worker is to read the token again")

// awaitKeysVisible waits until the workers of new keys' HSMs see them.
func (cl *cluster) awaitKeysVisible(ctx context.Context, pending []*pendingKey) error {
	for _, m := range cl.list() {
		var ids []KeyID
		for _, pk := range pending {
			if slices.Contains(pk.hsms, m) {
				ids = append(ids, pk.rec.ID)
			}
		}

		// A card always needs a new worker. That includes a card whose worker is down just now, and so has not reported a missing key.
		var err error
		if len(ids) > 0 && m.card {
			err = cl.awaitNewWorker(ctx, m, m.worker(), cardRestartTimeout)
		} else {
			err = cl.awaitKeysOn(ctx, m, ids)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// awaitKeysOn restarts the worker of an HSM that does not see keys. If that does not help either, their proofs say what is wrong.
func (cl *cluster) awaitKeysOn(ctx context.Context, m *hsm, ids []KeyID) error {
	began := time.Now()
	for m.lacksAny(ids) {
		mayAppearLater := m.native() && m.status().Profile.NewKeys != device.AfterRestart
		if !mayAppearLater || time.Since(began) > restartAfter {
			return cl.restartWorker(ctx, m)
		}

		select {
		case <-time.After(protocol.NativePause):
		case <-ctx.Done():
			return ctx.Err()
		}

		if err := cl.reloadKeys(ctx); err != nil {
			return err
		}
	}

	return nil
}

// lacksAny reports whether the HSM's worker found one of the keys nowhere on its token.
func (m *hsm) lacksAny(ids []KeyID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(ids, func(id KeyID) bool { return strings.HasPrefix(m.unusable[id], protocol.ErrAbsent.Error()) })
}

// restartWorker stops the worker of an HSM and waits for the next worker. Its pending requests are retried.
func (cl *cluster) restartWorker(ctx context.Context, m *hsm) error {
	old := m.worker()
	if old == nil {
		return nil
	}
	return cl.awaitNewWorker(ctx, m, old, process.StartTimeout)
}

// awaitNewWorker stops the worker old, unless that is nil, and waits until another worker is up.
func (cl *cluster) awaitNewWorker(ctx context.Context, m *hsm, old *process.Link, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	if old != nil {
		m.log.Info("the HSM's module reads its token only at startup; restarting its worker")
		old.FailWith(errRestartWanted)
	}

	for {
		woken := cl.upSignal()
		if l := m.worker(); l != nil && l != old {
			return nil
		}
		select {
		case <-woken:
		case <-ctx.Done():
			return phrase.Errorf("%w: HSM %s did not come up again to read new keys: %w", ErrUnavailable, m.cfg.Name, ctx.Err())
		}
	}
}

package keybackup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/nonce"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/queue"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
)

// VerifyBackup runs a key proof on the recipient for every key that it has: unwrapped as a session object, it signs a challenge and is
// destroyed again. Each proof is recorded in the audit log. Errors mean that the check could not be made; they wrap ErrNoRecipient,
// ErrModule, ErrToken, ErrPIN.
//
// The proof is in no worker's journal and needs no witness. Its text is fixed, so it is useless as any other signature.
func (s *Service) VerifyBackup(ctx context.Context, name string) ([]transfer.BackupCheck, error) {
	if s.cfg.Cluster.Retired() {
		return nil, protocol.ErrRetired
	}

	// This does not take the lock on operations, because ceremonies must not wait for the proofs of many keys.
	if !s.verifying.TryLock() {
		return nil, fmt.Errorf("%w: a backup is already being verified", queue.ErrBusy)
	}
	defer s.verifying.Unlock()

	rec, err := s.recipient(ctx, name)
	if err != nil {
		return nil, err
	}

	keys, err := s.BackupKeys(ctx, name)
	if err != nil {
		return nil, err
	}

	checks, err := s.verifyKeys(ctx, rec, keys)
	if isUnavailable(err) {
		return nil, unavailableError{err}
	}
	return checks, err
}

// ErrTokenUnavailable means that a backup HSM or its PIN is not on this machine.
var ErrTokenUnavailable = errors.New("the backup HSM is not connected")

// unavailableError is an [ErrTokenUnavailable] with the words of its cause.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() []error { return []error{ErrTokenUnavailable, e.error} }

// isUnavailable reports whether a verification failed only because the token, its PIN or its entry in the configuration file is absent.
// Another token in its place is a fault.
func isUnavailable(err error) bool {
	noToken := errors.Is(err, protocol.ErrToken) && !errors.Is(err, protocol.ErrForeign)
	return noToken || errors.Is(err, ErrNoRecipient) || errors.Is(err, fs.ErrNotExist)
}

func (s *Service) verifyKeys(ctx context.Context, rec record.RecipientRecord, keys []Key) ([]transfer.BackupCheck, error) {
	r, err := s.openRecipient(ctx, rec, protocol.Approval{}, false)
	if err != nil {
		return nil, fmt.Errorf("backup recipient %s: %w", rec.Name, err)
	}
	defer r.Proc.End()

	return withLocked(ctx, r.Proc, keys, func(keys []Key) ([]transfer.BackupCheck, error) {
		return s.proveBackups(ctx, r, wrappedKeys(rec, keys))
	})
}

// proveBackups has the key in each blob sign a proof on the recipient. That is a use of the key, but a recipient has no worker and so does
// not use the signing path. This function therefore takes the signing path's steps itself: intent, signature, closing entry.
//
// Its intents name no grant, even within an approved operation. There the entry that then records the backup names the grant.
func (s *Service) proveBackups(ctx context.Context, r *transfer.Recipient, keys []protocol.WrappedKey) ([]transfer.BackupCheck, error) {
	serial := r.Proc.Token.Serial
	ask := transfer.NewProof(s.cfg.Ledger.ID(), keys)
	var keks []protocol.BackupKEK
	for _, w := range keys {
		keks = append(keks, *w.KEK)
	}

	// Looking for the KEKs logs in, so a wrong PIN is noticed before any intent is written.
	if err := r.Proc.Do(ctx, protocol.CmdBackupFind, keks, &struct{}{}); err != nil {
		return nil, err
	}

	opened := make([]audit.Opened, 0, len(keys))
	finished := map[uint64]bool{}
	defer func() {
		for _, o := range opened { // close whatever an early return left open
			if !finished[o.Index] {
				s.closeProof(ctx, o, "the proof of a backup was cut short; a signature may exist")
			}
		}
	}()

	// All intents are committed before the recipient signs anything. A crash leaves them open, and the next start closes them as
	// orphans.
	algs := make([]*keyalg.Algorithm, len(keys))
	for i, w := range keys {
		alg, err := keyalg.ByName(w.Key.Algorithm)
		if err != nil {
			return nil, err
		}
		algs[i] = alg

		text := transfer.ProofText(ask, i, serial)
		o, err := s.cfg.Ledger.Begin(ctx, audit.Intent{
			Op:          audit.OpKeyProof,
			Key:         sha256.Sum256(w.Key.SPKI),
			Purpose:     w.Key.Purpose,
			Algorithm:   alg.Identifier,
			TBSHash:     sha256.Sum256(text),
			TBSLength:   uint64(len(text)),
			Requester:   "backup:" + r.Name,
			MaxAttempts: 1,
			HSM:         serial,
		})
		if err != nil {
			return nil, fmt.Errorf("committing the intent to prove the backup of key %s: %w", w.Key.Name, err)
		}
		s.cfg.Cluster.KeepIntent(o.Index)
		opened = append(opened, o)
	}

	checks, sigs, err := transfer.RunProof(ctx, r.Proc, ask)
	if err != nil {
		return nil, err
	}

	for i, o := range opened {
		if sigs[i] == nil {
			s.closeProof(ctx, o, "the backup did not prove itself: "+checks[i].Why)
			finished[o.Index] = true
			continue
		}

		text := transfer.ProofText(ask, i, serial)
		done := audit.Done{
			Signature: sha256.Sum256(sigs[i]),
			Artefact:  sha256.Sum256(append(text[:len(text):len(text)], sigs[i]...)),
			Attempts:  []audit.Attempt{{HSM: "backup:" + r.Name, Count: 1}},
		}

		// A proof is a signature with the real key, so its nonce is compared with all others too.
		var p []audit.RowChange
		if n, ok := nonce.Of(algs[i], keys[i].Key.Purpose, sha256.Sum256(keys[i].Key.SPKI), sigs[i], sha256.Sum256(text)); ok {
			p = append(p, n)
		}
		if _, err := s.cfg.Ledger.Done(context.WithoutCancel(ctx), o, done, p...); err != nil {
			return nil, fmt.Errorf("recording the proof of key %s: %w", keys[i].Key.Name, err)
		}
		finished[o.Index] = true
		s.cfg.Cluster.ReleaseIntent(o.Index)
	}

	return checks, nil
}

// closeProof closes the intent of a failed proof. It is an orphan, because the token may have signed all the same.
func (s *Service) closeProof(ctx context.Context, o audit.Opened, why string) {
	if _, err := s.cfg.Ledger.Orphan(context.WithoutCancel(ctx), o, audit.Text(why, 500), nil); err != nil {
		s.cfg.Log.Error("intent stays open for now", "intent", o.Index, "err", err)
	}
	s.cfg.Cluster.ReleaseIntent(o.Index)
}

// Rehearse proves the keys of a backup on their recipient without a server, a database or an audit log: nothing is signed but the
// challenges, which name the log that the backup comes from, and nothing stays on the token. Errors mean that it could not be tried.
func Rehearse(
	ctx context.Context, cfg hsmconfig.HSM, rec record.RecipientRecord, ledger audit.LedgerID, keys []Key,
) ([]transfer.BackupCheck, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	proc, err := process.StartCeremony(ctx, process.Launcher{HSM: cfg}, rec.Serial, protocol.Approval{}, false)
	if err != nil {
		return nil, fmt.Errorf("backup recipient %s: %w", rec.Name, err)
	}
	defer proc.End()

	return withLocked(ctx, proc, keys, func(keys []Key) ([]transfer.BackupCheck, error) {
		checks, _, err := transfer.RunProof(ctx, proc, transfer.NewProof(ledger, wrappedKeys(rec, keys)))
		return checks, err
	})
}

package transfer

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
)

// backupTypes are the types of keys that are backed up.
var backupTypes = []uint{keyalg.KeyTypeEC, keyalg.KeyTypeRSA, keyalg.KeyTypeAES}

// Recipient is a backup recipient whose ceremony process runs.
type Recipient struct {
	Name   string
	Serial string // of its token
	Proc   *process.Ceremony
	Has    map[protocol.KeyID]bool // keys that have a backup there; false if it no longer counts
}

// Wrap wraps keys to new KEKs of the recipient. The blobs are not proved yet. After an error the KEKs are destroyed again.
func (r *Recipient) Wrap(
	ctx context.Context, src *Source, keys []protocol.KeyObject, log *slog.Logger,
) (_ []protocol.WrappedKey, err error) {
	types := make([]uint, len(keys))
	var distinct []uint
	for i, o := range keys {
		pub, _, err := keyalg.ParseSPKI(o.SPKI, o.Algorithm)
		if err != nil {
			return nil, err
		}
		types[i] = keyalg.KeyTypeOf(pub)
		if !slices.Contains(distinct, types[i]) {
			distinct = append(distinct, types[i])
		}
	}

	// 1. The recipient generates a KEK for each type of key, and the source gets it wrapped.
	made, err := r.newKEKs(ctx, src, distinct)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			r.DestroyKEKs(log)
		}
	}()

	// 2. A throwaway key of each type is tested first, every time.
	chosen := make([]int, len(distinct))
	for i, typ := range distinct {
		if chosen[i], err = backupWay(ctx, src.proc, r, typ); err != nil {
			return nil, err
		}
	}

	wrap := make([]protocol.WrappedKey, len(keys))
	for i, o := range keys {
		at := slices.Index(distinct, types[i])
		wrap[i] = protocol.WrappedKey{Key: o, Way: chosen[at], Target: r.Name, Serial: r.Serial, KEK: &made[at].BackupKEK, Lock: src.Lock}
	}

	// 3. The source wraps the keys. Nothing but the blobs and the keys for their proofs is taken from its reply.
	var wrapped []protocol.WrappedKey
	if err := src.proc.Do(ctx, protocol.CmdWrap, wrap, &wrapped); err != nil {
		return nil, err
	}
	if len(wrapped) != len(wrap) {
		return nil, fmt.Errorf("%d keys should have been wrapped, but %d were", len(wrap), len(wrapped))
	}

	for i := range wrap {
		wrap[i].Blob = wrapped[i].Blob
		wrap[i].ProofKey = wrapped[i].ProofKey
	}

	return wrap, nil
}

// Test sends a throwaway key of each type to the recipient and leaves nothing there.
func (r *Recipient) Test(ctx context.Context, src *Source, log *slog.Logger) error {
	if _, err := r.newKEKs(ctx, src, backupTypes); err != nil {
		return err
	}
	defer r.DestroyKEKs(log)
	for _, typ := range backupTypes {
		if _, err := backupWay(ctx, src.proc, r, typ); err != nil {
			return err
		}
	}
	return nil
}

// newKEKs generates KEKs at a recipient and gives them to the source.
func (r *Recipient) newKEKs(ctx context.Context, src *Source, types []uint) ([]protocol.NewBackupKEK, error) {
	if err := src.Wait(); err != nil {
		return nil, err
	}

	var made []protocol.NewBackupKEK
	open := protocol.OpenBackup{Recipient: r.Name, Transport: src.transport, Types: types}
	if err := r.Proc.Do(ctx, protocol.CmdBackupOpen, open, &made); err != nil {
		return nil, err
	}
	if len(made) != len(types) {
		return nil, fmt.Errorf("%d KEKs should have been generated, but %d were", len(types), len(made))
	}

	keks := make([]protocol.WrappedKEK, len(made))
	for i, k := range made {
		keks[i] = k.Wrapped
	}

	return made, src.proc.Do(ctx, protocol.CmdImportKEKs, keks, &struct{}{})
}

// DestroyKEKs destroys the KEKs that were made and are not needed.
func (r *Recipient) DestroyKEKs(log *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), process.StartTimeout)
	defer cancel()
	if err := r.Proc.Do(ctx, protocol.CmdBackupDrop, struct{}{}, &struct{}{}); err != nil {
		log.Warn("unused KEKs remain on the token of a backup recipient", "recipient", r.Name, "err", err)
	}
}

// backupWay sends a throwaway key to a recipient and checks that it cannot be unwrapped there with weaker attributes. Unlike between HSMs,
// this is tested every time, because the KEK stays on the token long-term.
func backupWay(ctx context.Context, src *process.Ceremony, r *Recipient, keyType uint) (int, error) {
	alg := protocol.TestAlgorithm(keyType, src.Token.Profile, r.Proc.Token.Profile)
	if alg == "" {
		return 0, fmt.Errorf("keys of type %#x cannot be wrapped", keyType)
	}

	// A backup must be unwrapped later with the stored KEK, which rules out the one-hop ways.
	between := slices.DeleteFunc(protocol.WaysBetween(src.Token.Mechanisms, r.Proc.Token.Mechanisms),
		func(i int) bool { return protocol.Ways[i].Hop != nil })
	if len(between) == 0 {
		return 0, fmt.Errorf(
			"%w: the modules have no wrapping mechanism in common (one of AES key wrap 0x2109, 0x210A, 0x210B is needed on both sides)",
			protocol.ErrModule)
	}

	var key protocol.TestKey
	if err := src.Do(ctx, protocol.CmdWrapTest, protocol.WrapTest{Algorithm: alg, Ways: between}, &key); err != nil {
		return 0, err
	}

	var v protocol.BackupVerdict
	if err := r.Proc.Do(ctx, protocol.CmdBackupTest, key, &v); err != nil {
		return 0, err
	}

	switch {
	case v.Way < 0 || v.Way >= len(protocol.Ways):
		return 0, protocol.Limitf("no wrapping method works between the modules for %s keys; use a backup HSM whose device can copy "+
			"keys, which chancery hsm qualify shows. The last error was: %s", alg, v.Why)
	case len(v.Weak) > 0:
		return 0, fmt.Errorf(
			"%w: the KEK of backup recipient %s let a throwaway key be unwrapped with a different %s, so anyone with its PIN could read "+
				"the keys; nothing was wrapped. Its module does not enforce unwrap templates: use another for backups", protocol.ErrModule,
			r.Name, strings.Join(v.Weak, ", "))
	}

	return v.Way, nil
}

// BackupCheck is the result of proving one wrapped key.
type BackupCheck struct {
	Key    string `json:"key"`
	SPKI   string `json:"spki_sha256"` // hex
	OK     bool   `json:"ok"`
	Why    string `json:"why,omitempty"` // why it failed
	Millis int64  `json:"ms"`
}

// NewCheck returns the check of a key, without a result.
func NewCheck(o protocol.KeyObject) BackupCheck {
	return BackupCheck{Key: o.Name, SPKI: fmt.Sprintf("%x", sha256.Sum256(o.SPKI))}
}

// NewProof asks for a proof of each key, with a fresh nonce.
func NewProof(ledger audit.LedgerID, keys []protocol.WrappedKey) *protocol.ProveBackup {
	q := &protocol.ProveBackup{Ledger: hex.EncodeToString(ledger[:]), Keys: keys}
	for range keys {
		nonce := make([]byte, 32)
		rand.Read(nonce)
		q.Nonces = append(q.Nonces, nonce)
	}
	return q
}

// ProofText returns the challenge of one key on the token of a serial number.
func ProofText(q *protocol.ProveBackup, i int, serial string) []byte {
	var ledger audit.LedgerID
	_, _ = hex.Decode(ledger[:], []byte(q.Ledger)) // NewProof wrote it
	return keyuse.ProofText(ledger, sha256.Sum256(q.Keys[i].Key.SPKI), serial, [32]byte(q.Nonces[i]))
}

// RunProof has a recipient's process prove the keys, and verifies the signatures with the pinned public keys. It returns a check
// and a signature for each key; the signature is nil unless it verifies.
func RunProof(ctx context.Context, proc *process.Ceremony, q *protocol.ProveBackup) ([]BackupCheck, [][]byte, error) {
	var made []protocol.BackupProof
	if err := proc.Do(ctx, protocol.CmdProve, q, &made); err != nil {
		return nil, nil, err
	}
	if len(made) != len(q.Keys) {
		return nil, nil, fmt.Errorf("%d key proofs were requested, %d were returned", len(q.Keys), len(made))
	}

	checks := make([]BackupCheck, len(made))
	sigs := make([][]byte, len(made))
	for i, p := range made {
		o := q.Keys[i].Key
		c := NewCheck(o)
		c.Millis = p.Took.Milliseconds()
		c.Why = p.Why
		pub, alg, err := keyalg.ParseSPKI(o.SPKI, o.Algorithm)
		switch {
		case err != nil:
			c.Why = err.Error()
		case p.Signature == nil:
		case !alg.Verify(pub, alg.Digest(ProofText(q, i, proc.Token.Serial)), p.Signature):
			c.Why = "its signature does not verify with the pinned public key"
		default:
			// A key that signs still fails the check if its blob can be unwrapped with weak attributes. The signature is returned
			// all the same, because the caller must record it.
			sigs[i] = bytes.Clone(p.Signature)
			if len(p.Weak) > 0 {
				c.Why = "it also comes out with another " + strings.Join(p.Weak, ", ") + ": anyone with the recipient's PIN can read it"
			}
		}

		c.OK = sigs[i] != nil && c.Why == ""
		checks[i] = c
	}

	return checks, sigs, nil
}

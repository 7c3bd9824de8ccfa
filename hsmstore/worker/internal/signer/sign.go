package signer

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/account"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/worker/internal/token"
	"chancery/internal/rsapad"
)

// workerKey is a key that this worker may use: its handle and what the key was bound to at generation. Handles are the same
// in all of an application's sessions with a token (PKCS#11 §2.2.4 of the base document).
type workerKey struct {
	*token.SigningKey
	binding keyuse.Binding
	public  crypto.PublicKey

	best time.Duration // shortest time a signature took; guarded by the pool

	mu   sync.Mutex // checkpoint keys: one at a time
	size uint64     // last tree size signed
	body [32]byte   // SHA-256 of that checkpoint's body
}

// same reports whether a key that was found again is unchanged.
func (k *workerKey) same(o *workerKey) bool {
	return k.Handle == o.Handle && k.Alg == o.Alg && k.binding.Purpose == o.binding.Purpose && k.binding.SPKIHash == o.binding.SPKIHash &&
		bytes.Equal(k.binding.Subject, o.binding.Subject)
}

// findKey reads a key from the token and trusts the token, not the store, about what the key is for. An error that is not a
// [protocol.Fault] concerns this key only.
func (w *worker) findKey(p protocol.PinnedKey) (*workerKey, error) {
	pub, alg, err := keyalg.ParseSPKI(p.SPKI, p.Algorithm)
	if err != nil {
		return nil, err
	}

	h, err := w.token.FindPrivate(p)
	if err != nil {
		return nil, err
	}
	if err := w.token.CheckPublicKey(h, p, pub); err != nil {
		return nil, err
	}

	if err := w.token.CheckMechanism(h, alg); err != nil {
		return nil, err
	}
	if err := w.token.CheckOnlyMAC(h, alg); err != nil && !w.weak {
		return nil, err
	}

	lines, err := w.token.Snapshot(h)
	if err != nil {
		return nil, err
	}
	if weak := protocol.Weaknesses(lines, p.AcceptedWeaknesses(w.weak, w.native)); len(weak) > 0 {
		return nil, fmt.Errorf("attributes on the token are too weak: %s", strings.Join(weak, ", "))
	}

	k := &workerKey{
		SigningKey: token.NewSigningKey(h, alg),
		public:     pub,
		binding:    keyuse.Binding{Identifier: alg.Identifier, Hash: alg.Hash, SPKIHash: sha256.Sum256(p.SPKI), Serial: w.serial},
	}
	if err := w.bind(k, p, slices.Contains(lines, protocol.Modifiable)); err != nil {
		return nil, err
	}
	if !w.role.MayHold(k.binding.Purpose) {
		return nil, fmt.Errorf("it is for %s, the member has the role %s", k.binding.Purpose, w.role)
	}

	if k.binding.Purpose == audit.PurposeCheckpoint {
		w.jmu.Lock()
		last, ok, err := w.journal.lastCheckpoint(k.binding.SPKIHash)
		w.jmu.Unlock()
		if err != nil {
			return nil, &protocol.Fault{Code: protocol.ExitJournal, Err: err}
		}
		if ok {
			k.size, k.body = last.Number, last.SHA256
		}

		a, err := account.Read(w.account)
		if err != nil {
			return nil, &protocol.Fault{Code: protocol.ExitJournal, Err: err}
		}
		if ok && last.Seq <= a.LastRecovery.Seq {
			k.size, k.body = a.LastRecovery.Size, [32]byte{}
		}
	}

	return k, nil
}

// bind finds out what a key is for. Our own keys say it in attributes that cannot be changed. For an adopted key, in a module
// whose attributes can be changed, and where the device keeps no issuer names, the journal has what the ceremony that
// generated it noted, or the first binding it was given.
func (w *worker) bind(k *workerKey, p protocol.PinnedKey, changeable bool) error {
	ask := []uint{pkcs11.CKA_LABEL}
	if !k.Alg.Symmetric() { // secret keys have no CKA_SUBJECT
		ask = append(ask, pkcs11.CKA_SUBJECT)
	}

	v, err := w.token.Attributes(k.Handle, ask...)
	if err != nil {
		return err
	}

	labelled, err := protocol.LabelPurpose(string(v[pkcs11.CKA_LABEL])) // nobody who adopts a key gives it such a label
	switch ours := err == nil; {
	case ours && p.Adopted != nil:
		return fmt.Errorf("its label says that it was generated here for %s: it is not an adopted key", labelled)
	case ours && labelled != p.Purpose:
		return fmt.Errorf("its label says that it was generated for %s, not for %s", labelled, p.Purpose)
	}

	if p.Adopted != nil || w.weak || changeable || labelled == audit.PurposeIssuer && len(v[pkcs11.CKA_SUBJECT]) == 0 {
		w.jmu.Lock()
		agrees, err := w.recordBinding(k.binding.SPKIHash, p.BindingDigest())
		w.jmu.Unlock()

		switch {
		case err != nil:
			return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
		case !agrees:
			return fmt.Errorf("the worker's journal knows this key with another purpose or subject")
		}

		k.binding.Purpose, k.binding.Subject = p.Purpose, p.Subject
		return nil
	}

	k.binding.Purpose, k.binding.Subject = labelled, v[pkcs11.CKA_SUBJECT]
	return err
}

// recordBinding notes what a key is bound to, and reports whether that agrees with what was
// noted first: in the account, which is short; in the journal by an earlier version.
func (w *worker) recordBinding(key, binding [32]byte) (agrees bool, err error) {
	a, err := account.Read(w.account)
	if err != nil {
		return false, err
	}
	if was, known := a.Bound[fmt.Sprintf("%x", key)]; known {
		return was == fmt.Sprintf("%x", binding), nil
	}
	if agrees, err = w.journal.bind(key, binding); err != nil || !agrees {
		return agrees, err
	}

	return true, a.Append("bound %x %x", key, binding)
}

// sign handles one signing request: parse, journal, sign. The order is the promise: nothing reaches the HSM that was not
// parsed and recorded.
func (w *worker) sign(session pkcs11.SessionHandle, f job) {
	id, intent, message, ok := protocol.ParseSignRequest(f.Payload)
	messages := [][]byte{message}
	if f.Op == protocol.OpSignSeveral { // never checkpoints, whose sizes are checked one at a time
		messages = protocol.SplitItems(message)
		ok = ok && len(messages) > 0 && intent != audit.NoIndex
	}
	if !ok {
		w.fail(protocol.Faultf(protocol.ExitProtocol, "sign request of %d bytes", len(f.Payload)))
		return
	}

	w.mu.RLock()
	k := w.keys[id]
	b := keyuse.Binding{}
	if k != nil {
		b = k.binding
	}
	b.Ledger, b.Origin = w.ledger, w.origin
	w.mu.RUnlock()

	if k == nil {
		w.reply(f.ID, protocol.StatusKeyFault, []byte("the worker has no such key"))
		return
	}

	p, err := parseAll(&b, messages, intent)
	if err != nil {
		w.reply(f.ID, protocol.StatusRefused, []byte(strings.TrimPrefix(err.Error(), protocol.ErrRefused.Error()+": ")))
		return
	}

	rec := journal.Record{Kind: journal.KindIntent, Key: b.SPKIHash, SHA256: sha256.Sum256(messages[0]), Number: intent}
	if len(messages) > 1 {
		rec.More, rec.SHA256 = uint32(len(messages)-1), audit.BatchRoot(messages)
	}

	switch p.Kind {
	case keyuse.KindProbe:
		rec.Kind = journal.KindProbe

	case keyuse.KindCheckpoint:
		rec.Kind, rec.Number = journal.KindCheckpoint, p.Size
		k.mu.Lock()
		defer k.mu.Unlock()
		if p.Size < k.size || p.Size == k.size && k.body != ([32]byte{}) && k.body != rec.SHA256 {
			w.reply(f.ID, protocol.StatusRefused,
				fmt.Appendf(nil, "checkpoint of size %d after one of size %d: sizes only grow, and one size has one body", p.Size, k.size))
			return
		}
		k.size, k.body = p.Size, rec.SHA256
	}

	w.jmu.Lock()
	if rec.Kind == journal.KindProbe && rec.More == 0 {
		err = w.journal.appendProbe(rec)
	} else {
		err = w.journal.append(rec)
	}
	w.jmu.Unlock()
	if err != nil {
		w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
		return
	}

	sigs, fastest, err := w.signAll(session, k, messages, f.arrived)
	rv, is := err.(pkcs11.Error)
	switch {
	case err == nil && f.Op == protocol.OpSign:
		w.reply(f.ID, protocol.StatusOK, sigs[0])
	case err == nil:
		w.reply(f.ID, protocol.StatusOK, protocol.SeveralAnswer(fastest, sigs))
	case is && (rv == pkcs11.CKR_KEY_FUNCTION_NOT_PERMITTED || rv == pkcs11.CKR_KEY_TYPE_INCONSISTENT || rv == pkcs11.CKR_KEY_SIZE_RANGE):
		w.reply(f.ID, protocol.StatusKeyFault, []byte(rv.Error()))
	case is && w.native && w.token.Lags(rv):
		w.reply(f.ID, protocol.StatusBusy, []byte(rv.Error()))
	default:
		// A handle, session or device that went bad: a new process is the only remedy that works for every module.
		w.fail(token.Classify("signing", err))
	}
}

// parseAll checks every message of a request, and returns what the last one is.
func parseAll(b *keyuse.Binding, messages [][]byte, intent uint64) (p keyuse.Parsed, err error) {
	for _, m := range messages {
		if p, err = b.Parse(m); err == nil {
			err = needsIntent(p.Kind, intent)
		}
		if err != nil {
			break
		}
	}
	return p, err
}

// signAll calls the HSM for each message. One check value serves all MACs of a request.
func (w *worker) signAll(
	session pkcs11.SessionHandle, k *workerKey, messages [][]byte, arrived time.Time,
) (sigs [][]byte, fastest time.Duration, err error) {
	inputs := make([][]byte, len(messages), len(messages)+1)
	for i, m := range messages {
		inputs[i] = k.Alg.SignInput(keyuse.DigestToSign(k.Alg, k.binding.Purpose, m, sha256.Sum256(m)))
	}
	if k.Alg.Symmetric() {
		inputs = append(inputs, keyalg.CheckText)
	}

	var signed []token.Signed
	began := time.Now()
	err = w.retryThrottled(arrived, func() error {
		more, err := w.series.Sign(session, k.SigningKey, inputs[len(signed):])
		signed = append(signed, more...)
		return err
	}, func(rv pkcs11.Error) bool { return w.token.Lags(rv) || rv == pkcs11.CKR_OPERATION_ACTIVE })
	if err != nil {
		return nil, 0, err
	}

	w.pool.observe(k, time.Since(began)/time.Duration(len(inputs)))
	var check []byte
	if k.Alg.Symmetric() {
		check = signed[len(messages)].Value
	}

	sigs, fastest = make([][]byte, len(messages)), signed[0].Took
	for i := range sigs {
		fastest = min(fastest, signed[i].Took)
		if sigs[i], err = k.Alg.EncodeSignature(append(signed[i].Value, check...)); err != nil {
			sigs[i] = nil // an impossible length: the store counts it as a wrong one
		}
		if e, ok := keyuse.EnvelopeIn(k.binding.Purpose, messages[i]); ok {
			sigs[i] = k.contentKey(e, sigs[i])
		}
	}

	return sigs, fastest, nil
}

// contentKey returns all that leaves this process of a decrypted block: with the block, the server could at once decrypt and sign anything.
// A wrong block gives nil, which the store counts as a wrong signature.
func (k *workerKey) contentKey(e keyuse.Envelope, block []byte) []byte {
	defer clear(block)
	if !k.Alg.Verify(k.public, e.Ciphertext, block) {
		return nil
	}
	return rsapad.ContentKey(block, e.OAEP, e.KeySize)
}

// needsIntent enforces that only checkpoints and probes are signed without an intent, and these never with one.
func needsIntent(k keyuse.Kind, intent uint64) error {
	exempt := k == keyuse.KindCheckpoint || k == keyuse.KindProbe
	if exempt != (intent == audit.NoIndex) {
		return fmt.Errorf("an intent is needed for everything but checkpoints and probes")
	}
	return nil
}

package signer

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin/approvalterms"
	"chancery/audit/logformat"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/token"
	"chancery/internal/rsapad"
)

// workerKey is a key that this worker may use: its handle and what the key was bound to at generation. Handles are the same
// in all of an application's sessions with a token (PKCS#11 §2.2.4 of the base document).
type workerKey struct {
	*token.SigningKey
	binding keyuse.Binding
	public  crypto.PublicKey
	name    string // the key's name in the signing limits: from its label, or else from the act of its adoption

	bestLatency time.Duration // shortest time a signature took; guarded by the pool
}

// equal reports whether two keys are the same object with the same binding.
func (k *workerKey) equal(o *workerKey) bool {
	sameObject := k.Handle == o.Handle && k.Alg == o.Alg
	samePublicKey := k.binding.SPKIHash == o.binding.SPKIHash
	sameUse := k.binding.Purpose == o.binding.Purpose && bytes.Equal(k.binding.Subject, o.binding.Subject)
	return sameObject && samePublicKey && sameUse
}

// findKey finds a pinned key on the token and checks it. It trusts the token, and not the server, about what the key is for.
// An error that is not a [protocol.Fault] concerns this key only.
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
	if err := w.token.CheckNotStopped(h); err != nil {
		return nil, err
	}

	// The public half of an RSA key does not show its padding, so the token is asked what the key may do.
	if err := w.token.CheckMechanism(h, alg); err != nil {
		return nil, err
	}
	if err := w.token.CheckOnlyMAC(h, alg); err != nil && !w.weak {
		return nil, err
	}

	// The attributes are checked at every load, because the object may have been changed or replaced since it was generated.
	snapshot, err := w.token.Snapshot(h)
	if err != nil {
		return nil, err
	}
	if weak := protocol.Weaknesses(snapshot, p.AcceptedWeaknesses(w.weak, w.native)); len(weak) > 0 {
		return nil, fmt.Errorf("attributes on the token are too weak: %s", strings.Join(weak, ", "))
	}

	k := &workerKey{
		SigningKey: w.token.NewSigningKey(h, alg, pub),
		public:     pub,
		binding:    keyuse.Binding{Identifier: alg.Identifier, Hash: alg.Hash, SPKIHash: sha256.Sum256(p.SPKI), Serial: w.serial},
	}
	if err := w.resolveBinding(k, p, slices.Contains(snapshot, protocol.Modifiable)); err != nil {
		return nil, err
	}
	if err := w.checkAlgorithm(k); err != nil {
		return nil, err
	}
	if !w.role.MayHold(k.binding.Purpose) {
		return nil, fmt.Errorf("it is for %s, the HSM has the role %s", k.binding.Purpose, w.role)
	}

	if k.binding.Purpose == logformat.PurposeCheckpoint {
		if err := w.loadLastCheckpoint(k); err != nil {
			return nil, &protocol.Fault{Code: protocol.ExitJournal, Err: err}
		}
	}

	return k, nil
}

// resolveBinding sets a key's purpose and issuer name. Our own keys have them in attributes that cannot be changed. Where the token cannot
// vouch for them, the server's claim is used, but only if it agrees with the token's state log. The state log has what the ceremony
// recorded when it generated the key, or else the first claim that a worker was given (trust on first use).
func (w *worker) resolveBinding(k *workerKey, p protocol.PinnedKey, changeable bool) error {
	ask := []uint{pkcs11.CKA_LABEL}
	if !k.Alg.Symmetric() { // secret keys have no CKA_SUBJECT
		ask = append(ask, pkcs11.CKA_SUBJECT)
	}

	v, err := w.token.Attributes(k.Handle, ask...)
	if err != nil {
		return err
	}

	// A key with one of our labels is never an adopted key. Otherwise the database could give a key another purpose just by calling it
	// adopted.
	labelled, labelErr := protocol.LabelPurpose(string(v[pkcs11.CKA_LABEL]))
	k.name = p.Name
	if labelErr == nil {
		_, k.name, _ = protocol.ParseLabel(string(v[pkcs11.CKA_LABEL]))
	}
	switch ours := labelErr == nil; {
	case ours && p.Adopted != nil:
		return protocol.Forbidden(fmt.Errorf("its label says that it was generated here for %s: it is not an adopted key", labelled))
	case ours && labelled != p.Purpose:
		return protocol.Forbidden(fmt.Errorf("its label says that it was generated for %s, not for %s", labelled, p.Purpose))
	case !ours && w.child.Setup.Guarded():
		if err := w.checkAdoption(k, p); err != nil {
			return err
		}
	}

	adopted := p.Adopted != nil
	labelUnprotected := w.weak || changeable
	lacksIssuerName := labelled == logformat.PurposeIssuer && len(v[pkcs11.CKA_SUBJECT]) == 0
	if adopted || labelUnprotected || lacksIssuerName {
		w.journalMu.Lock()
		agrees, err := w.recordBinding(k.binding.SPKIHash, p.BindingDigest())
		w.journalMu.Unlock()

		switch {
		case err != nil:
			return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
		case !agrees:
			return protocol.Forbidden(errors.New("the worker's journal knows this key with another purpose or subject"))
		}

		k.binding.Purpose = p.Purpose
		k.binding.Subject = p.Subject
		return nil
	}

	// Only the label is left to say what the key is for, so a key without one of our labels is refused.
	if labelErr != nil {
		return labelErr
	}

	k.binding.Purpose = labelled
	k.binding.Subject = v[pkcs11.CKA_SUBJECT]
	return nil
}

// recordBinding reports whether a binding agrees with the first binding that was recorded for the key, and records it if it is the first.
func (w *worker) recordBinding(key, binding [32]byte) (agrees bool, err error) {
	a, err := statelog.Read(w.account)
	if err != nil {
		return false, err
	}
	if was, known := a.Bound[fmt.Sprintf("%x", key)]; known {
		return was == fmt.Sprintf("%x", binding), nil
	}

	// Earlier versions recorded bindings only in the journal. It is long, so a binding is also put into the state log.
	agrees, err = w.journal.bindOnce(key, binding)
	if err != nil {
		return false, err
	}
	if !agrees {
		return false, nil
	}

	return true, a.Append("bound %x %x", key, binding)
}

// sign handles one signing request: it parses the messages, records their use in the journal, and then calls the HSM. In that
// order, nothing reaches the HSM that was not checked and recorded.
func (w *worker) sign(session pkcs11.SessionHandle, f job) {
	id, intent, message, ok := protocol.ParseSignRequest(f.Payload)
	messages := [][]byte{message}
	if ok && f.Op == protocol.OpSignSeveral {
		// Several messages need an intent. That rules out checkpoints, whose sizes are checked one at a time.
		messages = protocol.SplitItems(message)
		ok = len(messages) > 0 && intent != logformat.NoIndex
	}
	if !ok {
		w.fail(protocol.Faultf(protocol.ExitProtocol, "sign request of %d bytes", len(f.Payload)))
		return
	}

	// The binding is copied, and completed with the audit log, which may have been pinned after the key was loaded.
	w.mu.RLock()
	k := w.keys[id]
	b := keyuse.Binding{}
	if k != nil {
		b = k.binding
	}
	b.Ledger = w.ledger
	b.Origin = w.origin
	w.mu.RUnlock()

	if k == nil {
		w.reply(f.ID, protocol.StatusKeyFault, []byte("the worker has no such key"))
		return
	}

	messages, contents := w.unpack(&b, messages)
	p, err := parseAll(&b, messages, intent)
	if err != nil {
		w.refuse(f.ID, err)
		return
	}
	approvals, admitted := w.admit(f, k, &b, p.Kind, intent, messages, contents)
	if !admitted {
		return
	}

	// One record covers all messages of a request.
	rec := journal.Record{Kind: journal.KindIntent, Key: b.SPKIHash, SHA256: sha256.Sum256(messages[0]), Number: intent}
	if len(messages) > 1 {
		rec.More = uint32(len(messages) - 1)
		rec.SHA256 = logformat.BatchRoot(messages)
	}

	var details []journal.Record
	switch p.Kind {
	case keyuse.KindProbe:
		rec.Kind = journal.KindProbe

	case keyuse.KindCheckpoint:
		rec.Kind = journal.KindCheckpoint
		rec.Number = p.Size

		w.witness.mu.Lock()
		defer w.witness.mu.Unlock()
		if !w.admitCheckpoint(f, b.SPKIHash, b.Origin, p.Size, messages[0]) {
			return
		}

	default:
		details = w.describe(k, p, messages, approvals)
	}

	// The record is written ahead of the signature. A worker that cannot write its journal exits without signing.
	if err := w.recordUse(rec, details...); err != nil {
		w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
		return
	}

	sigs, fastest, err := w.signAll(session, k, messages, f.arrived)
	if err == nil && p.Kind == keyuse.KindProof {
		last := len(messages) - 1
		if err := w.recordOwnKey(k, messages[last], sigs[last]); err != nil {
			w.fail(&protocol.Fault{Code: protocol.ExitJournal, Err: err})
			return
		}
	}

	rv, fromModule := err.(pkcs11.Error)
	fromCluster := fromModule && w.native
	switch {
	case err == nil && f.Op == protocol.OpSign:
		w.reply(f.ID, protocol.StatusOK, sigs[0])
	case err == nil:
		w.reply(f.ID, protocol.StatusOK, protocol.SeveralAnswer(fastest, sigs))
	case fromModule && slices.Contains(keyFaults, rv):
		w.reply(f.ID, protocol.StatusKeyFault, []byte(rv.Error()))
	case fromCluster && w.token.Lags(rv):
		w.reply(f.ID, protocol.StatusBusy, []byte(rv.Error()))
	default:
		// A handle, a session or the device has failed. A new process is the only remedy that works for every module.
		w.fail(token.Classify("signing", err))
	}
}

// describe returns the records that say what a request signs. The signer compares them with the audit log.
func (w *worker) describe(k *workerKey, p keyuse.Parsed, messages [][]byte, approvals []approvalterms.Use) []journal.Record {
	d := p.Details(messages)
	d.Time = time.Now()
	d.KeyName = k.name
	d.ByRoot = !w.child.Setup.Guarded()
	for _, use := range approvals {
		d.Approval = append(d.Approval, use.Name()...)
	}
	return d.Records()
}

// recordUse writes a use of a key to the journal. A use without an intent is flushed, because nothing else counts it: if a power cut lost
// its record, the HSM's own count would show a signature that nobody can explain.
func (w *worker) recordUse(rec journal.Record, details ...journal.Record) error {
	w.journalMu.Lock()
	if rec.Kind == journal.KindProbe && rec.More == 0 {
		defer w.journalMu.Unlock()
		return w.journal.appendProbe(rec)
	}

	err := w.journal.append(append(details, rec)...)
	file := w.journal.f
	w.journalMu.Unlock()
	if err != nil {
		return err
	}

	if rec.Kind == journal.KindIntent {
		return nil
	}
	return flush(file)
}

// keyFaults are the return codes that concern only one key, so that the worker can continue with the other keys.
var keyFaults = []pkcs11.Error{pkcs11.CKR_KEY_FUNCTION_NOT_PERMITTED, pkcs11.CKR_KEY_TYPE_INCONSISTENT, pkcs11.CKR_KEY_SIZE_RANGE}

// parseAll checks every message of a request, and returns the kind of the last message.
func parseAll(b *keyuse.Binding, messages [][]byte, intent uint64) (p keyuse.Parsed, err error) {
	for _, m := range messages {
		if p, err = b.Parse(m); err != nil {
			return p, err
		}
		if err := checkIntent(p.Kind, intent); err != nil {
			return p, err
		}
	}
	return p, nil
}

// signAll calls the HSM for each message. It also returns the time of the fastest call.
func (w *worker) signAll(
	session pkcs11.SessionHandle, k *workerKey, messages [][]byte, arrived time.Time,
) (sigs [][]byte, fastest time.Duration, err error) {
	inputs := make([][]byte, len(messages), len(messages)+1)
	for i, m := range messages {
		inputs[i] = k.Input(keyuse.DigestToSign(k.Alg, k.binding.Purpose, m, sha256.Sum256(m)))
	}

	// The server cannot verify a MAC. So the same object also computes its check value, once for the request, and that is
	// appended to each MAC.
	if k.Alg.Symmetric() {
		inputs = append(inputs, keyalg.CheckText)
	}

	first := w.pool.enter()
	defer w.pool.leave()

	// A retry continues after the inputs that are already signed, so that the HSM makes no more signatures than the journal
	// counts.
	var signed []token.Signed
	began := time.Now()
	err = w.retryThrottled(arrived, func() error {
		more, err := w.series.Sign(session, k.SigningKey, inputs[len(signed):])
		if len(more) > 0 {
			w.token.NoteSignature()
		}
		signed = append(signed, more...)
		return err
	}, func(rv pkcs11.Error) bool { return w.token.Lags(rv) || rv == pkcs11.CKR_OPERATION_ACTIVE })
	if err != nil {
		return nil, 0, err
	}

	w.pool.observe(k, time.Since(began)/time.Duration(len(inputs)), first)
	var check []byte
	if k.Alg.Symmetric() {
		check = signed[len(messages)].Value
	}

	sigs = make([][]byte, len(messages))
	fastest = signed[0].Took
	for i := range sigs {
		fastest = min(fastest, signed[i].Took)
		if sigs[i], err = k.Alg.EncodeSignature(append(signed[i].Value, check...)); err != nil {
			sigs[i] = nil // the signature has an impossible length, and the server counts nil as a wrong signature
		}
		if w.isOfOtherSecret(k, inputs[i], sigs[i]) {
			sigs[i] = nil
		}
		if e, ok := keyuse.EnvelopeIn(k.binding.Purpose, messages[i]); ok {
			sigs[i] = k.contentKey(e, sigs[i])
		}
	}

	return sigs, fastest, nil
}

// contentKey extracts the content key from a raw RSA result. The block itself never leaves this process, because raw RSA would
// let the server decrypt and sign anything. For that reason the result is verified here. A wrong block gives nil, which the
// server counts as a wrong signature.
func (k *workerKey) contentKey(e keyuse.Envelope, block []byte) []byte {
	defer clear(block)
	if !k.Alg.Verify(k.public, e.Ciphertext, block) {
		return nil
	}
	return rsapad.ContentKey(block, e.OAEP, e.KeySize)
}

// checkIntent enforces that only checkpoints and probes are signed without an intent, and that these never have one.
func checkIntent(k keyuse.Kind, intent uint64) error {
	exempt := k == keyuse.KindCheckpoint || k == keyuse.KindProbe
	if exempt != (intent == logformat.NoIndex) {
		return fmt.Errorf("an intent is needed for everything but checkpoints and probes")
	}
	return nil
}

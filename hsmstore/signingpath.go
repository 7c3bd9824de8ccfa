package hsmstore

import (
	"bytes"
	"context"
	"crypto"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery/admin/approvalterms"
	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
)

// signingPath is the one code path to a signature, apart from the tests of keys below. It commits the intent, finds an HSM that signs, and
// ensures that every intent is closed by exactly one entry (promise P1: every use of a key is recorded first).
//
// These tests use a key without the signing path, and are in no worker's journal. None signs a message that a client chose:
//
//   - The proof of a backup is signed in a ceremony process on the recipient. proveBackups, in internal/keybackup/verify.go,
//     writes and closes its intents itself.
//   - [Rehearse] makes the same proofs without an audit log, and so without intents.
//   - To identify a key, as at an import, a child process has a secret key compute its check value, or a throwaway copy of an
//     EC key sign a fixed text. That has no intent either.
//
// The self-test before a copy, and the diagnosis of a device, also sign without the signing path, but only with throwaway keys.
type signingPath struct {
	ledger  *audit.Ledger
	log     *slog.Logger
	keys    *keyring
	cluster *cluster

	signingLimits *signingLimits
	witnesses     atomic.Pointer[Witnesses] // nil until [Store.UseWitnesses]

	maxBegun     int                   // Config.Queue
	ceremonyOnly func(key string) bool // Config.CeremonyOnly; may be nil

	begun           atomic.Int64  // operations between Begin and the end of their signature
	usedSinceCounts atomic.Bool   // an operation has begun since the last hourly counts
	failovers       atomic.Uint64 // attempts that failed or were too slow

	ledgerGates  ledgerGates
	lastOverload atomic.Pointer[time.Time] // see [Store.LastOverload]

	// ownIntents is the set of the indexes of intents that this process will close. [Store.Reconcile] and the periodic
	// [signingPath.sweep] close this node's other open intents as orphans.
	ownIntents sync.Map
}

// SignRequest is everything that the intent says about one use of a key.
type SignRequest struct {
	Op          audit.Op
	Message     []byte   // the whole message; Begin takes a copy, which alone is signed
	Issuer      [32]byte // SHA-256 of the issuer's SPKI; zero for an issuer key: its own
	Serial      []byte   // the certificate's serial number: big-endian, no leading zero; must match Message
	Shard       uint64   // the CRL shard to which the serial belongs
	SSHSerial   uint64   // an SSH certificate's serial number; must match Message
	Profile     [32]byte
	Evidence    [32]byte
	Checked     audit.CheckedBy // of a file, whose hash is the Evidence
	Requester   string
	Grant       [32]byte
	CRL         *audit.CRLScope // for OpCRL
	Class       Class
	MaxAttempts uint8 // 0: 3
	RowChanges  []audit.RowChange
	Private     []audit.Private
	// Contents has the TSTInfo of each message that is a timestamp, so that its time can be checked against the signing limit.
	Contents [][]byte
	// SignedApproval is the approval of Message. Under signing limits, the certificate of a CA needs an approval, and so does everything
	// that a policy has approved.
	SignedApproval *approvalterms.SignedApproval

	batch      [][]byte     // set by BeginBatch and BeginUses, in place of Message
	uses       audit.Uses   // set by BeginUses
	usesFields audit.Fields // uses, encoded for the intent
}

const defaultAttempts = 3

// Begin checks the request, makes sure that an HSM can sign, commits the intent with req.RowChanges in one transaction, and returns the
// one Operation that may sign req.Message once. The operation must be closed.
//
// Errors before the intent: ErrRefused (key, op and message do not match), a *refusal.Error (the message is above the key's signing limit,
// or lacks its signed approval), ErrRate, ErrUnavailable, ErrBusy. An error of the audit log (audit.ErrUnavailable, audit.ErrConflict …)
// means that no intent can be acted upon.
func (k *Key) Begin(ctx context.Context, req SignRequest) (*Operation, error) {
	if st := k.ShownState(); st != KeyUsable {
		return nil, stateError{k.name, st}
	}
	return k.begin(ctx, req, nil)
}

// begin is Begin without its check that the key is usable. If onlyOn is set, no other HSM signs. That is for key proofs, which also run on
// keys that are unproved or disabled.
func (k *Key) begin(ctx context.Context, req SignRequest, onlyOn *hsm) (*Operation, error) {
	dr := k.signingPath
	stateAtStart := k.State()

	// Only a private copy is checked, recorded and signed, so the caller cannot change the bytes after the check (TOCTOU).
	req.Message = bytes.Clone(req.Message)
	if req.Op.ListsUses() != (req.usesFields != nil) {
		return nil, fmt.Errorf("%w: operation %s does not match the way it was begun", ErrRefused, req.Op)
	}
	if err := k.countRefusal(req.Op, k.checkRequest(req)); err != nil {
		return nil, err
	}

	checked := dr.signingLimits.timeOfCheck()
	verdict, err := dr.signingLimits.check(ctx, k, req)
	if err != nil {
		return nil, k.countRefusal(req.Op, err)
	}
	if err := dr.checkSignerAgrees(ctx, k, req); err != nil {
		return nil, err
	}
	signedApproval, err := dr.checkSignedApprovals(ctx, k, req, verdict, audit.NoIndex)
	if err != nil {
		return nil, k.countRefusal(req.Op, err)
	}
	witnesses, err := dr.witnessesFor(k, req.Op, verdict)
	if err != nil {
		return nil, err
	}

	if req.MaxAttempts == 0 {
		req.MaxAttempts = defaultAttempts
	}
	signsAsIssuer := k.purpose == audit.PurposeIssuer && req.Op != audit.OpKeyProof
	if signsAsIssuer && req.Issuer == ([32]byte{}) {
		req.Issuer = k.spkiHash
	}

	// Overload and an outage are refused here, before the intent, so that they leave nothing in the audit log to close. Less urgent classes
	// get a smaller part of the limit, which reserves capacity for CRLs and OCSP.
	limit := dr.maxBegun * req.Class.Quarters() / 4
	if dr.begun.Add(1) > int64(max(1, limit)) {
		dr.begun.Add(-1)
		return nil, fmt.Errorf("%w: %d operations are waiting; nothing was started, try again later", ErrBusy, limit)
	}

	err = dr.withDiskFull(dr.awaitHSM(ctx, &signJob{key: k, onlyOn: onlyOn}))
	dr.usedSinceCounts.Store(true)

	// Retire sets its flag and then waits for dr.begun to drain. Reading the flag after counting this operation means that
	// either we see the flag, or Retire sees us.
	if dr.cluster.retired.Load() {
		err = protocol.ErrRetired
	}
	if err != nil {
		dr.begun.Add(-1)
		return nil, err
	}

	hash, length := req.hashAndLength()
	in := audit.Intent{
		Op:          req.Op,
		Key:         k.spkiHash,
		Purpose:     k.purpose,
		Algorithm:   k.alg.Identifier,
		TBSHash:     hash,
		TBSLength:   length,
		Batch:       uint64(len(req.batch) - len(req.uses.List)), // listed uses need no count
		Uses:        req.usesFields,
		Issuer:      req.Issuer,
		Serial:      req.Serial,
		Shard:       req.Shard,
		SSHSerial:   req.SSHSerial,
		Profile:     req.Profile,
		Evidence:    req.Evidence,
		Checked:     req.Checked,
		Requester:   req.Requester,
		Grant:       req.Grant,
		Approval:    signedApproval.name,
		MaxAttempts: req.MaxAttempts,
		CRL:         req.CRL,
		Private:     req.Private,
	}

	// A request for MACs also computes the key's check value, which counts as an attempt. At worst every message travels in a
	// request of its own, and so doubles the count.
	if req.Op == audit.OpSeal {
		in.MaxAttempts *= 2
	}

	// The audit log calls this at commit time, after it has told the store of all earlier entries of other nodes. So no intent can follow
	// the entry with which another node disabled the key or retired the cluster.
	in.Precondition = func() error {
		if dr.cluster.retired.Load() {
			return protocol.ErrRetired
		}

		state := k.State()
		proofInSameState := onlyOn != nil && state == stateAtStart
		if state != KeyUsable && !proofInSameState {
			return stateError{k.name, state}
		}
		return nil
	}

	if onlyOn != nil {
		in.HSM = onlyOn.status().Serial
	}

	giveBack, err := dr.signingLimits.take(verdict, len(req.messages()))
	if err != nil {
		dr.begun.Add(-1)
		return nil, k.countRefusal(req.Op, err)
	}

	// This is the write-ahead step. Once it has committed, the intent must be closed: by the operation, or after a crash by
	// Reconcile.
	opened, err := k.commitIntent(ctx, in, req)
	if err != nil {
		dr.begun.Add(-1)
		giveBack()
		return nil, fmt.Errorf("committing the intent to use key %s: %w", k.name, err)
	}
	dr.ownIntents.Store(opened.Index, struct{}{})

	var digest []byte
	if req.batch == nil {
		digest = keyuse.DigestToSign(k.alg, k.purpose, req.Message, hash)
	}

	return &Operation{
		ctx: ctx, key: k, req: req, opened: opened, witnesses: witnesses, queued: true,
		job: signJob{
			key: k, intent: opened.Index, message: req.Message, digest: digest, onlyOn: onlyOn, maxAttempts: req.MaxAttempts,
			contents: dr.signingLimits.contentsToSend(req), signedApproval: signedApproval.encoded, checked: checked,
		},
	}, nil
}

// Check reports whether the key may be used for a message. Errors wrap ErrRefused.
func (k *Key) Check(op audit.Op, message []byte) error {
	return k.countRefusal(op, k.checkRequest(SignRequest{Op: op, Message: message}))
}

// countRefusal adds a refusal to the audit log's summary of refused requests, and returns err unchanged.
func (k *Key) countRefusal(op audit.Op, err error) error {
	if err != nil {
		k.signingPath.ledger.Refused(audit.Refusal{Kind: "hsm:door", Detail: fmt.Sprintf("%s with a key for %s", op, k.purpose)})
	}
	return err
}

// checkRequest applies the same rules as the worker, before anything is written: a message that cannot be signed must not get
// an intent.
func (k *Key) checkRequest(req SignRequest) error {
	want, known := opKinds[req.Op]
	if !known {
		return fmt.Errorf("%w: operation %s signs no message", ErrRefused, req.Op)
	}

	b := k.binding()
	for _, m := range req.messages() {
		if err := k.checkMessage(&b, req, want, m); err != nil {
			return err
		}
	}

	return nil
}

// checkMessage parses one message by the key's purpose, and checks that the intent will describe it truthfully.
func (k *Key) checkMessage(b *keyuse.Binding, req SignRequest, want keyuse.Kind, message []byte) error {
	if len(message) > protocol.MaxMessage {
		return fmt.Errorf("%w: a message of %d bytes; at most %d are signed", ErrRefused, len(message), protocol.MaxMessage)
	}

	p, err := b.Parse(message)
	if err != nil {
		return err
	}

	// Signing code is the one operation that takes two kinds of message.
	codeAsText := req.Op == audit.OpCode && p.Kind == keyuse.KindText
	switch {
	case p.Kind != want && !codeAsText:
		return fmt.Errorf("%w: the message is not valid for operation %s", ErrRefused, req.Op)
	case p.Kind == keyuse.KindCertificate && !bytes.Equal(p.Serial, req.Serial):
		return fmt.Errorf("%w: serial %x of the request is not the %x of the TBSCertificate", ErrRefused, req.Serial, p.Serial)
	case p.SSHSerial != req.SSHSerial:
		return fmt.Errorf("%w: serial %d of the request is not the %d of the SSH certificate", ErrRefused, req.SSHSerial, p.SSHSerial)
	case p.Kind == keyuse.KindCRL && req.CRL == nil:
		return fmt.Errorf("%w: a CRL needs its scope", ErrRefused)
	case !opFitsPurpose(req.Op, k.purpose, p.Kind):
		return fmt.Errorf("%w: a %s key cannot perform operation %s", ErrRefused, k.purpose, req.Op)
	}

	return nil
}

// opFitsPurpose separates the operations whose messages have the same form, so that parsing cannot tell them apart: code from documents,
// and SSH certificates of users from SSH certificates of hosts.
func opFitsPurpose(op audit.Op, purpose audit.Purpose, kind keyuse.Kind) bool {
	signsDocument := op == audit.OpCMS || op == audit.OpXML
	switch {
	case purpose == audit.PurposeCode && signsDocument:
		return false
	case purpose == audit.PurposeDocument && op == audit.OpCode:
		return false
	case kind == keyuse.KindSSH:
		return (purpose == audit.PurposeSSHUser) == (op == audit.OpSSHUser)
	}
	return true
}

// Operation is one use of a key whose intent is in the audit log. It is a crypto.MessageSigner for exactly the message of its request,
// once. It keeps the context of Begin, because crypto.MessageSigner has none.
type Operation struct {
	ctx    context.Context
	key    *Key
	req    SignRequest
	opened audit.Opened

	witnesses *cosign.Quorum // the witnesses that must see the intent first; nil: none

	mu              sync.Mutex
	job             signJob
	signed          bool     // a verified signature exists, so Commit is allowed
	resultHash      [32]byte // the hash of the result, for the done entry
	used            bool     // signing was tried, and cannot be tried again
	queued          bool     // the operation is counted in signingPath.begun
	closed          bool
	commitUncertain bool // a Commit failed, and may have been stored all the same
}

var _ crypto.MessageSigner = (*Operation)(nil)

// Errors for an operation that is used twice or for another message.
var (
	ErrUsed         = errors.New("operation was already used")
	ErrOtherMessage = errors.New("the message does not match the intent")
)

// Public returns the pinned public key.
func (op *Operation) Public() crypto.PublicKey { return op.key.pub }

// Index returns the audit log index of the intent.
func (op *Operation) Index() uint64 { return op.opened.Index }

// Message returns the message of the intent. It must not be changed.
func (op *Operation) Message() []byte { return op.req.Message }

// Attempts reports what was tried so far.
func (op *Operation) Attempts() []audit.Attempt {
	op.mu.Lock()
	defer op.mu.Unlock()
	return append([]audit.Attempt(nil), op.job.tries...)
}

// Sign accepts nothing but the digest of the intent's message, and then signs the
// message. opts must name the key's hash.
func (op *Operation) Sign(rand io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	if !bytes.Equal(digest, op.job.digest) {
		return nil, fmt.Errorf("%w: intent %d", ErrOtherMessage, op.opened.Index)
	}
	return op.SignMessage(rand, op.req.Message, opts)
}

// SignMessage signs the intent's message on whatever HSM is up, verifies the signature with the pinned key, and returns it: ECDSA as ASN.1
// DER, RSA as PKCS #1 v1.5. The rand is not used. The signature must not leave the process before Commit has returned nil. If the key has
// witnesses, it first waits for them.
//
// Errors: ErrOtherMessage, ErrUsed, ErrRefused (by the worker), ErrUnavailable.
func (op *Operation) SignMessage(_ io.Reader, message []byte, opts crypto.SignerOpts) ([]byte, error) {
	if !bytes.Equal(message, op.req.Message) {
		return nil, fmt.Errorf("%w: intent %d", ErrOtherMessage, op.opened.Index)
	}
	if opts != nil && opts.HashFunc() != op.key.alg.Hash {
		return nil, fmt.Errorf("%w: key %s signs with %v, %v was requested", ErrOtherMessage, op.key.name, op.key.alg.Hash, opts.HashFunc())
	}

	op.mu.Lock()
	defer op.mu.Unlock()

	spent := op.used || op.closed
	if spent || op.req.batch != nil {
		return nil, fmt.Errorf("%w: intent %d", ErrUsed, op.opened.Index)
	}

	// The operation is spent even if signing fails. Failover happens inside this one call, within the intent's limit of attempts.
	op.used = true
	defer op.leaveQueue()

	if err := op.awaitWitnesses(); err != nil {
		return nil, err
	}
	if err := op.signAndCheckNonces(&op.job); err != nil {
		return nil, err
	}

	op.signed = true
	op.resultHash = sha256.Sum256(op.job.results[0])
	return op.job.results[0], nil
}

// signAndCheckNonces waits for a slot in the queue, has the cluster fill in the results of a job, and collects their ECDSA nonces
// for Commit.
func (op *Operation) signAndCheckNonces(job *signJob) error {
	dr := op.key.signingPath
	if err := op.showDecisions(); err != nil {
		return err
	}

	acquire := dr.cluster.queue.Acquire
	if op.req.Op.ListsUses() {
		acquire = dr.cluster.queue.AcquireForBatch
	}
	if err := acquire(op.ctx, op.req.Class); err != nil {
		return fmt.Errorf("%w: waiting for an HSM: %w", ErrUnavailable, err)
	}
	defer dr.cluster.queue.Release(op.req.Class)

	audit.Failpoint("after-intent")
	if _, err := dr.sign(op.ctx, job); err != nil {
		return fmt.Errorf("signing under intent %d: %w", op.opened.Index, err)
	}
	dr.cluster.queue.Signed()

	// Two ECDSA signatures with one nonce reveal the private key, so the second must never be released. This check knows only the
	// recent nonces of this process. Commit has the database compare with all others.
	for i, message := range job.messages() {
		if n, ok := op.key.nonceOf(job.results[i], sha256.Sum256(message)); ok {
			if err := op.key.nonces.Check(n.R, n.Message); err != nil {
				dr.quarantine(op.ctx, op.key)
				return nonceError(op.key, op.opened.Index)
			}
			job.nonces = append(job.nonces, n)
		}
	}

	audit.Failpoint("after-signature")
	return nil
}

// leaveQueue takes the operation out of the signing path's count of begun operations. A second call does nothing.
func (op *Operation) leaveQueue() {
	if op.queued {
		op.queued = false
		op.key.signingPath.begun.Add(-1)
	}
}

// Commit closes the intent as done together with the rows p, in one transaction. Signature and Attempts of done are filled in here. It
// completes even if ctx is done meanwhile.
//
// An ECDSA signature whose nonce the key has used before is not committed: the key
// is quarantined.
//
// With an error nothing may be released. audit.ErrConflict and audit.ErrExists come from p.
//
// The signing path treats the outcome as unknown after any audit.ErrUnavailable. That is more cautious than [audit.Ledger.Append], by which
// the entry can have been stored only if the error also wraps audit.ErrDisk or audit.ErrTampered. Close tries to close the intent in either
// case, and the audit log refuses a second closing entry.
func (op *Operation) Commit(ctx context.Context, done audit.Done, p ...audit.RowChange) (audit.Appended, error) {
	op.mu.Lock()
	defer op.mu.Unlock()

	switch {
	case op.closed:
		return audit.Appended{}, fmt.Errorf("%w: intent %d is closed", ErrUsed, op.opened.Index)
	case !op.signed:
		return audit.Appended{}, fmt.Errorf("intent %d has no signature to commit", op.opened.Index)
	}

	// The signing path fills these in itself, so a caller cannot misreport what was signed or how often an HSM was asked.
	done.Signature = op.resultHash
	done.Attempts = op.job.tries
	if op.req.Op.ListsUses() {
		done.Artefact, _ = op.opened.Leaf.Hash(audit.TagTBSHash)
	}

	// Another operation may have quarantined the key since this one was signed.
	if op.key.State() == KeyQuarantined {
		return audit.Appended{}, nonceError(op.key, op.opened.Index)
	}

	// The nonces commit with the done entry, so a repeated nonce fails the whole transaction. Clip keeps append from writing into the
	// caller's array.
	p = slices.Clip(p)
	for _, n := range op.job.nonces {
		p = append(p, n)
	}

	// The signature exists by now, so it is recorded even if the caller has given up.
	var a audit.Appended
	err := retryWhileBusy(func() (err error) {
		a, err = op.key.signingPath.ledger.Done(context.WithoutCancel(ctx), op.opened, done, p...)
		return err
	})
	if errors.Is(err, ErrNonceReused) {
		op.key.signingPath.quarantine(ctx, op.key)
		return audit.Appended{}, nonceError(op.key, op.opened.Index)
	}
	if err != nil {
		op.commitUncertain = op.commitUncertain || errors.Is(err, audit.ErrUnavailable)
		return audit.Appended{}, fmt.Errorf("committing what was signed under intent %d: %w", op.opened.Index, err)
	}

	audit.Failpoint("after-done")
	op.markClosed()
	return a, nil
}

// Close ends the operation. An intent that was not committed is closed as failed if no HSM can have signed, and otherwise as an
// orphan. An orphan with a serial number carries [record.Orphaned], which revokes it. Close after Commit, and a second Close, do
// nothing.
//
// If the audit log does not accept the entry, the intent stays open and that is logged. [Store.Run] closes it later, or [Store.Reconcile]
// at the next start.
func (op *Operation) Close() error {
	op.mu.Lock()
	defer op.mu.Unlock()

	if op.closed {
		return nil
	}

	dr := op.key.signingPath

	// Close is often called because the caller's context is done, and the intent must be closed anyway.
	ctx := context.WithoutCancel(op.ctx)
	err := retryWhileBusy(func() (err error) {
		if !op.job.maybeSigned {
			_, err = dr.ledger.Failed(ctx, op.opened, "no signature was made", op.job.tries)
			return err
		}

		reason := "a signature may exist; it was not released"
		if op.signed {
			reason = "a signature was made and not released" // chancery-verify knows a discarded CRL by these words.
		}

		_, err = dr.ledger.Orphan(ctx, op.opened, reason, op.job.tries, orphanRows(op.opened)...)
		return err
	})

	// A conflict means that the intent is closed already. After a Commit of unknown outcome, that commit was stored.
	if op.commitUncertain && errors.Is(err, audit.ErrConflict) {
		err = nil
	}

	op.markClosed()
	if err != nil {
		dr.log.Error("intent stays open for now", "intent", op.opened.Index, "err", err)
		return fmt.Errorf("closing intent %d: %w", op.opened.Index, err)
	}

	return nil
}

// markClosed ends the operation in memory. If its intent is still open, [signingPath.sweep] may close the intent from now on.
func (op *Operation) markClosed() {
	op.closed = true
	op.leaveQueue()
	op.key.signingPath.ownIntents.Delete(op.opened.Index)
}

// retryWhileBusy repeats a write for about ten seconds while the audit log's queue is full. Unlike an intent, a closing entry cannot be
// refused for overload.
func retryWhileBusy(write func() error) error {
	for i := 0; ; i++ {
		if err := write(); !errors.Is(err, audit.ErrBusy) || i == 1000 {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// orphanRows returns the row change that revokes the serial number of an orphaned intent, if it named one.
func orphanRows(o audit.Opened) []audit.RowChange {
	serial, ok := o.Leaf.Get(audit.TagSerial)
	if !ok {
		return nil
	}
	issuer, _ := o.Leaf.Hash(audit.TagIssuer)
	return []audit.RowChange{record.Orphaned{Intent: o.Index, Issuer: issuer, Serial: serial, At: time.Now().UTC()}}
}

// opKinds says which kinds of messages an operation may carry. An operation that
// is not here has no message to sign.
var opKinds = map[audit.Op]keyuse.Kind{
	audit.OpCertificate: keyuse.KindCertificate,
	audit.OpCRL:         keyuse.KindCRL,
	audit.OpOCSP:        keyuse.KindOCSP,
	audit.OpCMS:         keyuse.KindAttributes,
	audit.OpCode:        keyuse.KindAttributes,
	audit.OpTimestamp:   keyuse.KindTimestamp,
	audit.OpKeyProof:    keyuse.KindProof,
	audit.OpSecret:      keyuse.KindSecret,
	audit.OpRequest:     keyuse.KindRequest,
	audit.OpDigest:      keyuse.KindDigest,
	audit.OpOpenPGP:     keyuse.KindOpenPGP,
	audit.OpXML:         keyuse.KindText,
	audit.OpSSHUser:     keyuse.KindSSH,
	audit.OpSSHHost:     keyuse.KindSSH,

	audit.OpSeal:           keyuse.KindDerivation,
	audit.OpDecrypt:        keyuse.KindDecrypt,
	audit.OpEnvelope:       keyuse.KindEnvelope,
	audit.OpDigestBatch:    keyuse.KindDigest,
	audit.OpTimestampBatch: keyuse.KindTimestamp,
	audit.OpOCSPBatch:      keyuse.KindOCSP,
}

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

	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
)

// door is what a [Key] signs through. It commits the intent, finds a member that signs, and ensures that every intent is
// closed (P1).
type door struct {
	ledger  *audit.Ledger
	log     *slog.Logger
	keys    *keyring
	cluster *cluster

	maxBegun     int                   // Config.Queue
	ceremonyOnly func(key string) bool // may be nil

	begun      atomic.Int64  // operations between Begin and the end of their signature
	used       atomic.Bool   // one has begun since the last hourly counts
	ownIntents sync.Map      // index of an intent -> struct{}: this process will close it
	failovers  atomic.Uint64 // attempts that another attempt followed
}

// SignRequest is everything that the intent says about one use of a key.
type SignRequest struct {
	Op          audit.Op
	Message     []byte   // the whole message; Begin takes a copy, which alone is signed
	Issuer      [32]byte // SHA-256 of the issuer's SPKI; zero for an issuer key: its own
	Serial      []byte   // of the certificate: big-endian, no leading zero; must be the one in Message
	Shard       uint64   // of the issuer's certificates that the serial is in
	SSHSerial   uint64   // of an SSH certificate; must be the one in Message
	Profile     [32]byte
	Evidence    [32]byte
	Requester   string
	Grant       [32]byte
	CRL         *audit.CRLScope // for OpCRL
	Class       Class
	MaxAttempts uint8 // 0: 3
	Projections []audit.Projection
	Private     []audit.Private

	batch  [][]byte   // see BeginBatch
	uses   audit.Uses // see BeginUses
	listed audit.Fields
}

const defaultAttempts = 3

// Begin checks the request, makes sure that a member can sign, commits the intent
// with req.Projections in one transaction, and returns the one Operation that may
// sign req.Message once. The operation must be closed.
//
// Errors before the intent: ErrRefused (key, op and message do not match), ErrUnavailable, ErrBusy. An error of the ledger
// (audit.ErrUnavailable, audit.ErrConflict …) means that no intent can be acted upon.
func (k *Key) Begin(ctx context.Context, req SignRequest) (*Operation, error) {
	if st := k.ShownState(); st != KeyUsable {
		return nil, stateError{k.name, st}
	}
	return k.begin(ctx, req, nil)
}

// begin is Begin, also for a key that is to be proved on one member.
func (k *Key) begin(ctx context.Context, req SignRequest, pinned *member) (*Operation, error) {
	dr := k.door
	was := k.State()
	req.Message = bytes.Clone(req.Message) // the caller may change its slice later
	if req.Op.ListsUses() != (req.listed != nil) {
		return nil, fmt.Errorf("%w: operation %s does not match the way it was begun", ErrRefused, req.Op)
	}
	if err := k.countRefusal(req.Op, k.checkRequest(req)); err != nil {
		return nil, err
	}

	if req.MaxAttempts == 0 {
		req.MaxAttempts = defaultAttempts
	}
	if req.Issuer == ([32]byte{}) && k.purpose == audit.PurposeIssuer && req.Op != audit.OpKeyProof {
		req.Issuer = k.spkiHash
	}

	if limit := dr.maxBegun * req.Class.Quarters() / 4; dr.begun.Add(1) > int64(max(1, limit)) {
		dr.begun.Add(-1)
		return nil, fmt.Errorf("%w: %d operations are waiting; nothing was started, try again later", ErrBusy, limit)
	}

	err := dr.withDiskFull(dr.awaitMember(ctx, &signature{key: k, pinned: pinned}))
	dr.used.Store(true)
	if dr.cluster.retired.Load() { // after it is counted: Retire waits for what has begun
		err = protocol.ErrRetired
	}
	if err != nil {
		dr.begun.Add(-1)
		return nil, err
	}

	hash, octets := req.hashAndLength()
	in := audit.Intent{
		Op:          req.Op,
		Key:         k.spkiHash,
		Purpose:     k.purpose,
		Algorithm:   k.alg.Identifier,
		TBSHash:     hash,
		TBSLength:   octets,
		Batch:       uint64(len(req.batch) - len(req.uses.List)), // listed uses need no count
		Uses:        req.listed,
		Issuer:      req.Issuer,
		Serial:      req.Serial,
		Shard:       req.Shard,
		SSHSerial:   req.SSHSerial,
		Profile:     req.Profile,
		Evidence:    req.Evidence,
		Requester:   req.Requester,
		Grant:       req.Grant,
		MaxAttempts: req.MaxAttempts,
		CRL:         req.CRL,
		Private:     req.Private,
	}

	if req.Op == audit.OpSeal { // at worst each message has a check value of its own
		in.MaxAttempts *= 2
	}

	in.Precondition = func() error {
		if dr.cluster.retired.Load() {
			return protocol.ErrRetired
		}
		if now := k.State(); now != KeyUsable && (pinned == nil || now != was) {
			return stateError{k.name, now}
		}
		return nil
	}

	if pinned != nil {
		in.Member = pinned.status().Serial
	}

	opened, err := dr.ledger.Begin(ctx, in, req.Projections...)
	if err != nil {
		dr.begun.Add(-1)
		return nil, fmt.Errorf("committing the intent to use key %s: %w", k.name, err)
	}
	dr.ownIntents.Store(opened.Index, struct{}{})

	var digest []byte
	if req.batch == nil {
		digest = keyuse.DigestToSign(k.alg, k.purpose, req.Message, hash)
	}

	return &Operation{ctx: ctx, key: k, req: req, opened: opened, waits: true,
		sig: signature{key: k, intent: opened.Index, message: req.Message, digest: digest, pinned: pinned, attempts: req.MaxAttempts}}, nil
}

// Check reports whether the key may be used for a message. Errors wrap ErrRefused.
func (k *Key) Check(op audit.Op, message []byte) error {
	return k.countRefusal(op, k.checkRequest(SignRequest{Op: op, Message: message}))
}

func (k *Key) countRefusal(op audit.Op, err error) error {
	if err != nil {
		k.door.ledger.Refused(audit.Refusal{Kind: "hsm:door", Detail: fmt.Sprintf("%s with a key for %s", op, k.purpose)})
	}
	return err
}

// checkRequest applies the same rules as the worker, before anything is written: a message that cannot be signed must not get
// an intent.
func (k *Key) checkRequest(req SignRequest) error {
	want, known := keyuse.OpKinds[req.Op]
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

func (k *Key) checkMessage(b *keyuse.Binding, req SignRequest, want keyuse.Kind, message []byte) error {
	if len(message) > protocol.MaxMessage {
		return fmt.Errorf("%w: a message of %d bytes; at most %d are signed", ErrRefused, len(message), protocol.MaxMessage)
	}

	p, err := b.Parse(message)
	switch {
	case err != nil:
		return err
	case p.Kind != want && !(req.Op == audit.OpCode && p.Kind == keyuse.KindText):
		return fmt.Errorf("%w: the message is not valid for operation %s", ErrRefused, req.Op)
	case p.Kind == keyuse.KindCertificate && !bytes.Equal(p.Serial, req.Serial):
		return fmt.Errorf("%w: serial %x of the request is not the %x of the TBSCertificate", ErrRefused, req.Serial, p.Serial)
	case p.SSHSerial != req.SSHSerial:
		return fmt.Errorf("%w: serial %d of the request is not the %d of the SSH certificate", ErrRefused, req.SSHSerial, p.SSHSerial)
	case p.Kind == keyuse.KindCRL && req.CRL == nil:
		return fmt.Errorf("%w: a CRL needs its scope", ErrRefused)
	case k.purpose == audit.PurposeCode && (req.Op == audit.OpCMS || req.Op == audit.OpXML),
		k.purpose == audit.PurposeDocument && req.Op == audit.OpCode,
		(k.purpose == audit.PurposeSSHUser) != (req.Op == audit.OpSSHUser) && p.Kind == keyuse.KindSSH:
		return fmt.Errorf("%w: a %s key cannot perform operation %s", ErrRefused, k.purpose, req.Op)
	}

	return nil
}

// Operation is one use of a key whose intent is in the ledger. It is a crypto.MessageSigner for exactly the message of its
// request, once. It keeps the context of Begin, because crypto.MessageSigner has none.
type Operation struct {
	ctx    context.Context
	key    *Key
	req    SignRequest
	opened audit.Opened

	mu     sync.Mutex
	sig    signature
	signed bool
	record [32]byte // what the done entry says of the signature
	used   bool
	waits  bool // counted in door.begun
	closed bool
	unsure bool // Commit failed with an unknown outcome
}

var _ crypto.MessageSigner = (*Operation)(nil)

// Errors for an operation that is used twice or for another message.
var (
	ErrUsed         = errors.New("operation was already used")
	ErrOtherMessage = errors.New("the message does not match the intent")
)

// Public returns the pinned public key.
func (op *Operation) Public() crypto.PublicKey { return op.key.pub }

// Index returns the ledger index of the intent.
func (op *Operation) Index() uint64 { return op.opened.Index }

// Message returns the message of the intent. It must not be changed.
func (op *Operation) Message() []byte { return op.req.Message }

// Attempts reports what was tried so far.
func (op *Operation) Attempts() []audit.Attempt {
	op.mu.Lock()
	defer op.mu.Unlock()
	return append([]audit.Attempt(nil), op.sig.tries...)
}

// Sign accepts nothing but the digest of the intent's message, and then signs the
// message. opts must name the key's hash.
func (op *Operation) Sign(rand io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	if !bytes.Equal(digest, op.sig.digest) {
		return nil, fmt.Errorf("%w: intent %d", ErrOtherMessage, op.opened.Index)
	}
	return op.SignMessage(rand, op.req.Message, opts)
}

// SignMessage signs the intent's message on whatever member is up, verifies the
// signature with the pinned key, and returns it: ECDSA as ASN.1 DER, RSA as
// PKCS #1 v1.5. The rand is not used. The signature must not leave the process
// before Commit has returned nil.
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

	if op.used || op.closed || op.req.batch != nil {
		return nil, fmt.Errorf("%w: intent %d", ErrUsed, op.opened.Index)
	}

	op.used = true
	defer op.leaveQueue()

	if err := op.signAndCheckNonces(&op.sig); err != nil {
		return nil, err
	}

	op.signed, op.record = true, sha256.Sum256(op.sig.results[0])
	return op.sig.results[0], nil
}

// signAndCheckNonces has the cluster fill in the results of one request, and notes their nonces.
func (op *Operation) signAndCheckNonces(r *signature) error {
	dr := op.key.door
	if err := dr.cluster.queue.Acquire(op.ctx, op.req.Class); err != nil {
		return fmt.Errorf("%w: waiting for an HSM: %w", ErrUnavailable, err)
	}
	defer dr.cluster.queue.Release(op.req.Class)

	audit.Failpoint("after-intent")
	if _, err := dr.sign(op.ctx, r); err != nil {
		return fmt.Errorf("signing under intent %d: %w", op.opened.Index, err)
	}

	for i, message := range r.messages() {
		if n, ok := op.key.nonce(r.results[i], sha256.Sum256(message)); ok {
			if err := op.key.nonces.Check(n.R, n.Message); err != nil {
				dr.quarantine(op.ctx, op.key)
				return nonceError(op.key, op.opened.Index)
			}
			r.nonces = append(r.nonces, n)
		}
	}

	audit.Failpoint("after-signature")
	return nil
}

func (op *Operation) leaveQueue() {
	if op.waits {
		op.waits = false
		op.key.door.begun.Add(-1)
	}
}

// Commit closes the intent as done together with the rows p, in one transaction. Signature and Attempts of done are filled in
// here. It completes even if ctx ends meanwhile.
//
// An ECDSA signature whose nonce the key has used before is not committed: the key
// is quarantined.
//
// With an error nothing may be released. audit.ErrConflict and audit.ErrExists come from p. After audit.ErrUnavailable it is
// not known whether the commit succeeded: Close tries to close the intent, else the next start does.
func (op *Operation) Commit(ctx context.Context, done audit.Done, p ...audit.Projection) (audit.Appended, error) {
	op.mu.Lock()
	defer op.mu.Unlock()

	switch {
	case op.closed:
		return audit.Appended{}, fmt.Errorf("%w: intent %d is closed", ErrUsed, op.opened.Index)
	case !op.signed:
		return audit.Appended{}, fmt.Errorf("intent %d has no signature to commit", op.opened.Index)
	}

	done.Signature, done.Attempts = op.record, op.sig.tries
	if op.req.Op.ListsUses() {
		done.Artefact, _ = op.opened.Leaf.Hash(audit.TagTBSHash)
	}
	if op.key.State() == KeyQuarantined {
		return audit.Appended{}, nonceError(op.key, op.opened.Index)
	}

	p = slices.Clip(p)
	for _, n := range op.sig.nonces {
		p = append(p, n)
	}

	var a audit.Appended
	err := retryWhileBusy(func() (err error) {
		a, err = op.key.door.ledger.Done(context.WithoutCancel(ctx), op.opened, done, p...)
		return err
	})
	if errors.Is(err, ErrNonceReused) {
		op.key.door.quarantine(ctx, op.key)
		return audit.Appended{}, nonceError(op.key, op.opened.Index)
	}
	if err != nil {
		op.unsure = op.unsure || errors.Is(err, audit.ErrUnavailable)
		return audit.Appended{}, fmt.Errorf("committing what was signed under intent %d: %w", op.opened.Index, err)
	}

	audit.Failpoint("after-done")
	op.close()
	return a, nil
}

// Close ends the operation. What was not committed is closed in the ledger as failed if no HSM can have signed, else as
// orphan; an orphan with a serial carries [Orphaned]. Close after Commit, and a second Close, do nothing. If the ledger does
// not accept the leaf the intent stays open, is logged, and is closed by [Store.Run] later, or by [Store.Reconcile] at the
// next start.
func (op *Operation) Close() error {
	op.mu.Lock()
	defer op.mu.Unlock()

	if op.closed {
		return nil
	}

	dr := op.key.door
	ctx := context.WithoutCancel(op.ctx)
	err := retryWhileBusy(func() (err error) {
		if !op.sig.sent {
			_, err = dr.ledger.Failed(ctx, op.opened, "no signature was made", op.sig.tries)
			return err
		}

		reason := "a signature may exist; it was not released"
		if op.signed {
			reason = "a signature was made and not released"
		}

		_, err = dr.ledger.Orphan(ctx, op.opened, reason, op.sig.tries, orphaned(op.opened)...)
		return err
	})
	if op.unsure && errors.Is(err, audit.ErrConflict) {
		err = nil // the commit of unknown outcome succeeded: the intent is closed
	}

	op.close()
	if err != nil {
		dr.log.Error("intent stays open for now", "intent", op.opened.Index, "err", err)
		return fmt.Errorf("closing intent %d: %w", op.opened.Index, err)
	}

	return nil
}

func (op *Operation) close() {
	op.closed = true
	op.leaveQueue()
	op.key.door.ownIntents.Delete(op.opened.Index)
}

// retryWhileBusy retries while the ledger's queue is full: a closing leaf must be written.
func retryWhileBusy(write func() error) error {
	for i := 0; ; i++ {
		if err := write(); !errors.Is(err, audit.ErrBusy) || i == 1000 {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// orphaned returns the projection of an orphan leaf, if its intent named a serial.
func orphaned(o audit.Opened) []audit.Projection {
	serial, ok := o.Leaf.Get(audit.TagSerial)
	if !ok {
		return nil
	}
	issuer, _ := o.Leaf.Hash(audit.TagIssuer)
	return []audit.Projection{record.Orphaned{Intent: o.Index, Issuer: issuer, Serial: serial, At: time.Now().UTC()}}
}

package audit

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/mod/sumdb/note"
)

// CheckpointStorage keeps the checkpoints, in the same database as the audit log.
type CheckpointStorage interface {
	// PutCheckpoint is called twice for a checkpoint: with the note "" before the body is signed, and with the signed note
	// afterwards. A size has only one body ever, so another body for a stored size is ErrTampered.
	PutCheckpoint(ctx context.Context, size uint64, body, note string) error
	// LastCheckpoint returns the signed note with the largest size, or ErrNotFound.
	LastCheckpoint(ctx context.Context) (note string, err error)
}

// CheckpointSigner signs checkpoints with HSM keys that do nothing else. Each HSM of the cluster has its own key, except in older audit
// logs, where all HSMs hold the same key. Package hsmstore implements it.
type CheckpointSigner interface {
	// SignCheckpoint has all checkpoint keys sign the body of a checkpoint (C2SP tlog-checkpoint) at the same time. It returns
	// a line for each key, in order of generation. The line of a key that could not sign says why; that is not an error as long
	// as another key has signed.
	//
	// An HSM's worker process refuses another origin, and any tree that does not continue the last tree that it has signed. Such a refusal
	// is ErrTampered, because the audit log is no longer what the worker saw.
	SignCheckpoint(ctx context.Context, body []byte) ([]CheckpointLine, error)
}

// CheckpointLine is one checkpoint key's result for a body.
type CheckpointLine struct {
	Key           string // its name
	SPKI          []byte // DER
	CreationEntry uint64 // index of the entry that generated the key; 0 if genesis names it
	Signature     []byte // if nil, Err says why
	Err           error
}

// Body returns the text of a checkpoint: origin, size, root (C2SP tlog-checkpoint).
func (h Head) Body(origin string) []byte {
	root := h.Root()
	return fmt.Appendf(nil, "%s\n%d\n%s\n", origin, h.Size, base64.StdEncoding.EncodeToString(root[:]))
}

// The signature types of C2SP signed-note that checkpoint keys have.
const (
	noteEd25519 = 1
	noteECDSA   = 2
)

// noteVerifier checks the lines of one checkpoint key in a signed note.
type noteVerifier struct {
	name   string
	pub    crypto.PublicKey
	hash   uint32 // the key ID
	encode []byte // signature type ‖ key, as verifier keys have it
}

// NoteVerifier makes a verifier for package note from a checkpoint key (SPKI DER). The key ID of Ed25519 is SHA-256(name ‖ "\n" ‖ 0x01 ‖
// key)[:4], and the key ID of ECDSA P-256 is SHA-256(SPKI DER)[:4] (C2SP signed-note).
func NoteVerifier(origin string, spki []byte) (note.Verifier, error) {
	return newNoteVerifier(origin, spki)
}

func newNoteVerifier(origin string, spki []byte) (*noteVerifier, error) {
	pub, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return nil, fmt.Errorf("checkpoint key: %w", err)
	}

	v := &noteVerifier{name: origin, pub: pub}
	var sum [32]byte
	switch k := pub.(type) {
	case ed25519.PublicKey:
		v.encode = append([]byte{noteEd25519}, k...)
		sum = sha256.Sum256(append([]byte(origin+"\n"), v.encode...))
	case *ecdsa.PublicKey:
		if k.Curve != elliptic.P256() {
			return nil, fmt.Errorf("checkpoint key is on curve %s, must be P-256 or Ed25519", k.Curve.Params().Name)
		}
		v.encode = append([]byte{noteECDSA}, spki...)
		sum = sha256.Sum256(spki)
	default:
		return nil, fmt.Errorf("checkpoint key is %T, must be Ed25519 or ECDSA P-256", pub)
	}

	v.hash = binary.BigEndian.Uint32(sum[:])
	return v, nil
}

// VerifierKey returns a checkpoint key (SPKI DER) in the form in which tools for signed notes accept it: <origin>+<key ID,
// hex>+<base64 of type and key> (C2SP signed-note).
func VerifierKey(origin string, spki []byte) (string, error) {
	v, err := newNoteVerifier(origin, spki)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s+%08x+%s", origin, v.hash, base64.StdEncoding.EncodeToString(v.encode)), nil
}

func (v *noteVerifier) Name() string    { return v.name }
func (v *noteVerifier) KeyHash() uint32 { return v.hash }

// Verify expects the signature without the four bytes of the key ID, which package note
// strips. The signature type is part of the key ID only, not of the signature.
func (v *noteVerifier) Verify(msg, sig []byte) bool {
	switch k := v.pub.(type) {
	case ed25519.PublicKey:
		return ed25519.Verify(k, msg, sig)
	case *ecdsa.PublicKey:
		sum := sha256.Sum256(msg)
		return ecdsa.VerifyASN1(k, sum[:], sig)
	}
	return false
}

// line returns the signature's line in a note.
func (v *noteVerifier) line(sig []byte) string {
	return "\u2014 " + v.name + " " + base64.StdEncoding.EncodeToString(append(binary.BigEndian.AppendUint32(nil, v.hash), sig...)) + "\n"
}

// OpenCheckpoint verifies a signed note with the checkpoint keys (SPKI DER) of its audit log, and returns the checkpoint. At least one of
// the keys must have signed it, and none of them may have an invalid signature. Signatures of other keys are ignored.
func OpenCheckpoint(signed, origin string, keys [][]byte) (Checkpoint, error) {
	c, _, err := OpenNote(signed, origin, keys)
	return c, err
}

// OpenNote is OpenCheckpoint; it also returns the note, whose Sigs are the verified lines.
func OpenNote(signed, origin string, keys [][]byte) (Checkpoint, *note.Note, error) {
	var vs []note.Verifier
	for _, k := range keys {
		v, err := newNoteVerifier(origin, k)
		if err != nil {
			return Checkpoint{}, nil, err
		}
		vs = append(vs, v)
	}

	n, err := note.Open([]byte(signed), note.VerifierList(vs...))
	if err != nil {
		return Checkpoint{}, nil, fmt.Errorf("checkpoint: %w", err)
	}

	c, err := ParseCheckpointOf(n.Text, origin)
	c.Note = signed
	return c, n, err
}

// ParseCheckpointOf is ParseCheckpoint for the checkpoints of one audit log.
func ParseCheckpointOf(text, origin string) (Checkpoint, error) {
	c, err := ParseCheckpoint(text)
	if err != nil {
		return Checkpoint{}, fmt.Errorf("checkpoint: %w", err)
	}
	if c.Origin != origin {
		return Checkpoint{}, fmt.Errorf("checkpoint: origin %q is not %q", c.Origin, origin)
	}
	return c, nil
}

// Checkpointer signs the head of the tree when it has grown: at most once a second, unless somebody waits for a checkpoint (see
// [Checkpointer.Expedite]). Every checkpoint key whose HSM is up signs, and one signature is enough.
//
// These signatures have no intent, because each entry would call for another checkpoint. Instead the body is stored before it is
// signed, and an hourly entry records the number of checkpoints.
type Checkpointer struct {
	// OnSigned may be nil, and is set before the first use. It is called when there is a new signed checkpoint, and must not block.
	OnSigned func()

	ledger *Ledger
	stored CheckpointStorage
	signer CheckpointSigner
	anchor string // append-only file for the signed notes; "" for none
	logs   []*Syslog
	log    *slog.Logger

	awaited chan struct{} // holds a value if somebody waits for the next checkpoint

	mu         sync.Mutex
	last       uint64 // size of the head that was last signed
	unanchored string // signed note that the anchor does not hold yet

	missing string    // keys without a line in the last note
	logged  time.Time // when that was logged
}

// NewCheckpointer creates the checkpointer of l. Each signed note is also appended to the file anchor, unless that is "", and
// sent to the logs that can be reached. A later note covers any that they miss.
func NewCheckpointer(l *Ledger, st CheckpointStorage, s CheckpointSigner, anchor string, logs ...*Syslog) *Checkpointer {
	return &Checkpointer{ledger: l, stored: st, signer: s, anchor: anchor, logs: logs, log: l.opt.Log, awaited: make(chan struct{}, 1)}
}

// Expedite makes Run sign the committed entries without its usual pause. It does not block. All calls that arrive while a checkpoint is
// being signed share the next checkpoint.
func (c *Checkpointer) Expedite() {
	select {
	case c.awaited <- struct{}{}:
	default:
	}
}

// Run signs checkpoints until ctx is done, and then a final checkpoint. When the audit log is closed nothing is signed any more; if that is
// because a disk failed, Run returns the error, as only a restart helps.
func (c *Checkpointer) Run(ctx context.Context) error {
	for {
		// A closed audit log gets no more checkpoints, because a signature would vouch for a tree that may have been tampered with.
		if err := c.ledger.Broken(); errors.Is(err, ErrDisk) {
			return err
		} else if err != nil {
			<-ctx.Done()
			return nil
		}

		select {
		case <-c.ledger.changed:
		case <-ctx.Done():
			// Cover the last entries too, so that they do not stay unsigned while the server is down.
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
			defer cancel()
			if err := c.Sign(last); err != nil {
				c.log.Warn("last checkpoint not signed", "err", err)
			}
			return nil
		}

		// This checkpoint serves everybody who has asked so far.
		select {
		case <-c.awaited:
		default:
		}

		awaited := c.awaited
		if err := c.Sign(ctx); err != nil && ctx.Err() == nil {
			c.log.Error("checkpoint not signed", "err", err)
			c.retry()
			awaited = nil // after a failure, nobody can shorten the pause
		}

		// Whatever is appended during this pause shares the next checkpoint.
		select {
		case <-time.After(time.Second):
		case <-awaited:
		case <-ctx.Done():
		}
	}
}

// retry makes Run sign again even if the audit log does not grow.
func (c *Checkpointer) retry() {
	select {
	case c.ledger.changed <- struct{}{}:
	default:
	}
}

// Sign signs the present head unless its size is already signed. A head that contradicts what was signed before closes the audit log.
func (c *Checkpointer) Sign(ctx context.Context) error {
	signed, err := c.signAndAnchor(ctx)
	if err != nil {
		c.closeLedgerFor(err)
		return err
	}
	if signed.Size == 0 {
		return nil
	}

	if c.OnSigned != nil {
		c.OnSigned()
	}

	// A syslog receiver may be slow, so this happens outside the lock.
	for _, s := range c.logs {
		if err := s.Send(signed); err != nil {
			c.log.Error("checkpoint did not reach a log system; a later one will cover it", "size", signed.Size, "err", err)
		}
	}

	return nil
}

// closeLedgerFor closes the audit log if a checkpoint failed because entries were lost or changed, or because a disk failed.
func (c *Checkpointer) closeLedgerFor(err error) {
	switch {
	case c.ledger.Broken() != nil:
	// The audit log is closed already, and whatever closed it has decided whether the server stays up.
	case errors.Is(err, ErrLost) && c.ledger.opt.Shared:
		// The sequencer finds the same loss when it next polls the head, and stops the server.
	case errors.Is(err, ErrLost), errors.Is(err, ErrDisk):
		c.ledger.fence(err)
	case errors.Is(err, ErrTampered):
		// The server stays up, as when the sweeper finds tampering: CRLs are still served, and /readyz says what is wrong.
		c.ledger.Halt(err)
	}
}

// signAndAnchor signs the head and appends the note to the anchor. A checkpoint of size 0 means that there was nothing to sign.
func (c *Checkpointer) signAndAnchor(ctx context.Context) (Checkpoint, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// If the last note could not be anchored, that comes first. No further checkpoint is signed until it succeeds.
	if err := c.flushAnchor(); err != nil {
		return Checkpoint{}, err
	}

	signed, err := c.sign(ctx)
	if err != nil {
		return Checkpoint{}, err
	}
	if signed.Size == 0 {
		return Checkpoint{}, nil
	}
	return signed, c.flushAnchor()
}

// sign signs and stores a checkpoint of the present head, and leaves its note in c.unanchored. The caller holds c.mu.
func (c *Checkpointer) sign(ctx context.Context) (Checkpoint, error) {
	var none Checkpoint
	if err := c.ledger.Broken(); err != nil {
		return none, err
	}

	head := c.ledger.Head()
	if head.Size == 0 || head.Size == c.last {
		return none, nil
	}

	origin := c.ledger.Origin()

	// With several nodes, a failover may have lost the entries that this node knows, and their tree must not be signed. Or
	// another node has signed this head already.
	if c.ledger.opt.Shared {
		if err := CheckHeadStored(ctx, c.ledger.st, head); err != nil {
			return none, err
		}

		other, err := c.signedElsewhere(ctx, head)
		if err != nil {
			return none, err
		}
		if other.Size > 0 {
			return other, nil
		}
	}

	// The stored body takes the place of an intent. It also keeps two different trees of one size from being signed. A crash
	// after this leaves an unsigned checkpoint, which verifiers accept.
	body := head.Body(origin)
	if err := c.stored.PutCheckpoint(ctx, head.Size, string(body), ""); err != nil {
		return none, fmt.Errorf("storing checkpoint %d: %w", head.Size, err)
	}

	lines, err := c.signer.SignCheckpoint(ctx, body)
	if err != nil {
		return none, fmt.Errorf("signing checkpoint %d: %w", head.Size, err)
	}

	// Only signatures that verify go into the note, because a single invalid one would make verifiers reject all of it.
	var signed strings.Builder
	signed.WriteString(string(body) + "\n")
	for i := range lines {
		l := &lines[i]
		if l.Err != nil {
			continue
		}

		var v *noteVerifier
		v, l.Err = c.verifierFor(ctx, l)
		if l.Err != nil {
			continue
		}
		if !v.Verify(body, l.Signature) {
			l.Err = errors.New("its signature does not verify")
			continue
		}
		signed.WriteString(v.line(l.Signature))
	}

	c.logMissing(lines)

	// A new key counts only after an older key has signed a checkpoint that covers its generation. Until then, a note of new keys alone
	// would be a violation, and must not be stored.
	vouched, err := c.hasTrustedSigner(ctx, head.Size, lines)
	if err != nil {
		return none, err
	}
	if !vouched {
		other, err := c.signedElsewhere(ctx, head)
		if err != nil {
			return none, err
		}
		if other.Size > 0 {
			return other, nil
		}
		return none, fmt.Errorf(
			"checkpoint %d is signed only by keys whose generation no earlier checkpoint covers; it waits for an older key", head.Size)
	}

	// Verify the finished note as any reader would, and only then store it. A crash after that leaves it out of the anchor, and
	// the next checkpoint covers its entries.
	opened, err := OpenCheckpoint(signed.String(), origin, c.ledger.checkpointKeys())
	if err != nil {
		return none, err
	}
	if err := c.stored.PutCheckpoint(ctx, head.Size, string(body), signed.String()); err != nil {
		return none, fmt.Errorf("storing signed checkpoint %d: %w", head.Size, err)
	}

	c.last = head.Size
	c.unanchored = signed.String()
	return opened, nil
}

// hasTrustedSigner reports whether one of the lines is by a key that verifiers already trust: a key of genesis or of a replacement, or a
// key whose generation a smaller signed checkpoint covers. Package integrity explains the rule.
func (c *Checkpointer) hasTrustedSigner(ctx context.Context, size uint64, lines []CheckpointLine) (bool, error) {
	eldest := uint64(NoIndex)
	for _, l := range lines {
		if l.Err == nil {
			eldest = min(eldest, l.CreationEntry)
		}
	}

	ofGenesis := eldest == 0
	unsigned := eldest == NoIndex // the caller rejects this when it verifies the note
	if ofGenesis || unsigned {
		return true, nil
	}

	// The key of a replacement counts at once, because the officers signed the key itself.
	if at := c.ledger.Replaced(); at > 0 && eldest == at+1 {
		return true, nil
	}

	note, err := c.Latest(ctx)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading the newest checkpoint: %w", err)
	}

	covers, err := noteSize(note)
	if err != nil {
		return false, err
	}

	return covers > eldest && covers < size, nil
}

// signedElsewhere returns a stored checkpoint that covers the head, signed by another node or before a restart, and leaves it to
// be anchored here too. Size 0 means that there is none.
func (c *Checkpointer) signedElsewhere(ctx context.Context, head Head) (Checkpoint, error) {
	size := head.Size
	note, err := c.Latest(ctx)
	if errors.Is(err, ErrNotFound) {
		return Checkpoint{}, nil
	}
	if err != nil {
		return Checkpoint{}, fmt.Errorf("reading the newest checkpoint: %w", err)
	}

	covers, err := noteSize(note)
	if err != nil {
		return Checkpoint{}, err
	}
	if covers < size {
		return Checkpoint{}, nil
	}

	other, err := OpenCheckpoint(note, c.ledger.Origin(), c.ledger.checkpointKeys())
	if err != nil {
		return Checkpoint{}, nil // this node may not know its keys yet, and signs a checkpoint of its own
	}
	if other.Size == size && other.Root != head.Root() {
		return Checkpoint{}, fmt.Errorf("%w: checkpoint %d, signed by another node, is for a different tree", ErrTampered, size)
	}

	c.last = size
	c.unanchored = note
	return other, nil
}

// logMissingEvery is how often a line that stays missing is logged.
const logMissingEvery = 10 * time.Minute

// logMissing logs keys that have not signed: when that begins, changes or ends, and periodically while it lasts.
func (c *Checkpointer) logMissing(lines []CheckpointLine) {
	var names []string
	var why []error
	for _, l := range lines {
		if l.Err != nil {
			names = append(names, l.Key)
			why = append(why, fmt.Errorf("%s: %w", l.Key, l.Err))
		}
	}

	missing := strings.Join(names, " ")
	reminderDue := missing != "" && time.Since(c.logged) >= logMissingEvery
	switch {
	case missing == c.missing && !reminderDue:
		return
	case missing == "":
		c.log.Info("every checkpoint key signs again")
	default:
		c.log.Warn("checkpoint lacks signatures from some keys; the other signatures are sufficient",
			"keys", missing, "signed", len(lines)-len(names), "err", errors.Join(why...))
	}

	c.missing = missing
	c.logged = time.Now()
}

// flushAnchor appends the note that the anchor lacks.
func (c *Checkpointer) flushAnchor() error {
	if c.anchor == "" || c.unanchored == "" {
		return nil
	}
	if err := appendAnchor(c.anchor, c.unanchored); err != nil {
		return fmt.Errorf("writing anchor: %w", err)
	}
	c.unanchored = ""
	return nil
}

// Latest returns the newest signed checkpoint note.
func (c *Checkpointer) Latest(ctx context.Context) (string, error) {
	return c.stored.LastCheckpoint(ctx)
}

// Newest is [Checkpointer.Latest] with the note's text parsed. It verifies no signature.
func (c *Checkpointer) Newest(ctx context.Context) (Checkpoint, error) {
	signed, err := c.Latest(ctx)
	if err != nil {
		return Checkpoint{}, err
	}

	text, _, _ := strings.Cut(signed, "\n\n")
	newest, err := ParseCheckpoint(text + "\n")
	if err != nil {
		return Checkpoint{}, fmt.Errorf("%w: newest checkpoint in the table ledger_checkpoint: %w", ErrTampered, err)
	}

	newest.Note = signed
	return newest, nil
}

// noteSize returns the tree size that a signed note claims, without verifying it.
func noteSize(signed string) (uint64, error) {
	_, after, _ := strings.Cut(signed, "\n")
	line, _, _ := strings.Cut(after, "\n")
	size, err := strconv.ParseUint(line, 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%w: newest checkpoint in the table ledger_checkpoint", ErrTampered)
	}
	return size, nil
}

// ProofText returns the inclusion proof of an entry in the newest signed checkpoint, as a C2SP tlog-proof whose extra data is the
// leaf itself. An entry that no checkpoint covers yet is ErrNotFound; one follows within two seconds.
func (c *Checkpointer) ProofText(ctx context.Context, index uint64) ([]byte, error) {
	signed, err := c.Latest(ctx)
	if err != nil {
		return nil, err
	}
	return c.ProofIn(ctx, signed, index)
}

// ProofIn is [Checkpointer.ProofText] for any signed checkpoint of the audit log.
func (c *Checkpointer) ProofIn(ctx context.Context, signed string, index uint64) ([]byte, error) {
	size, err := noteSize(signed)
	if err != nil {
		return nil, err
	}
	if index >= size {
		return nil, fmt.Errorf("%w: no checkpoint covers entry %d yet; try again in two seconds", ErrNotFound, index)
	}

	proof, err := Proof(ctx, c.ledger.st, index, size)
	if err != nil {
		return nil, err
	}

	var leaf []byte
	if err := c.ledger.st.Leaves(ctx, index, index+1, func(_ uint64, b []byte) error { leaf = b; return nil }); err != nil {
		return nil, err
	}

	out := fmt.Appendf(nil, "c2sp.org/tlog-proof@v1\nextra %s\nindex %d\n", base64.StdEncoding.EncodeToString(leaf), index)
	for _, h := range proof {
		out = append(out, base64.StdEncoding.EncodeToString(h[:])+"\n"...)
	}

	return append(append(out, '\n'), signed...), nil
}

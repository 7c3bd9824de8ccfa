package hsmstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
)

// ErrImport is the only error for a blob that does not unwrap to the expected key. It gives no details, so that it cannot
// serve as a decryption oracle.
var ErrImport = errors.New(
	"the blob did not unwrap to the key of that public key or check value; check that they and the algorithm belong together, " +
		"and that a private key is PKCS #8 DER; then wrap it in a new session, with that session's key and hash")

// ErrImportOpen means that another import session is open; only one is allowed.
var ErrImportOpen = errors.New("another import is open; finish it, or close it with chancery key import-session --close")

// importLife is how long a session waits for its blob.
const importLife = 15 * time.Minute

// ImportSpec describes a key to be imported.
type ImportSpec struct {
	Name      string
	Purpose   audit.Purpose
	Algorithm string   // one of keyalg.Names but Ed25519
	Subject   []byte   // issuer keys: the subject Name DER of the CA's certificate
	SPKI      []byte   // public half, DER (AES-256: [CheckInfo]); it is in the act, so the officers see which key is imported
	Mechanism string   // ImportRSAAES or ImportRSAOAEP
	Blob      []byte   // wrapped private key
	Members   []string // that are to hold the key, the session's among them; nil: all
}

// Act returns the act that a grant must list for the import.
func (p ImportSpec) Act() string {
	return admin.ImportKeyAct(p.Name, p.Purpose.String(), p.Algorithm, p.Subject, sha256.Sum256(p.SPKI))
}

// ImportSession holds a one-time wrapping key on one member. The key lives in the
// memory of one ceremony process and ends with it: after one blob, with Close, or
// after 15 minutes.
type ImportSession struct {
	imports *Imports
	member  *member
	proc    *process.Ceremony
	pair    transfer.ImportPair
	expires time.Time
	timer   *time.Timer

	mu     sync.Mutex
	closed bool
}

// BeginImport generates the wrapping key of an import on one member. There is one session at a time; it must be closed.
//
// Errors wrap ErrUnavailable (the member is not up), ErrPIN, ErrModule (its module
// cannot unwrap), ErrImportOpen.
func (im *Imports) BeginImport(ctx context.Context, memberName string) (*ImportSession, error) {
	m := im.cluster.member(memberName)
	if m == nil || m.worker() == nil {
		return nil, fmt.Errorf("%w: import on member %q: it is not up; members are %v", ErrUnavailable, memberName, im.cluster.names())
	}
	if m.cfg.WeakUnwrap {
		return nil, fmt.Errorf("%w: the module of member %s ignores unwrap templates (weak_unwrap); import on another member",
			ErrModule, memberName)
	}
	if !im.importing.CompareAndSwap(false, true) {
		return nil, ErrImportOpen
	}

	i := &ImportSession{imports: im, member: m, expires: time.Now().Add(importLife)}
	if err := i.start(ctx); err != nil {
		i.Close()
		return nil, err
	}
	i.timer = time.AfterFunc(importLife, func() { i.Close() })
	return i, nil
}

func (i *ImportSession) start(ctx context.Context) (err error) {
	if i.proc, err = process.StartCeremony(ctx, i.member.cfg, i.member.status().Serial, protocol.Mandate{}, false); err != nil {
		return err
	}
	i.pair, err = transfer.NewImportPair(ctx, i.proc, i.member.cfg.Name)
	return err
}

// WrappingKey returns the public key to wrap to, SPKI DER.
func (i *ImportSession) WrappingKey() []byte { return slices.Clone(i.pair.SPKI) }

// Hash is that of RSA-OAEP and of its MGF1, with an empty label: "SHA-256", or "SHA-1" where the module supports no other.
// OAEP does not rely on the collision resistance of its hash (RFC 8017 §B.1).
func (i *ImportSession) Hash() string { return i.pair.Hash }

// Mechanisms are those that the member's module can unwrap.
func (i *ImportSession) Mechanisms() []string { return slices.Clone(i.pair.Mechanisms) }

// Expires is when the session expires.
func (i *ImportSession) Expires() time.Time { return i.expires }

// Close ends the session and its wrapping key. A second Close does nothing.
func (i *ImportSession) Close() error {
	i.mu.Lock()
	defer i.mu.Unlock()

	if i.closed {
		return nil
	}

	i.closed = true
	if i.timer != nil {
		i.timer.Stop()
	}
	if i.proc != nil {
		i.proc.End()
	}

	i.imports.importing.Store(false)
	return nil
}

// Finish unwraps the blob inside the token under the template of all our keys, records the import (the leaf shows
// LOCAL=false: the key was outside an HSM), proves it against spec.SPKI, copies it to the other members, and makes it usable.
// A spec that is refused leaves the session open; everything else ends it.
//
// Errors: ErrImport for whatever is wrong with the blob; else they wrap
// admin.ErrNotGranted, audit.ErrExists, ErrUnavailable, ErrUsed (the session is over).
func (i *ImportSession) Finish(ctx context.Context, grant *admin.Grant, spec ImportSpec) (*Key, error) {
	im := i.imports
	unlock, err := im.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return nil, err
	}
	defer unlock()

	members, err := i.mayImport(spec)
	if err != nil {
		return nil, err
	}

	auth := im.mandates.ForGrant(ctx, grant).For(spec.Act())
	recipients, err := im.backups.hooks.Open(ctx, auth,
		KeySpec{Purpose: spec.Purpose, Algorithm: spec.Algorithm, Members: spec.Members}.backedUp())
	if err != nil {
		return nil, err
	}
	defer recipients.End()

	if err := recipients.CanHold(spec.Name, spec.Algorithm); err != nil && !i.member.native() {
		return nil, err
	}
	if err := grant.Spend(spec.Act()); err != nil {
		return nil, fmt.Errorf("key %q: %w", spec.Name, err)
	}
	defer i.Close()

	if auth.Err != nil {
		return nil, fmt.Errorf("key %q: %w", spec.Name, auth.Err)
	}

	var b *pendingKey
	if old := im.unfinished(spec); old != nil {
		b, err = im.resume(ctx, grant, old, members)
	} else {
		b, err = i.bringIn(ctx, grant, auth, spec, members)
	}
	if err != nil {
		return nil, err
	}

	b.backup = recipients.Any() && !b.origin.native()
	if b.backup || len(b.targets()) > 0 {
		if err := im.copyAndBackUp(ctx, grant, b, auth, recipients); err != nil {
			return nil, err
		}
	}

	keys, err := im.lifecycle.prove(ctx, grant, []*pendingKey{b})
	if err != nil {
		return nil, err
	}

	return keys[0], nil
}

// unfinished returns the key of a spec if an earlier import has recorded it and then failed, as when an SO PIN did not come.
func (im *Imports) unfinished(spec ImportSpec) *Key {
	k := im.keys.lookup(spec.Name)
	if k == nil || k.State() != KeyUnproved || k.adopted != nil {
		return nil
	}

	rec := k.record()
	same := bytes.Equal(rec.SPKI, spec.SPKI) && bytes.Equal(rec.Subject, spec.Subject) && rec.Purpose == spec.Purpose &&
		rec.Algorithm == spec.Algorithm && rec.Confined == (spec.Members != nil)
	if !same {
		return nil
	}

	return k
}

// mayResume refuses to finish a key that was generated here, or to leave a copy on an HSM that the request does not name.
func (im *Imports) mayResume(k *Key, members []*member) error {
	imported, err := im.lifecycle.WasImported(context.Background(), k.name)
	if err != nil {
		return err
	}
	if !imported {
		return fmt.Errorf("key %q: its generation is unfinished; repeat that, or choose another name: %w", k.name, audit.ErrExists)
	}
	return im.lifecycle.checkHolders(k, members)
}

// resume continues with the key that is on its first token already. The blob is not needed.
func (im *Imports) resume(ctx context.Context, grant *admin.Grant, k *Key, members []*member) (*pendingKey, error) {
	rec := k.record()
	origin := im.cluster.member(rec.Origin)
	if !slices.Contains(members, origin) {
		return nil, fmt.Errorf("key %q: %s, where its import began, no longer holds it; destroy the key", k.name, rec.Origin)
	}
	if err := im.door.proveOn(ctx, grant, k, origin); err != nil {
		return nil, fmt.Errorf("key %q: %w", k.name, err)
	}

	object := rec.Object()
	object.Replicable = !origin.native()
	return &pendingKey{spec: KeySpec{Name: k.name}, members: members, origin: origin, object: object, rec: rec}, nil
}

// bringIn makes the blob a recorded and proved key on the session's member.
func (i *ImportSession) bringIn(
	ctx context.Context, grant *admin.Grant, auth protocol.Mandate, spec ImportSpec, members []*member,
) (_ *pendingKey, err error) {
	im := i.imports

	// 1. Unwrap it into the token.
	o := protocol.KeyObject{
		Name:       spec.Name,
		Purpose:    spec.Purpose,
		Algorithm:  spec.Algorithm,
		Subject:    spec.Subject,
		SPKI:       spec.SPKI,
		Replicable: !i.member.native(),
	}

	rand.Read(o.ID[:])
	auth.Account = i.member.cfg.JournalPath + protocol.AccountSuffix
	var got protocol.Imported
	if err := i.do(ctx, protocol.CmdImport,
		protocol.ImportKey{Mandate: auth, Act: spec.Act(), Key: o, Mechanism: spec.Mechanism, Blob: spec.Blob}, &got); err != nil {
		return nil, err
	}
	if got.Failed {
		return nil, fmt.Errorf("key %q: %w", spec.Name, ErrImport)
	}

	// 2. Record it in the ledger.
	b := &pendingKey{spec: KeySpec{Name: spec.Name}, members: members, origin: i.member, object: o, created: got.Created,
		rec: KeyRecord{ID: o.ID, Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm, SPKI: spec.SPKI, Subject: spec.Subject,
			Origin: i.member.cfg.Name, Members: []string{i.member.cfg.Name}, Confined: spec.Members != nil, State: KeyUnproved}}
	if b.rec.CreationEntry, err = im.recordImport(ctx, grant, b,
		fmt.Sprintf("%s, OAEP %s, %s", spec.Mechanism, i.pair.Hash, got.How)); err != nil {
		return nil, errors.Join(err, i.undo(ctx))
	}

	// 3. Prove that it is the expected key before copying it anywhere.
	if err := i.proveImport(ctx, grant, b); err != nil {
		return nil, err
	}

	return b, nil
}

// do sends a command to the session's process.
func (i *ImportSession) do(ctx context.Context, op byte, q, a any) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed {
		return fmt.Errorf("%w: the import session has ended; start another", ErrUsed)
	}
	return i.proc.Do(ctx, op, q, a)
}

// mayImport checks all that can be known before the token sees the blob.
func (i *ImportSession) mayImport(spec ImportSpec) ([]*member, error) {
	im := i.imports
	k := KeySpec{Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm, Subject: spec.Subject, Members: spec.Members}
	if err := k.validate(); err != nil {
		return nil, err
	}
	if spec.Purpose == audit.PurposeProbe || spec.Purpose == audit.PurposeCheckpoint {
		return nil, fmt.Errorf("key %q: keys of %s must be generated here and cannot be imported", spec.Name, spec.Purpose)
	}

	pub, alg, err := keyalg.ParseSPKI(spec.SPKI, spec.Algorithm)
	if err != nil {
		return nil, fmt.Errorf("key %q: %w", spec.Name, err)
	}
	if alg.Scheme == keyalg.SchemeEdDSA {
		return nil, fmt.Errorf("key %q: Ed25519 keys are not imported: modules do not unwrap them; generate a new one", spec.Name)
	}
	if k, ok := pub.(*rsa.PublicKey); ok && k.E != 65537 {
		return nil, fmt.Errorf("key %q: its RSA exponent is %d, and only 65537 is supported", spec.Name, k.E)
	}

	if err := protocol.CheckWrapped(spec.Blob); err != nil {
		return nil, fmt.Errorf("blob: %w", err)
	}
	if err := i.pair.CheckBlob(spec.Name, spec.Algorithm, pub, spec.Mechanism, spec.Blob); err != nil {
		return nil, err
	}

	var members []*member
	for _, m := range im.cluster.list() {
		if spec.Members != nil && !slices.Contains(spec.Members, m.cfg.Name) || !m.replicates() || !m.mayHold(spec.Purpose) {
			continue
		}
		if m.goesWithout(spec.Algorithm) && spec.Members == nil && m != i.member {
			continue
		}

		if m.goesWithout(spec.Algorithm) {
			return nil, fmt.Errorf("key %q: member %s has no %s keys; import it on one that has", spec.Name, m.cfg.Name, spec.Algorithm)
		}
		if m.worker() == nil {
			return nil, fmt.Errorf("%w: key %q: member %s is %s; all members of a new key must be up",
				ErrUnavailable, spec.Name, m.cfg.Name, m.status().State)
		}
		members = append(members, m)
	}

	if !slices.Contains(members, i.member) || spec.Members != nil && len(members) != len(spec.Members) {
		return nil, fmt.Errorf(
			"key %q: its members %v must be members of the cluster whose role allows it, and the session's %s one of them",
			spec.Name, spec.Members, i.member.cfg.Name)
	}
	if err := checkCopyable(k, members); err != nil {
		return nil, err
	}
	if old := im.unfinished(spec); old != nil {
		return members, im.mayResume(old, members)
	}

	return members, im.keys.checkUnused(spec.Name, sha256.Sum256(spec.SPKI))
}

// recordImport writes the leaf of an import and returns its index.
func (im *Imports) recordImport(ctx context.Context, grant *admin.Grant, b *pendingKey, mechanism string) (uint64, error) {
	f, err := creationFields(grant, b, b.origin, b.created.Attributes)
	if err != nil {
		return 0, err
	}
	f.Text(audit.TagMechanism, mechanism)
	a, err := im.ledger.Append(ctx, audit.Event(audit.OpKeyImport, f), record.PutKey{KeyRecord: b.rec})
	if err != nil {
		return 0, fmt.Errorf("recording the import of key %q: %w", b.rec.Name, err)
	}
	return a.Index, nil
}

// proveImport has the imported key sign its challenge. One that does not match its public key is destroyed.
func (i *ImportSession) proveImport(ctx context.Context, grant *admin.Grant, b *pendingKey) error {
	im := i.imports
	k, err := newKey(im.door, b.rec)
	if err != nil {
		return fmt.Errorf("key %q: %w", b.rec.Name, err)
	}
	im.keys.put(k)

	if err := im.cluster.reloadKeys(ctx); err != nil {
		return err
	}
	if err := im.cluster.awaitKeysOn(ctx, i.member, []KeyID{k.id}); err != nil {
		return err
	}

	err = im.door.proveOn(ctx, grant, k, i.member)
	if !errors.Is(err, errBadSig) && !errors.Is(err, errKeyFault) && !errors.Is(err, errUnusable) {
		return err
	}

	im.log.Warn("imported key failed its key proof", "key", k.name, "err", err)
	if err := i.undo(ctx); err != nil {
		return fmt.Errorf("key %q: %w; removing it: %w", k.name, ErrImport, err)
	}

	_, err = im.ledger.Append(context.WithoutCancel(ctx),
		audit.Event(audit.OpKeyState, k.stateFields(KeyDestroyed, "the imported key did not prove itself against its public half")),
		record.SetKeyState{ID: k.id, From: []KeyState{KeyUnproved}, To: KeyDestroyed}, record.KeyGone{ID: k.id, Member: i.member.cfg.Name})
	if err != nil {
		return fmt.Errorf("recording that key %q is gone: %w", k.name, err)
	}

	k.setMembers(nil)
	k.setState(KeyDestroyed)
	return fmt.Errorf("key %q: %w", k.name, ErrImport)
}

// undo destroys what the session has put on the token.
func (i *ImportSession) undo(ctx context.Context) error {
	return i.do(context.WithoutCancel(ctx), protocol.CmdImportUndo, struct{}{}, &json.RawMessage{})
}

// copyAndBackUp copies an imported key to its other members and to backup recipients.
func (im *Imports) copyAndBackUp(
	ctx context.Context, grant *admin.Grant, b *pendingKey, auth protocol.Mandate, to keybackup.OpenRecipients,
) error {
	from, err := openSources(ctx, auth, []*pendingKey{b})
	defer from.end()
	if err != nil {
		return err
	}

	err = im.lifecycle.copyToMembers(ctx, from, auth, []*pendingKey{b}, func(c copied, b *pendingKey) error {
		return im.lifecycle.recordCopy(ctx, grant, c, b, record.KeyCopied{ID: b.rec.ID, Member: c.member.cfg.Name})
	})
	if err != nil {
		return err
	}

	return backUpNewKeys(ctx, grant, to, from, []*pendingKey{b})
}

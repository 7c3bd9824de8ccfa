package hsmstore

import (
	"bytes"
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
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

// importLifetime is how long a session waits for its blob.
const importLifetime = 15 * time.Minute

// ImportSpec describes a key to be imported.
type ImportSpec struct {
	Name      string
	Purpose   audit.Purpose
	Algorithm string   // one of keyalg.Names but Ed25519
	Subject   []byte   // issuer keys: the subject Name DER of the CA's certificate
	SPKI      []byte   // public half, DER (AES-256: [CheckInfo]); it is in the act, so the officers see which key is imported
	Mechanism string   // ImportRSAAES or ImportRSAOAEP
	Blob      []byte   // wrapped private key
	HSMs      []string // the HSMs that are to hold the key, the session's HSM among them; nil: all
}

// Act returns the act that a grant must list for the import.
func (p ImportSpec) Act() string {
	return quorum.ImportKeyAct(p.Name, p.Purpose.String(), p.Algorithm, p.Subject, sha256.Sum256(p.SPKI))
}

// ImportSession holds a one-time wrapping key on one HSM. The key lives in the memory of one ceremony process and is destroyed with it:
// after one blob, with Close, or after 15 minutes.
type ImportSession struct {
	imports *Imports
	hsm     *hsm
	proc    *process.Ceremony
	pair    transfer.ImportPair
	expires time.Time
	timer   *time.Timer
	passed  sync.Map // the protocol.ImportTrial values that the device has passed

	mu     sync.Mutex
	closed bool
}

// BeginImport generates the wrapping key of an import on one HSM. There is one session at a time; it must be closed.
//
// Errors wrap ErrUnavailable (the HSM is not up), ErrPIN, ErrModule (its module cannot unwrap), ErrImportOpen.
func (im *Imports) BeginImport(ctx context.Context, hsmName string) (*ImportSession, error) {
	m := im.cluster.hsm(hsmName)
	if m == nil || m.worker() == nil {
		return nil, fmt.Errorf("%w: import on HSM %q: it is not up; the HSMs are %v", ErrUnavailable, hsmName, im.cluster.names())
	}
	if m.cfg.WeakUnwrap {
		return nil, fmt.Errorf("%w: the module of HSM %s ignores unwrap templates (weak_unwrap); import on another HSM",
			ErrModule, hsmName)
	}
	if m.vendor().NoUnwrap {
		return nil, protocol.Limitf("HSM %s cannot unwrap keys; import the key with the vendor's tools, and then adopt it", hsmName)
	}
	if !im.importing.CompareAndSwap(false, true) {
		return nil, ErrImportOpen
	}

	sess := &ImportSession{imports: im, hsm: m, expires: time.Now().Add(importLifetime)}
	if err := sess.start(ctx); err != nil {
		sess.Close()
		return nil, err
	}
	sess.timer = time.AfterFunc(importLifetime, func() { sess.Close() })
	return sess, nil
}

func (sess *ImportSession) start(ctx context.Context) (err error) {
	if sess.proc, err = process.StartCeremony(ctx, sess.hsm.cfg, sess.hsm.status().Serial, protocol.Approval{}, false); err != nil {
		return err
	}
	sess.pair, err = transfer.NewImportPair(ctx, sess.proc, sess.hsm.cfg.Name)
	return err
}

// WrappingKey returns the public key to wrap to, SPKI DER.
func (sess *ImportSession) WrappingKey() []byte { return slices.Clone(sess.pair.SPKI) }

// Hash is the hash function of RSA-OAEP and of its MGF1, with an empty label: "SHA-256", or "SHA-1" where the module supports no other.
// OAEP does not rely on the collision resistance of its hash (RFC 8017 §B.1).
func (sess *ImportSession) Hash() string { return sess.pair.Hash }

// Mechanisms are the mechanisms that the HSM's module can unwrap.
func (sess *ImportSession) Mechanisms() []string { return slices.Clone(sess.pair.Mechanisms) }

// Expires is when the session expires.
func (sess *ImportSession) Expires() time.Time { return sess.expires }

// Close ends the session and its wrapping key. A second Close does nothing.
func (sess *ImportSession) Close() error {
	sess.mu.Lock()
	defer sess.mu.Unlock()

	if sess.closed {
		return nil
	}

	sess.closed = true
	if sess.timer != nil {
		sess.timer.Stop()
	}
	if sess.proc != nil {
		sess.proc.End()
	}

	sess.imports.importing.Store(false)
	return nil
}

// Finish imports a key. It unwraps the blob inside the token under the template of all our keys, and records the import. The entry shows
// LOCAL=false, because the key has been outside an HSM. Then it proves the key against spec.SPKI, copies it to the other HSMs and the
// backup recipients, and makes it usable.
//
// A spec that is refused leaves the session open; everything else ends it. The error is ErrImport for whatever is wrong with the
// blob. Others wrap quorum.ErrNotGranted, audit.ErrExists, ErrUnavailable, or ErrUsed if the session is over.
func (sess *ImportSession) Finish(ctx context.Context, grant *admin.Grant, spec ImportSpec) (*Key, error) {
	im := sess.imports
	unlock, err := im.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return nil, err
	}
	defer unlock()

	hsms, err := sess.mayImport(spec)
	if err != nil {
		return nil, err
	}

	auth := im.approvals.ForGrant(ctx, grant).For(spec.Act())
	key := KeySpec{Purpose: spec.Purpose, Algorithm: spec.Algorithm, HSMs: spec.HSMs}
	recipients, err := im.backups.hooks.Open(ctx, auth, im.backups.whyNone(sess.hsm, key) == "")
	if err != nil {
		return nil, err
	}
	defer recipients.End()

	// Opening the recipients has shown which algorithms they have.
	getsBackup := recipients.Any() && im.backups.whyNone(sess.hsm, key) == ""
	if err := recipients.CanHold(spec.Name, spec.Algorithm); err != nil && getsBackup {
		return nil, err
	}

	// Once the act is spent, the session ends whatever happens: its wrapping key is for one blob.
	if err := grant.Spend(spec.Act()); err != nil {
		return nil, fmt.Errorf("key %q: %w", spec.Name, err)
	}
	defer sess.Close()

	if auth.Err != nil {
		return nil, fmt.Errorf("key %q: %w", spec.Name, auth.Err)
	}

	var pk *pendingKey
	if old := im.unfinishedKey(spec); old != nil {
		pk, err = im.resume(ctx, grant, old, hsms)
	} else {
		pk, err = sess.unwrapAndProve(ctx, grant, auth, spec, hsms)
	}
	if err != nil {
		return nil, err
	}

	pk.backup = getsBackup && !pk.origin.native()
	if pk.backup || len(pk.targets()) > 0 {
		if err := im.copyAndBackUp(ctx, grant, pk, auth, recipients); err != nil {
			return nil, err
		}
	}

	keys, err := im.lifecycle.proveKeys(ctx, grant, []*pendingKey{pk})
	if err != nil {
		return nil, err
	}

	return keys[0], nil
}

// unfinishedKey returns the key of a spec if an earlier import has recorded it and then failed, for example because an SO PIN was
// not supplied. Otherwise it returns nil.
func (im *Imports) unfinishedKey(spec ImportSpec) *Key {
	k := im.keys.lookup(spec.Name)
	if k == nil || k.adopted != nil {
		return nil
	}
	if !k.isUnprovedAs(spec.Purpose, spec.Algorithm, spec.Subject) {
		return nil
	}

	sameKey := bytes.Equal(k.spki, spec.SPKI)
	sameConfinement := k.confined == (spec.HSMs != nil)
	if !sameKey || !sameConfinement {
		return nil
	}

	return k
}

// mayResume refuses to finish a key that was generated here, or to leave a copy on an HSM that the request does not name.
func (im *Imports) mayResume(k *Key, hsms []*hsm) error {
	imported, err := im.lifecycle.WasImported(context.Background(), k.name)
	if err != nil {
		return err
	}
	if !imported {
		return fmt.Errorf("key %q: its generation is unfinished; repeat that, or choose another name: %w", k.name, audit.ErrExists)
	}
	return im.lifecycle.checkHolders(k, hsms)
}

// resume continues with the key that is on its first token already. The blob is not needed.
func (im *Imports) resume(ctx context.Context, grant *admin.Grant, k *Key, hsms []*hsm) (*pendingKey, error) {
	rec := k.record()
	origin := im.cluster.hsm(rec.Origin)
	if !slices.Contains(hsms, origin) {
		return nil, fmt.Errorf("key %q: %s, where its import began, no longer holds it; destroy the key", k.name, rec.Origin)
	}

	// The earlier attempt may have ended before its proof, and an unproved key must not be copied anywhere.
	if err := im.signingPath.proveOn(ctx, grant, k, origin); err != nil {
		return nil, fmt.Errorf("key %q: %w", k.name, err)
	}

	object := rec.Object()
	object.Replicable = !origin.native()
	return &pendingKey{spec: KeySpec{Name: k.name}, hsms: hsms, origin: origin, object: object, rec: rec}, nil
}

// unwrapAndProve turns the blob into a recorded key that has passed its proof on the session's HSM.
func (sess *ImportSession) unwrapAndProve(
	ctx context.Context, grant *admin.Grant, auth protocol.Approval, spec ImportSpec, hsms []*hsm,
) (_ *pendingKey, err error) {
	im := sess.imports

	// 1. Unwrap it into the token. The session's process was started before the vote, so the Approval comes with the command.
	o := protocol.KeyObject{
		Name:       spec.Name,
		Purpose:    spec.Purpose,
		Algorithm:  spec.Algorithm,
		Subject:    spec.Subject,
		SPKI:       spec.SPKI,
		Replicable: !sess.hsm.native(),
	}

	o.ID = protocol.NewKeyID(spec.Name)
	var got protocol.Imported
	if err := sess.command(ctx, protocol.CmdImport,
		protocol.ImportKey{Approval: auth, Act: spec.Act(), Key: o, Mechanism: spec.Mechanism, Blob: spec.Blob}, &got); err != nil {
		return nil, err
	}
	if got.Failed {
		return nil, fmt.Errorf("key %q: %w", spec.Name, ErrImport)
	}

	// 2. Record it as unproved. If that fails the object is removed, so that the token keeps no key that the audit log lacks. It stays if
	// the entry may have been committed after all, because a repeated import then expects it.
	pk := &pendingKey{spec: KeySpec{Name: spec.Name}, hsms: hsms, origin: sess.hsm, object: o, created: got.Created,
		rec: KeyRecord{ID: o.ID, Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm, SPKI: spec.SPKI, Subject: spec.Subject,
			Origin: sess.hsm.cfg.Name, Members: []string{sess.hsm.cfg.Name}, Confined: spec.HSMs != nil, State: KeyUnproved}}
	if pk.rec.CreationEntry, err = im.recordImport(ctx, grant, pk,
		fmt.Sprintf("%s, OAEP %s, %s", spec.Mechanism, sess.pair.Hash, got.How)); err != nil {
		if mayHaveCommitted(err) {
			return nil, err
		}
		return nil, errors.Join(err, sess.undo(ctx))
	}

	// 3. Prove that it is the expected key before copying it anywhere.
	if err := sess.proveImport(ctx, grant, pk); err != nil {
		return nil, err
	}

	return pk, nil
}

// command sends a command to the session's ceremony process, unless the session has ended.
func (sess *ImportSession) command(ctx context.Context, op byte, q, a any) error {
	sess.mu.Lock()
	defer sess.mu.Unlock()
	if sess.closed {
		return fmt.Errorf("%w: the import session is closed or has expired; start another", ErrUsed)
	}
	return sess.proc.Do(ctx, op, q, a)
}

// mayImport checks everything that can be known before the token sees the blob, and returns the HSMs that are to hold the key.
func (sess *ImportSession) mayImport(spec ImportSpec) ([]*hsm, error) {
	im := sess.imports
	k := KeySpec{Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm, Subject: spec.Subject, HSMs: spec.HSMs}
	if err := k.validate(); err != nil {
		return nil, err
	}
	if isHSMsOwn(spec.Purpose) {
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

	// These checks look only at what is public about the blob, so unlike ErrImport their errors can give details.
	if err := protocol.CheckWrapped(spec.Blob); err != nil {
		return nil, fmt.Errorf("blob: %w", err)
	}
	if err := sess.pair.CheckBlob(spec.Name, spec.Algorithm, pub, spec.Mechanism, spec.Blob); err != nil {
		return nil, err
	}

	var hsms []*hsm
	for _, m := range im.cluster.list() {
		wanted := spec.HSMs == nil || slices.Contains(spec.HSMs, m.cfg.Name)
		allowed := m.replicates() && m.mayHold(spec.Purpose)
		if !wanted || !allowed {
			continue
		}

		// An HSM without ML-DSA is skipped, unless the request names it or the session is on it.
		if m.skippedFor(spec.Algorithm) {
			if spec.HSMs == nil && m != sess.hsm {
				continue
			}
			return nil, fmt.Errorf("key %q: HSM %s has no %s keys; import it on one that has", spec.Name, m.cfg.Name, spec.Algorithm)
		}
		if m.worker() == nil {
			return nil, fmt.Errorf("%w: key %q: HSM %s is %s; all HSMs of a new key must be up",
				ErrUnavailable, spec.Name, m.cfg.Name, m.status().State)
		}
		hsms = append(hsms, m)
	}

	someUnsuitable := spec.HSMs != nil && len(hsms) != len(spec.HSMs)
	if !slices.Contains(hsms, sess.hsm) || someUnsuitable {
		return nil, fmt.Errorf(
			"key %q: its HSMs %v must be in the cluster, have a role that allows the key, and include the session's HSM %s",
			spec.Name, spec.HSMs, sess.hsm.cfg.Name)
	}
	if err := checkCopyable(k, hsms); err != nil {
		return nil, err
	}
	if old := im.unfinishedKey(spec); old != nil {
		return hsms, im.mayResume(old, hsms)
	}

	if err := im.keys.checkUnused(spec.Name, sha256.Sum256(spec.SPKI)); err != nil {
		return nil, err
	}

	return hsms, sess.tryDevice(spec)
}

// tryDevice has the session's HSM import a throwaway key of the same kind. A device that cannot would otherwise fail only after the vote,
// and with ErrImport, which blames the blob.
func (sess *ImportSession) tryDevice(spec ImportSpec) error {
	trial := protocol.ImportTrial{
		Algorithm: spec.Algorithm, Mechanism: spec.Mechanism, BlobLength: len(spec.Blob), Replicable: !sess.hsm.native(),
	}
	if _, passed := sess.passed.Load(trial); passed {
		return nil
	}

	// The caller's context is not used, because its end would kill the process, and the wrapping key with it.
	var why string
	if err := sess.command(context.Background(), protocol.CmdImportTrial, trial, &why); err != nil {
		return err
	}
	if why != "" {
		return fmt.Errorf("key %q: the device of HSM %s cannot import %s keys by %s, whatever the blob holds; "+
			"import it on another HSM, or generate a new key. With a throwaway key: %s",
			spec.Name, sess.hsm.cfg.Name, spec.Algorithm, spec.Mechanism, why)
	}

	sess.passed.Store(trial, true)
	return nil
}

// recordImport writes the entry of an import and returns its index.
func (im *Imports) recordImport(ctx context.Context, grant *admin.Grant, pk *pendingKey, mechanism string) (uint64, error) {
	f, err := creationFields(grant, pk, pk.origin, pk.created.Attributes)
	if err != nil {
		return 0, err
	}
	f.Text(audit.TagMechanism, mechanism)
	a, err := im.ledger.Append(ctx, audit.Event(audit.OpKeyImport, f), record.PutKey{KeyRecord: pk.rec})
	if err != nil {
		return 0, fmt.Errorf("recording the import of key %q: %w", pk.rec.Name, err)
	}
	return a.Index, nil
}

// proveImport has the imported key sign its challenge. A key that does not match its public key is destroyed.
func (sess *ImportSession) proveImport(ctx context.Context, grant *admin.Grant, pk *pendingKey) error {
	im := sess.imports
	k, err := newKey(im.signingPath, pk.rec)
	if err != nil {
		return fmt.Errorf("key %q: %w", pk.rec.Name, err)
	}
	im.keys.put(k)

	if err := im.cluster.reloadKeys(ctx); err != nil {
		return err
	}
	if err := im.cluster.awaitKeysOn(ctx, sess.hsm, []KeyID{k.id}); err != nil {
		return err
	}

	// Only a fault of the key itself destroys it. After any other error it stays unproved, and the import can be repeated.
	err = im.signingPath.proveOn(ctx, grant, k, sess.hsm)
	tokenRefusesKey := errors.Is(err, errKeyFault) || errors.Is(err, errUnusable)
	if !tokenRefusesKey && !errors.Is(err, errBadSig) {
		return err
	}

	im.log.Warn("imported key failed its key proof", "key", k.name, "err", err)

	// The object is removed before the audit log says so. The record stays, as destroyed, and its name cannot be used again.
	if err := sess.undo(ctx); err != nil {
		return fmt.Errorf("key %q: %w; removing it: %w", k.name, ErrImport, err)
	}

	_, err = im.ledger.Append(context.WithoutCancel(ctx),
		audit.Event(audit.OpKeyState, k.stateFields(KeyDestroyed, "the imported key did not prove itself against its public half")),
		record.SetKeyState{ID: k.id, From: []KeyState{KeyUnproved}, To: KeyDestroyed},
		record.KeyGone{ID: k.id, Member: sess.hsm.cfg.Name})
	if err != nil {
		return fmt.Errorf("recording that key %q is gone: %w", k.name, err)
	}

	k.setHSMs(nil)
	k.setState(KeyDestroyed)
	return fmt.Errorf("key %q: %w", k.name, ErrImport)
}

// undo destroys what the session has put on the token.
func (sess *ImportSession) undo(ctx context.Context) error {
	return sess.command(context.WithoutCancel(ctx), protocol.CmdImportUndo, struct{}{}, &json.RawMessage{})
}

// copyAndBackUp copies an imported key to its other HSMs and to backup recipients.
func (im *Imports) copyAndBackUp(
	ctx context.Context, grant *admin.Grant, pk *pendingKey, auth protocol.Approval, to keybackup.OpenRecipients,
) error {
	from, err := openSources(ctx, auth, []*pendingKey{pk})
	defer from.end()
	if err != nil {
		return err
	}

	err = im.lifecycle.copyToHSMs(ctx, from, auth, []*pendingKey{pk}, func(c keyCopy, pk *pendingKey) error {
		return im.lifecycle.recordCopy(ctx, grant, c, pk, record.KeyCopied{ID: pk.rec.ID, Member: c.hsm.cfg.Name})
	})
	if err != nil {
		return err
	}

	return backUpNewKeys(ctx, grant, to, from, []*pendingKey{pk})
}

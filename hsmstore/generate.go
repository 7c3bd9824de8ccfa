package hsmstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
)

// KeySpec describes a key to be generated.
type KeySpec struct {
	Name      string
	Purpose   audit.Purpose
	Algorithm string // see [KeyRecord]
	Subject   []byte // issuer Name DER (RFC 5280 §4.1.2.4): issuer keys sign under no other name
	// HSMs lists the HSMs that are to hold the key; nil: all HSMs whose role allows it, and for ML-DSA only those that support ML-DSA. A
	// key on an HSM with native replication, and a checkpoint key, is non-extractable and lives only there.
	HSMs       []string
	SkipNative bool // without Members: only the HSMs to which keys can be copied
}

// Act returns the act that a grant must list for the key.
func (p KeySpec) Act() string {
	return quorum.GenerateKeyAct(p.Name, p.Purpose.String(), p.Algorithm, p.Subject, p.HSMs...)
}

func (p KeySpec) validate() error {
	if err := hsmconfig.CheckName("key", p.Name); err != nil {
		return err
	}
	if !keyuse.SignsAnything(p.Purpose) {
		return fmt.Errorf("key %s: keys of %s sign nothing", p.Name, p.Purpose)
	}
	if _, err := keyalg.ByName(p.Algorithm); err != nil {
		return fmt.Errorf("key %s: %w", p.Name, err)
	}

	if err := keyalg.CheckPurpose(p.Algorithm, p.Purpose.String()); err != nil {
		return fmt.Errorf("key %s: %w", p.Name, err)
	}
	if p.Algorithm != keyalg.HMAC256 && (p.Purpose == audit.PurposeSecret) != (p.Algorithm == keyalg.AES256) {
		return fmt.Errorf("key %s: the purpose secret needs %s or %s, and %[2]s serves no other", p.Name, keyalg.AES256, keyalg.HMAC256)
	}
	if (p.Purpose == audit.PurposeIssuer) != (len(p.Subject) > 0) {
		return fmt.Errorf("key %s: issuer keys have a subject, no others do", p.Name)
	}

	return nil
}

// pendingKey is a key on its way from a spec to a usable key.
type pendingKey struct {
	spec       KeySpec
	hsms       []*hsm
	origin     *hsm // where the key is generated
	object     protocol.KeyObject
	rec        KeyRecord
	created    protocol.CreatedKey
	fresh      bool     // the key is generated in this ceremony, and not left by a ceremony that was interrupted
	backup     bool     // the key is wrapped to the backup recipients
	finalState KeyState // its state after the last proof; "": usable
}

// GenerateKey generates one key; see [Lifecycle.GenerateKeys].
func (lc *Lifecycle) GenerateKey(ctx context.Context, grant *admin.Grant, spec KeySpec) (*Key, error) {
	keys, err := lc.GenerateKeys(ctx, grant, spec)
	if err != nil {
		return nil, err
	}
	return keys[0], nil
}

// GenerateKeys generates keys in one ceremony: it spends the act of each key, generates them on one HSM, copies them to the other HSMs in
// their specs, wraps them to the backup recipients, and proves each copy through the signing path; each step is recorded in the audit log.
// Only then are they usable.
//
// A key that an interrupted ceremony left unproved stays so until the officers approve a new request for it. The call with that grant
// continues where the first call stopped.
//
// All HSMs of the specs must be up. On an HSM with native replication a key is non-extractable and can have no other HSM; an Ed25519 key
// lives on one HSM too.
//
// Errors wrap quorum.ErrNotGranted, ErrUnavailable, ErrPIN, audit.ErrExists for a name
// that is taken.
func (lc *Lifecycle) GenerateKeys(ctx context.Context, grant *admin.Grant, specs ...KeySpec) ([]*Key, error) {
	for _, p := range specs {
		// A known name is exempt, because the shared checkpoint key of an older genesis may have to be finished.
		newCheckpointKey := p.Purpose == audit.PurposeCheckpoint && lc.keys.lookup(p.Name) == nil
		if newCheckpointKey && len(p.HSMs) != 1 {
			return nil, fmt.Errorf("key %q: a checkpoint key never leaves its HSM; name the one that is to hold it", p.Name)
		}
	}

	unlock, err := lc.coordinator.lock(ctx, lockTimeout(grant))
	if err != nil {
		return nil, err
	}
	defer unlock()

	return lc.generate(ctx, grant, lc.approvals.ForGrant(ctx, grant), specs)
}

// generate is GenerateKeys, with the coordinator's lock held.
func (lc *Lifecycle) generate(ctx context.Context, grant *admin.Grant, auth protocol.Approval, specs []KeySpec) ([]*Key, error) {
	var wanted []string
	for _, p := range specs {
		if err := lc.checkResumable(ctx, p); err != nil {
			return nil, err
		}
		wanted = append(wanted, p.Act())
	}

	// 1. Check what can be checked before a key exists, and spend the acts. That includes logging in on the backup recipients, because a
	// key must not become usable without its backup. So a recipient's ceremony process verifies the signed approval, records it as spent in
	// its token's state log and logs in the SO, all before Grant.Spend. No key or KEK is created until after that.
	recipients, err := lc.backups.hooks.Open(ctx, auth.For(wanted...), slices.ContainsFunc(specs, lc.needsRecipients))
	if err != nil {
		return nil, err
	}
	defer recipients.End()

	pending, acts, err := lc.planAndSpend(grant, specs)
	if err != nil {
		return nil, err
	}

	for _, pk := range pending {
		if err := lc.checkNameUnused(ctx, pk); err != nil {
			return nil, err
		}
	}

	for _, pk := range pending {
		pk.backup = recipients.Any() && lc.backups.whyNone(pk.origin, pk.spec) == ""
		if !pk.backup {
			continue
		}
		if err := recipients.CanHold(pk.spec.Name, pk.spec.Algorithm); err != nil {
			return nil, err
		}
	}

	// 2. Generate the keys. A source is the ceremony process that sends copies from a key's origin in step 4. It needs a transport
	// key, a temporary RSA key pair to which each target wraps its key-encryption key (internal/transfer/copy.go). The sources
	// start first, so that they generate those meanwhile.
	//
	// A crash before step 3 leaves objects on a token that the database does not know, which the drift check reports. Another attempt
	// leaves them there, and generates new objects with the same labels and other CKA_IDs; workers find keys by CKA_ID. Only for an
	// encryption key does checkNameUnused refuse that.
	auth = auth.For(acts...)
	sources, err := openSources(ctx, auth, pending)
	defer sources.end()
	if err != nil {
		return nil, err
	}
	generators, err := lc.generateAtOrigins(ctx, auth, pending)
	if err != nil {
		return nil, err
	}
	defer generators.end()

	// 3. Record the keys as unproved. From here on, another attempt continues with them and generates no new keys. Keys that the audit log
	// does not accept are removed, so that no token keeps a key that the log lacks.
	for i, pk := range pending {
		if !pk.fresh {
			continue
		}

		pk.rec.CreationEntry, err = lc.recordGeneration(ctx, grant, pk, record.PutKey{KeyRecord: pk.rec})
		if mayHaveCommitted(err) {
			return nil, errors.Join(err, generators.undo(ctx, pending[i+1:]))
		}
		if err != nil {
			return nil, errors.Join(err, generators.undo(ctx, pending[i:]))
		}
		defer lc.keepUnfinished(pk)
	}
	generators.end()

	// 4. Copy them to the other HSMs and to the backup recipients. Each copy is recorded as soon as it exists.
	err = lc.copyToHSMs(ctx, sources, auth, pending, func(c keyCopy, pk *pendingKey) error {
		return lc.recordCopy(ctx, grant, c, pk, record.KeyCopied{ID: pk.rec.ID, Member: c.hsm.cfg.Name})
	})
	if err != nil {
		return nil, err
	}
	if err := backUpNewKeys(ctx, grant, recipients, sources, pending); err != nil {
		return nil, err
	}

	// 5. Prove every copy. A key becomes usable in the transaction of its last proof.
	return lc.proveKeys(ctx, grant, pending)
}

// keepUnfinished puts a recorded key into the keyring if its generation ended before the proof. A restart would load it too. Another
// attempt then finishes this key, and does not generate a second key.
func (lc *Lifecycle) keepUnfinished(pk *pendingKey) {
	if lc.keys.lookup(pk.rec.Name) != nil {
		return
	}
	k, err := newKey(lc.signingPath, pk.rec)
	if err != nil {
		lc.log.Error("unfinished key does not load", "key", pk.rec.Name, "err", err)
		return
	}
	lc.keys.put(k)
}

// planAndSpend decides where each key is generated and which HSMs hold it. Only when all specs have passed does it spend their acts, which
// it returns. It touches no token.
func (lc *Lifecycle) planAndSpend(grant *admin.Grant, specs []KeySpec) ([]*pendingKey, []string, error) {
	var out []*pendingKey
	var acts []string
	for _, spec := range specs {
		if err := spec.validate(); err != nil {
			return nil, nil, err
		}

		pk := &pendingKey{spec: spec, fresh: true}

		// A name is never reused. It may be taken only by this same key, if an earlier attempt left that unproved.
		old := lc.keys.lookup(spec.Name)
		if old != nil {
			if !old.isUnprovedAs(spec.Purpose, spec.Algorithm, spec.Subject) {
				return nil, nil, fmt.Errorf("key %q: %w", spec.Name, audit.ErrExists)
			}
			pk.fresh = false
			pk.rec = old.record()
		}

		var err error
		if pk.hsms, err = lc.hsmsFor(spec); err != nil {
			return nil, nil, err
		}

		for _, m := range pk.hsms {
			if err := m.errIfInactive(); err != nil {
				return nil, nil, fmt.Errorf("key %q: %w", spec.Name, err)
			}
			if st := m.status(); st.State != Up {
				return nil, nil, fmt.Errorf("%w: key %q: HSM %s is %s; all HSMs of a new key must be up",
					ErrUnavailable, spec.Name, m.cfg.Name, st.State)
			}
		}

		// A key that is being finished is copied from the HSM where it was generated.
		if pk.fresh && len(pk.hsms) > 0 {
			pk.origin = originAmong(pk.hsms)
		} else if pk.origin = lc.cluster.hsm(pk.rec.Origin); pk.origin == nil {
			return nil, nil, fmt.Errorf("key %q: its origin %q is not an HSM of the cluster", spec.Name, pk.rec.Origin)
		}

		out = append(out, pk)
	}

	for _, pk := range out {
		if err := grant.Spend(pk.spec.Act()); err != nil {
			return nil, nil, fmt.Errorf("key %q: %w", pk.spec.Name, err)
		}
		acts = append(acts, pk.spec.Act())
	}

	return out, acts, nil
}

// originAmong chooses the HSM that generates a key: the first that can copy it to the others, or else the first.
func originAmong(hsms []*hsm) *hsm {
	return hsms[max(0, slices.IndexFunc(hsms, func(m *hsm) bool { return !m.cfg.WeakUnwrap }))]
}

// checkNameUnused refuses the name of an encryption key that a token holds and the database has lost. Ciphertexts name their key, so the
// ciphertexts of the lost key would be reported as damaged.
func (lc *Lifecycle) checkNameUnused(ctx context.Context, pk *pendingKey) error {
	purpose := pk.spec.Purpose
	forEncryption := purpose == audit.PurposeEncryption || purpose == audit.PurposeDecrypt
	if !pk.fresh || !forEncryption {
		return nil
	}

	q := protocol.ObjectsRequest{Label: protocol.KeyLabel(purpose, pk.spec.Name), Secret: purpose == audit.PurposeEncryption}
	for _, m := range pk.hsms {
		found, err := lc.cluster.objectsOn(ctx, m.cfg.Name, q)
		if err != nil {
			return err
		}
		if len(found) > 0 {
			return fmt.Errorf("key %q: HSM %s already holds a key of that name, which the database does not know and which may hold "+
				"data. Keep it, and use another name or the next version with chancery key create", pk.spec.Name, m.cfg.Name)
		}
	}

	return nil
}

// hsmsFor returns the HSMs that are to hold a key, whatever their state is now.
func (lc *Lifecycle) hsmsFor(spec KeySpec) (all []*hsm, err error) {
	var without []string
	for _, m := range lc.cluster.list() {
		named := slices.Contains(spec.HSMs, m.cfg.Name)
		if spec.HSMs == nil && m.skippedFor(spec.Algorithm) {
			without = append(without, m.cfg.Name)
			continue
		}
		if named && !m.mayHold(spec.Purpose) {
			return nil, fmt.Errorf(
				"key %q: HSM %s has the role %s and holds no keys for %s; name other HSMs, or omit them to use all eligible HSMs",
				spec.Name, m.cfg.Name, m.cfg.Role, spec.Purpose)
		}

		if named || spec.goesByDefaultTo(m) {
			if err := m.status().Profile.CheckKey(spec.Name, spec.Algorithm); err != nil {
				return nil, fmt.Errorf("key %q: HSM %s: %w", spec.Name, m.cfg.Name, err)
			}
			all = append(all, m)
		}
	}

	if len(all) == 0 && without != nil {
		return nil, fmt.Errorf("key %q: no HSM that could hold it has %s (it is missing on %s); add one that has it, or choose "+
			"another algorithm. chancery doctor shows what a device has", spec.Name, spec.Algorithm, strings.Join(without, ", "))
	}
	someUnknown := spec.HSMs != nil && len(all) != len(spec.HSMs)
	if len(all) == 0 || someUnknown {
		return nil, fmt.Errorf("key %q: its HSMs %v are not all in the cluster", spec.Name, spec.HSMs)
	}

	return all, checkCopyable(spec, all)
}

// goesByDefaultTo reports whether an HSM gets the key although the spec names no HSMs.
func (p KeySpec) goesByDefaultTo(m *hsm) bool {
	if p.HSMs != nil {
		return false
	}
	if p.SkipNative && m.native() {
		return false
	}
	return m.replicates() && m.mayHold(p.Purpose)
}

// MayGenerate reports what would always keep a key from being generated in this cluster, so that officers are not asked for it in vain. It
// does not check that HSMs are up: they may be by the time the officers have decided.
func (lc *Lifecycle) MayGenerate(spec KeySpec) error {
	if err := spec.validate(); err != nil {
		return err
	}
	if err := lc.checkResumable(context.Background(), spec); err != nil {
		return err
	}
	_, err := lc.hsmsFor(spec)
	return err
}

// checkCopyable refuses a key that its HSMs cannot share, before it is generated.
func checkCopyable(spec KeySpec, hsms []*hsm) error {
	if len(hsms) < 2 {
		return nil
	}

	names := make([]string, len(hsms))
	for i, m := range hsms {
		names[i] = m.cfg.Name
	}

	for _, m := range hsms {
		if !m.replicates() {
			return fmt.Errorf(
				"key %q: HSM %s is offline: keys generated there stay there, and nothing is copied to it; "+
					"name only that HSM, or choose others from %s", spec.Name, m.cfg.Name, strings.Join(names, ", "))
		}
		if m.native() {
			return fmt.Errorf(
				"key %q: HSM %s replicates natively, so its keys are non-extractable and exist only on that HSM; "+
					"name the one HSM that is to hold the key, one of %s", spec.Name, m.cfg.Name, strings.Join(names, ", "))
		}
	}

	if spec.Algorithm == keyalg.Ed25519 {
		return fmt.Errorf(
			"key %q: Ed25519 keys cannot be copied between HSMs (SoftHSM 2.6 refuses to wrap them, CKR_KEY_UNEXTRACTABLE); "+
				"name the one HSM that is to hold the key, one of %s, or use P-256", spec.Name, strings.Join(names, ", "))
	}

	return nil
}

// generateAtOrigins generates the fresh keys, with one ceremony process for each origin, and fills in their objects and records. It writes
// nothing to the audit log. The caller must end the result. If one origin fails, the keys of the other origins are removed again.
func (lc *Lifecycle) generateAtOrigins(ctx context.Context, auth protocol.Approval, pending []*pendingKey) (_ generators, err error) {
	open := generators{}
	defer func() {
		if err != nil {
			err = errors.Join(err, open.undo(ctx, pending))
			open.end()
		}
	}()

	for _, m := range lc.cluster.list() {
		var mine []*pendingKey
		var objects []protocol.KeyObject
		for _, pk := range pending {
			// A key that is never to be copied or backed up by wrapping is generated as non-extractable.
			originLetsKeysOut := !pk.origin.native() && (pk.origin.replicates() || pk.origin.canWrap())
			pk.object = protocol.KeyObject{
				ID:         pk.rec.ID,
				Name:       pk.spec.Name,
				Purpose:    pk.spec.Purpose,
				Algorithm:  pk.spec.Algorithm,
				Subject:    pk.spec.Subject,
				SPKI:       pk.rec.SPKI,
				Act:        pk.spec.Act(),
				Replicable: !pk.spec.staysOnHSM() && originLetsKeysOut,
			}

			if pk.fresh && pk.origin == m {
				pk.object.ID = protocol.NewKeyID(pk.spec.Name)
				mine = append(mine, pk)
				objects = append(objects, pk.object)
			}
		}

		if len(mine) == 0 {
			continue
		}

		c, created, err := m.generateObjects(ctx, auth, objects)
		if err != nil {
			return nil, err
		}
		open[m] = c

		// The results are paired with the requests by position.
		if !slices.EqualFunc(created, objects, func(k protocol.CreatedKey, o protocol.KeyObject) bool { return k.ID == o.ID }) {
			return nil, fmt.Errorf("ceremony on HSM %s: other keys were generated than were requested", m.cfg.Name)
		}

		for i, pk := range mine {
			// This public key is pinned from now on: every later signature is verified with it.
			if _, _, err := keyalg.ParseSPKI(created[i].SPKI, pk.spec.Algorithm); err != nil {
				return nil, fmt.Errorf("HSM %s: key %q was generated as a different kind of key", m.cfg.Name, pk.spec.Name)
			}

			pk.created = created[i]
			pk.object = objects[i]
			pk.object.SPKI = created[i].SPKI

			pk.rec = KeyRecord{
				ID:        objects[i].ID,
				Name:      pk.spec.Name,
				Purpose:   pk.spec.Purpose,
				Algorithm: pk.spec.Algorithm,
				SPKI:      created[i].SPKI,
				Subject:   pk.spec.Subject,
				Origin:    m.cfg.Name,
				Members:   []string{m.cfg.Name},
				Confined:  pk.spec.HSMs != nil,
				State:     KeyUnproved,
			}
		}
	}

	return open, nil
}

// generateObjects has a new ceremony process generate keys. The caller must end the process.
func (m *hsm) generateObjects(
	ctx context.Context, auth protocol.Approval, objects []protocol.KeyObject,
) (*process.Ceremony, []protocol.CreatedKey, error) {
	if m.card {
		resume := m.pauseSigning(ctx)
		defer resume()
	}

	c, err := process.StartCeremony(ctx, m.cfg, m.status().Serial, auth, false)
	if err != nil {
		return nil, nil, err
	}

	// A process that fails to generate one key removes the others itself, and exits.
	var created []protocol.CreatedKey
	if err := c.Do(ctx, protocol.CmdGenerate, objects, &created); err != nil {
		c.End()
		return nil, nil, err
	}
	return c, created, nil
}

// pauseSigning keeps requests and probes away from a smart card that is about to generate keys. They would wait for minutes, so the worker
// would be killed and their serial numbers revoked. Instead, callers wait briefly as for a restart, and are then refused at once.
func (m *hsm) pauseSigning(ctx context.Context) (resume func()) {
	m.log.Info("the card signs nothing while it generates keys")
	m.endedAt.Store(time.Now().UnixNano())
	m.paused.Store(true)
	_ = m.awaitIdle(ctx) // a signature that hangs is the supervisor's business

	return func() {
		m.endedAt.Store(time.Now().UnixNano())
		m.paused.Store(false)
		m.cluster.signalUp()
	}
}

// recordGeneration writes the entry of a key's generation and returns its index.
func (lc *Lifecycle) recordGeneration(ctx context.Context, grant *admin.Grant, pk *pendingKey, p ...audit.RowChange) (uint64, error) {
	f, err := creationFields(grant, pk, lc.cluster.hsm(pk.rec.Origin), pk.created.Attributes)
	if err != nil {
		return 0, err
	}
	a, err := lc.ledger.Append(ctx, audit.Event(audit.OpKeyGenerate, f), p...)
	if err != nil {
		return 0, fmt.Errorf("recording the generation of key %q: %w", pk.rec.Name, err)
	}
	return a.Index, nil
}

// creationFields returns the fields common to the entries that bring a key into the cluster.
func creationFields(grant *admin.Grant, pk *pendingKey, m *hsm, attributes []string) (audit.Fields, error) {
	alg, err := keyalg.ByName(pk.rec.Algorithm)
	if err != nil {
		return nil, err
	}
	f := keyFields(grant, pk, m, attributes)
	f.Bytes(audit.TagSPKI, pk.rec.SPKI)
	f.Uint8(audit.TagPurpose, uint8(pk.rec.Purpose))
	f.Bytes(audit.TagAlgorithm, alg.Identifier)
	return f, nil
}

// keyFields returns the fields common to all entries about a key on an HSM.
func keyFields(grant *admin.Grant, pk *pendingKey, m *hsm, attributes []string) audit.Fields {
	var f audit.Fields
	f.Hash(audit.TagKey, sha256.Sum256(pk.rec.SPKI))
	f.Text(audit.TagKeyName, pk.rec.Name)
	f.Text(audit.TagMember, m.cfg.Name)
	f.Text(audit.TagSerialNumber, m.status().Serial)
	f.Hash(audit.TagGrant, grant.Hash())
	f.List(audit.TagAttributes, listItems(attributes)...)
	return f
}

// WasImported reports whether a key came in from outside, so that somebody may have a copy. A restore forgets this.
func (lc *Lifecycle) WasImported(ctx context.Context, name string) (bool, error) {
	k, err := lc.keys.require(name)
	if err != nil {
		return false, err
	}
	if k.adopted != nil && slices.Contains(k.adopted.Weak, protocol.ImportedMaterial) {
		return true, nil
	}

	entry, err := lc.ledger.Leaf(ctx, k.record().CreationEntry)
	if err != nil {
		return false, fmt.Errorf("reading the entry that created key %q: %w", name, err)
	}
	return entry.Op == audit.OpKeyImport, nil
}

// checkResumable decides whether a generation may finish an unproved key of the same name. It must not finish an imported or
// adopted key, which would then pass for one generated here. Nor may it leave a copy on an HSM that the request does not name.
func (lc *Lifecycle) checkResumable(ctx context.Context, spec KeySpec) error {
	name := spec.Name
	old := lc.keys.lookup(name)
	if old == nil || old.State() != KeyUnproved {
		return nil
	}

	imported, err := lc.WasImported(ctx, name)
	if err != nil {
		return err
	}
	if imported || old.adopted != nil {
		return fmt.Errorf("key %q: its import or adoption is unfinished; repeat that, or choose another name: %w", name, audit.ErrExists)
	}

	hsms, err := lc.hsmsFor(spec)
	if err != nil {
		return err
	}
	if old.confined != (spec.HSMs != nil) {
		return fmt.Errorf("key %q: its generation is unfinished; repeat it for the same HSMs, or choose another name: %w",
			name, audit.ErrExists)
	}

	return lc.checkHolders(old, hsms)
}

// checkHolders refuses to finish a key for fewer HSMs than it has reached: the other copies would work without a proof.
func (lc *Lifecycle) checkHolders(k *Key, hsms []*hsm) error {
	for _, holder := range k.HSMs() {
		if !slices.Contains(hsms, lc.cluster.hsm(holder)) {
			return fmt.Errorf("key %q: an earlier attempt left it on %s, which must be one of its HSMs", k.name, holder)
		}
	}
	return nil
}

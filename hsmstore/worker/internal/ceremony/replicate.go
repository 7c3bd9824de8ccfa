package ceremony

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// wrapper is one end of a copy, a backup or a restore. It owns the keys that wrap and unwrap.
type wrapper struct {
	ceremony *ceremony

	transportPrivate pkcs11.ObjectHandle          // transport key, at the source
	transportPublic  pkcs11.ObjectHandle          // transport key, at the target
	hops             map[uint]pkcs11.ObjectHandle // one-hop keys by object class: private at the target, public and trusted at the source
	keks             map[uint]pkcs11.ObjectHandle // by key type
	storedKEKs       []pkcs11.ObjectHandle        // backup KEKs that this process stored on the token

	// At the source: the modulus of its transport key, and who has vouched for each key that it may wrap with.
	modulus   []byte
	receivers map[pkcs11.ObjectHandle]*protocol.Voucher
}

func newWrapper(c *ceremony) *wrapper {
	return &wrapper{
		ceremony:  c,
		hops:      map[uint]pkcs11.ObjectHandle{},
		keks:      map[uint]pkcs11.ObjectHandle{},
		receivers: map[pkcs11.ObjectHandle]*protocol.Voucher{},
	}
}

// newTransport generates the source's transport pair, to which the target will wrap its KEKs.
func (wr *wrapper) newTransport(struct{}) (protocol.Transport, error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_SO)
	if err != nil {
		return protocol.Transport{}, err
	}
	if wr.transportPrivate, wr.modulus, err = t.NewTransport(keyops.TransportBits); err != nil {
		return protocol.Transport{}, err
	}

	voucher, err := wr.ceremony.vouch(transportKey, wr.modulus)
	return protocol.Transport{Modulus: wr.modulus, Voucher: voucher}, err
}

// vouchForKEK returns a KEK of this token as it goes to the source that has this transport key.
func (wr *wrapper) vouchForKEK(keyType uint, blob []byte, to protocol.Transport) (protocol.WrappedKEK, error) {
	voucher, err := wr.ceremony.vouch(wrappedKEK, keyType, blob, to.Modulus)
	return protocol.WrappedKEK{Type: keyType, Blob: blob, Voucher: voucher}, err
}

// newKEKs generates the target's KEKs, and wraps them to the source's transport key.
func (wr *wrapper) newKEKs(q protocol.NewKEKs) ([]protocol.WrappedKEK, error) {
	if err := wr.ceremony.checkVoucher(q.Transport.Voucher, transportKey, q.Transport.Modulus); err != nil {
		return nil, err
	}

	// A KEK leaves only to a trusted key, which takes the SO. A weak module, which the operator has accepted although it ignores
	// unwrap templates, does without: there is nothing that a trusted key could protect.
	var t *keyops.Token
	var err error
	if !wr.ceremony.setup.Weak {
		if t, err = wr.ceremony.loginAs(pkcs11.CKU_SO); err != nil {
			return nil, err
		}
		if wr.transportPublic, err = t.ImportTransport(q.Transport.Modulus); err != nil {
			return nil, err
		}
	}

	if t, err = wr.ceremony.loginAs(pkcs11.CKU_USER); err != nil {
		return nil, err
	}

	if wr.ceremony.setup.Weak {
		if wr.transportPublic, err = t.ImportUntrusted(q.Transport.Modulus); err != nil {
			return nil, err
		}
	}

	var out []protocol.WrappedKEK
	for _, typ := range q.Types {
		kek, blob, err := t.NewKEK(wr.transportPublic, typ, wr.ceremony.setup.Weak)
		if err != nil {
			return nil, err
		}
		wr.keks[typ] = kek

		wrapped, err := wr.vouchForKEK(typ, blob, q.Transport)
		if err != nil {
			return nil, err
		}
		out = append(out, wrapped)
	}

	return out, nil
}

// importKEKs unwraps the target's KEKs at the source, as trusted keys. It first destroys the KEKs of a previous target, which would survive
// a logout.
func (wr *wrapper) importKEKs(q []protocol.WrappedKEK) (struct{}, error) {
	var none struct{}
	if err := wr.dropKEKs(); err != nil {
		return none, err
	}

	t, err := wr.ceremony.loginAs(pkcs11.CKU_SO)
	if err != nil {
		return none, err
	}

	for _, k := range q {
		if err := wr.ceremony.checkVoucher(k.Voucher, wrappedKEK, k.Type, k.Blob, wr.modulus); err != nil {
			return none, err
		}
		if wr.keks[k.Type], err = t.ImportKEK(wr.transportPrivate, k.Blob); err != nil {
			return none, err
		}
		wr.receivers[wr.keks[k.Type]] = k.Voucher
	}

	return none, nil
}

func (wr *wrapper) dropKEKs() error {
	for typ, h := range wr.keks {
		if err := wr.ceremony.tok.Module.DestroyObject(wr.ceremony.tok.Session, h); err != nil {
			return token.Classify("destroying the KEK", err)
		}
		delete(wr.keks, typ)
		delete(wr.receivers, h)
	}
	return nil
}

// newHopPairs generates the target's transport pairs for copies by one hop, one for each class of keys.
func (wr *wrapper) newHopPairs(types []uint) (out []protocol.Hop, err error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return nil, err
	}

	for _, typ := range types {
		class := keyops.HopOf(typ)
		if wr.hops[class] != 0 {
			continue
		}
		h := protocol.Hop{Class: class}
		if wr.hops[class], h.Modulus, err = t.NewHop(class); err != nil {
			return nil, err
		}
		if h.Voucher, err = wr.ceremony.vouch(hopKey, h.Class, h.Modulus); err != nil {
			return nil, err
		}
		out = append(out, h)
	}

	return out, nil
}

// importHopKeys imports the public halves of those pairs at the source, as trusted keys.
func (wr *wrapper) importHopKeys(q []protocol.Hop) (none struct{}, err error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_SO)
	if err != nil {
		return none, err
	}
	for _, h := range q {
		if err := wr.ceremony.checkVoucher(h.Voucher, hopKey, h.Class, h.Modulus); err != nil {
			return none, err
		}
		if wr.hops[h.Class], err = t.ImportTransport(h.Modulus); err != nil {
			return none, err
		}
		wr.receivers[wr.hops[h.Class]] = h.Voucher
	}
	return none, nil
}

// wrappingKey returns the key that wraps or, at the target, unwraps with the given method.
func (wr *wrapper) wrappingKey(way int, keyType uint) (pkcs11.ObjectHandle, bool) {
	if way < 0 || way >= len(protocol.Ways) {
		return 0, false
	}
	if protocol.Ways[way].Hop != nil {
		h, ok := wr.hops[keyops.HopOf(keyType)]
		return h, ok
	}
	h, ok := wr.keks[keyType]
	return h, ok
}

// wrap wraps keys at the source, each under its act. It then destroys the target's KEKs, so that they wrap nothing else.
func (wr *wrapper) wrap(keys []protocol.WrappedKey) ([]protocol.WrappedKey, error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return nil, err
	}

	for i, w := range keys {
		if err := wr.ceremony.mayCopy(w); err != nil {
			return nil, err
		}

		pub, _, err := keyalg.ParseSPKI(w.Key.SPKI, w.Key.Algorithm)
		if err != nil {
			return nil, err
		}

		by, ok := wr.wrappingKey(w.Way, keyalg.KeyTypeOf(pub))
		if !ok {
			return nil, protocol.Faultf(protocol.ExitProtocol, "no key for wrapping method %d of key %s", w.Way, w.Key.Name)
		}

		// The act names the key, and the CKA_ID is only the server's claim. So the label on the token must have that name.
		var h pkcs11.ObjectHandle
		if w.Key.Backup == nil {
			h, err = t.FindLabelled(w.Key)
		} else {
			h, err = wr.unwrapLocked(t, w.Key)
		}
		if errors.Is(err, protocol.ErrAbsent) {
			// This process may have started before another process generated the key.
			return nil, fmt.Errorf(
				"key %s: %w; the module seems to read its token only at startup: nShield needs CKNFAST_ASSUME_SINGLE_PROCESS: "+
					"\"0\" in env: of the HSM", w.Key.Name, err)
		}
		if err != nil {
			return nil, err
		}
		if err := wr.checkBeforeVouching(t, w, by, h); err != nil {
			return nil, fmt.Errorf("key %s: %w", w.Key.Name, err)
		}

		if keys[i].Blob, err = t.WrapKey(by, h, protocol.Ways[w.Way]); err != nil {
			return nil, fmt.Errorf("key %s: %w", w.Key.Name, err)
		}
		if w.Key.Backup != nil {
			if err := t.Module.DestroyObject(t.Session, h); err != nil {
				return nil, token.Classify("destroying the unwrapped backup", err)
			}
		}
		if keys[i], err = wr.ceremony.hideOfflineKey(keys[i]); err != nil {
			return nil, fmt.Errorf("key %s: %w", w.Key.Name, err)
		}
		if keys[i].Voucher, err = wr.ceremony.vouch(wrappedCopy, withoutVoucher(keys[i])); err != nil {
			return nil, err
		}
	}

	return keys, wr.dropKEKs()
}

// checkBeforeVouching checks for a guarded process what the server says of a copy. The wrapping key must belong to the token which the act
// names. And the target stores the key with the public half and the issuer name of the message, so they must be the key's.
func (wr *wrapper) checkBeforeVouching(t *keyops.Token, w protocol.WrappedKey, by, key pkcs11.ObjectHandle) error {
	if !wr.ceremony.setup.Guarded() {
		return nil
	}

	receiver := wr.receivers[by]
	if receiver == nil || receiver.HSM != w.Target || receiver.Serial != w.Serial {
		return fmt.Errorf("%w: the wrapping key is not that of HSM %.64q", quorum.ErrNotGranted, w.Target)
	}

	// A backup needs fewer acts than a copy, so the signer's configuration decides which of the two this is.
	if isBackup := w.KEK != nil; isBackup != receiver.Backup {
		return fmt.Errorf("%w: HSM %s: backups go only to backup HSMs, and copies only to the others", quorum.ErrNotGranted, w.Target)
	}

	if w.Key.Backup != nil {
		if receiver.Backup || receiver.Role != protocol.RoleOffline {
			return fmt.Errorf("%w: the signer's configuration does not list %s as an offline HSM", quorum.ErrNotGranted, w.Target)
		}
		return nil // its encryption has bound it to the public half and the issuer name
	}

	pub, alg, err := keyalg.ParseSPKI(w.Key.SPKI, w.Key.Algorithm)
	if err != nil {
		return err
	}
	if err := t.CheckMechanism(key, alg); err != nil {
		return err
	}
	if alg.Symmetric() {
		return nil
	}
	if err := t.CheckPublicKey(key, protocol.PinnedKey{ID: w.Key.ID, Algorithm: w.Key.Algorithm}, pub); err != nil {
		return err
	}

	v, err := t.Attributes(key, pkcs11.CKA_SUBJECT)
	if err != nil {
		return err
	}
	if subject := v[pkcs11.CKA_SUBJECT]; len(subject) > 0 && !bytes.Equal(subject, w.Key.Subject) {
		return fmt.Errorf("%w: the key is bound to another issuer name", quorum.ErrNotGranted)
	}
	return nil
}

// withoutVoucher returns what the voucher of a copy covers, which is all the rest.
func withoutVoucher(w protocol.WrappedKey) protocol.WrappedKey {
	w.Voucher = nil
	return w
}

// unwrap stores the copies at the target. It checks the acts of all keys before it stores any.
func (wr *wrapper) unwrap(keys []protocol.WrappedKey) ([]protocol.CreatedKey, error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return nil, err
	}

	for i, w := range keys {
		if err := errors.Join(wr.ceremony.mayCopy(w), wr.ceremony.checkOwnName(w.Target)); err != nil {
			return nil, err
		}
		if w.KEK != nil {
			return nil, fmt.Errorf("%w: the backup of key %s is unwrapped only by a restore", quorum.ErrNotGranted, w.Key.Name)
		}
		if err := wr.ceremony.checkVoucher(w.Voucher, wrappedCopy, withoutVoucher(w)); err != nil {
			return nil, err
		}
		if w.Key.Backup != nil {
			if keys[i].Blob, err = decrypt(wr.ceremony.relayKey(wrappedCopy), w.Blob, w.Key); err != nil {
				return nil, err
			}
		}
	}

	out, err := wr.storeCopies(t, keys)
	if err != nil {
		return nil, err
	}

	return out, wr.dropKEKs()
}

// storeCopies unwraps keys into the token, and checks their attributes. The user is logged in.
func (wr *wrapper) storeCopies(t *keyops.Token, keys []protocol.WrappedKey) ([]protocol.CreatedKey, error) {
	for _, w := range keys {
		// A token with a role accepts only the keys of that role, whatever the act says.
		if err := wr.ceremony.mayHold(w.Key.Purpose); err != nil {
			return nil, fmt.Errorf("key %s: %w", w.Key.Name, err)
		}
	}

	out := make([]protocol.CreatedKey, len(keys))
	for i, w := range keys {
		var err error
		out[i] = protocol.CreatedKey{ID: w.Key.ID, SPKI: bytes.Clone(w.Key.SPKI)}
		if out[i].Attributes, err = wr.storeCopy(t, w); err != nil {
			return nil, fmt.Errorf("key %s: %w", w.Key.Name, err)
		}
	}

	return out, nil
}

// storeCopy makes a copy and then its public object, and returns the copy's attributes.
func (wr *wrapper) storeCopy(t *keyops.Token, w protocol.WrappedKey) ([]string, error) {
	// A copy that an interrupted ceremony left is kept. Its proof will show whether it is the right key.
	h, err := t.FindPrivate(protocol.PinnedKey{ID: w.Key.ID, Algorithm: w.Key.Algorithm})
	isNew := errors.Is(err, protocol.ErrAbsent)
	if isNew {
		h, err = wr.unwrapKey(t, w)
	}
	if err != nil {
		return nil, err
	}

	attributes, err := t.Snapshot(h)
	if err != nil {
		return nil, err
	}

	// A new copy that came out weaker must not stay on the token, unless the operator has accepted the module's missing protections.
	if err := keyops.CheckSnapshot(attributes, true); err != nil && !wr.ceremony.setup.Weak {
		if isNew {
			(&keyops.Pair{Private: h}).Destroy(t)
		}
		return nil, err
	}

	return attributes, wr.completePublic(t, w.Key)
}

// completePublic makes the public object of a copy, unless an interrupted ceremony has left one.
func (wr *wrapper) completePublic(t *keyops.Token, o protocol.KeyObject) error {
	pub, alg, err := keyalg.ParseSPKI(o.SPKI, o.Algorithm)
	if err != nil {
		return err
	}
	if alg.Symmetric() {
		return nil
	}

	if _, err := t.Find(pkcs11.CKO_PUBLIC_KEY, o.ID); !errors.Is(err, protocol.ErrAbsent) {
		return err // nil if it is there
	}

	template := keyops.PublicTemplate(o.ID, o.Label(), o.Subject)
	if wr.ceremony.setup.Weak {
		template = keyops.WeakPublicTemplate(o.ID, o.Label())
	}

	_, err = t.MakePublic(pub, alg, template)
	return err
}

// copyTemplate returns the template into which a copy is unwrapped.
func (wr *wrapper) copyTemplate(
	alg *keyalg.Algorithm, id protocol.KeyID, label string, subject []byte, pub crypto.PublicKey,
) []*pkcs11.Attribute {
	if wr.ceremony.setup.Weak {
		return keyops.WeakCopyTemplate(id, label, pub)
	}
	return keyops.KeyTemplate(alg, id, label, subject, true)
}

// withClassAndType puts a key's class and type before a template, as C_UnwrapKey needs them.
func withClassAndType(alg *keyalg.Algorithm, pub crypto.PublicKey, template []*pkcs11.Attribute) []*pkcs11.Attribute {
	return append([]*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, token.KeyClass(alg)), token.Attr(pkcs11.CKA_KEY_TYPE, keyalg.KeyTypeOf(pub)),
	}, template...)
}

// unwrapKey makes the private or secret object of a copy. The user is logged in.
func (wr *wrapper) unwrapKey(t *keyops.Token, w protocol.WrappedKey) (pkcs11.ObjectHandle, error) {
	o := w.Key
	pub, alg, err := keyalg.ParseSPKI(o.SPKI, o.Algorithm)
	if err != nil {
		return 0, err
	}

	by, err := wr.unwrappingKey(t, w, keyalg.KeyTypeOf(pub))
	if err != nil {
		return 0, err
	}

	private := withClassAndType(alg, pub, wr.copyTemplate(alg, o.ID, o.Label(), o.Subject, pub))
	var h pkcs11.ObjectHandle
	unwrapInto := func(private []*pkcs11.Attribute) (err error) {
		h, err = t.UnwrapBy(by, protocol.Ways[w.Way], w.Blob, private)
		return err
	}

	if wr.ceremony.setup.Weak {
		err = keyops.RetryWrite(func() error { return unwrapInto(private) })
	} else {
		_, err = t.Forms().WithStrictestForm(keyops.Templates{Private: keyops.WithMechanism(private, alg)},
			func(k keyops.Templates) error { return unwrapInto(k.Private) })
	}
	if err != nil {
		return 0, token.Classify("unwrapping the key", err)
	}

	return h, nil
}

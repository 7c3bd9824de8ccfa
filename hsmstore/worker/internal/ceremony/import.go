package ceremony

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/mldsa"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// For an import, the process generates a one-time RSA pair whose private half can only unwrap, and gives the public half to the
// key's owner. It then accepts one blob. The key is unwrapped inside the token, and is never in the clear on this machine.

// importer imports one key that was generated elsewhere.
type importer struct {
	ceremony *ceremony
	state    *importState // nil until the wrapping pair exists
}

// importState is the wrapping pair of an import, and what has been done with it.
type importState struct {
	private      pkcs11.ObjectHandle // of the wrapping pair
	public       *rsa.PublicKey      // its size equals the size of the part of a blob that RSA encrypts
	oaep         protocol.OAEPHash
	hasRSAAES    bool                  // the module has RSA_AES_KEY_WRAP
	kwp          uint                  // its RFC 5649 mechanism, or 0
	blobReceived bool                  // a blob was received
	created      []pkcs11.ObjectHandle // the token objects that undoImport destroys
}

// newImportPair generates the wrapping pair and finds out what the module can unwrap.
func (imp *importer) newImportPair(struct{}) (protocol.ImportPair, error) {
	t, err := imp.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return protocol.ImportPair{}, err
	}
	list, err := t.Module.GetMechanismList(t.Slot)
	if err != nil {
		return protocol.ImportPair{}, token.Classify("C_GetMechanismList", err)
	}

	has := token.MechanismNumbers(list)
	im := &importState{hasRSAAES: slices.Contains(has, protocol.MechRSAAESKeyWrap), kwp: t.KWPAmong(has)}

	public, private := keyops.ImportTemplates(protocol.ImportBits)
	pubHandle, privHandle, err := t.Module.GenerateKeyPair(t.Session,
		token.Mechanism(pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN, nil), public, private)
	if err != nil {
		return protocol.ImportPair{}, token.Classify("generating the wrapping key pair", err)
	}
	im.private = privHandle

	pub, err := t.PublicKey(pubHandle)
	if err != nil {
		return protocol.ImportPair{}, token.Classify("reading the wrapping key", err)
	}

	key, ok := pub.(*rsa.PublicKey)
	if !ok {
		return protocol.ImportPair{}, protocol.Faultf(protocol.ExitDevice, "the module returned a %T for an RSA key", pub)
	}
	im.public = key

	out := protocol.ImportPair{}
	if out.SPKI, err = x509.MarshalPKIXPublicKey(pub); err != nil {
		return protocol.ImportPair{}, fmt.Errorf("encoding the wrapping key: %w", err)
	}
	if im.oaep, err = keyops.FindOAEPHash(t, key, privHandle); err != nil {
		return protocol.ImportPair{}, err
	}

	out.Hash = im.oaep.Name
	if im.hasRSAAES || im.kwp != 0 {
		out.Mechanisms = append(out.Mechanisms, protocol.ImportRSAAES)
	}
	out.Mechanisms = append(out.Mechanisms, protocol.ImportRSAOAEP)
	setup := imp.ceremony.setup
	offered := protocol.OfferedKey{Use: protocol.UseForImport, HSM: setup.HSM, SPKI: out.SPKI}
	if out.Endorsement, err = setup.Guard.Endorse(offered); err != nil {
		return protocol.ImportPair{}, err
	}

	imp.state = im
	return out, nil
}

// importKey unwraps the blob into a key of the cluster, and checks that it is the key which the officers approved. Whatever is
// wrong with the blob, the answer is only Failed.
func (imp *importer) importKey(q protocol.ImportKey) (protocol.Imported, error) {
	// The process was opened without an Approval, because the blob must exist before the officers can vote. So the Approval is checked now.
	if q.Act != quorum.ImportKeyAct(q.Key.Name, q.Key.Purpose.String(), q.Key.Algorithm, q.Key.Subject, sha256.Sum256(q.Key.SPKI)) {
		return protocol.Imported{}, protocol.Faultf(protocol.ExitProtocol, "act %q is not about key %s", q.Act, q.Key.Name)
	}
	// A process has one signed approval, so that nothing which was begun under one approval is finished under another.
	if imp.ceremony.open.SignedApproval != nil {
		return protocol.Imported{}, protocol.Faultf(protocol.ExitProtocol, "an import takes one blob, in a process of its own")
	}
	approval, err := statelog.Accept(imp.ceremony.setup, q.Approval, time.Now())
	if err != nil {
		return protocol.Imported{}, err
	}

	imp.ceremony.open.Approval = approval
	if err := imp.ceremony.checkGranted(q.Act); err != nil {
		return protocol.Imported{}, err
	}
	if err := imp.ceremony.mayHold(q.Key.Purpose); err != nil {
		return protocol.Imported{}, err
	}

	if err := imp.ceremony.checkNewObject(q.Key); err != nil {
		return protocol.Imported{}, err
	}

	// Each wrapping pair gets one blob, so that nobody can use it as a padding oracle.
	im := imp.state
	awaitsBlob := im != nil && !im.blobReceived
	if !awaitsBlob || len(q.Blob) < im.public.Size() {
		return protocol.Imported{}, protocol.Faultf(protocol.ExitProtocol,
			"an import takes one blob, after its wrapping key pair was generated")
	}
	im.blobReceived = true

	if q.Mechanism == protocol.ImportRSAAES && len(q.Blob) == im.public.Size() {
		return protocol.Imported{}, protocol.Faultf(protocol.ExitProtocol, "the blob has an AES key, but no key that is wrapped with it")
	}

	pub, alg, err := keyalg.ParseSPKI(q.Key.SPKI, q.Key.Algorithm)
	if err != nil {
		return protocol.Imported{}, err
	}

	// Modules ignore data that follows the key, so a blob that is too long is refused here.
	if q.Mechanism == protocol.ImportRSAAES && len(q.Blob)-im.public.Size() > longestKey(pub) {
		return protocol.Imported{Failed: true}, nil
	}

	t, err := imp.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return protocol.Imported{}, err
	}

	hidesPublic := alg.Scheme == keyalg.SchemeECDSA || alg.Scheme == keyalg.SchemeMLDSA
	if hidesPublic && im.holdsAnotherKey(t, q, alg, pub) {
		return protocol.Imported{Failed: true}, nil
	}

	template := withClassAndType(alg, pub, keyops.KeyTemplate(alg, q.Key.ID, q.Key.Label(), q.Key.Subject, q.Key.Replicable))
	key, err := im.unwrapStrictly(t, q, alg, template)
	if err != nil {
		// The module's error is withheld, because it would tell the sender at which step the blob failed.
		return protocol.Imported{Failed: true}, nil
	}
	im.created = append(im.created, key.handle)

	// From here on, whatever fails removes the key from the token again. RSA keys show their public half and secret keys their check
	// value, so they are compared with the approved one only now.
	if got, err := t.PublicOf(key.handle, alg); err == nil {
		if k, ok := got.(interface{ Equal(crypto.PublicKey) bool }); !ok || !k.Equal(pub) {
			_, err := imp.undoImport(struct{}{})
			return protocol.Imported{Failed: true}, err
		}
	}

	created, err := imp.complete(t, q.Key, key, alg, pub)
	if err != nil {
		_, undoErr := imp.undoImport(struct{}{})
		return protocol.Imported{}, errors.Join(err, undoErr)
	}

	return protocol.Imported{How: key.how, Created: created}, nil
}

// unwrapped is a key that has just been unwrapped.
type unwrapped struct {
	handle  pkcs11.ObjectHandle
	how     string   // by which method
	without []string // what its template left out
}

// unwrapStrictly unwraps the blob into the strictest form of the template that the device accepts.
func (im *importState) unwrapStrictly(
	t *keyops.Token, q protocol.ImportKey, alg *keyalg.Algorithm, template []*pkcs11.Attribute,
) (key unwrapped, err error) {
	strict := keyops.Templates{Private: keyops.WithMechanism(template, alg)}
	without, err := t.Forms().WithStrictestForm(strict, func(k keyops.Templates) (err error) {
		key.handle, key.how, err = im.unwrap(t, q, k.Private)
		return err
	})
	key.without = without
	return key, err
}

// complete checks the attributes of an imported key, makes its public object, and records its binding if the object cannot.
func (imp *importer) complete(
	t *keyops.Token, o protocol.KeyObject, key unwrapped, alg *keyalg.Algorithm, pub crypto.PublicKey,
) (created protocol.CreatedKey, err error) {
	created = protocol.CreatedKey{ID: o.ID, SPKI: o.SPKI}
	if created.Attributes, err = t.Snapshot(key.handle); err != nil {
		return created, err
	}
	if err := keyops.CheckSnapshot(created.Attributes, o.Replicable, key.without...); err != nil {
		return created, err
	}

	public, err := t.MakePublic(pub, alg, keyops.PublicTemplate(o.ID, o.Label(), o.Subject))
	if err != nil {
		return created, err
	}
	if public != 0 {
		imp.state.created = append(imp.state.created, public)
	}

	if created.Unbound, err = t.IsUnbound(key.handle, o, created.Attributes); err != nil {
		return created, err
	}
	if created.Unbound {
		if err := imp.ceremony.recordBinding(created, o); err != nil {
			return created, err
		}
	}

	created.Attributes = append(created.Attributes, protocol.LeftOut(key.without)...)
	return created, nil
}

// holdsAnotherKey reports whether a blob has an EC or ML-DSA key other than the approved key. Such private keys do not show their public
// half. The proof after the import would come too late, because by then the audit log has permanently assigned the name to the public key.
// So a throwaway copy, which is not a key of the cluster, signs the check text. On a device that cannot do this, only that later proof
// remains.
func (im *importState) holdsAnotherKey(t *keyops.Token, q protocol.ImportKey, alg *keyalg.Algorithm, pub crypto.PublicKey) bool {
	h, _, err := im.unwrap(t, q, keyops.SimplePrivate(
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PRIVATE_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, keyalg.KeyTypeOf(pub)),
		token.Attr(pkcs11.CKA_EXTRACTABLE, false), token.Attr(pkcs11.CKA_MODIFIABLE, false)))
	if err != nil {
		return false
	}
	defer (&keyops.Pair{Private: h}).Destroy(t)
	matches, err := t.SignsWith(h, alg, pub, keyalg.CheckText)
	return err == nil && !matches
}

// longestKey returns the greatest length in bytes of this public key's private key, wrapped by RFC 5649. It allows for PKCS #8
// with the public half and some attributes (RFC 5958 §2). Anything longer has trailing data.
func longestKey(pub crypto.PublicKey) int {
	const overhead = 8 + 8 + 96 // the integrity check, the padding, and the versions, identifiers, lengths and attributes
	switch pub := pub.(type) {
	case *rsa.PublicKey:
		// n and d have the length of the modulus, and five more numbers have half of it. Each has a header.
		return overhead + pub.Size()*9/2 + 32
	case *ecdsa.PublicKey:
		return overhead + 3*((pub.Params().BitSize+7)/8) + 32
	case keyalg.KoblitzKey:
		return overhead + 3*32 + 32
	case *mldsa.PublicKey:
		// There may be the seed, the expanded key (RFC 9881 §6) of at most 2.1 times the public key's length, and the public key.
		return overhead + mldsa.PrivateKeySize + pub.Parameters().PublicKeySize()*31/10
	}

	return overhead + 32 // a secret key has no structure
}

// unwrap unwraps the blob into an object of the template, inside the token. how says which method was used.
func (im *importState) unwrap(
	t *keyops.Token, q protocol.ImportKey, template []*pkcs11.Attribute,
) (h pkcs11.ObjectHandle, how string, err error) {
	if q.Mechanism == protocol.ImportRSAOAEP {
		h, err = t.Module.UnwrapKey(t.Session, keyops.OAEPMechanism(im.oaep), im.private, q.Blob, template)
		return h, "at once", err
	}

	// A module may list RSA_AES_KEY_WRAP and still refuse this call. The two steps below then do the same.
	if im.hasRSAAES {
		mech, free := keyops.RSAAESMechanism(im.oaep)
		h, err = t.Module.UnwrapKey(t.Session, mech, im.private, q.Blob, template)
		free()
		if err == nil || im.kwp == 0 {
			return h, "natively", err
		}
	}

	// The blob is an AES key under RSA-OAEP, followed by the imported key under that AES key.
	head, body := q.Blob[:im.public.Size()], q.Blob[im.public.Size():]
	bits, err := im.aesKeyBits(t, head)
	if err != nil {
		return 0, "", err
	}
	if bits != 256 {
		return 0, "", fmt.Errorf("the AES key of the blob has %d bits, not 256", bits)
	}

	aes, err := t.Module.UnwrapKey(t.Session, keyops.OAEPMechanism(im.oaep), im.private, head, keyops.ImportAES())
	if err != nil {
		return 0, "", err
	}

	// If the AES key cannot be destroyed, it disappears with the session. An error for that would leave the imported key unaccounted for.
	defer t.Module.DestroyObject(t.Session, aes)

	h, err = t.Module.UnwrapKey(t.Session, token.Mechanism(im.kwp, nil), aes, body, template)
	return h, "in two steps", err
}

// aesKeyBits returns the length in bits of the AES key that a blob begins with. Modules accept any length, and some, like
// SoftHSM, do not show CKA_VALUE_LEN of an unwrapped key. So a copy of the key is wrapped with a throwaway key, and the length of
// the result reveals it (RFC 5649 §4.1).
func (im *importState) aesKeyBits(t *keyops.Token, blob []byte) (int, error) {
	key, err := t.Module.UnwrapKey(t.Session, keyops.OAEPMechanism(im.oaep), im.private, blob, []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY), token.Attr(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_AES),
		token.Attr(pkcs11.CKA_TOKEN, false),
		token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, true)})
	if err != nil {
		return 0, err
	}
	defer t.Module.DestroyObject(t.Session, key)

	by, err := t.Module.GenerateKey(t.Session, token.Mechanism(pkcs11.CKM_AES_KEY_GEN, nil), []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_WRAP, true),
		token.Attr(pkcs11.CKA_VALUE_LEN, 32)})
	if err != nil {
		return 0, err
	}
	defer t.Module.DestroyObject(t.Session, by)

	wrapped, err := t.Module.WrapKey(t.Session, token.Mechanism(im.kwp, nil), by, key)
	return (len(wrapped) - 8) * 8, err
}

// undoImport destroys what the import has made.
func (imp *importer) undoImport(struct{}) (struct{}, error) {
	var none struct{}
	if imp.state == nil {
		return none, nil
	}

	for _, h := range imp.state.created {
		if err := imp.ceremony.tok.Module.DestroyObject(imp.ceremony.tok.Session, h); err != nil {
			return none, token.Classify("C_DestroyObject", err)
		}
	}

	imp.state.created = nil
	return none, nil
}

package ceremony

import (
	"crypto"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

// A backup is a copy by reverse KEK (see package keyops) whose key-encryption key stays. In each ceremony the recipient's user
// generates a new KEK for each type of key, as a token object with an unwrap template. The source generates a one-time transport
// key, the recipient wraps the KEK to it, and the source imports the KEK as a trusted session object and wraps the keys. Only the
// wrapped keys are kept. Only the recipient can unwrap them, and only into keys that are as well protected as the originals.
//
// Nothing is ever wrapped to a KEK that was found on the token: anyone with the recipient's user PIN could have made it, together
// with a copy that decrypts. Before the real keys, a throwaway key tests every attribute that the template must enforce; see
// [wrapper.backupTest].

// findKEKs logs the user in, and checks that the KEKs of a backup are on the token. The server asks before it writes any intent.
func (wr *wrapper) findKEKs(q []protocol.BackupKEK) (none struct{}, err error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return none, err
	}
	for _, k := range q {
		if _, err := t.FindKEK(k); err != nil {
			return none, err
		}
	}
	return none, nil
}

// unwrappingKey returns the key that unwraps an incoming key: a backup's KEK, or the key generated for this copy.
func (wr *wrapper) unwrappingKey(t *keyops.Token, w protocol.WrappedKey, keyType uint) (pkcs11.ObjectHandle, error) {
	if w.KEK == nil {
		h, ok := wr.wrappingKey(w.Way, keyType)
		if !ok {
			return 0, protocol.Faultf(protocol.ExitProtocol, "no key for wrapping method %d of key %s", w.Way, w.Key.Name)
		}
		return h, nil
	}

	// The way and the KEK come from a stored backup, which may be damaged. A backup never uses one hop.
	knownWay := w.Way >= 0 && w.Way < len(protocol.Ways)
	usesKEK := knownWay && protocol.Ways[w.Way].Hop == nil
	if !usesKEK || w.KEK.KeyType != keyType {
		return 0, protocol.Faultf(protocol.ExitProtocol, "no backup of a key of type %#x is wrapped with method %d to a KEK for type %#x",
			keyType, w.Way, w.KEK.KeyType)
	}

	return t.FindKEK(*w.KEK)
}

// openBackup generates the KEKs of this ceremony and wraps them to the source's transport key.
func (wr *wrapper) openBackup(q protocol.OpenBackup) (out []protocol.NewBackupKEK, err error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_SO)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(wr.ceremony.mayBackUp(q.Recipient), wr.ceremony.checkOwnName(q.Recipient)); err != nil {
		return nil, err
	}
	if err := wr.ceremony.checkVoucher(q.Transport.Voucher, transportKey, q.Transport.Modulus); err != nil {
		return nil, err
	}

	// Only the SO can mark the transport key as trusted, and only the user can generate the KEKs.
	transport, err := t.ImportTransport(q.Transport.Modulus)
	if err != nil {
		return nil, err
	}
	if t, err = wr.ceremony.loginAs(pkcs11.CKU_USER); err != nil {
		return nil, err
	}

	// A trusted key must exist no longer than it is needed, because the user can wrap any replicable key to it.
	defer t.Module.DestroyObject(t.Session, transport)

	for _, typ := range q.Types {
		// A KEK that exists but has failed its check is remembered too.
		k, h, err := t.NewBackupKEK(typ)
		if h != 0 {
			wr.storedKEKs = append(wr.storedKEKs, h)
		}
		if err != nil {
			return nil, err
		}

		wr.keks[typ] = h
		blob, err := t.Module.WrapKey(t.Session, keyops.OAEP(), transport, h)
		if err != nil {
			return nil, token.Classify("wrapping the KEK", err)
		}
		wrapped, err := wr.vouchForKEK(typ, blob, q.Transport)
		if err != nil {
			return nil, err
		}
		out = append(out, protocol.NewBackupKEK{BackupKEK: k, Wrapped: wrapped})
	}

	return out, nil
}

// dropBackupKEKs destroys the backup KEKs that this ceremony generated.
func (wr *wrapper) dropBackupKEKs(struct{}) (none struct{}, err error) {
	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return none, err
	}

	for _, h := range wr.storedKEKs {
		if err := t.Module.DestroyObject(t.Session, h); err != nil {
			return none, token.Classify("destroying the KEK", err)
		}
	}

	wr.storedKEKs = nil
	clear(wr.keks)
	return none, nil
}

// backupTest unwraps a throwaway key, then tries to unwrap it with weaker attributes.
func (wr *wrapper) backupTest(q protocol.TestKey) (v protocol.BackupVerdict, err error) {
	first, err := wr.unwrapTest(q)
	v = protocol.BackupVerdict{Way: first.Way, Why: first.Why}
	if err != nil {
		return v, err
	}
	if v.Way < 0 {
		return v, nil
	}

	pub, _, err := keyalg.ParseSPKI(q.SPKI, q.Algorithm)
	if err != nil {
		return v, err
	}

	keyType := keyalg.KeyTypeOf(pub)
	v.Weak, err = wr.ceremony.tok.UnenforcedAttributes(wr.keks[keyType], protocol.Ways[v.Way], q.Blobs[v.Way], keyType)
	return v, err
}

// proveBackup shows that each wrapped key of a backup can be restored, by having it sign a key proof
// (docs/reference/encodings.md). A key that fails is reported in its result, and does not end the process.
func (wr *wrapper) proveBackup(q protocol.ProveBackup) ([]protocol.BackupProof, error) {
	ledger, err := hex.DecodeString(q.Ledger)
	validLedger := err == nil && len(ledger) == len(logformat.LedgerID{})
	if !validLedger || len(q.Nonces) != len(q.Keys) {
		return nil, protocol.Faultf(protocol.ExitProtocol, "proof of a backup is malformed")
	}

	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return nil, err
	}

	out := make([]protocol.BackupProof, len(q.Keys))
	for i, w := range q.Keys {
		begun := time.Now()
		p := &out[i]
		if len(q.Nonces[i]) != 32 {
			return nil, protocol.Faultf(protocol.ExitProtocol, "proof of key %s: nonce of %d bytes", w.Key.Name, len(q.Nonces[i]))
		}

		pub, alg, err := keyalg.ParseSPKI(w.Key.SPKI, w.Key.Algorithm)
		if err != nil {
			p.Why = err.Error()
			continue
		}

		// This process composes the text, and the server chooses only its ledger ID and nonce. So a proof cannot be used to have
		// a CA's key sign anything else.
		text := keyuse.ProofText(logformat.LedgerID(ledger), sha256.Sum256(w.Key.SPKI), wr.ceremony.serial, [32]byte(q.Nonces[i]))
		if p.Signature, p.Weak, err = wr.proveWrapped(t, w, pub, alg, text); err != nil {
			p.Why = err.Error()
		}
		p.Took = time.Since(begun)
	}

	return out, nil
}

// proveWrapped unwraps a key as a session object, has it sign text, and destroys it. weak lists the attributes that the KEK's
// unwrap template fails to enforce.
func (wr *wrapper) proveWrapped(
	t *keyops.Token, w protocol.WrappedKey, pub crypto.PublicKey, alg *keyalg.Algorithm, text []byte,
) (sig []byte, weak []string, err error) {
	if w.KEK == nil {
		return nil, nil, fmt.Errorf("the backup names no KEK")
	}

	if protocol.IsLocked(w.Blob) {
		if w.Blob, err = wr.ceremony.unlockForProof(w); err != nil {
			return nil, nil, err
		}
	}

	by, err := wr.unwrappingKey(t, w, keyalg.KeyTypeOf(pub))
	if err != nil {
		return nil, nil, err
	}

	template := withClassAndType(alg, pub, keyops.SessionObject(keyops.KeyTemplate(alg, w.Key.ID, w.Key.Label(), w.Key.Subject, true)))
	h, err := t.UnwrapBy(by, protocol.Ways[w.Way], w.Blob, template)
	if err != nil {
		return nil, nil, token.Classify("unwrapping the key", err)
	}
	defer t.Module.DestroyObject(t.Session, h)

	sig, err = t.Sign(t.Session, t.NewSigningKey(h, alg, pub), alg.Digest(text))
	if err == nil {
		sig, err = alg.EncodeSignature(sig)
	}
	if err != nil {
		return nil, nil, err
	}
	if !alg.Verify(pub, alg.Digest(text), sig) {
		return nil, nil, fmt.Errorf("the unwrapped key is not the expected one")
	}

	weak, err = t.UnenforcedAttributes(by, protocol.Ways[w.Way], w.Blob, keyalg.KeyTypeOf(pub))
	return sig, weak, err
}

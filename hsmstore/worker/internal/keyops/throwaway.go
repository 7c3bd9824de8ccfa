package keyops

import (
	"crypto"
	"errors"
	"fmt"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
)

// Pair is the objects of a key that this process has generated, mostly a throwaway key. A secret key has no public object.
type Pair struct {
	public, Private pkcs11.ObjectHandle
	Key             crypto.PublicKey
}

// Destroy removes the objects as far as the token allows.
func (p *Pair) Destroy(t *Token) {
	// A node of a vendor's cluster may not know the key yet.
	for range 25 {
		if rv, _ := token.ReturnCode(t.Module.DestroyObject(t.Session, p.Private)); !t.Native || !token.Throttled(rv) {
			break
		}
		time.Sleep(protocol.NativePause)
	}
	if p.public != 0 {
		_ = t.Module.DestroyObject(t.Session, p.public)
	}
}

// ThrowAwayKey generates a key pair, or an AES key: as session objects, or as token objects where the device supports no
// others (TPM, YubiHSM).
func (t *Token) ThrowAwayKey(alg *keyalg.Algorithm, private []*pkcs11.Attribute) (*Pair, error) {
	if t.Profile.TokenObjectsOnly {
		t.TokenObjectsOnly = true
	}
	if t.TokenObjectsOnly {
		return t.throwAwayAs(true, alg, private)
	}

	p, err := t.throwAwayAs(false, alg, private)
	if err == nil {
		t.sessionObjects = true
		return p, nil
	}

	// A token object would outlast a crash. So it is tried only if the refusal may have applied to session objects as such.
	refused := RefusesTemplate(err) || errors.Is(err, pkcs11.Error(pkcs11.CKR_GENERAL_ERROR))
	if t.sessionObjects || !refused {
		return p, err
	}
	if p, serr := t.throwAwayAs(true, alg, private); serr == nil {
		t.TokenObjectsOnly = true
		return p, nil
	}

	return nil, err
}

func (t *Token) throwAwayAs(stored bool, alg *keyalg.Algorithm, private []*pkcs11.Attribute) (*Pair, error) {
	private = withTokenAttribute(private, stored)
	if alg.Symmetric() {
		h, err := t.GenerateSecretFor(alg, private)
		if err != nil {
			return nil, err
		}

		p := &Pair{Private: h}
		if p.Key, err = t.CheckValueOf(h, alg); err != nil {
			p.Destroy(t)
			return nil, err
		}

		return p, nil
	}

	_, all := t.GenerationMechanism(alg)
	var err error
	for _, params := range all {
		var p *Pair
		p, err = t.newPair(alg, params, Templates{private, []*pkcs11.Attribute{token.Attr(pkcs11.CKA_TOKEN, stored)}})
		if err != nil {
			continue
		}
		if p.Key, err = t.publicOfNew(p, alg); err != nil {
			p.Destroy(t)
			return nil, err
		}
		return p, nil
	}

	return nil, err
}

// SimplePrivate returns the template of a private key that every module understands.
func SimplePrivate(more ...*pkcs11.Attribute) []*pkcs11.Attribute {
	return append([]*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_PRIVATE, true), token.Attr(pkcs11.CKA_SENSITIVE, true),
		token.Attr(pkcs11.CKA_SIGN, true),
	}, more...)
}

// SignsWith has a key sign text, and reports whether the signature verifies with pub.
func (t *Token) SignsWith(h pkcs11.ObjectHandle, alg *keyalg.Algorithm, pub any, text []byte) (bool, error) {
	digest := alg.Digest(text)
	raw, err := t.Sign(t.Session, t.NewSigningKey(h, alg, pub), digest)
	if err != nil {
		return false, err
	}
	sig, err := alg.EncodeSignature(raw)
	return err == nil && alg.Verify(pub, digest, sig), nil
}

// MayRestart allows the module to be initialized again before a key pair is generated, if it would otherwise run out of memory. A restart
// invalidates all handles, so this is for callers that generate many throwaway keys and hold none in between. pin is needed to log in
// again, and the token must already have accepted it.
func (t *Token) MayRestart(pin string) { t.restartPIN = pin }

// canRestart reports whether the module keeps destroyed keys loaded, and may be initialized again to get rid of them.
func (t *Token) canRestart() bool { return t.restartPIN != "" && t.Vendor.PairsPerProcess != 0 }

// restartIfFull counts a key pair that is about to be generated, and restarts a module that has no memory for it.
func (t *Token) restartIfFull() error {
	t.pairs++
	if !t.canRestart() || t.pairs <= t.Vendor.PairsPerProcess {
		return nil
	}
	return t.restart()
}

func (t *Token) restart() (err error) {
	if err := errors.Join(t.Module.CloseAllSessions(t.Slot), t.Module.Finalize(), t.Module.Initialize()); err != nil {
		return fmt.Errorf("initializing the module again: %w", err)
	}

	t.pairs = 1
	t.User = token.NoUser
	if t.Session, err = t.Module.OpenSession(t.Slot, pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION); err != nil {
		return err
	}
	return t.Login(pkcs11.CKU_USER, t.restartPIN)
}

// DestroyRefused is [Pair.Destroy] for a key that was refused a signature and has this CKA_ID. A module that keeps keys loaded
// counts it as in use until it is initialized again.
func (p *Pair) DestroyRefused(t *Token, id protocol.KeyID) {
	if !t.canRestart() {
		p.Destroy(t)
		return
	}

	_ = t.Module.DestroyObject(t.Session, p.public)
	if t.restart() != nil {
		return
	}

	// The old handle did not survive the restart.
	if h, err := t.Find(pkcs11.CKO_PRIVATE_KEY, id); err == nil {
		(&Pair{Private: h}).Destroy(t)
	}
}

package keyops

import (
	"crypto/aes"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/keywrap"
	"chancery/hsmstore/worker/internal/token"
)

// trialBits is the size of a trial's RSA key. It protects nothing, but devices refuse smaller ones.
const trialBits = 2048

// aesKeySize is the length in bytes of all AES keys that wrap.
const aesKeySize = 32

// WrapTrial finds out what a module does when it wraps a key for an RSA key. CKR_OK does not tell: CKM_RSA_AES_KEY_WRAP of SoftHSM 2.7
// accepts any hash and uses SHA-1 (SoftHSM.cpp, WrapKeyAsym). So a throwaway key is wrapped for an RSA key of this process, which
// opens the result as a recipient would. That RSA key is not trusted, so no key of the cluster can be wrapped for it.
type WrapTrial struct {
	recipient *rsa.PrivateKey
	exporter  *Exporter
	key       pkcs11.ObjectHandle // the throwaway key
}

// NewWrapTrial prepares trials of protocol.ImportRSAAES or protocol.ImportRSAOAEP; the user is logged in. It must be closed.
func NewWrapTrial(t *Token, mechanism string) (*WrapTrial, error) {
	recipient, err := rsa.GenerateKey(rand.Reader, trialBits)
	if err != nil {
		return nil, fmt.Errorf("generating the RSA key of a trial: %w", err)
	}

	public, err := t.ImportUntrusted(recipient.N.Bytes())
	if err != nil {
		return nil, err
	}
	exporter, err := newExporter(t, public, mechanism, throwAwayAES())
	if err != nil {
		return nil, err
	}

	key, err := t.GenerateSecret(throwAwayAES())
	if err != nil {
		exporter.Close()
		return nil, token.Classify("generating a throwaway key", err)
	}

	return &WrapTrial{recipient: recipient, exporter: exporter, key: key}, nil
}

// throwAwayAES returns the template of an AES key that can wrap, and that any key can wrap.
func throwAwayAES() []*pkcs11.Attribute {
	return []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, false), token.Attr(pkcs11.CKA_SENSITIVE, true), token.Attr(pkcs11.CKA_EXTRACTABLE, true),
		token.Attr(pkcs11.CKA_WRAP, true),
	}
}

// Try returns nil if the module, when it is asked for this hash, makes what opens with this hash.
func (w *WrapTrial) Try(hash protocol.OAEPHash) error {
	blob, err := w.exporter.Wrap(w.key, hash)
	if err != nil {
		return err
	}

	size := min(len(blob), w.recipient.Size())
	first, err := rsa.DecryptOAEP(hash.Hash.New(), nil, w.recipient, blob[:size], nil)
	if err != nil {
		return errors.New("its module accepts that hash, but what it wraps does not open with it")
	}
	if w.exporter.direct {
		return nil
	}

	kek, err := aes.NewCipher(first)
	if err != nil {
		return fmt.Errorf("what its module wraps does not begin with an AES key: %w", err)
	}
	if _, err := keywrap.Unwrap(kek, blob[size:]); err != nil {
		return fmt.Errorf("the second part of what its module wraps does not open: %w", err)
	}

	return nil
}

// Close destroys the trial's objects.
func (w *WrapTrial) Close() {
	w.exporter.Close()
	(&Pair{Private: w.key}).Destroy(w.exporter.t)
}

// Misnamed returns the ways in which the module wraps differently from what the way's name says. A copy may work anyway, between two
// modules that deviate alike. A way that cannot be tried is not among them. The user is logged in.
func (t *Token) Misnamed(ways []int) (out []int) {
	var hops []int
	for _, i := range ways {
		switch w := protocol.Ways[i]; {
		case w.Hop != nil:
			hops = append(hops, i)
		case w.Wrap == protocol.MechAESKeyWrapPad && t.padsWholeBlocks():
			out = append(out, i)
		}
	}
	if hops == nil {
		return out
	}

	trial, err := NewWrapTrial(t, protocol.ImportRSAAES)
	if err != nil {
		return out
	}
	defer trial.Close()

	for _, i := range hops {
		if trial.Try(*protocol.Ways[i].Hop) != nil {
			out = append(out, i)
		}
	}

	return out
}

// padsWholeBlocks reports whether the module's CKM_AES_KEY_WRAP_PAD pads a key that needs no padding. It then follows PKCS #7, and
// not RFC 5649.
func (t *Token) padsWholeBlocks() bool {
	var keys [2]pkcs11.ObjectHandle
	for i := range keys {
		key, err := t.GenerateSecret(throwAwayAES())
		if err != nil {
			return false
		}
		defer (&Pair{Private: key}).Destroy(t)
		keys[i] = key
	}

	wrapped, err := t.Module.WrapKey(t.Session, token.Mechanism(protocol.MechAESKeyWrapPad, nil), keys[0], keys[1])
	return err == nil && len(wrapped) > keywrap.Size(aesKeySize)
}

package keyops

import (
	"crypto/rand"
	"slices"
	"strings"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
)

// throwAwayPrefix begins the labels of throwaway keys that must differ from each other.
const throwAwayPrefix = "throw-away-"

// newPair calls C_GenerateKeyPair, with the templates translated for a module that needs it. It returns the module's error
// unchanged.
func (t *Token) newPair(alg *keyalg.Algorithm, params []*pkcs11.Attribute, k Templates) (p *Pair, err error) {
	mech, _ := t.GenerationMechanism(alg)
	k.Public = slices.Concat(params, k.Public)

	if alg.Scheme == keyalg.SchemeMLDSA && t.OwnMLDSA != nil {
		k.Private = inOwnNumbers(t.OwnMLDSA, params, k.Private)
	}

	if c := t.Vendor.Catalogue; c != nil {
		if k, err = fromCatalogue(c, alg, k); err != nil {
			return nil, err
		}
	}

	if err := t.restartIfFull(); err != nil {
		return nil, err
	}

	p = &Pair{}
	p.public, p.Private, err = t.Module.GenerateKeyPair(t.Session, token.Mechanism(mech, nil), k.Public, k.Private)
	return p, err
}

// inOwnNumbers translates the template of a private ML-DSA key for a module with its vendor's numbers. The parameter set goes into it too,
// as in AWS's samples, although the standard has it only in the public key's template.
func inOwnNumbers(numbers *device.MLDSA, params, private []*pkcs11.Attribute) []*pkcs11.Attribute {
	out := slices.Concat(params, private)
	for i, a := range out {
		if a.Type == pkcs11.CKA_ALLOWED_MECHANISMS {
			out[i] = token.Attr(pkcs11.CKA_ALLOWED_MECHANISMS, numbers.Sign)
		}
	}
	return out
}

// fromCatalogue translates templates for a module that takes only a label and a kind of key. What such a module cannot do is
// refused with the return code that another module would give, so that callers need no special case.
func fromCatalogue(c *device.Catalogue, alg *keyalg.Algorithm, k Templates) (Templates, error) {
	kind, ok := c.Algorithms[alg.Name]
	if !ok {
		return k, pkcs11.Error(pkcs11.CKR_MECHANISM_INVALID)
	}
	if k.extractable() {
		return k, pkcs11.Error(pkcs11.CKR_TEMPLATE_INCONSISTENT)
	}

	v := map[uint][]byte{}
	for _, a := range k.Private {
		v[a.Type] = a.Value
	}

	label := string(v[pkcs11.CKA_LABEL])
	if purpose, name, ours := protocol.ParseLabel(label); ours {
		label = device.PackLabel(purpose, name, v[pkcs11.CKA_ID])
	} else if !strings.HasPrefix(label, throwAwayPrefix) {
		// Such a module accepts each label only once.
		label = throwAwayPrefix + rand.Text()
	}

	return Templates{Private: []*pkcs11.Attribute{token.Attr(pkcs11.CKA_LABEL, label), token.Attr(c.Attribute, kind)}}, nil
}

// NotKept names the protections that a new non-extractable key was asked to have, lacks, and can do without. It can do without
// MODIFIABLE=false, because the token's state log then records what the key is for. It can do without PRIVATE in a module with a catalogue,
// which ignores the PIN and leaves access control to its service.
func (t *Token) NotKept(snapshot []string) (out []string) {
	if slices.Contains(snapshot, protocol.Modifiable) {
		out = append(out, "MODIFIABLE")
	}
	if t.Vendor.Catalogue != nil && slices.Contains(snapshot, "PRIVATE=false") {
		out = append(out, "PRIVATE")
	}
	return out
}

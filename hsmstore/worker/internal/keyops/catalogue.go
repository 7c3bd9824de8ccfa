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

// newPair is C_GenerateKeyPair, in the terms that the module understands.
func (t *Token) newPair(alg *keyalg.Algorithm, params []*pkcs11.Attribute, k Templates) (p *Pair, err error) {
	mech, _ := GenerationMechanism(alg)
	k.Public = slices.Concat(params, k.Public)

	if c := t.Vendor.Catalogue; c != nil {
		if k, err = fromCatalogue(c, alg, k); err != nil {
			return nil, err
		}
	}

	if err := t.makeRoom(); err != nil {
		return nil, err
	}

	p = &Pair{}
	p.public, p.Private, err = t.Module.GenerateKeyPair(t.Session, token.Mechanism(mech, nil), k.Public, k.Private)
	return p, err
}

// fromCatalogue translates templates for a module that takes only a label and a kind of key. It refuses as a module would.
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
	} else if !strings.HasPrefix(label, throwAwayPrefix) { // a label can be used only once there
		label = throwAwayPrefix + rand.Text()
	}

	return Templates{Private: []*pkcs11.Attribute{token.Attr(pkcs11.CKA_LABEL, label), token.Attr(c.Attribute, kind)}}, nil
}

// NotKept names the protections that a new non-extractable key was asked to have and lacks, as far as it can do without them.
// The worker's journal binds a key that can be modified. A module with a catalogue ignores the PIN, and its service controls
// access to keys, so they are not CKA_PRIVATE there.
func (t *Token) NotKept(snapshot []string) (out []string) {
	if slices.Contains(snapshot, protocol.Modifiable) {
		out = append(out, "MODIFIABLE")
	}
	if t.Vendor.Catalogue != nil && slices.Contains(snapshot, "PRIVATE=false") {
		out = append(out, "PRIVATE")
	}
	return out
}

package keys

import (
	"encoding/json/v2"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// MakesMLDSA reports whether a request brings an ML-DSA key into the cluster, so that [PassedOver] may have something to say.
func MakesMLDSA(action string, parameters []byte) bool {
	return keyalg.IsMLDSA(newKeyIn(action, parameters).Algorithm)
}

// PassedOver names the HSMs that get no copy of a request's new key because they lack its algorithm.
func PassedOver(action string, parameters []byte, cluster hsmapi.HSMList) (out []phrase.Phrase) {
	key := newKeyIn(action, parameters)
	for _, name := range cluster.Without(key.Algorithm, key.HSMs) {
		out = append(out, phrase.Of("HSM %s has no %s: it gets no copy of the key, and cannot take over when the others fail",
			name, key.Algorithm))
	}
	return out
}

// NewKeyIn describes the key that a request generates or imports; its Algorithm is "" if there is none.
func NewKeyIn(action string, parameters []byte) hsmstore.KeySpec {
	key := newKeyIn(action, parameters)
	spec := hsmstore.KeySpec{Purpose: audit.PurposeIssuer, Algorithm: key.Algorithm} // the requests for CAs name no purpose
	if purpose, err := audit.ParsePurpose(key.Purpose); err == nil {
		spec.Purpose = purpose
	}
	if len(key.HSMs) > 0 {
		spec.HSMs = key.HSMs
	}
	return spec
}

// newKey holds what the parameters of several actions have in common.
type newKey struct {
	Purpose   string   `json:"purpose"`
	Algorithm string   `json:"algorithm"`
	HSMs      []string `json:"members"`
}

// newKeyIn returns the zero value for a request that makes no key.
func newKeyIn(action string, parameters []byte) (key newKey) {
	var rotation struct {
		Generate []int  `json:"generate"` // versions of a key
		Issuer   newKey `json:"issuer"`   // the successor of an issuer
	}
	if json.Unmarshal(parameters, &key) != nil {
		return newKey{}
	}

	switch action {
	case admin.GenerateKey, admin.ImportKey, admin.MakeIssuer:
		return key
	case admin.RotateKey:
		if json.Unmarshal(parameters, &rotation) == nil && len(rotation.Generate) > 0 {
			return key
		}
	case admin.RotateIssuer:
		if json.Unmarshal(parameters, &rotation) == nil {
			return rotation.Issuer
		}
	}

	return newKey{}
}

// PostQuantum lists the ML-DSA algorithms that serve a purpose, and that some HSM has which would get a new key for it.
func PostQuantum(hsms []hsmstore.HSMStatus, purpose audit.Purpose) (out []string) {
	for _, name := range keyalg.MLDSA {
		has := func(m hsmstore.HSMStatus) bool {
			return m.Role != hsmstore.RoleOffline && m.Role.MayHold(purpose) && m.Profile.Has(name)
		}
		if keyalg.CheckPurpose(name, purpose.String()) == nil && slices.ContainsFunc(hsms, has) {
			out = append(out, name)
		}
	}
	return out
}

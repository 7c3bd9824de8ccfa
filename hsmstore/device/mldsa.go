package device

import (
	"errors"
	"fmt"
	"slices"

	"chancery/hsmstore/protocol/keyalg"
)

// MLDSA holds the numbers under which a module implements ML-DSA. A module that is older than PKCS#11 3.2 may use vendor-defined numbers,
// as CloudHSM's does. Those numbers are never built in or guessed: they may mean something else in another module, and AWS publishes them
// only in the header that comes with its library. The operator copies them into that HSM's entry in the configuration file.
//
// Wrong numbers can only make keys fail, because every signature is verified with the pinned public key before it is released.
type MLDSA struct {
	// Generate is the mechanism that generates a key pair.
	Generate uint `json:"generate" yaml:"generate"`

	// Sign is the mechanism that signs, without a parameter.
	Sign uint `json:"sign" yaml:"sign"`

	// ExternalMu states that this mechanism takes the hash μ (FIPS 204 §6.2) instead of the message. Default: `false`.
	ExternalMu bool `json:"external_mu" yaml:"external_mu,omitempty"`

	// ParameterSet is the attribute that selects the parameter set.
	ParameterSet uint `json:"parameter_set" yaml:"parameter_set"`

	// Sets lists the values of that attribute for ML-DSA-44, ML-DSA-65 and ML-DSA-87.
	Sets []uint `json:"sets" yaml:"sets"`

	// PublicKey is the attribute that holds the public key. By default this is CKA_VALUE.
	PublicKey uint `json:"public_key" yaml:"public_key,omitempty"`
}

// StandardMLDSA has the numbers of PKCS#11 v3.2 §6.67. It must not be changed.
var StandardMLDSA = &MLDSA{
	Generate: keyalg.MechMLDSAKeyPairGen, Sign: keyalg.MechMLDSA, ParameterSet: keyalg.AttrParameterSet, Sets: []uint{1, 2, 3},
}

// Validate reports the first number that is missing.
func (n *MLDSA) Validate() error {
	if n.Generate == 0 || n.Sign == 0 || n.ParameterSet == 0 {
		return errors.New("generate, sign and parameter_set are all needed; copy them from the header file of the vendor's library")
	}
	if len(n.Sets) != len(keyalg.MLDSA) {
		return fmt.Errorf("sets needs the three values for ML-DSA-44, -65 and -87, and has %d", len(n.Sets))
	}
	if len(slices.Compact(slices.Sorted(slices.Values(n.Sets)))) != len(n.Sets) {
		return errors.New("sets has one value twice")
	}
	return nil
}

// ListedIn reports whether a module lists both mechanisms.
func (n *MLDSA) ListedIn(mechanisms []uint) bool {
	return slices.Contains(mechanisms, n.Generate) && slices.Contains(mechanisms, n.Sign)
}

// SetOf returns the value that selects an ML-DSA algorithm.
func (n *MLDSA) SetOf(alg *keyalg.Algorithm) uint {
	return n.Sets[slices.Index(keyalg.MLDSA, alg.Name)]
}

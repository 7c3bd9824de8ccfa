package keyalg

import (
	"cmp"
	"crypto"
	"slices"
	"strconv"
	"strings"
)

// rsaStep is the distance between RSA sizes in bits, as in AWS CloudHSM.
const rsaStep = 256

// Variants are the common RSA and ECDSA algorithms with another size (RSA-2560), another hash (P-256-SHA384), or both. Each
// has exactly one name: the common hash is never spelled out. The list must not be changed.
var Variants = variants()

func variants() (out []*Algorithm) {
	for _, common := range All {
		sizes := []int{common.Bits}
		switch {
		case common.Scheme == SchemePKCS1, common.Scheme == SchemePSS:
			for bits := common.Bits + rsaStep; bits%1024 != 0 && bits < 4096; bits += rsaStep {
				sizes = append(sizes, bits)
			}
		case !strings.HasPrefix(common.Name, "P-"):
			continue
		}

		for _, bits := range sizes {
			for _, hash := range []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512} {
				if bits != common.Bits || hash != common.Hash {
					out = append(out, common.variant(bits, hash))
				}
			}
		}
	}

	return out
}

func (a *Algorithm) variant(bits int, hash crypto.Hash) *Algorithm {
	v := *a
	v.base = a
	v.Bits = bits
	v.Hash = hash
	v.Identifier = identifiers[a.Scheme][hash]

	// The name spells out only what differs from the common algorithm.
	if bits != a.Bits {
		v.Name = strings.TrimSuffix(a.Name, strconv.Itoa(a.Bits)) + strconv.Itoa(bits)
	}
	if hash != a.Hash {
		v.Name += "-SHA" + strconv.Itoa(8*hash.Size())
	}
	return &v
}

// identifiers are the AlgorithmIdentifiers of RFC 5758 §3.2 and RFC 4055 §5 and §3.1.
var identifiers = map[Scheme]map[crypto.Hash][]byte{
	SchemeECDSA: {crypto.SHA256: identECDSA256, crypto.SHA384: identECDSA384, crypto.SHA512: identECDSA512},
	SchemePKCS1: {
		crypto.SHA256: identRSA256,
		crypto.SHA384: mustHex("300d06092a864886f70d01010c0500"),
		crypto.SHA512: mustHex("300d06092a864886f70d01010d0500"),
	},
	SchemePSS: {
		crypto.SHA256: identPSS256,
		crypto.SHA384: mustHex("304106092a864886f70d01010a3034a00f300d06096086480165030402020500" +
			"a11c301a06092a864886f70d010108300d06096086480165030402020500a203020130"),
		crypto.SHA512: mustHex("304106092a864886f70d01010a3034a00f300d06096086480165030402030500" +
			"a11c301a06092a864886f70d010108300d06096086480165030402030500a203020140"),
	},
}

// Common returns the algorithm of [All] that this algorithm is, or is a variant of: the same scheme, with the same curve or the largest
// common size that is not larger.
func (a *Algorithm) Common() *Algorithm { return cmp.Or(a.base, a) }

// Among reports whether the named algorithm is in a list of common algorithms, or is a variant of a listed algorithm.
func Among(common []string, name string) bool {
	a, err := ByName(name)
	return err == nil && slices.Contains(common, a.Common().Name)
}

// HasOtherHash reports whether the named algorithm's hash is not the hash that its public key implies.
func HasOtherHash(name string) bool {
	a, err := ByName(name)
	return err == nil && a.Hash != a.Common().Hash
}

// Choices describes all algorithms for help texts and errors.
func Choices() string {
	return strings.Join(Names(), ", ") + "; also RSA sizes between these in steps of 256, and another hash as in RSA-3072-SHA384; " +
		"HMAC-256 for encryption and secret, RSA-OAEP-2048, -3072 or -4096 for decrypt and envelope, secp256k1 for digest"
}

// EveryName lists the common algorithms, then the special ones and the variants.
func EveryName() []string {
	out := Names()
	for _, a := range slices.Concat(Special, Variants) {
		out = append(out, a.Name)
	}
	return out
}

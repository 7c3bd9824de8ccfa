package est

import (
	"encoding/asn1"
	"net/http"
	"slices"

	"chancery/ca/certprofile"
	"chancery/enrol/devices"
)

type attribute struct {
	Type   asn1.ObjectIdentifier
	Values []any `asn1:"set"`
}

var (
	ecPublicKey   = asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}
	rsaEncryption = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1}
)

// keyHints ask for a kind of key, and for the signature algorithm that goes with it (RFC 7030 §4.5.2, RFC 9908 §3.2).
var keyHints = map[certprofile.KeyAlgorithm][]any{
	"P-256":    {attribute{ecPublicKey, []any{asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}}}, ecdsaWith(2)},
	"P-384":    {attribute{ecPublicKey, []any{asn1.ObjectIdentifier{1, 3, 132, 0, 34}}}, ecdsaWith(3)},
	"P-521":    {attribute{ecPublicKey, []any{asn1.ObjectIdentifier{1, 3, 132, 0, 35}}}, ecdsaWith(4)},
	"RSA-2048": {attribute{rsaEncryption, []any{2048}}},
	"RSA-3072": {attribute{rsaEncryption, []any{3072}}},
	"RSA-4096": {attribute{rsaEncryption, []any{4096}}},

	"ML-DSA-44": {mldsaSet(17)}, // one OID names both key and signature (RFC 9881 §2)
	"ML-DSA-65": {mldsaSet(18)},
	"ML-DSA-87": {mldsaSet(19)},
}

func mldsaSet(last int) asn1.ObjectIdentifier {
	return asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, last}
}

func ecdsaWith(hash int) asn1.ObjectIdentifier {
	return asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, hash}
}

// attributes names the profile's first key, unless it allows the keys that devices choose when they are told nothing.
func (s *Server) attributes(w http.ResponseWriter, r *http.Request, p *devices.Provisioner) error {
	profile, err := s.Registry.Profile(r.Context(), p.Profile)
	if err != nil {
		return err
	}

	hint := keyHints[profile.Keys[0]]
	if hint == nil || slices.Contains(profile.Keys, "P-256") && slices.Contains(profile.Keys, "RSA-2048") {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}

	der, err := asn1.Marshal(hint)
	if err != nil {
		return err
	}
	write(w, r, "application/csrattrs", der)
	return nil
}

package cert

import (
	"encoding/hex"
	"io"
	"slices"

	"chancery/api"
	"chancery/internal/plaintext"
	"chancery/internal/serial"
)

// noteRevoked takes certificates that a later request has revoked off the list of certificates that are still valid. The server refuses a
// serial that matches two certificates.
func (v *revocationView) noteRevoked(serials []string, failed []api.BulkFailure) {
	if len(v.SameKey) == 0 {
		return
	}

	revoked := map[string]bool{}
	set := func(text string, to bool) {
		if n, err := serial.Parse(text); err == nil {
			revoked[hex.EncodeToString(n.Octets)], revoked[hex.EncodeToString(n.Decimal)] = to, to
		}
	}

	for _, text := range serials {
		set(text, true)
	}
	for _, f := range failed {
		set(f.Serial, false)
	}
	v.SameKey = slices.DeleteFunc(v.SameKey, func(c api.Summary) bool { return revoked[c.Serial] })
}

// printSameKey lists the certificates that are still valid although their key is compromised.
func printSameKey(w io.Writer, list []api.Summary) {
	if len(list) == 0 {
		return
	}

	if len(list) == 1 {
		plaintext.Printf(w, "1 other certificate has the same key and is still valid:\n")
	} else {
		plaintext.Printf(w, "%d other certificates have the same key and are still valid:\n", len(list))
	}
	printCertificates(w, list)
}

package urls

import (
	"encoding/base64"
	"encoding/hex"
	"strings"

	"chancery/hsmstore/hsmconfig"
)

// IsName reports whether s can be the name of a key, a policy or its kind.
func IsName(s string) bool {
	return s != "" && len(s) <= 64 && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_' && r != '.'
	})
}

// IsID reports whether s is the ID of a request, an enrolment or a service account: 16 hex digits.
func IsID(s string) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) == 8 && s == strings.ToLower(s)
}

// IsSerial reports whether s is a serial as the audit log writes it.
func IsSerial(s string) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) > 0 && len(b) <= 20 && b[0] != 0 && s == strings.ToLower(s)
}

// IsACMEID reports whether s can be the ID of an order, an account or an external account key: 16 bytes in base64url.
func IsACMEID(s string) bool {
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	return err == nil && len(b) == 16 && len(s) == 22
}

// isHSMName reports whether s can be the name of an HSM, key, backup recipient or issuer.
func isHSMName(s string) bool { return hsmconfig.CheckName("", s) == nil }

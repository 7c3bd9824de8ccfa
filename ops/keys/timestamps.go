package keys

import (
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
)

// BringsTimestampKey reports whether the request for a new key also generates [admin.TimestampKey], because the new key makes signatures
// that would otherwise expire with its certificate. all are the keys of the cluster.
func BringsTimestampKey(newKey, purpose string, all []hsmstore.KeyInfo) bool {
	name := admin.TimestampKey().Name
	signsFiles := purpose == audit.PurposeCode.String() || purpose == audit.PurposeDocument.String()

	return signsFiles && newKey != name && !slices.ContainsFunc(all, func(k hsmstore.KeyInfo) bool {
		makesTimestamps := k.Purpose == audit.PurposeTimestamp && k.State != hsmstore.KeyDestroyed
		return k.State != hsmstore.KeyUnproved && (makesTimestamps || k.Name == name)
	})
}

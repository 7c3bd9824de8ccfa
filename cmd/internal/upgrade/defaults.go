package upgrade

import (
	"chancery/audit"
	"chancery/feature"
	"chancery/signing"
)

// namesAndSignatures lists what follows from restricted names, timestamps and checked approvals as defaults.
func (c *check) namesAndSignatures() {
	signs := c.features.Has(feature.Signing)
	hasTimestampKey := c.Purposes[audit.PurposeTimestamp]
	add(&c.Before, signs && hasTimestampKey, "Check that a time service synchronizes this machine's clock, because signatures now get "+
		"timestamps by default, and fail without it. To opt out, sign with --no-timestamp or set stamp: never")
	add(&c.Before, signs && c.UncheckedApprovals, "In policy files, approval and approvers now imply checked. "+
		"Add checked: false to the files of keys that sign bare digests")

	add(&c.After, !c.Policies["server/names"], "Review the request that restricts this CA to the domains of its valid certificates")
	add(&c.After, c.features.Has(feature.ACME) && c.SharedNames,
		"Review the requests that reserve the names of ACME provisioners for clients with their external account keys")
	add(&c.After, signs && !hasTimestampKey, "Approve the request for a timestamp key")
	add(&c.After, signs && c.UncheckedApprovals, "Review the requests that have the files of approved releases checked")
	add(&c.After, len(c.unstamped) > 0, "Sign again what must last. Signatures without timestamps, by key: %s",
		signing.ListUnstamped(c.unstamped))
}

package ca

import (
	"slices"
	"strings"
)

// Devices narrows a [Query] to one certificate for each device that has enrolled by EST or SCEP: the certificate that is neither renewed,
// revoked nor dismissed.
type Devices struct {
	Accounts []EnrollingAccounts
}

// EnrollingAccounts are service accounts that enrol devices. Such certificates have the account as their requester, so only the
// profile tells them from its others.
type EnrollingAccounts struct {
	Requester string // a final * stands for any ending
	Profile   string
}

// includes reports whether a device got a certificate.
func (d *Devices) includes(c *Certificate) bool {
	enrolled := func(a EnrollingAccounts) bool {
		prefix, open := strings.CutSuffix(a.Requester, "*")
		return c.Profile == a.Profile && (c.Requester == a.Requester || open && strings.HasPrefix(c.Requester, prefix))
	}

	protocol, _, _ := strings.Cut(c.Requester, ":")
	return protocol == "est" || protocol == "scep" || slices.ContainsFunc(d.Accounts, enrolled)
}

// isCurrent reports whether a certificate is the one that a device uses now, or used last.
func (d *Devices) isCurrent(c *Certificate) bool {
	return d.includes(c) && !c.Renewed && c.Revoked == nil
}

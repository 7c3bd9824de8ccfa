// Package status tells people and programs what they have to know: a certificate that expires and is not renewed, a CRL that
// is stale, an HSM member that is unavailable, a ledger alarm, a certificate for one of their names.
//
// Each notice goes to each target as a separate job (package jobs), so it arrives even if processes die, and once
// even if several nodes see the same thing. Notices about new certificates are jobs that commit with them.
// Troubles are rows: the first node to see one writes the row and its notices in one projection, which does
// nothing if the row exists. When the trouble is over, the row is deleted together with the notices that say so.
// While the ledger accepts no writes, fatal troubles are sent directly.
//
// Expiring certificates are found from the time that has passed since any node last checked, so nothing is stored
// for a certificate that needs no notice.
package notices

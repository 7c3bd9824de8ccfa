// Package notifications tells users and programs what they have to know: a certificate that expires and is not renewed, a CRL that is
// stale, an HSM that is unavailable, an audit log alarm, a certificate for one of their names.
//
// Each notification goes to each target as a separate job (package jobs), so it arrives even if processes die, and once even if several
// nodes see the same thing. Notifications about new certificates are jobs that commit with them. Troubles are rows: the first node to see a
// trouble writes the row and its notifications in one row change, which does nothing if the row exists. When the trouble is over, the row
// is deleted together with the notifications that say so. While the audit log accepts no writes, fatal troubles are sent directly.
//
// Expiring certificates are found from the time that has passed since any node last checked, so nothing is stored for a certificate that
// needs no notification.
package notifications

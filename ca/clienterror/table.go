package clienterror

import (
	"context"

	"chancery/admin/oidc"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/hsmstore"
)

const noHSM = "no HSM can sign at the moment; try again later"

// table is searched from the top, so an error that wraps another comes before it.
var table = []struct {
	err     error
	class   Class
	message string
}{
	{audit.ErrDiskFull, Unavailable, "a disk of the server is full, so nothing is recorded or signed; tell its operator"},
	{audit.ErrBusy, Busy, "too many requests are waiting for the audit log; nothing was changed; try again"},
	{hsmstore.ErrBusy, Busy, "too many requests are waiting for the HSMs; nothing was changed; try again"},
	{ca.ErrBusy, Busy, "too many requests are waiting for the processor or the audit log; nothing was changed; try again"},
	{hsmstore.ErrRate, Unavailable,
		"a key that the request needs has reached its hourly signing limit; try again in the next hour"},
	{hsmstore.ErrSignerStopped, Unavailable,
		"the signer has stopped signing until it agrees with the audit log; sudo chancery-hsm status tells an operator why"},
	{hsmstore.ErrUnwitnessed, Unavailable,
		"the key signs only what its witnesses have seen, and too few of them answer; chancery status shows an operator which witnesses"},
	{ca.ErrIncomplete, Unavailable,
		"the search could miss certificates, because the database is damaged; an operator must run chancery audit repair"},
	{ca.ErrInProgress, Busy, "a request with the same Idempotency-Key is in progress; repeat it to get its certificate"},

	// These two also wrap the error of a context when the other side has not answered in time.
	{archive.ErrUnreadable, Unavailable,
		"this is in the archive, which cannot be read at the moment; chancery status tells an operator why"},
	{oidc.ErrUnavailable, Unavailable, "the keys of the token's issuer cannot be fetched; try again later"},

	{context.DeadlineExceeded, TimedOut,
		"the request timed out, but may still have been carried out; check the result before you repeat the request"},
	{context.Canceled, TimedOut, "the request was cancelled before it was finished; look the object up before you repeat it"},

	{audit.ErrSchema, Unavailable, "this node runs a different version of Chancery from the one that migrated the database, " +
		"and will serve again once it is upgraded; use another node"},
	{audit.ErrTampered, Unavailable,
		"the audit log is closed because stored data is damaged, so nothing is signed; an operator must run chancery status"},
	{audit.ErrUnavailable, Unavailable, "the audit log cannot be written at the moment, so nothing is signed; try again later"},
	{audit.ErrIntentClosed, Unavailable, "this node stalled, and another node cancelled the request; nothing was released; try again"},

	{hsmstore.ErrUnavailable, Unavailable, noHSM},
	{hsmstore.ErrClosed, Unavailable, "the server is stopping; try again later"},
	{hsmstore.ErrKeyStopped, Unavailable, "the key that would sign is disabled or quarantined; chancery status shows an operator the fix"},
	{hsmstore.ErrNoKey, Unavailable, "the issuer's key is not available in the HSMs at the moment; try again later"},
	{hsmstore.ErrToken, Unavailable, noHSM},
	{hsmstore.ErrPIN, Unavailable, noHSM},
	{hsmstore.ErrModule, Unavailable, noHSM},

	{audit.ErrConflict, Conflict, "the object was changed by another request in the meantime; fetch it and decide again"},
	{audit.ErrNotFound, NotFound, "there is no such object"},
}

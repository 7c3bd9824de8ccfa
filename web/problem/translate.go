package problem

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"chancery/acme"
	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/hsmstore"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/signing"
)

// refusals translates the codes of refusals.
var refusals = map[refusal.Code]Slug{
	refusal.BadCSR:            BadCSR,
	refusal.BadPublicKey:      badPublicKey,
	refusal.BadName:           rejectedName,
	refusal.BadProfile:        BadProfile,
	refusal.BadReason:         BadReason,
	refusal.BadValidity:       BadValidity,
	refusal.KeyReused:         Conflict,
	refusal.NeedsApproval:     NeedsOfficers,
	refusal.AlreadyRevoked:    alreadyRevoked,
	refusal.NotHeld:           notHeld,
	refusal.Unpublished:       Unpublished,
	refusal.NotFound:          NotFound,
	refusal.IssuerUnavailable: Unavailable,
	refusal.BadSerial:         BadParameter,
	refusal.BadProposal:       BadProposal,
	refusal.NoSuchItem:        NotFound,
	refusal.VoteRefused:       voteRefused,
	refusal.Closed:            approvalClosed,
	refusal.NotAllowed:        Forbidden,
	refusal.BadStatement:      BadStatement,
	refusal.AgainstPolicy:     SigningRefused,
	refusal.QuotaSpent:        quotaSpent,
	refusal.SigningKeyReused:  Conflict,
	refusal.NeedsVotes:        NeedsOfficers,
	refusal.TooLarge:          TooLarge,
	refusal.Invalid:           BadParameter,
	refusal.Denied:            Forbidden,
	refusal.WrongUsage:        BadParameter,
	refusal.WrongKey:          BadCiphertext,
	refusal.BadCiphertext:     BadCiphertext,
	refusal.KeyDisabled:       HSMConflict,
	refusal.WrongState:        HSMConflict,
	refusal.NameTaken:         HSMConflict,
}

// sentinels translates errors that lower layers wrap, in this order.
var sentinels = []struct {
	err    error
	slug   Slug
	detail string
}{
	{audit.ErrDiskFull, Unavailable, "a disk of the server is full, so nothing is recorded or signed; tell its operator"},
	{audit.ErrBusy, Busy, "too many requests are waiting for the ledger; nothing was changed; try again"},
	{hsmstore.ErrBusy, Busy, "too many requests are waiting for the HSMs; nothing was changed; try again"},
	{archive.ErrUnreadable, Unavailable, // also if it has not answered in time
		"this is in the archive, which cannot be read at the moment; chancery status tells an operator why"},
	{context.DeadlineExceeded, TimedOut,
		"it was not finished within the time limit and may have been carried out after all; look it up before you repeat the request"},
	{context.Canceled, TimedOut, "the request was cancelled before it was finished; look the object up before you repeat it"},
	{audit.ErrSchema, Unavailable, "this node runs a different version of Chancery from the one that migrated the database, " +
		"and will serve again once it is upgraded; use another node"},
	{audit.ErrUnavailable, Unavailable,
		"the ledger cannot be written at the moment, and without it nothing is signed; try again later"},
	{audit.ErrTampered, Unavailable,
		"the ledger is closed until its operator has investigated, and without it nothing is signed; try again later"},
	{hsmstore.ErrUnavailable, Unavailable, "no HSM can sign at the moment; try again later"},
	{hsmstore.ErrClosed, Unavailable, "the server is stopping; try again later"},
	{hsmstore.ErrKeyStopped, Unavailable, "the key that would sign is disabled or quarantined; chancery status tells an operator the cure"},
	{hsmstore.ErrNoKey, Unavailable, "the issuer's key is not available in the HSMs at the moment; try again later"},
	{hsmstore.ErrToken, Unavailable, "no HSM can sign at the moment; try again later"},
	{hsmstore.ErrPIN, Unavailable, "no HSM can sign at the moment; try again later"},
	{hsmstore.ErrModule, Unavailable, "no HSM can sign at the moment; try again later"},
	{ErrProofPending, proofPending, "the next checkpoint, due within seconds, will cover this certificate; ask again"},
	{ca.ErrInProgress, Busy, "a request with the same Idempotency-Key is in progress; repeat it to get its certificate"},
	{signing.ErrInProgress, Busy, "a request with the same Idempotency-Key is in progress; repeat it to get its signature"},
	{signing.ErrCrowded, Busy, "too many files are being signed or examined; try again"},
	{signing.ErrDiskFull, diskFull,
		"there is no room for the file at the moment; nothing was signed; try again later, or use chancery-sign, which sends no files"},
	{signing.ErrCutOff, MalformedRequest, "the file upload was incomplete; nothing was signed; send it again"},
	{signing.ErrClock, Unavailable, "the clock of the time-stamping authority is in doubt, so nothing is time-stamped; tell the operator"},
	{signing.ErrNoStamps, Unavailable, "there is no key for time-stamps here (ML-DSA keys stamp only ML-DSA signatures); " +
		"ask without one, or have the officers generate one"},
	{signing.ErrStamping, Unavailable,
		"the time-stamping authority of this key is not issuing time-stamps at the moment; try again later; " +
			"the server's log has the cause"},
	{audit.ErrIntentClosed, Unavailable, "this node stalled, and another one ended the request; nothing was released; try again"},
	{audit.ErrConflict, Conflict, "the object was changed by another request in the meantime; fetch it and decide again"},
	{audit.ErrNotFound, NotFound, "there is no such object"},
}

// For turns any error into what the client is told.
func For(err error) *Problem {
	var p *Problem
	var inactive *hsmstore.InactiveError
	var declined *refusal.Error
	var search *certsearch.Error
	var ready *NotReadyError
	var office *acme.Problem
	switch {
	case errors.As(err, &p):
		return p
	case errors.As(err, &inactive):
		return New(HSMConflict, "%s", inactive.Error())
	case errors.As(err, &declined):
		return refused(declined)
	case errors.As(err, &search):
		return New(BadParameter, "%s", search.Error()).At("", "q")
	case errors.As(err, &office):
		if office.Status == http.StatusConflict {
			return New(Conflict, "%s", office.Detail)
		}
		return New(BadParameter, "%s", office.Detail)
	case errors.As(err, &ready):
		p := New(NotReady, "%s", ready.Error())
		p.Part = ready.Part
		return p
	}
	for _, s := range sentinels {
		if errors.Is(err, s.err) {
			return New(s.slug, "%s", s.detail)
		}
	}

	return New(Internal, "the server failed; its log has the cause under this problem's instance; give that instance to the operator")
}

// refused translates a refusal, and names its field as the client knows it.
func refused(r *refusal.Error) *Problem {
	slug := cmp.Or(refusals[r.Code], MalformedRequest)
	switch r.Code.Source() {
	case refusal.Officers:
		at := officersFields[r.Field]
		return New(slug, "%s", r.Detail).At(at.pointer, at.parameter)
	case refusal.Signing, refusal.Encryption:
		if strings.HasPrefix(r.Field, "/") {
			return New(slug, "%s", r.Detail).At(r.Field, "")
		}
		return New(slug, "%s", r.Detail).At("", r.Field)
	}
	head, _, _ := strings.Cut(r.Field, ".")
	return New(slug, "%s: %s", r.Field, r.Detail).At(caFields[head].pointer, caFields[head].parameter)
}

// location is a JSON pointer into the body of a request, or a parameter of its URL.
type location struct{ pointer, parameter string }

var caFields = map[string]location{
	"csr":     {pointer: "/csr"},
	"name":    {pointer: "/csr"},
	"profile": {pointer: "/profile"},
	"reason":  {pointer: "/reason"},
	"key":     {pointer: "/key"},
	"crl":     {pointer: "/crl"},
	"serial":  {parameter: "serial"},
	"issuer":  {parameter: "issuer"},
}

var officersFields = map[string]location{
	"officer":   {pointer: "/officer"},
	"proposal":  {pointer: "/proposal"},
	"signature": {pointer: "/signature"},
	"decision":  {pointer: "/decision"},
	"algorithm": {pointer: "/parameters/algorithm"},
	"id":        {parameter: "id"},
	"state":     {parameter: "state"},
}

// ForHSM tells the administrator what the cluster said. Errors common to all requests (the ledger, a full queue, a time
// limit) are handled as usual; every other error of the cluster is a refusal, and its text gives the remedy.
func ForHSM(err error) error {
	for _, t := range []struct {
		is   error
		slug Slug
	}{
		{hsmstore.ErrNoMember, NotFound}, {hsmstore.ErrNoRecipient, NotFound}, {hsmstore.ErrToken, HSMFault}, {hsmstore.ErrPIN, HSMFault},
		{hsmstore.ErrModule, HSMFault}, {hsmstore.ErrRandom, HSMFault}, {hsmstore.ErrNoKey, HSMConflict},
		{hsmstore.ErrImportOpen, HSMConflict},
	} {
		if errors.Is(err, t.is) {
			return New(t.slug, "%s", plaintext.Clip(err.Error(), 500))
		}
	}
	if p := For(err); p.Slug != Internal && !errors.Is(err, hsmstore.ErrUnavailable) {
		return err
	}
	return New(HSMConflict, "%s", plaintext.Clip(err.Error(), 500))
}

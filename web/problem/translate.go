package problem

import (
	"cmp"
	"errors"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certsearch"
	"chancery/ca/clienterror"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// refusals translates the codes of refusals.
var refusals = map[refusal.Code]Slug{
	refusal.BadCSR:            BadCSR,
	refusal.BadPublicKey:      badPublicKey,
	refusal.BadName:           RejectedName,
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
	refusal.Closed:            ApprovalClosed,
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
	refusal.FeatureOff:        FeatureOff,
	refusal.NameTaken:         HSMConflict,
}

// classes translates the classes of failures.
var classes = map[clienterror.Class]Slug{
	clienterror.Unavailable: Unavailable,
	clienterror.Busy:        Busy,
	clienterror.TimedOut:    TimedOut,
	clienterror.NoRoom:      diskFull,
	clienterror.Incomplete:  MalformedRequest,
	clienterror.Conflict:    Conflict,
	clienterror.NotFound:    NotFound,
	clienterror.NotSetUp:    HSMConflict,
}

// For turns any error into what the client is told.
func For(err error) *Problem {
	var p *Problem
	var denied *admin.PermissionError
	var inactive *hsmstore.InactiveError
	var declined *refusal.Error
	var search *certsearch.Error
	var ready *NotReadyError
	var objection feature.Objection
	switch {
	case errors.As(err, &p):
		return p
	case errors.As(err, &denied):
		return forbidden(denied.Principal, denied.Needs)
	case errors.As(err, &inactive):
		return New(HSMConflict, "%s", inactive.Error())
	case errors.As(err, &declined):
		return refused(declined)
	case errors.As(err, &search):
		return New(BadParameter, "%s", search.Error()).At("", "q")
	case errors.As(err, &objection):
		detail, conflict := objection.Objection()
		if conflict {
			return New(Conflict, "%s", detail)
		}
		return New(BadParameter, "%s", detail)
	case errors.As(err, &ready):
		p := New(NotReady, "%s", ready.Error())
		p.Part = ready.Part
		return p
	case errors.Is(err, audit.ErrProofPending):
		return New(proofPending, "the next checkpoint, due within seconds, will cover this entry; ask again")
	}

	told := clienterror.For(err)
	if slug, ok := classes[told.Class]; ok {
		return New(slug, "%s", told.Message)
	}

	return New(Internal, "the server failed; its log has the cause under the \"instance\" ID of this error; give that ID to the operator")
}

// refused translates a refusal, and names its field as the client knows it.
func refused(r *refusal.Error) *Problem {
	slug := cmp.Or(refusals[r.Code], MalformedRequest)
	switch r.Code.Source() {
	case refusal.Officers:
		at := officersFields[r.Field]
		return New(slug, "%s", r.Detail).At(at.pointer, at.parameter)
	case refusal.Signing, refusal.Encryption, refusal.Settings:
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
	"csr":        {pointer: "/csr"},
	"name":       {pointer: "/csr"},
	"names":      {pointer: "/names"},
	"lifetime":   {pointer: "/lifetime"},
	"not_before": {pointer: "/not_before"},
	"not_after":  {pointer: "/not_after"},
	"profile":    {pointer: "/profile"},
	"reason":     {pointer: "/reason"},
	"key":        {pointer: "/key"},
	"crl":        {pointer: "/crl"},
	"serial":     {parameter: "serial"},
	"issuer":     {parameter: "issuer"},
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

// ForHSM tells the administrator what the cluster said. Errors common to all requests (the audit log, a full queue, a time limit) are
// handled as usual; every other error of the cluster is a refusal, and its text gives the remedy.
func ForHSM(err error) error {
	if err == nil {
		return nil
	}

	for _, t := range []struct {
		is   error
		slug Slug
	}{
		{hsmstore.ErrNoHSM, NotFound}, {hsmstore.ErrNoRecipient, NotFound}, {hsmstore.ErrToken, HSMFault}, {hsmstore.ErrPIN, HSMFault},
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

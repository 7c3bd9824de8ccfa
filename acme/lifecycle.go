package acme

// Arrow is a state transition: from any status in From to To.
type Arrow struct {
	From []Status
	To   Status
}

// Event is a state change of a challenge, to its authorization and to the orders that need it. If the event's subject is not in From,
// nothing changes and the result is audit.ErrConflict.
type Event struct{ Account, Challenge, Authz, Order Arrow }

func from(s ...Status) []Status { return s }

// The complete state machine of RFC 8555 §7.1.6: package dbstore changes a status only through these transitions. In
// addition, pending and ready orders and pending and valid authorizations expire ([Order.At], [Authz.At]).
var (
	// Answered means that the client has said that its response is in place.
	Answered = Event{Challenge: Arrow{from(Pending), Processing}}
	// Proved means that the validation found the response. An order becomes ready with its last authorization.
	Proved = Event{Challenge: Arrow{from(Processing), Valid}, Authz: Arrow{from(Pending), Valid}, Order: Arrow{from(Pending), Ready}}
	// Failed means that it did not. The authorization and the order fail at once, so that no client waits for other challenges.
	Failed = Event{
		Challenge: Arrow{from(Processing), Invalid},
		Authz:     Arrow{from(Pending), Invalid},
		Order:     Arrow{from(Pending, Ready), Invalid},
	}
	// GivenUp means that the client has deactivated an authorization.
	GivenUp = Event{
		Challenge: Arrow{from(Pending, Processing), Invalid},
		Authz:     Arrow{from(Pending, Valid), Deactivated},
		Order:     Arrow{from(Pending, Ready), Invalid},
	}
	// Finalized means that the certificate's intent is committed.
	Finalized = Event{Order: Arrow{from(Ready), Processing}}
	// Issued means that the certificate is recorded.
	Issued = Event{Order: Arrow{from(Processing), Valid}}
	// Abandoned means that the certificate cannot be issued.
	Abandoned = Event{Order: Arrow{from(Ready, Processing), Invalid}}
	// Left means that the account was deactivated, by its client or by an administrator.
	Left = Event{Account: Arrow{from(Valid), Deactivated}}
)

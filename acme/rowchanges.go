package acme

import (
	"time"

	"chancery/acme/attest"
	"chancery/acme/validation"
)

// These are the changes of state, which package dbstore/acme applies. Each is a compare-and-swap: if the rows are not in the state
// that it starts from, nothing changes and the error is audit.ErrConflict. The conditions that a comment names are checked in the
// same transaction, so what a handler has read earlier need not be current.
//
// A field Cost lists what the change takes from rate limits. If a limit is exhausted, the error is a [*Limited].

// CreateAccount stores an account. The error is audit.ErrExists if its key already has an account, and audit.ErrConflict if its external
// account key is no longer valid, or is for one account and already used.
type CreateAccount struct {
	Account Account
	Cost    []Charge
}

// UpdateContact replaces the contacts of a valid account.
type UpdateContact struct {
	ID      string
	Contact []string
}

// DeactivateAccount deactivates an account: valid → deactivated.
type DeactivateAccount struct{ ID string }

// ChangeAccountKey gives a valid account another key. It expects the old key, and returns audit.ErrExists if the new key has an account.
type ChangeAccountKey struct {
	ID         string
	Old        string // thumbprint
	Thumbprint string
	JWK        []byte
}

// CreateOrder stores an order of a valid account, together with its new authorizations. The others in Order.Authzs are reused:
// they must still be the account's, and valid beyond Order.Expires.
//
// The error is a [*TooManyOrders] if the account already has MaxOpen open orders, or if these would have more than [NamesPerOpen]
// times as many names.
type CreateOrder struct {
	Order   Order
	New     []Authz
	MaxOpen int // 0: any number
	Cost    []Charge

	// FirstRenewal makes the write fail with audit.ErrExists if another order that is not invalid replaces the same certificate.
	FirstRenewal bool
}

// NamesPerOpen is how many names the open orders of an account may have, on average.
const NamesPerOpen = 10

// TooManyOrders is the error of a refused [CreateOrder].
type TooManyOrders struct{ Until time.Time } // when the first of the open orders expires

func (e *TooManyOrders) Error() string { return "the account has too many open orders" }

// PurgeOrders deletes the listed orders that never got a certificate and expired before Before, with the authorizations that only they need
// and that expired before Now. What entitled an account to a certificate is kept, because the audit log has its digest.
type PurgeOrders struct {
	IDs         []string
	Authzs      []string // authorizations that no order asked for, expired before Before
	Before, Now time.Time
}

// ChallengeProcessing begins a validation: pending → processing. The authorization
// must be pending and unexpired, and no other challenge of it processing.
type ChallengeProcessing struct {
	ID    string
	Authz string
	Now   time.Time
}

// ChallengeValid records a successful validation: the challenge and its authorization become valid, and each pending order
// all of whose authorizations are valid, ready.
type ChallengeValid struct {
	ID        string
	Authz     string
	Steps     []validation.Step
	Attested  *attest.Result // by a device, or nil
	Validated time.Time
	Expires   time.Time // new expiry of the authorization
}

// ChallengeInvalid records a failed validation: the challenge, its authorization and the orders that need it become invalid
// at once.
type ChallengeInvalid struct {
	ID    string
	Authz string
	Steps []validation.Step
	Error *Problem
	Cost  []Charge
}

// DeactivateAuthz deactivates a pending or valid authorization (RFC 8555 §7.5.2). Its open challenges and the orders that
// need it and are not yet processing become invalid.
type DeactivateAuthz struct {
	ID      string
	Account string
	Error   *Problem // of the orders
	Now     time.Time
	Until   time.Time // when every state that the authorization ever had has expired; zero: not known
}

// OrderProcessing commits with the intent of a certificate: ready → processing. Only one of several concurrent finalizations can
// make that change, so an order gets one certificate. The order must not have expired.
//
// With Old set, it resumes an order whose attempt with that serial has failed, and replaces the serial. In both cases the account
// and all authorizations must be valid at Now.
type OrderProcessing struct {
	ID       string
	Account  string
	CSR      []byte
	Serial   string
	Old      string
	Now      time.Time
	Deadline time.Time // after this time, the server never issues for this order

	// The storage checks that none of these has been revoked since it was read.
	Authzs      []string
	OldestAuthz time.Time // when the first of them was created
	Signer      string    // thumbprint of the account key that has signed the request; "" for a resumed order
}

// OrderValid commits with the certificate: processing → valid, for this serial only.
type OrderValid struct {
	ID       string
	Serial   string
	Warning  string    `json:",omitzero"`
	Deadline time.Time // as in OrderProcessing
}

// OrderInvalid fails an order that is processing with this serial or, if Serial is "", an order that is ready.
type OrderInvalid struct {
	ID     string
	Serial string
	Error  *Problem
}

// RowChange marks the change as one that package audit commits.
func (CreateAccount) RowChange()       {}
func (UpdateContact) RowChange()       {}
func (DeactivateAccount) RowChange()   {}
func (ChangeAccountKey) RowChange()    {}
func (CreateOrder) RowChange()         {}
func (PurgeOrders) RowChange()         {}
func (ChallengeProcessing) RowChange() {}
func (ChallengeValid) RowChange()      {}
func (ChallengeInvalid) RowChange()    {}
func (DeactivateAuthz) RowChange()     {}
func (OrderProcessing) RowChange()     {}
func (OrderValid) RowChange()          {}
func (OrderInvalid) RowChange()        {}

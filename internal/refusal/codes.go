package refusal

// Code is the machine-readable part of a refusal. Codes are counted in the audit log, so their values never change.
type Code string

// Refusals of certificate requests and revocations.
const (
	BadCSR            Code = "badCSR"
	BadPublicKey      Code = "badPublicKey"
	BadName           Code = "rejectedIdentifier"
	BadProfile        Code = "badProfile"
	BadReason         Code = "badRevocationReason"
	BadValidity       Code = "badValidity"
	BadSerial         Code = "badSerial" // the serial matches two certificates
	NeedsApproval     Code = "needsApproval"
	KeyReused         Code = "keyReused" // the Idempotency-Key belongs to another request
	AlreadyRevoked    Code = "alreadyRevoked"
	NotHeld           Code = "notHeld"
	Unpublished       Code = "unpublished" // the change is recorded anyway
	NotFound          Code = "notFound"
	IssuerUnavailable Code = "issuerUnavailable"
)

// Refusals of requests to the officers, votes, enrolments and service accounts.
const (
	BadProposal Code = "bad-proposal" // the request is malformed or impossible
	NoSuchItem  Code = "not-found"
	VoteRefused Code = "vote-refused" // this officer's signature does not count now
	NotAllowed  Code = "not-allowed"  // the requester may not do that
	Closed      Code = "closed"       // the request's state no longer allows it
)

// BadDocument refuses a policy document.
const BadDocument Code = "document"

// Refusals of requests for signatures.
const (
	BadStatement     Code = "request"  // no key could sign it
	AgainstPolicy    Code = "policy"   // the key's policy forbids it
	QuotaSpent       Code = "quota"    // the request may be possible later
	SigningKeyReused Code = "reused"   // the Idempotency-Key belongs to another request
	NeedsVotes       Code = "approval" // officers must approve it first
	TooLarge         Code = "size"     // the file is above the limit
)

// Refusals of requests to encrypt and decrypt, which also use [NoSuchItem] and [QuotaSpent].
const (
	Invalid       Code = "invalid"
	Denied        Code = "denied"
	WrongUsage    Code = "wrong-usage" // the key has another purpose
	WrongKey      Code = "wrong-key"   // the ciphertext belongs to a key other than the named key
	BadCiphertext Code = "bad-ciphertext"
	KeyDisabled   Code = "disabled"
	WrongState    Code = "wrong-state" // the version is retired, destroyed, lost, or not backed up
	NameTaken     Code = "name-taken"  // another key has the name
	DryRun        Code = "dry-run"     // nothing was wrong
)

// FeatureOff refuses whatever belongs to a feature that the setting features leaves out.
const FeatureOff Code = "feature-off"

// Source is the part of the CA that refused.
type Source int

// The sources.
const (
	CA Source = iota
	Officers
	Policies
	Signing
	Encryption
	Settings
)

// Source returns the part of the CA that uses the code.
func (c Code) Source() Source {
	switch c {
	case BadProposal, NoSuchItem, VoteRefused, NotAllowed, Closed:
		return Officers
	case BadDocument:
		return Policies
	case BadStatement, AgainstPolicy, QuotaSpent, SigningKeyReused, NeedsVotes, TooLarge:
		return Signing
	case Invalid, Denied, WrongUsage, WrongKey, BadCiphertext, KeyDisabled, WrongState, NameTaken, DryRun:
		return Encryption
	case FeatureOff:
		return Settings
	}

	return CA
}

package protocol

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"chancery/admin/quorum"
)

// An HSM's SO PIN, and the user PIN of an offline HSM, can be split among officers, M of N (Shamir's scheme over the scalars of P-256, with
// Feldman's commitments). Nobody ever sees the PIN: it is generated in a ceremony process, which gives each officer a share that only that
// officer's key decrypts. For a later ceremony, M officers decrypt their shares and encrypt them to the new ceremony process. That process
// checks each share against the commitments before it tries any C_Login, combines them, logs in, and changes the PIN at once, so that
// shares which were used are worthless.

// PINOf says whose PIN is split.
type PINOf string

// The PINs of a token.
const (
	PINOfSO   PINOf = ""     // its security officer's
	PINOfUser PINOf = "user" // the user PIN of an offline HSM, which signs with it

	// PINOfBackup is no token's PIN, but the key of a [LockedBlob]. It is split and combined in the same way, and never changes.
	PINOfBackup PINOf = "backup"
)

// String names the PIN for messages.
func (p PINOf) String() string {
	switch p {
	case PINOfSO:
		return "SO PIN"
	case PINOfBackup:
		return "backup key"
	}
	return "user PIN"
}

// Label provides domain separation between the PINs.
func (p PINOf) Label() string {
	if p == PINOfSO {
		return "so"
	}
	return string(p)
}

// ShareSet is the public record of a split PIN: the commitments, and each officer's encrypted share.
type ShareSet struct {
	Of          PINOf             `json:"of,omitempty"`
	ID          string            `json:"id"` // names this PIN
	HSM         string            `json:"member"`
	Serial      string            `json:"serial"` // of the token
	Threshold   int               `json:"threshold"`
	Commitments [][]byte          `json:"commitments"` // to the coefficients, compressed points of P-256
	Boxes       map[string][]byte `json:"boxes"`       // by officer: the share, encrypted to the officer's key
}

// Hash returns the hex SHA-256 of the set's JSON, which is deterministic. The token's state log knows a set by this hash.
func (s ShareSet) Hash() (string, error) {
	b, err := json.Marshal(s)
	if err != nil {
		return "", fmt.Errorf("encoding a set of shares: %w", err)
	}
	return fmt.Sprintf("%x", sha256.Sum256(b)), nil
}

// OfficerInfo returns the context under which a share is encrypted to an officer. It ties the share to this HSM and this set.
func (s ShareSet) OfficerInfo() string {
	return "chancery/" + s.Of.Label() + "-share/v1 officer " + s.HSM + " " + s.ID
}

// CeremonyInfo returns the context under which a share is encrypted to a ceremony process.
func (s ShareSet) CeremonyInfo() string {
	return "chancery/" + s.Of.Label() + "-share/v1 ceremony " + s.HSM + " " + s.ID
}

// Unsealer is an officer's CLI key, which decrypts what [quorum.SealTo] has encrypted to it.
type Unsealer interface {
	Unseal(info string, box []byte) ([]byte, error)
}

// OpenFor decrypts an officer's share and encrypts it to the public key of a ceremony process. It runs on the officer's own
// machine, so the server relays only ciphertext.
func (s ShareSet) OpenFor(officer string, key Unsealer, ceremony []byte) ([]byte, error) {
	box, ok := s.Boxes[officer]
	if !ok {
		return nil, fmt.Errorf("officer %s has no share of the %s of HSM %s", officer, s.Of, s.HSM)
	}
	plain, err := key.Unseal(s.OfficerInfo(), box)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	return quorum.SealTo(ceremony, s.CeremonyInfo(), plain)
}

// MinShares returns how many officers it takes to activate an offline HSM: the quorum, or all officers who can hold a share.
func MinShares(r quorum.UserList) int { return min(r.Quorum, len(r.ShareHolders())) }

// Commands that combine and split PINs.
const (
	CmdShareKey  byte = 60 // AskShares -> OpenedForShares
	CmdShare     byte = 61 // GivenShare -> ShareVerdict
	CmdJoin      byte = 62 // nothing -> Joined: combines the shares, and logs in with the PIN
	CmdNewShares byte = 63 // NewShares -> ShareSet
	CmdRotate    byte = 64 // nothing -> nothing: changes the token's PIN to the PIN of the new set
)

// CmdKeep takes and returns nothing. It makes a ceremony process the keeper of an offline HSM's PIN while the HSM is active. The keeper
// closes the token, takes no further command, and writes the PIN to each pipe that it receives at [ChildLending].
const CmdKeep byte = 65

// MaxActivation is how long the activation of an offline HSM may last.
const MaxActivation = 24 * time.Hour

// AskShares prepares a ceremony process for the shares of one PIN.
type AskShares struct {
	Sets    []ShareSet `json:"sets"`             // the sets that may be in force: one, or two after a crash
	Minutes int        `json:"minutes,omitzero"` // of an activation
}

// GivenShare is an officer's share, encrypted to the ceremony process.
type GivenShare struct {
	Set string `json:"set"`
	Box []byte `json:"box"`
}

// ShareVerdict is the result of checking a share. Why is empty if the share is valid.
type ShareVerdict struct {
	Why    string `json:"why"`
	Enough bool   `json:"enough"`
}

// NewShares asks for a new PIN, split among these officers.
type NewShares struct {
	Of        PINOf            `json:"of,omitempty"`
	HSM       string           `json:"member"`
	Officers  []quorum.Officer `json:"officers"`
	Threshold int              `json:"threshold"`
	UserList  quorum.UserList  `json:"roster"` // the current user list; used only if there is no signed approval
}

// Joined names the set of shares that the current PIN belongs to.
type Joined struct {
	Set string `json:"set"` // ShareSet.ID
}

// OpenedForShares has the public key to which officers encrypt their shares, and the sets whose shares the ceremony accepts.
type OpenedForShares struct {
	Key  []byte   `json:"key"`  // SPKI DER
	Sets []string `json:"sets"` // their ShareSet.ID

	Endorsement *Endorsement `json:"endorsement,omitempty"` // of Key; nil in an operator's command
}

// Expired reports whether a deadline has passed by either clock: the monotonic clock stops while the machine is suspended, and the wall
// clock can be set back.
func Expired(until, now time.Time) bool {
	return !now.Before(until) || !now.Round(0).Before(until.Round(0)) // Round strips the monotonic reading
}

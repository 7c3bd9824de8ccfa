// Package record declares what the database holds about keys, HSMs, backups and shares, and the row changes that update it. Package
// hsmstore commits each row change with its audit log entry, and package dbstore carries it out.
package record

import (
	"errors"
	"time"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
)

// KeyState is a key's lifecycle state.
type KeyState string

// The states. Only a usable key signs for callers. An unproved or a disabled key still signs proofs, the random challenges that
// test a copy of it.
//
// [KeyUnproved] has three names: the code says "unproved", the database and the API "born", and the console "Not yet verified".
// The finding drift.Unproved is something else: a copy of a usable key that has failed a later proof.
const (
	KeyUnproved    KeyState = "born"        // not yet proved on every HSM
	KeyUsable      KeyState = "usable"      // every copy has passed its proof
	KeyDisabled    KeyState = "disabled"    // by an administrator; may be enabled again
	KeyQuarantined KeyState = "quarantined" // one ECDSA nonce served two messages: the private key may be known
	KeyDestroyed   KeyState = "destroyed"   // every copy was destroyed
	KeyLost        KeyState = "lost"        // never stored: see [KeyRecord.ShownState]
)

// KeyRecord is what the server's database knows about a key.
type KeyRecord struct {
	ID            protocol.KeyID
	Name          string // unique in the cluster, even after the key is destroyed
	Purpose       audit.Purpose
	Algorithm     string   // one of keyalg.Names
	SPKI          []byte   // DER; the pinned public key
	Subject       []byte   // Name DER that an issuer key is bound to, else nil
	Origin        string   // HSM where it was generated
	Members       []string // HSMs that hold the key
	Confined      bool     // its HSMs were named at generation: HSMs that join later do not get it
	CreationEntry uint64   // index of the entry of its generation or adoption; as a row change: 0, meaning the entry it commits with
	State         KeyState
	Adopted       *protocol.Adopted // nil: generated here

	Description string // free text for users
}

// Lost reports whether the key is gone with its HSMs: no HSM holds it, and nobody destroyed it.
func (k KeyRecord) Lost() bool { return len(k.Members) == 0 && k.State != KeyDestroyed }

// ShownState returns the state that users and clients are told.
func (k KeyRecord) ShownState() KeyState {
	if k.Lost() {
		return KeyLost
	}
	return k.State
}

// HSMRecord is what the server's database knows about an HSM of the cluster.
type HSMRecord struct {
	Name        string
	Serial      string // token serial number (PKCS#11 CK_TOKEN_INFO)
	Label       string // token label
	Replication hsmconfig.Replication
	Role        protocol.Role
	Standing    Standing
}

// Standing is what operators have decided about an HSM; it survives restarts.
type Standing string

// The standings.
const (
	StandingActive  Standing = "active"
	StandingDrained Standing = "drained" // gets no requests until it is admitted
	StandingFenced  Standing = "fenced"  // barred by bad signatures or by an operator
	StandingRemoved Standing = "removed" // left the cluster
	StandingRetired Standing = "retired" // the officers retired the cluster; permanent
)

// PutKey stores a new key with the entry of its generation (checkpoint keys of genesis: with entry 0), whose index becomes
// CreationEntry. A key of that name or ID that is already there is audit.ErrExists.
type PutKey struct{ KeyRecord }

// KeyCopied adds an HSM to KeyRecord.Members, with the entry of the copy.
type KeyCopied struct {
	ID     protocol.KeyID
	Member string
}

// KeyGone takes an HSM out of KeyRecord.Members, with the entry that says why.
type KeyGone struct {
	ID     protocol.KeyID
	Member string
}

// SetKeyState moves a key to a state, with the entry that says so: the done entry of
// the last proof, or an event. audit.ErrConflict if it is not in From.
type SetKeyState struct {
	ID   protocol.KeyID
	From []KeyState
	To   KeyState
}

// PutHSM stores an HSM of the cluster with its OpHSMAdd entry.
type PutHSM struct{ HSMRecord }

// KeyDescribed changes KeyRecord.Description; it has no entry.
type KeyDescribed struct {
	ID          protocol.KeyID
	Description string
}

// SetStanding records what was decided about an HSM, with its entry.
type SetStanding struct {
	HSM string
	To  Standing
}

// SeenNonce notes the r of an ECDSA signature with the message that it signed. If the key has used that r for another message,
// the error wraps audit.ErrConflict and hsmstore.ErrNonceReused: anyone who holds both signatures can compute the private key
// (SEC 1 §4.1.3).
type SeenNonce struct {
	Key     [32]byte // SHA-256 of the SPKI
	R       [32]byte // SHA-256 of r
	Message [32]byte // SHA-256
}

// Orphaned goes with every orphan entry of an intent that named a serial: a
// signature may exist that nobody was given, so the serial is to be revoked.
type Orphaned struct {
	Intent uint64   // index of the intent
	Issuer [32]byte // SHA-256 of the issuer's SPKI
	Serial []byte   // big-endian (RFC 5280 §4.1.2.2)
	At     time.Time
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutKey) RowChange()       {}
func (KeyCopied) RowChange()    {}
func (KeyGone) RowChange()      {}
func (SetKeyState) RowChange()  {}
func (SetStanding) RowChange()  {}
func (KeyDescribed) RowChange() {}
func (SeenNonce) RowChange()    {}
func (PutHSM) RowChange()       {}
func (Orphaned) RowChange()     {}

// ErrNoHSM means that there is no HSM of that name.
var ErrNoHSM = errors.New("no such HSM")

// Object returns the key as tokens hold it, for a copy or a backup.
func (k KeyRecord) Object() protocol.KeyObject {
	return protocol.KeyObject{
		ID:         k.ID,
		Name:       k.Name,
		Purpose:    k.Purpose,
		Algorithm:  k.Algorithm,
		Subject:    k.Subject,
		SPKI:       k.SPKI,
		Replicable: true,
	}
}

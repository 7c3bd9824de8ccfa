// Package whyapi has the types of the routes behind chancery audit why and chancery audit list.
//
// An [Answer] consists of records and draws no conclusion from them: it has the entries as they are hashed, what they commit to, and their
// inclusion proofs. So the client can check them against the object that it asked about, and need not take the server's word.
package whyapi

import (
	"time"

	"chancery/api"
	"chancery/api/rbac"
)

// The limits of a question.
const (
	MaxSignature = 1 << 20 // bytes of [Signature].Value
	MaxHashes    = 2       // an ECDSA signature has two forms
	MaxQuestion  = 2 << 20 // bytes of JSON
)

// The operations.
var (
	// FindRecords finds the entries that record a certificate, a signature or a ciphertext, with their proofs.
	FindRecords = api.Post[Question, Answer]("/api/v1/ledger/why", rbac.ReadAuditLog, api.Cancellable, api.Slow).UpTo(MaxQuestion)
	// ListKeys lists the public keys whose signature on a file must have an entry.
	ListKeys = api.Get[KeyList]("/api/v1/ledger/why/keys", rbac.ReadAuditLog)
)

// Question names one object that a key may have made. Exactly one member is set.
type Question struct {
	Certificate    []byte      `json:"certificate,omitzero"`     // X.509, DER
	SSHCertificate []byte      `json:"ssh_certificate,omitzero"` // in the wire format of OpenSSH's PROTOCOL.certkeys
	Signature      *Signature  `json:"signature,omitzero"`
	Ciphertext     *Ciphertext `json:"ciphertext,omitzero"`
	// Serial is the serial of an X.509 or SSH certificate, or the ID of a ciphertext, which can look the same.
	Serial string `json:"serial,omitzero"`
}

// Signature is one signature of a file, without the file.
type Signature struct {
	Value []byte `json:"value,omitzero"` // as the signing service returned it
	// Key is the name of the key with which the client has verified the signature. If Value is not known, the log is searched for a
	// signature by that key with one of Hashes, each the SHA-256 of a plain signature as an HSM returns it.
	Key    string   `json:"key,omitzero"`
	Hashes [][]byte `json:"hashes,omitzero"`
}

// Ciphertext holds the fields of a ciphertext's header.
type Ciphertext struct {
	ID    string `json:"id"`              // in hex
	KeyID string `json:"key_id,omitzero"` // a UUID
}

// KeyList has the public keys that may have signed a file.
type KeyList struct {
	Keys []Key `json:"keys"`
}

// Key is one version of a key, in any state.
type Key struct {
	Name string `json:"name"`
	SPKI []byte `json:"spki"` // DER
}

// Verdict says what the search has found.
type Verdict string

// The verdicts.
const (
	Recorded   Verdict = "recorded"
	Unknown    Verdict = "unknown"    // no entry records it, and nothing shows that a key of this CA made it
	Unrecorded Verdict = "unrecorded" // a key of this CA made it, and no entry records that
	Damaged    Verdict = "damaged"    // the database or the archive contradicts the log
)

// Answer has the records of one object. With any verdict but [Recorded] it has only Detail.
type Answer struct {
	Verdict Verdict `json:"verdict"`
	Detail  string  `json:"detail,omitzero"`

	Certificate    *Certificate    `json:"certificate,omitzero"`
	SSHCertificate *SSHCertificate `json:"ssh_certificate,omitzero"`

	Use  *Use  `json:"use,omitzero"`
	Tree *Tree `json:"tree,omitzero"`
}

// Certificate is the database's record of an X.509 certificate.
type Certificate struct {
	DER     []byte      `json:"der"`
	Issuer  string      `json:"issuer"`
	Profile string      `json:"profile"`
	Names   []string    `json:"names,omitzero"`
	Revoked *Revocation `json:"revoked,omitzero"`
	// Order and CSR belong to an ACME order from the time before evidence was kept.
	Order string `json:"order,omitzero"`
	CSR   string `json:"csr_sha256,omitzero"`
}

// SSHCertificate is the database's record of an SSH certificate.
type SSHCertificate struct {
	Wire    []byte      `json:"wire"`
	Revoked *Revocation `json:"revoked,omitzero"`
}

// Revocation says when and why a certificate was revoked.
type Revocation struct {
	At     time.Time `json:"at"`
	Reason string    `json:"reason,omitzero"`
}

// Use is one use of a key.
type Use struct {
	Key       string    `json:"key"`               // its name
	Tenant    string    `json:"tenant,omitzero"`   // the tenant key that was derived from it
	Intent    Entry     `json:"intent"`            // the intent needs no proof, because Done has its hash
	Done      Entry     `json:"done"`              // closes Intent
	Position  int       `json:"position,omitzero"` // among the uses that Intent lists
	Evidence  []byte    `json:"evidence,omitzero"` // the record whose digest is in Intent
	Openings  []Opening `json:"openings,omitzero"`
	Approvals []string  `json:"approvals,omitzero"` // of the grant that Intent names
	Policy    *Policy   `json:"policy,omitzero"`
}

// Entry is an entry of the log.
type Entry struct {
	Index uint64   `json:"index"`
	Leaf  []byte   `json:"leaf"`
	Proof [][]byte `json:"proof,omitzero"` // leads to [Tree].Checkpoint, if that covers the entry (RFC 6962 §2.1.1)
}

// Opening is a personal value with its salt. The entry has only their hash.
type Opening struct {
	Entry       uint64    `json:"entry"` // the intent, or an erasure that keeps the rest of its notes
	Tag         uint16    `json:"tag"`
	Salt        []byte    `json:"salt"`
	Value       []byte    `json:"value"`
	RetainUntil time.Time `json:"retain_until"`
}

// Policy is the policy that was in force for a use.
type Policy struct {
	Entry     Entry    `json:"entry"` // the entry that put the policy into force
	Document  []byte   `json:"document,omitzero"`
	Approvals []string `json:"approvals,omitzero"`
}

// Tree has the newest checkpoint, and the entries that name the keys that may sign it.
type Tree struct {
	Checkpoint string  `json:"checkpoint,omitzero"` // a signed note (C2SP tlog-checkpoint); "": there is none yet
	Genesis    []byte  `json:"genesis"`
	KeyEntries []Entry `json:"key_entries,omitzero"`
}

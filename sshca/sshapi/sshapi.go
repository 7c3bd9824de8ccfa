// Package sshapi holds what the server and its clients share about SSH certificates. It needs no cgo.
package sshapi

import (
	"encoding/binary"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"
)

// SignRequest is the body of [SignKey].
type SignRequest struct {
	PublicKey  string   `json:"public_key"`
	Type       string   `json:"type,omitzero"` // user, the default, or host
	Principals []string `json:"principals,omitempty"`
	Otherwise  string   `json:"default_principal,omitzero"` // if principals is empty and the role gives the caller none by name
	Lifetime   int64    `json:"lifetime,omitzero"`          // seconds
	Extensions []string `json:"extensions,omitzero"`        // the role's extensions that are wanted; nil: all
	CA         string   `json:"ca,omitzero"`
	Role       string   `json:"role,omitzero"`
}

// EnrolRequest is the body of [EnrolHost].
type EnrolRequest struct {
	Password  string `json:"password"`
	PublicKey string `json:"public_key"`
}

// RenewRequest is the body of [RenewHost].
type RenewRequest struct {
	Certificate string `json:"certificate"`
	Time        int64  `json:"time"`      // seconds since 1970
	Signature   []byte `json:"signature"` // of [RenewalMessage] by the certificate's key (RFC 4253 §6.6)
	IfDue       bool   `json:"if_due,omitzero"`
}

// NotDue is the answer to a [RenewRequest] with IfDue whose certificate is in order and young.
type NotDue struct {
	Due time.Time `json:"due"`
}

// RenewalMessage returns what a host signs to renew. In a key exchange its key signs only hashes, which are shorter.
func RenewalMessage(old *ssh.Certificate, at time.Time) []byte {
	return slices.Concat([]byte("chancery/ssh-renewal/v1\n"), binary.BigEndian.AppendUint64(nil, uint64(at.Unix())), old.Marshal())
}

// Certificate is an SSH certificate.
type Certificate struct {
	Serial      string      `json:"serial"` // decimal
	Type        string      `json:"type"`
	Principals  []string    `json:"principals"`
	KeyID       string      `json:"key_id"`
	Fingerprint string      `json:"fingerprint"` // of its key
	NotBefore   time.Time   `json:"not_before"`
	NotAfter    time.Time   `json:"not_after"`
	State       string      `json:"state"`
	CA          string      `json:"ca"`
	Role        string      `json:"role"`
	Requester   string      `json:"requester"`
	Entry       uint64      `json:"entry"`
	Evidence    string      `json:"evidence"`
	Certificate string      `json:"certificate"` // the line of a file KEY-cert.pub
	Revocation  *Revocation `json:"revocation,omitzero"`

	// Each of these is NAME or NAME=VALUE.
	Extensions      []string `json:"extensions,omitempty"`
	CriticalOptions []string `json:"critical_options,omitempty"`
}

// CertificateList is the answer of [ListCertificates].
type CertificateList struct {
	Certificates []Certificate `json:"certificates"`
	Next         string        `json:"next,omitzero"`
}

// RevokeRequest is the body of [Revoke]. It has one of the first three members.
type RevokeRequest struct {
	Serial      string `json:"serial,omitzero"`
	Certificate string `json:"certificate,omitzero"`
	Key         string `json:"key,omitzero"` // its fingerprint
	Reason      string `json:"reason,omitzero"`
}

// Revocation has one of the first three members.
type Revocation struct {
	Serial string    `json:"serial,omitzero"`
	KeyID  string    `json:"key_id,omitzero"`
	Key    string    `json:"key,omitzero"`
	At     time.Time `json:"at"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitzero"`
	// Unknown, in the answer to the revocation of a key: no certificate in the list has it.
	Unknown bool `json:"unknown_key,omitzero"`
}

// WithExpired is the parameter of [DownloadKRL] that adds the revocations of certificates that have long expired.
const WithExpired = "expired"

// ImportRequest is the body of [ImportKRL].
type ImportRequest struct {
	KRL    []byte `json:"krl"`
	Reason string `json:"reason,omitzero"`
}

// Imported is its answer.
type Imported struct {
	Revocations []Revocation `json:"revocations"` // the revocations that were not recorded before
}

// InvitationRequest is the body of [InviteHost].
type InvitationRequest struct {
	Names    []string `json:"names"`
	Lifetime int64    `json:"lifetime,omitzero"` // seconds
	CA       string   `json:"ca,omitzero"`
	Role     string   `json:"role,omitzero"`
}

// Trust is the answer of [ShowTrust]: what servers and clients need to know of a CA.
type Trust struct {
	CA          string   `json:"ca"`
	UserKeys    []string `json:"user_keys"`   // lines for TrustedUserCAKeys
	KnownHosts  []string `json:"known_hosts"` // lines that begin with @cert-authority
	UserKeysURL string   `json:"user_keys_url,omitzero"`
	HostsURL    string   `json:"known_hosts_url,omitzero"`
	KRLURL      string   `json:"krl_url"`

	// Why one half has no key now. Machines keep what they have of it.
	UsersProblem string `json:"users_problem,omitzero"`
	HostsProblem string `json:"hosts_problem,omitzero"`
}

// Role is a role of a CA.
type Role struct {
	CA         string   `json:"ca"`
	Name       string   `json:"name"`
	Type       string   `json:"type"`
	Key        string   `json:"key"`
	Path       string   `json:"path"`       // in Vault's API
	Requesters []string `json:"requesters"` // empty for a caller who cannot read policies
	Principals []string `json:"principals"`
	TTL        int64    `json:"ttl"` // seconds
	MaxTTL     int64    `json:"max_ttl"`

	Extensions      []string `json:"extensions,omitempty"`
	CriticalOptions []string `json:"critical_options,omitempty"`
}

// RoleList is the answer of [ListRoles].
type RoleList struct {
	Roles []Role `json:"roles"`
}

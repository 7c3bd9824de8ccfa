// Package rbac has the roles, and the only table of what each permits. A role can be limited to an issuer, a profile or a key.
// Package admin applies the table to the callers of the API and the console.
package rbac

import (
	"slices"
	"strings"

	"chancery/internal/plaintext"
)

// Permission is one operation that someone may perform. Each route of the API and the console and each command that calls a server has
// exactly one permission.
type Permission string

// The permissions.
const (
	ReadCertificates      Permission = "certificates.read"
	IssueCertificates     Permission = "certificates.issue"
	EnrolCertificates     Permission = "certificates.enrol" // where a policy must also name the requester
	RevokeCertificates    Permission = "certificates.revoke"
	SignDocuments         Permission = "documents.sign"
	EncryptData           Permission = "data.seal"
	DecryptData           Permission = "data.open"
	ReadKeys              Permission = "keys.read"
	ManageKeys            Permission = "keys.manage" // disable, enable, describe; officers decide on generation and destruction
	ReadHSM               Permission = "hsm.read"
	ManageHSM             Permission = "hsm.manage"
	ReadBackups           Permission = "backups.read"
	ManageBackups         Permission = "backups.manage"
	ReadApprovals         Permission = "approvals.read"
	ReviewApprovals       Permission = "approvals.assigned.read" // without ReadApprovals: only the releases that one decides
	Propose               Permission = "approvals.propose"
	Vote                  Permission = "approvals.vote" // to submit a vote; what counts is its signature
	CancelApprovals       Permission = "approvals.cancel"
	ReadAuditLog          Permission = "ledger.read"
	EraseAuditLog         Permission = "ledger.erase"
	TestNotifications     Permission = "notices.test"
	ReadOfficers          Permission = "officers.read"
	ManageOfficers        Permission = "officers.manage" // enrolment links; who is on the user list is the officers' decision
	ReadServiceAccounts   Permission = "machines.read"
	ManageServiceAccounts Permission = "machines.manage" // API tokens and client certificates
	ReadPolicies          Permission = "policies.read"
	WritePolicies         Permission = "policies.write" // drafts only; the officers decide what comes into force
	ReadSettings          Permission = "settings.read"  // configuration and health of the server
)

// Role is a set of permissions, named by industry convention (RFC 3647 §4.5.2; CloudHSM for the crypto officer).
type Role string

// The roles.
const (
	Administrator       Role = "administrator"        // users, service accounts, settings
	CryptoOfficer       Role = "crypto-officer"       // keys and HSMs; votes
	KeyManager          Role = "key-manager"          // keys and HSMs, without a vote
	RegistrationOfficer Role = "registration-officer" // issues and revokes certificates
	Enroller            Role = "enroller"             // gets certificates from the PKI mounts that name it
	Signer              Role = "signer"               // signs documents and code
	Approver            Role = "approver"             // decides on the releases of signing keys whose policy names the person
	Encrypter           Role = "sealer"               // encrypts data
	Decrypter           Role = "opener"               // decrypts data
	Auditor             Role = "auditor"              // reads everything, changes nothing
)

// Roles lists all roles.
var Roles = []Role{Administrator, CryptoOfficer, KeyManager, RegistrationOfficer, Enroller, Signer, Approver, Encrypter, Decrypter, Auditor}

// RoleWords lists all roles for users.
func RoleWords() string {
	var words []string
	for _, r := range Roles {
		words = append(words, plaintext.Roles([]string{string(r)}))
	}
	return strings.Join(words, ", ")
}

// dimension is something that a permission can be limited to.
type dimension uint8

const (
	byIssuer dimension = 1 << iota
	byProfile
	byKey
)

// permissions is the single table of what each permission can be limited to and which roles have it.
var permissions = map[Permission]struct {
	scope dimension
	roles []Role
}{
	ReadCertificates:      {byIssuer | byProfile, []Role{Administrator, CryptoOfficer, RegistrationOfficer, Auditor}},
	IssueCertificates:     {byIssuer | byProfile, []Role{RegistrationOfficer}},
	EnrolCertificates:     {byIssuer | byProfile, []Role{RegistrationOfficer, Enroller}},
	RevokeCertificates:    {byIssuer | byProfile, []Role{RegistrationOfficer}},
	SignDocuments:         {byKey, []Role{Signer}},
	EncryptData:           {byKey, []Role{Encrypter}},
	DecryptData:           {byKey, []Role{Decrypter}},
	ReadKeys:              {byKey, []Role{Administrator, CryptoOfficer, KeyManager, Auditor}},
	ManageKeys:            {byKey, []Role{CryptoOfficer, KeyManager}},
	ReadHSM:               {0, []Role{Administrator, CryptoOfficer, KeyManager, Auditor}},
	ManageHSM:             {0, []Role{CryptoOfficer, KeyManager}},
	ReadBackups:           {0, []Role{Administrator, CryptoOfficer, KeyManager, Auditor}},
	ManageBackups:         {0, []Role{CryptoOfficer, KeyManager}},
	ReadApprovals:         {0, []Role{Administrator, CryptoOfficer, Auditor}},
	ReviewApprovals:       {0, []Role{Administrator, CryptoOfficer, Approver, Auditor}},
	Propose:               {0, []Role{Administrator, CryptoOfficer}},
	Vote:                  {0, []Role{Administrator, CryptoOfficer, Approver}}, // only signatures count, so one may submit another's
	CancelApprovals:       {0, []Role{Administrator, CryptoOfficer}},
	ReadAuditLog:          {0, []Role{Administrator, CryptoOfficer, Auditor}},
	EraseAuditLog:         {0, []Role{Administrator}},
	TestNotifications:     {0, []Role{Administrator, CryptoOfficer}},
	ReadOfficers:          {0, []Role{Administrator, CryptoOfficer, Auditor}},
	ManageOfficers:        {0, []Role{Administrator}},
	ReadServiceAccounts:   {0, []Role{Administrator, CryptoOfficer, Auditor}},
	ReadPolicies:          {0, []Role{Administrator, CryptoOfficer, RegistrationOfficer, Auditor}},
	WritePolicies:         {0, []Role{Administrator, CryptoOfficer}},
	ReadSettings:          {0, []Role{Administrator, CryptoOfficer, Auditor}},
	ManageServiceAccounts: {0, []Role{Administrator, CryptoOfficer}}, // crypto officers: their own, to vote at the command line
}

// Permissions lists all permissions, in the order of their names.
func Permissions() []Permission {
	var out []Permission
	for p := range permissions {
		out = append(out, p)
	}
	slices.Sort(out)
	return out
}

// Known reports whether p is in the permission table. Nobody has an unknown permission.
func (p Permission) Known() bool { _, ok := permissions[p]; return ok }

// Roles returns the roles that have the permission.
func (p Permission) Roles() []Role { return slices.Clone(permissions[p].roles) }

// Join lists permissions with sep between them.
func Join(permissions []Permission, sep string) string {
	var names []string
	for _, p := range permissions {
		names = append(names, string(p))
	}
	return strings.Join(names, sep)
}

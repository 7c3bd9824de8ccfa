package sshapi

import (
	"chancery/api"
	"chancery/api/rbac"
)

// The operations.
var (
	// SignKey certifies a public key for a caller whom a role of the SSH CA lists.
	SignKey = api.Post[SignRequest, Certificate]("/api/v1/ssh/certificates", rbac.EnrolCertificates, api.Created, api.Frequent)
	// InviteHost creates a one-time password with which a host gets an SSH certificate for certain names.
	InviteHost = api.Post[InvitationRequest, api.Invitation]("/api/v1/ssh/invitations", rbac.IssueCertificates, api.Created)
	// EnrolHost exchanges an invitation for a host's first certificate.
	EnrolHost = api.Post[EnrolRequest, Certificate]("/api/v1/ssh/enrol", api.Public, api.Created)
	// RenewHost issues the next certificate of an invited host.
	RenewHost = api.Post[RenewRequest, Certificate]("/api/v1/ssh/renew", api.Public, api.Created)
	// ListCertificates lists SSH certificates, newest first, until 400 days after they expire.
	ListCertificates = api.Get[CertificateList]("/api/v1/ssh/certificates", rbac.ReadCertificates)
	// Revoke revokes an SSH certificate or a public key.
	Revoke = api.Post[RevokeRequest, *Revocation]("/api/v1/ssh/revoke", rbac.RevokeCertificates)
	// ImportKRL imports the revocations that a host's list has and this CA lacks, as after a restore.
	ImportKRL = api.Post[ImportRequest, Imported]("/api/v1/ssh/import-krl", rbac.RevokeCertificates)
	// ListRoles lists the roles of the SSH CAs; without policies.read, the roles that the caller can use.
	ListRoles = api.Get[RoleList]("/api/v1/ssh/roles", api.Authenticated)
	// ShowTrust returns what servers and clients need to trust an SSH CA.
	ShowTrust = api.Get[Trust]("/api/v1/ssh/trust", api.Public)
	// DownloadKRL returns the revocations of all SSH CAs, for OpenSSH's RevokedKeys and RevokedHostKeys.
	DownloadKRL = api.Get[api.Raw]("/ssh/revoked.krl", api.Public)
	// UserCAKeys returns the keys of an SSH CA for users, for sshd's TrustedUserCAKeys.
	UserCAKeys = api.Get[api.Raw]("/ssh/{name}/user_ca.pub", api.Public)
	// KnownHosts returns the keys of an SSH CA for hosts, as lines of known_hosts.
	KnownHosts = api.Get[api.Raw]("/ssh/{name}/known_hosts", api.Public)
)

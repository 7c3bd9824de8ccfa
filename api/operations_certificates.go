package api

import (
	"chancery/api/rbac"
)

// The operations on certificates.
var (
	// IssueCertificate issues a certificate, or requests approval if its profile requires that.
	IssueCertificate = Post[IssueRequest, CertificateDetail]("/api/v1/certificates", rbac.IssueCertificates, Created, Frequent)
	// RenewCertificate renews the client certificate of the connection.
	RenewCertificate = Post[RenewRequest, CertificateDetail]("/api/v1/renew", Public, Created)
	// ShowRenewalStatus says when the client certificate of the connection is due for renewal.
	ShowRenewalStatus = Get[RenewalStatus]("/api/v1/renew", Public)
	// ShowCertificateRequest shows its requester the state of a certificate request that needs approval.
	ShowCertificateRequest = Get[CertificateRequest]("/api/v1/certificate-requests/{id}", rbac.IssueCertificates)
	// ListCertificates lists certificates, newest first.
	ListCertificates = Get[CertificatePage]("/api/v1/certificates", rbac.ReadCertificates)
	// ExportCertificatesCSV exports all certificates that a search finds, as CSV (RFC 4180).
	ExportCertificatesCSV = Get[Raw]("/api/v1/certificates.csv", rbac.ReadCertificates, Slow)
	// ExportCertificatesJSONL exports all certificates that a search finds, as one JSON object per line.
	ExportCertificatesJSONL = Get[Raw]("/api/v1/certificates.jsonl", rbac.ReadCertificates, Slow)
	// CountExpiry counts the certificates that expire per day or week, by issuer and profile.
	CountExpiry = Get[Expiry]("/api/v1/certificates/expiry", rbac.ReadCertificates)
	// ShowCertificate shows one certificate.
	ShowCertificate = Get[CertificateDetail]("/api/v1/certificates/{serial}", rbac.ReadCertificates)
	// ShowEvidence shows the facts on which a certificate was issued.
	ShowEvidence = Get[Evidence]("/api/v1/certificates/{serial}/evidence", rbac.ReadCertificates)
	// CertificatePEM returns the certificate and its issuers without the root, as PEM.
	CertificatePEM = Get[Raw]("/api/v1/certificates/{serial}/certificate.pem", rbac.ReadCertificates)
	// CertificateDER returns the certificate as DER.
	CertificateDER = Get[Raw]("/api/v1/certificates/{serial}/certificate.der", rbac.ReadCertificates)
	// CertificatePKCS7 returns the certificate and its issuers without the root, as PKCS #7 (RFC 8551, certs-only).
	CertificatePKCS7 = Get[Raw]("/api/v1/certificates/{serial}/certificate.p7c", rbac.ReadCertificates)
	// RenewEarly tells ACME clients (RFC 9773) and chancery cert renew to renew early.
	RenewEarly = Post[RenewalsRequest, RenewalsResult]("/api/v1/renewals", rbac.RevokeCertificates, Slow)
)

// The operations that revoke certificates and block keys.
var (
	// RevokeCertificate revokes a certificate.
	RevokeCertificate = Post[RevokeRequest, RevokeResult]("/api/v1/certificates/{serial}/revoke", rbac.RevokeCertificates)
	// ReleaseCertificate releases a certificate from hold.
	ReleaseCertificate = Post[ReasonRequest, ReleaseResult]("/api/v1/certificates/{serial}/release", rbac.RevokeCertificates)
	// RevokeCertificates revokes many certificates: by serial number, by search or by key.
	RevokeCertificates = Post[BulkRequest, BulkResult]("/api/v1/revocations", rbac.RevokeCertificates, Slow)
	// PreviewRevocation lists the certificates that a revocation would cover besides those that it names.
	PreviewRevocation = Post[BulkRequest, Coverage]("/api/v1/revocations/coverage", rbac.RevokeCertificates, ReadOnly, Slow)
	// PreviewCompromise lists the certificates and signatures that a key compromise would affect.
	PreviewCompromise = Post[CompromiseRequest, CompromiseImpact]("/api/v1/revocations/preview", rbac.RevokeCertificates, ReadOnly, Slow)
	// ListBlockedKeys lists the blocked public keys, newest first.
	ListBlockedKeys = Get[BlockedPage]("/api/v1/blocked-keys", rbac.ReadCertificates, Unscoped)
	// BlockKey blocks a public key from being certified.
	BlockKey = Post[BlockRequest, ChangedKey]("/api/v1/blocked-keys", rbac.RevokeCertificates, Unscoped)
	// UnblockKey unblocks a public key.
	UnblockKey = Post[ReasonRequest, ChangedKey]("/api/v1/blocked-keys/{key}/unblock", rbac.RevokeCertificates, Unscoped)
)

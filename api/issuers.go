package api

import (
	"time"

	"chancery/api/rbac"
)

// The operations on issuers.
var (
	// ListIssuers lists the CAs of this server.
	ListIssuers = Get[IssuerList]("/api/v1/issuers", rbac.ReadCertificates)
	// ShowReplacement shows the progress of replacing a compromised issuer.
	ShowReplacement = Get[Replacement]("/api/v1/issuers/{name}/replacement", rbac.ReadCertificates)
	// RunDrill rehearses the compromise of an issuer's key, and records the report.
	RunDrill = Post[DrillRequest, DrillResult]("/api/v1/issuers/{name}/reports", rbac.RevokeCertificates, Created, Cancellable, Slow)
	// ShowReport returns a report on an issuer or a list of certificates to revoke, as the bytes whose hash is in the audit log.
	ShowReport = Get[Raw]("/api/v1/reports/{entry}", rbac.ReadCertificates, Slow)
	// ImportCertificates imports certificates that another CA issued with an issuer's key, and their revocations.
	ImportCertificates = Post[ForeignRequest, ForeignResult]("/api/v1/issuers/{name}/foreign-certificates", rbac.RevokeCertificates, Slow)
	// ImportCRL imports a published CRL after an older database was restored.
	ImportCRL = Post[CRLRequest, ImportedCRL]("/api/v1/issuers/{name}/crl", rbac.RevokeCertificates, Slow).UpTo(maxCRLBody)
)

// Issuer is an issuer as the API shows it.
type Issuer struct {
	Name        string             `json:"name"`
	Parent      string             `json:"parent"` // its own name if no CA here is above it
	Key         string             `json:"key"`
	Subject     string             `json:"subject"`
	Serial      string             `json:"serial"`
	SHA256      string             `json:"sha256"` // of the certificate
	NotBefore   time.Time          `json:"not_before"`
	NotAfter    time.Time          `json:"not_after"`
	ChainEnds   time.Time          `json:"chain_ends,omitzero"` // when the first certificate of its chain expires
	Entry       uint64             `json:"entry,omitempty"`     // the entry of the audit log, with the issuer's certificate
	Default     bool               `json:"default"`
	Revoked     bool               `json:"revoked"`
	Halted      bool               `json:"halted"`             // signs nothing until its CRL is correct again
	Lost        bool               `json:"lost,omitempty"`     // its key was lost with the HSMs
	Closed      bool               `json:"closed,omitempty"`   // issues no more certificates
	LastEnds    time.Time          `json:"last_ends,omitzero"` // if closed: when its last certificate expires
	Profile     string             `json:"profile,omitempty"`  // of its certificate
	Successor   string             `json:"successor,omitempty"`
	Last        bool               `json:"last,omitempty"`     // the issuer is meant to expire without a successor
	Unusable    string             `json:"unusable,omitempty"` // why the issuer signs only CRLs
	OCSPKey     string             `json:"ocsp_key,omitempty"` // answers OCSP requests
	Certificate string             `json:"certificate"`        // PEM
	Cross       []CrossCertificate `json:"cross_certificates"`

	ExternalParent string `json:"external_parent,omitempty"` // subject of the CA elsewhere that signed its certificate
	ExternalChain  string `json:"external_chain,omitempty"`  // the certificates above it then, PEM, with the root

	Subordinates []Subordinate `json:"subordinates,omitempty"` // the subordinate CAs that it has signed
}

// Subordinate is a certificate of a CA whose key is elsewhere.
type Subordinate struct {
	Name        string    `json:"name"`
	Subject     string    `json:"subject"`
	Serial      string    `json:"serial"`
	NotBefore   time.Time `json:"not_before"`
	NotAfter    time.Time `json:"not_after"`
	PathLen     int       `json:"path_len"`
	Permit      []string  `json:"permit,omitempty"`
	Deny        []string  `json:"deny,omitempty"`
	Revoked     bool      `json:"revoked"`
	Renewed     bool      `json:"renewed"`     // another certificate of that name is not revoked, and expires later
	Certificate string    `json:"certificate"` // PEM
}

// IsRoot reports whether its certificate is self-signed.
func (i Issuer) IsRoot() bool { return i.Parent == i.Name && i.ExternalParent == "" }

// CrossCertificate is a further certificate of an issuer, signed by another CA.
type CrossCertificate struct {
	By          string `json:"by"`
	Certificate string `json:"certificate"` // PEM
}

// IssuerList is the response to GET /api/v1/issuers.
type IssuerList struct {
	Issuers []Issuer `json:"issuers"`
}

// Replacement is where the replacement of a compromised issuer stands.
type Replacement struct {
	Issuer    string            `json:"issuer"`
	Successor string            `json:"successor"`
	Left      int               `json:"left"`
	Replaced  int               `json:"replaced"`
	Window    *RenewalWindow    `json:"window,omitempty"`
	Steps     []ReplacementStep `json:"steps"`
	Reports   []uint64          `json:"reports"`
}

// RenewalWindow is the period in which clients are told to renew.
type RenewalWindow struct {
	Start       time.Time `json:"start"`
	End         time.Time `json:"end"`
	Waves       int       `json:"waves"`
	Explanation string    `json:"explanation,omitempty"`
}

// ReplacementStep is one step in the replacement of an issuer.
type ReplacementStep struct {
	What  string `json:"what"`
	State string `json:"state"`
}

// DrillRequest is the body of POST /api/v1/issuers/{name}/reports.
type DrillRequest struct {
	Reason string `json:"reason"`
}

// DrillResult is the response to POST /api/v1/issuers/{name}/reports.
type DrillResult struct {
	Entry  uint64 `json:"entry"`
	SHA256 string `json:"sha256"`
	Report string `json:"report"`
	Proof  string `json:"proof"`
}

// ForeignRequest is the body of POST /api/v1/issuers/{name}/foreign-certificates.
type ForeignRequest struct {
	Certificates []ForeignCertificate `json:"certificates"`
	Source       string               `json:"source_sha256"` // of the record that lists the certificates, hex
	DryRun       bool                 `json:"dry_run"`
}

// ForeignCertificate is a certificate that another CA issued, as far as the importer knows it.
type ForeignCertificate struct {
	Certificate []byte     `json:"certificate,omitempty"` // DER; or the next two
	Serial      string     `json:"serial"`                // lower-case hex
	NotAfter    *time.Time `json:"not_after,omitempty"`
	RevokedAt   *time.Time `json:"revoked_at,omitempty"` // absent: it is not revoked
	Reason      int        `json:"reason,omitempty"`     // CRLReason (RFC 5280 §5.3.1)
}

// ForeignResult counts the outcomes of an import of certificates.
type ForeignResult struct {
	Kept    int              `json:"kept"`
	Revoked int              `json:"revoked"`
	Already int              `json:"already"`
	Refused []ForeignRefusal `json:"refused"`
}

// ForeignRefusal says why one certificate was not imported.
type ForeignRefusal struct {
	Place  int    `json:"place"` // index in the request, from 0
	Detail string `json:"detail"`
}

// CRLRequest is the body of POST /api/v1/issuers/{name}/crl.
type CRLRequest struct {
	CRL    []byte `json:"crl"` // DER
	DryRun bool   `json:"dry_run"`
}

// ImportedCRL counts the outcomes of an import of a CRL.
type ImportedCRL struct {
	Number  uint64 `json:"number"`
	Entries int    `json:"entries"`
	Revoked int    `json:"revoked"`
	Already int    `json:"already"`
}

// maxCRLBody bounds the body with a CRL: an entry is about 40 bytes, in base64 a third more.
const maxCRLBody = 96 << 20

package ca

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Request is what is asked of the CA.
type Request struct {
	Profile string // the name of a profile, such as "tls-server"
	Issuer  string // the name of the signing issuer; if empty, the profile's first issuer or else the default
	CSR     []byte // PKCS#10 DER (RFC 2986); the profile says which parts of it are used

	// IssuerByPolicy says that a policy names Issuer, and not the requester. Its predecessor may then sign: see [IssuerSettings].Overlap.
	IssuerByPolicy bool

	// Names are the names that the caller has verified. The CSR must ask for exactly these, but may omit accounts and
	// devices. If Names is nil, the CSR's own are used.
	Names []san.Name
	// OverrideNames puts Names into the certificate whatever the CSR asks for, on the word of a registration officer.
	OverrideNames bool
	// Vouched says, with OverrideNames, that the names come instead from a provisioner that officers approved.
	Vouched bool
	// AsSpelled says that a device manager has confirmed the CSR as it is written, so its URIs keep the case of their schemes.
	AsSpelled bool
	// Choices are what the requester asks for beside the CSR.
	Choices Choices
	// CommonName is used if the CSR has no CN, and is checked as the CSR's would be.
	CommonName string
	// Renews is the certificate of this CA that its holder is renewing, or nil. Its names, subject and lifetime are kept.
	Renews *x509.Certificate
	// RenewsUntil is the end of the renewal chain of Renews, or zero if it has none.
	RenewsUntil time.Time
	// Renewable lets the certificate renew itself beyond the end that NotAfter or Choices.Lifetime sets.
	Renewable bool

	// Requester is the pseudonym that the audit log records: "acme:<account>", "api:admin-token" or "machine:<name>/<owner>".
	Requester string
	// Through is the provisioner that admitted the requester, if any. A profile may list it in place of the requester.
	Through string
	// Client is the address of the requester, if known. The audit log holds only a commitment to it.
	Client string
	// AccountKeysChecked says that the caller has already compared the key with the keys of ACME accounts.
	AccountKeysChecked bool
	// Patient says that the request waits for its turn under overload, because it cannot simply be repeated.
	Patient bool

	NotBefore, NotAfter time.Time    // exact times, of which fractions of a second are dropped; if zero, the profile decides
	EndsBy              time.Time    // an upper bound in place of NotAfter: the profile or the issuer may make the end earlier
	Grant               *admin.Grant // the officers' approval, for a profile that needs one for each certificate

	// Evidence says what entitles the requester, such as an ACME order and its authorizations. The CA adds its own facts.
	Evidence audit.Evidence
}

// RowChanges are the caller's row changes that commit with the certificate.
type RowChanges struct {
	Intent []audit.RowChange // with the intent, before the HSM is called
	Done   []audit.RowChange // with the certificate row
}

// Certificate is an issued certificate.
type Certificate struct {
	Serial    string // lower-case hex, no leading zeros stripped: as in the audit log
	Issuer    string // name of the issuer
	Profile   string
	DER       []byte
	Chain     [][]byte // DER of the issuers, nearest first, without the root
	NotBefore time.Time
	NotAfter  time.Time
	Names     []san.Name
	Key       [32]byte // SHA-256 of its SPKI; zero if only the serial is known
	Requester string
	Done      uint64 // the index of the audit log entry that records the issuance
	Receipt   audit.Receipt
	Revoked   *Revocation // nil unless it is revoked or on hold
	Renewed   bool        // a later certificate has the same names and profile; set only in search results
	Archived  bool        // it has expired and left the database
	Cut       bool        // its chain is cut: its issuer or a CA above that is revoked, or could not be loaded

	// EndsWithIssuer says that it expires together with its issuer or a CA above that, so it is probably shorter than its
	// profile says.
	EndsWithIssuer bool

	// Predecessor says that this audit log does not record its issuance: it comes from the audit log before a restore, or from another CA.
	// Only what follows from DER is known, and of some certificates that another CA revoked, only Serial and NotAfter.
	Predecessor bool

	// Adopted says that its issuer was adopted from another CA.
	Adopted bool

	// Unrecorded says that a key of this CA signed it although the audit log has no entry of that, as happens when the database is rolled
	// back. It can be revoked, but is never reported as good.
	Unrecorded bool

	// Namesakes are other issuers that have a certificate with the same serial; set only for a lookup by serial.
	Namesakes  []string
	sameSerial []*Certificate // this certificate and those of its namesakes

	leftOut func() certprofile.Omissions // set by Issue, which has request and certificate parsed
}

// Resource returns what a role must cover to act on the certificate.
func (c *Certificate) Resource() rbac.Resource {
	return rbac.Resource{Issuer: c.Issuer, Profile: c.Profile}
}

// LeftOut returns what a CSR, given as DER, asked for and the certificate does not have.
func (c *Certificate) LeftOut(request []byte) certprofile.Omissions {
	if c.leftOut != nil {
		return c.leftOut()
	}
	return certprofile.LeftOut(request, c.DER)
}

// Warnings returns what the holder of a certificate may not expect.
func (c *Certificate) Warnings() []string {
	if !c.EndsWithIssuer || c.Predecessor {
		return nil
	}
	return []string{fmt.Sprintf("the certificate is shortened: it expires together with its issuer %s, at %s",
		c.Issuer, c.NotAfter.UTC().Format(time.RFC3339))}
}

// Revocation is why and when a certificate was revoked (RFC 5280 §5.3).
type Revocation struct {
	Reason Reason
	At     time.Time
	Since  time.Time // when the key was compromised; zero for other reasons, and if that is not known
}

// Date returns the date that CRLs and OCSP state. A compromise is backdated, since programs that verify signatures go by this date
// alone (CA/Browser Forum, Baseline Requirements for Code Signing Certificates, §4.9.6).
func (r Revocation) Date() time.Time {
	if !r.Since.IsZero() && r.Since.Before(r.At) {
		return r.Since
	}
	return r.At
}

// IsCompromiseAfter reports whether r, which may be nil, is for a compromise, and the certificate was first revoked at a time or
// later. A compromise that has replaced another reason keeps the time of that earlier revocation.
func (r *Revocation) IsCompromiseAfter(t time.Time) bool {
	return r != nil && r.Reason == KeyCompromise && !r.At.Before(t)
}

// Replaces reports whether r changes a certificate whose revocation is current, which may be nil. Any other reason replaces a hold,
// and keyCompromise replaces any other reason. A compromise can be dated later on, and its date can only become earlier.
func (r Revocation) Replaces(current *Revocation) bool {
	switch {
	case current == nil:
		return true
	case current.Reason != r.Reason:
		return current.Reason == CertificateHold || r.Reason == KeyCompromise
	}
	return !r.Since.IsZero() && (current.Since.IsZero() || r.Since.Before(current.Since))
}

// Reason is a CRLReason (RFC 5280 §5.3.1).
type Reason int

// The reasons that may be asked for.
const (
	Unspecified          Reason = 0
	KeyCompromise        Reason = 1
	CACompromise         Reason = 2
	AffiliationChanged   Reason = 3
	Superseded           Reason = 4
	CessationOfOperation Reason = 5
	CertificateHold      Reason = 6 // can be released
	PrivilegeWithdrawn   Reason = 9
)

var reasonNames = map[Reason]string{Unspecified: "unspecified", KeyCompromise: "keyCompromise", CACompromise: "cACompromise",
	AffiliationChanged: "affiliationChanged", Superseded: "superseded", CessationOfOperation: "cessationOfOperation",
	CertificateHold: "certificateHold", PrivilegeWithdrawn: "privilegeWithdrawn"}

// Known reports whether r is one of the reasons that may be asked for.
func (r Reason) Known() bool {
	_, known := reasonNames[r]
	return known
}

func (r Reason) String() string {
	if s, ok := reasonNames[r]; ok {
		return s
	}
	return fmt.Sprintf("reason(%d)", int(r))
}

// ErrSerialTaken means that the serial was already used; a new one must be generated.
var ErrSerialTaken = errors.New("serial is taken")

// ErrAlreadyRevoked means that a revocation has changed nothing, as there is one already. Any other audit.ErrExists does not show that,
// because somebody who can write to the database can have it raised for any row.
var ErrAlreadyRevoked = fmt.Errorf("%w: the revocation", audit.ErrExists)

// ErrArchived is wrapped by the refusal to revoke a certificate that has expired and left the database.
var ErrArchived = errors.New("the certificate is archived")

// basicConstraintsOID is the DER of the OID 2.5.29.19.
var basicConstraintsOID = []byte{6, 3, 0x55, 0x1d, 0x13}

// notCAValues are the bytes that follow that OID if the extension is an empty SEQUENCE, which says "not a CA". The first is
// for an extension that is not critical, the second for a critical one.
var notCAValues = [][]byte{{4, 2, 0x30, 0}, {1, 1, 0xff, 4, 2, 0x30, 0}}

// EndEntity returns a refusal unless c is known to be an end-entity certificate, which can be revoked without the officers. It refuses the
// certificates of CAs, and certificates of which only the serial is known.
func (c *Certificate) EndEntity() error {
	if len(c.DER) == 0 {
		return refusal.New(refusal.NotFound, "serial",
			"certificate %s was issued by another CA and only the serial is known; revoke it by sending the certificate itself", c.Serial)
	}

	isCA, err := c.OfCA()
	if err != nil {
		return err
	}
	if isCA {
		return refusal.New(refusal.BadReason, "serial", "%s is the certificate of a CA; officers must approve its revocation", c.Serial)
	}

	return nil
}

// OfCA reports whether c is a CA certificate (RFC 5280 §4.2.1.9) other than a short-lived one under a standing approval.
func (c *Certificate) OfCA() (bool, error) {
	// No officer voted on this certificate, so none has to vote on its revocation.
	if c.IsBriefCA() {
		return false, nil
	}

	// This is called for thousands of certificates at once, so a byte search spares most of the parsing. If every occurrence of
	// the OID is followed by "not a CA", the certificate cannot be a CA's. Bytes that only look like the OID cost a parse, and
	// cannot change the answer.
	for rest := c.DER; ; {
		_, after, found := bytes.Cut(rest, basicConstraintsOID)
		if !found {
			return false, nil
		}
		if !bytes.HasPrefix(after, notCAValues[0]) && !bytes.HasPrefix(after, notCAValues[1]) {
			break
		}
		rest = after
	}

	x, err := certfile.Parse(c.DER)
	if err != nil {
		return false, fmt.Errorf("reading stored certificate %s: %w", c.Serial, err)
	}

	return x.IsCA, nil
}

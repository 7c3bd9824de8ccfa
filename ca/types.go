package ca

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Request is what is asked of the CA.
type Request struct {
	Profile            string            // name of a profile, e.g. "tls-server"
	Issuer             string            // name of the signing issuer; "": the profile's first, or the default
	CSR                []byte            // PKCS#10 DER (RFC 2986); the profile says what is used of it
	Names              []san.Name        // vouched for; nil: the CSR's own. It must ask for exactly these, but may omit accounts
	OverrideNames      bool              // Names appear in the certificate whatever the CSR asks for: a registration officer says so
	Vouched            bool              // with OverrideNames: a provisioner that officers approved vouches for them instead
	CommonName         string            // stands in if the CSR has none, and is checked like the CSR's
	Renews             *x509.Certificate // certificate of this CA that its holder renews: names, subject and lifetime are kept; nil: none
	Requester          string            // pseudonym, recorded in the ledger: "acme:<account>", "api:admin-token", "machine:<name>/<owner>"
	Through            string            // the provisioner that admitted Requester, which a profile may list in its place; or ""
	Client             string            // address of the requester, or ""; the ledger commits to it
	AccountKeysChecked bool              // the key was compared with those of ACME accounts by the caller

	NotBefore, NotAfter time.Time    // whole seconds; zero: the profile's
	EndsBy              time.Time    // instead of NotAfter, for an end that may come earlier if profile or issuer say so
	Grant               *admin.Grant // for profiles whose certificates officers decide on

	// Evidence is what entitles the requester: how it was asked for, order and
	// authorizations. What the CA itself decided on is added to it.
	Evidence audit.Evidence
}

// Projections are the caller's row changes that commit with the certificate.
type Projections struct {
	Intent []audit.Projection // with the intent, before the HSM is called
	Done   []audit.Projection // with the certificate row
}

// Certificate is an issued certificate.
type Certificate struct {
	Serial    string // lower-case hex, no leading zeros stripped: as in the ledger
	Issuer    string // name of the issuer
	Profile   string
	DER       []byte
	Chain     [][]byte // DER of the issuers, nearest first, without the root
	NotBefore time.Time
	NotAfter  time.Time
	Names     []san.Name
	Requester string
	Done      uint64 // index of the done entry
	Receipt   audit.Receipt
	Revoked   *Revocation // nil while good
	Renewed   bool        // a later certificate has the same names and profile; set only in search results
	Cut       bool        // its issuer, or a CA above that, is revoked: nobody trusts it any more

	// EndsWithIssuer: it expires together with its issuer or a CA above that, so it is probably shorter than its profile says.
	EndsWithIssuer bool

	// Predecessor: the predecessor ledger issued it, or another CA. DER and what follows from it is all that is known; for
	// some that another CA revoked, only Serial and NotAfter.
	Predecessor bool

	// Adopted: its issuer was adopted from another CA.
	Adopted bool

	// Unrecorded: a key of this CA signed it, and its ledger has no entry of that, as after an older database was rolled
	// back. It can be revoked, but nobody can say that it is good.
	Unrecorded bool

	// Namesakes are other issuers that have a certificate with the same serial; set only for a lookup by serial.
	Namesakes []string

	leftOut func() certprofile.Omissions // set by Issue, which has request and certificate parsed
}

// LeftOut returns what the certificate lacks of its request, which is DER.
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

var (
	basicConstraints = []byte{6, 3, 0x55, 0x1d, 0x13}
	ofEndEntity      = [][]byte{{4, 2, 0x30, 0}, {1, 1, 0xff, 4, 2, 0x30, 0}} // not critical, critical
)

// EndEntity refuses what cannot be revoked in bulk: CA certificates, and those of which only the serial is known.
func (c *Certificate) EndEntity() error {
	if len(c.DER) == 0 {
		return refusal.New(refusal.NotFound, "serial",
			"certificate %s was issued by another CA and only the serial is known; revoke it by sending the certificate itself", c.Serial)
	}
	of, err := c.OfCA()
	if err == nil && of {
		return refusal.New(refusal.BadReason, "serial", "%s is the certificate of a CA; officers must approve its revocation", c.Serial)
	}
	return err
}

// OfCA reports whether a certificate is a CA certificate (RFC 5280 §4.2.1.9). It is called for thousands at once, so obvious
// end-entity certificates are not parsed.
func (c *Certificate) OfCA() (bool, error) {
	if c.IsBriefCA() { // no officer decided on it either
		return false, nil
	}

	for rest := c.DER; ; {
		_, after, found := bytes.Cut(rest, basicConstraints)
		if !found {
			return false, nil
		}
		if !bytes.HasPrefix(after, ofEndEntity[0]) && !bytes.HasPrefix(after, ofEndEntity[1]) {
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

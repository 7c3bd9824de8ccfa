package signlimit

import (
	"cmp"
	"errors"

	"chancery/admin/quorum"
	"chancery/internal/period"
)

// Allowance is one kind of message that may be signed. It has exactly one of the members from CA to Use.
type Allowance struct {
	// Keys names the keys that it is for, each version by itself. Certificates are signed by the keys of their issuers instead.
	Keys []string `json:"keys,omitempty"`
	// PerHour is how often each of these keys may be used in one hour of the clock, on each HSM of each node.
	PerHour uint64 `json:"per_hour,omitzero"`

	CA           *CA           `json:"ca,omitzero"`
	Certificates *Certificates `json:"certificates,omitzero"`
	SSH          *SSH          `json:"ssh,omitzero"`
	OCSP         *OCSP         `json:"ocsp,omitzero"`
	Timestamps   *Timestamps   `json:"timestamps,omitzero"`
	Witnessed    *Witnessed    `json:"witnessed,omitzero"`
	NameList     []string      `json:"name_list,omitempty"` // see [NameListEntry]
	Use          Use           `json:"use,omitzero"`

	// Approval means that each message needs a signed approval.
	Approval  bool          `json:"approval,omitzero"`
	Approvers *quorum.Panel `json:"approvers,omitzero"` // who give it; nil: the officers
	Checked   bool          `json:"checked,omitzero"`   // the approvers must derive the digests from the files
}

// CA makes a key the key of an issuer. It then signs CRLs, and the [Certificates] that are for this issuer.
type CA struct {
	Name string `json:"name"`
	// Root is set for a root that was created here, which signs only the certificates that are meant for roots or name it.
	Root        bool            `json:"root,omitzero"`
	CRLValidity period.Duration `json:"crl_validity"` // from now to nextUpdate
	// UsesNameList requires each name to match a rule of the [NameListEntry], whatever its profile allows.
	UsesNameList bool `json:"uses_name_list,omitzero"`
	// Names is a copy of that list, as release 0.4.0 wrote it into each CA's entry.
	Names []string `json:"names,omitempty"`
}

// Certificates bounds X.509 certificates (RFC 5280).
type Certificates struct {
	Issuers []string `json:"issuers,omitempty"` // none: all but roots
	Roots   bool     `json:"roots,omitzero"`    // without Issuers: roots too
	OwnKeys bool     `json:"own_keys,omitzero"` // the certificates are for the signer's own keys; see [CheckForOwnKey]

	// Lifetime counts from now, or from a later start, which itself is at most that far ahead.
	Lifetime period.Duration `json:"lifetime"`
	Backdate period.Duration `json:"backdate"`

	KeyUsage    []string `json:"key_usage"`     // by the names of RFC 5280 §4.2.1.3
	ExtKeyUsage []string `json:"ext_key_usage"` // OIDs; a certificate without any counts as a certificate with [AnyUsage]

	// Names has the rules of profiles, such as dns:lab.internal. KIND:* permits every name of a kind.
	Names     Rules `json:"names,omitzero"`
	Wildcards bool  `json:"wildcards,omitzero"`

	// Subject has rules like 2.5.4.3=app-*, by the OIDs of the attributes. A * alone permits the attributes that have no rule.
	Subject    Rules          `json:"subject,omitzero"`
	CommonName CommonNameRule `json:"common_name,omitzero"`

	// Extensions are the OIDs of the extensions that a certificate may have besides the usual ones. Their values are not bounded.
	Extensions []string `json:"extensions,omitempty"`

	// Constraints makes it an allowance for CAs that can sign no further CA, and that have at least these name constraints.
	Constraints *Rules `json:"name_constraints,omitzero"`
}

// Rules allow what matches one of Permit, and none of Deny.
type Rules struct {
	Permit []string `json:"permit,omitempty"`
	Deny   []string `json:"deny,omitempty"`
}

// CommonNameRule keeps the rules for names from being avoided through the subject's CN, which many programs read as a name.
type CommonNameRule string

// The rules for a CN, besides the empty one, which adds nothing.
const (
	RepeatsName   CommonNameRule = "name" // the CN is one of the certificate's names
	PermittedHost CommonNameRule = "host" // if the CN reads as a host or an address, the rules for names apply
)

// SSH bounds OpenSSH certificates. Whether they are for users or hosts follows from the key's purpose.
type SSH struct {
	Lifetime period.Duration `json:"lifetime"`
	Backdate period.Duration `json:"backdate"`
	// Principals has names, in which each * stands for any text, and networks like ip:10.0.0.0/8 for hosts.
	Principals Rules    `json:"principals"`
	Required   []Option `json:"critical_options,omitempty"` // a certificate has exactly these
	Extensions []Option `json:"extensions,omitempty"`       // the certificate has some of these
}

// Option is a critical option or an extension of an SSH certificate.
type Option struct {
	Name     string `json:"name"`
	Value    string `json:"value,omitzero"`
	AnyValue bool   `json:"any_value,omitzero"`
}

// OCSP bounds OCSP responses (RFC 6960).
type OCSP struct {
	Validity period.Duration `json:"validity"` // from now to nextUpdate
}

// Timestamps bounds time-stamp tokens (RFC 3161).
type Timestamps struct {
	Distance period.Duration `json:"distance"` // between their time and now
}

// Use is a use of a key whose messages show nothing that could be bounded.
type Use string

// The uses.
const (
	Signatures Use = "signatures" // of files and digests
	Encryption Use = "encryption" // and decryption
)

// The rates of keys whose policies name none.
const (
	UsualRate = 100_000    // of certificates and signatures
	BulkRate  = 10_000_000 // of what is done in batches: OCSP responses, timestamps and encryption
)

const (
	// crlRate counts apart from a CA's certificates, so that a flood of those cannot keep a revocation from being published.
	crlRate = 1_000_000
	// LeastRate leaves the server room to stay below a rate.
	LeastRate = 10
	// MostRate is below the integers that canonical JSON rounds (RFC 8785 §3.2.2.3).
	MostRate = 1_000_000_000_000
)

// RateAbove returns the rate for a key whose policy has a quota by the hour, or the usual one if the quota is 0. It is higher than the
// quota, because some uses take two signatures, and because the server stays below each rate.
func RateAbove(quota, usual uint64) uint64 {
	if quota == 0 {
		return usual
	}
	return min(3*min(quota, MostRate)+LeastRate, MostRate)
}

// Limits holds the part of a policy that concerns only its signing limit. Policies call it "ceiling".
type Limits struct {
	// PerHour is the number of certificates that the key may sign per hour. The default is 100,000. The server answers 503 from nine
	// tenths of this rate until the next hour.
	PerHour uint64 `json:"per_hour,omitzero"`
}

// Check refuses limits that no allowance can have.
func (l Limits) Check() error {
	if l.Rate() < LeastRate || l.Rate() > MostRate {
		return errors.New("ceiling.per_hour must be between 10 and 1000000000000")
	}
	return nil
}

// Rate returns the rate, or the usual one.
func (l Limits) Rate() uint64 { return cmp.Or(l.PerHour, UsualRate) }

// checkShape refuses an allowance that is of no kind or of several, or that has members which its kind would ignore.
func (a *Allowance) checkShape() error {
	isNameList := len(a.NameList) > 0
	kinds := 0
	for _, has := range []bool{
		a.CA != nil, a.Certificates != nil, a.SSH != nil, a.OCSP != nil, a.Timestamps != nil, a.Witnessed != nil, a.Use != "",
		isNameList,
	} {
		if has {
			kinds++
		}
	}

	knownUse := a.Use == "" || a.Use == Signatures || a.Use == Encryption
	ofKeys := a.Certificates == nil && a.Witnessed == nil && !isNameList
	rateInRange := a.PerHour >= LeastRate && a.PerHour <= MostRate
	canBeApproved := a.Certificates != nil || a.Use == Signatures
	saysWhoApproves := a.Approvers != nil || a.Checked
	switch {
	case kinds != 1 || !knownUse:
		return errors.New("an allowance must be for exactly one known kind of message")
	case ofKeys && (len(a.Keys) == 0 || !rateInRange):
		return errors.New("an allowance needs keys and a rate")
	case a.Witnessed != nil && a.PerHour > 0:
		return errors.New("witnesses have no rate")
	case (a.Certificates != nil || isNameList) && (len(a.Keys) > 0 || a.PerHour > 0):
		return errors.New("an allowance for certificates has the keys and the rates of its issuers")
	case a.CA != nil && a.CA.UsesNameList && len(a.CA.Names) > 0:
		return errors.New("a CA cannot have two lists of names")
	case a.Approval && !canBeApproved, saysWhoApproves && !a.Approval:
		return errors.New("an allowance has an approval that cannot be given")
	case a.Approvers != nil:
		return a.Approvers.Check()
	}
	return nil
}

package api

import (
	"time"

	"chancery/internal/period"
)

// CertificateDetail is a certificate with all its details.
type CertificateDetail struct {
	Summary
	Renewal
	Certificate string   `json:"certificate,omitempty"` // PEM
	Chain       string   `json:"chain"`                 // PEM, nearest first, without the root
	Receipt     *Receipt `json:"receipt,omitempty"`
	Warnings    []string `json:"warnings,omitempty"`
	LeftOut     []string `json:"left_out,omitempty"` // what the request asked for and it lacks; only in the answer to that
}

// Summary is a certificate in a list.
type Summary struct {
	Serial     string      `json:"serial"`
	Issuer     string      `json:"issuer"`
	Profile    string      `json:"profile"`
	Names      []Name      `json:"names"`
	CommonName string      `json:"common_name,omitempty"`
	Requester  string      `json:"requester"`
	NotBefore  time.Time   `json:"not_before,omitzero"`
	NotAfter   time.Time   `json:"not_after"`
	Revoked    *Revocation `json:"revoked"` // null while good
	Renewed    bool        `json:"renewed"` // a later certificate has the same names and profile
	// Foreign: issued before its issuer was adopted, so there is no receipt. For some, only serial and expiry are known.
	Foreign bool `json:"foreign,omitempty"`
}

// Name is a subject alternative name.
type Name struct {
	Type  string `json:"type"` // dns or ip
	Value string `json:"value"`
}

// Renewal are the serials of the nearest certificates with the same names and profile.
type Renewal struct {
	Renews    *string `json:"renews,omitempty"`
	RenewedBy *string `json:"renewed_by,omitempty"`
}

// CertificatePage is one page of a search for certificates.
type CertificatePage struct {
	Certificates []Summary `json:"certificates"`
	Next         string    `json:"next,omitempty"` // URL of the next page
}

// IssueRequest is the body of POST /api/v1/certificates.
type IssueRequest struct {
	CSR       string    `json:"csr"`        // PEM
	Profile   string    `json:"profile"`    // e.g. tls-server
	Issuer    string    `json:"issuer"`     // the signing issuer; "": the profile's, or the default
	NotBefore time.Time `json:"not_before"` // absent: now
	NotAfter  time.Time `json:"not_after"`  // absent: as long as the profile allows
	Reason    string    `json:"reason"`     // for the officers, if the profile needs approval

	Lifetime     period.Duration `json:"lifetime,omitzero"`      // from now or from NotBefore, in place of NotAfter
	Renewable    bool            `json:"renewable,omitzero"`     // the certificate may renew itself beyond NotAfter or Lifetime
	Names        []string        `json:"names,omitzero"`         // names that are added to the names of the CSR
	ReplaceNames bool            `json:"replace_names,omitzero"` // the names of the CSR are left out
}

// RenewRequest is the body of POST /api/v1/renew.
type RenewRequest struct {
	CSR string `json:"csr"` // PEM, for the same names; the key may be a new key
}

// RenewalStatus is the response to GET /api/v1/renew.
type RenewalStatus struct {
	Due time.Time `json:"due"` // when to renew
}

// CertificateRequest is a request for a certificate that officers decide on.
type CertificateRequest struct {
	ID          string    `json:"id"`
	State       string    `json:"state"` // of the request for approval
	Expires     time.Time `json:"expires"`
	Reason      string    `json:"reason,omitempty"`
	Certificate string    `json:"certificate,omitempty"` // URL, once issued
	Warnings    []string  `json:"warnings,omitempty"`    // only in the answer to the request, like LeftOut
	LeftOut     []string  `json:"left_out,omitempty"`
}

// Expiry is the response to GET /api/v1/certificates/expiry.
type Expiry struct {
	By     string      `json:"by"`
	Expiry []ExpiryRow `json:"expiry"`
}

// ExpiryRow is how many certificates expire on a day or in a week.
type ExpiryRow struct {
	From         string `json:"from"` // its first day
	Issuer       string `json:"issuer"`
	Profile      string `json:"profile"`
	Certificates int    `json:"certificates"`
	Renewed      int    `json:"renewed"`
}

// Evidence is the response to GET /api/v1/certificates/{serial}/evidence.
type Evidence struct {
	Facts []Fact `json:"facts"`
}

// Fact is a line of the evidence of a certificate.
type Fact struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Receipt is an audit.Receipt as the API writes it.
type Receipt struct {
	Origin   string `json:"origin"`
	Index    uint64 `json:"index"`
	Leaf     []byte `json:"leaf,omitempty"` // only in the response to the issuance
	ProofURL string `json:"proof_url"`
}

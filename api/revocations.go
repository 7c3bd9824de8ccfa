package api

import (
	"time"
)

// Revocation says when and why a certificate was revoked.
type Revocation struct {
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
	Since  time.Time `json:"since,omitzero"` // when the key was compromised, if that is known
}

// RevokeRequest is the body of POST /api/v1/certificates/{serial}/revoke.
type RevokeRequest struct {
	Reason      string `json:"reason"`            // as RFC 5280 §5.3.1 writes it
	Certificate string `json:"certificate"`       // PEM or DER in base64; for a certificate that has no entry in this audit log
	Only        bool   `json:"only,omitzero"`     // spare its renewal chain, and the other certificates of a compromised key
	SameKey     bool   `json:"same_key,omitzero"` // with keyCompromise: revoke all others that have the key, even with Only
	Comment     string `json:"comment,omitzero"`  // free text; appears in the audit log

	Since *time.Time `json:"since,omitempty"` // with keyCompromise: when the key was compromised; implies SameKey
}

// RevokeResult is the response to a revocation.
type RevokeResult struct {
	CertificateDetail
	SameKey []Summary `json:"same_key,omitempty"`
	Already bool      `json:"already,omitzero"`        // the certificate was revoked before
	Others  int       `json:"others_revoked,omitzero"` // certificates of its renewal chain or with its key that were revoked too
	Also    []Summary `json:"also_revoked,omitempty"`  // the first [MaxCovered] of them

	Unpublished []string `json:"unpublished,omitempty"` // why no CRL carries the revocation yet
}

// MaxCovered is how many of the certificates that a revocation covers are listed in a response.
const MaxCovered = 1000

// ReleaseResult is the response to the release of a hold.
type ReleaseResult struct {
	CertificateDetail
	Also []Summary `json:"also_released,omitempty"` // the other certificates of its renewal chain that were on hold

	Unpublished []string `json:"unpublished,omitempty"` // why no CRL carries the release yet
}

// Coverage is the response to POST /api/v1/revocations/coverage.
type Coverage struct {
	Total        int       `json:"total"`        // includes the certificates that the caller may not read
	Certificates []Summary `json:"certificates"` // the first [MaxCovered]

	Matches int       `json:"matches,omitzero"` // the results of a query, which Total does not count
	Newest  []Summary `json:"newest,omitempty"` // the first ten of them
}

// BulkRequest is the body of POST /api/v1/revocations.
type BulkRequest struct {
	Serials []string `json:"serials,omitzero"`
	Key     string   `json:"key,omitzero"`     // see [certsearch.KeyOf]
	Query   string   `json:"query,omitzero"`   // see [certsearch.Parse]
	Escaped bool     `json:"escaped,omitzero"` // the valid certificates that earlier revocations cover; takes no Reason
	Reason  string   `json:"reason,omitzero"`
	Only    bool     `json:"only,omitzero"`     // as in [RevokeRequest]
	SameKey bool     `json:"same_key,omitzero"` // as in [RevokeRequest]
	Comment string   `json:"comment,omitzero"`  // as in [RevokeRequest]

	Since *time.Time `json:"since,omitempty"` // as in [RevokeRequest]; not with Query
}

// CompromiseRequest is the body of POST /api/v1/revocations/preview.
type CompromiseRequest struct {
	Serials []string   `json:"serials,omitempty"`
	Keys    []string   `json:"keys,omitempty"`     // see [certsearch.KeyOf]
	KeyName string     `json:"key_name,omitempty"` // in place of Serials and Keys: a signing key, with its versions
	Except  []string   `json:"except,omitempty"`   // with KeyName: versions to leave alone
	Since   *time.Time `json:"since,omitempty"`
	Limit   int        `json:"limit,omitzero"` // signatures to list
}

// CompromiseImpact is the impact of a compromise of some keys.
type CompromiseImpact struct {
	Since            time.Time  `json:"since,omitzero"`
	Certificates     []Summary  `json:"certificates"`
	MoreCertificates bool       `json:"more_certificates,omitzero"`
	KeysElsewhere    int        `json:"keys_elsewhere"`   // not in the HSMs, so that their signatures are not known
	Signed           *KeySigned `json:"signed,omitempty"` // by the other keys; needs the permission to read the audit log
	SignedHidden     bool       `json:"signed_hidden,omitzero"`

	Versions      []CompromiseVersion `json:"versions,omitempty"`       // of the key that was asked for by name
	OtherVersions []CompromiseVersion `json:"other_versions,omitempty"` // otherwise: the versions that have signed too, and are not covered
}

// CompromiseVersion is one version of a signing key, and what it has signed since the date of a compromise.
type CompromiseVersion struct {
	KeyName    string `json:"key_name"`
	Name       string `json:"name"`
	Key        string `json:"key"` // SHA-256 of its SPKI, hex
	Signatures int    `json:"signatures"`
	Unsearched bool   `json:"unsearched,omitzero"` // none was found before the time ran out
	Covered    bool   `json:"covered"`             // the version is to be revoked

	Serials []string `json:"serials,omitempty"` // if the key was asked for by name: of the certificates that it could use
}

// KeySigned lists the signatures that keys in the HSMs have made.
type KeySigned struct {
	Total      int              `json:"total"`
	Requesters []RequesterCount `json:"requesters"`
	Newest     []KeyUse         `json:"newest"`
	Unsearched uint64           `json:"unsearched,omitzero"` // the time ran out before the entries below this one were read
}

// RequesterCount is how many signatures somebody got.
type RequesterCount struct {
	Requester  string `json:"requester"`
	Signatures int    `json:"signatures"`
}

// KeyUse is one signature of a key.
type KeyUse struct {
	Entry     uint64    `json:"entry"` // its done entry, as in the receipt; its intent if none was found
	At        time.Time `json:"at"`
	Op        string    `json:"op"`
	Requester string    `json:"requester"`
	File      string    `json:"file,omitempty"`   // as the requester named it
	SHA256    string    `json:"sha256,omitempty"` // of the file before it was signed, hex
}

// BulkResult is the response to POST /api/v1/revocations.
type BulkResult struct {
	Revoked int           `json:"revoked"`
	Already int           `json:"already"`
	Failed  []BulkFailure `json:"failed"`
	SameKey []Summary     `json:"same_key,omitempty"` // still valid, with the key of a certificate that was revoked for key compromise

	Also []Summary `json:"also_revoked,omitempty"` // the first [MaxCovered] of the revoked certificates that were covered, and not named

	OtherKinds int `json:"revoked_ssh,omitzero"` // SSH certificates that had one of the keys

	Unpublished []string `json:"unpublished,omitempty"` // why no CRL carries some of the revocations, and what to do
}

// BulkFailure says why one certificate was not revoked.
type BulkFailure struct {
	Serial string `json:"serial"`
	Type   string `json:"type"` // of the problem
	Detail string `json:"detail"`
}

// BlockRequest is the body of POST /api/v1/blocked-keys.
type BlockRequest struct {
	Key    string `json:"key"` // see [certsearch.KeyOf]
	Reason string `json:"reason"`
}

// BlockedKey is a public key that gets no certificates.
type BlockedKey struct {
	Key    string    `json:"key"` // SHA-256 of its SPKI in hex, or its SSH fingerprint
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
}

// BlockedPage is one page of blocked keys.
type BlockedPage struct {
	Keys []BlockedKey `json:"keys"`
	Next string       `json:"next,omitempty"` // URL of the next page

	OfOtherKinds []BlockedKey `json:"ssh_keys,omitempty"` // on the last page: the keys that were revoked by their SSH fingerprint
}

// ChangedKey names the key that was blocked or unblocked.
type ChangedKey struct {
	Key string `json:"key"` // SHA-256 of its SPKI, hex
}

// RenewalsRequest is the body of POST /api/v1/renewals.
type RenewalsRequest struct {
	Serials     []string  `json:"serials,omitzero"`
	Query       string    `json:"query,omitzero"`  // see [certsearch.Parse]
	Issuer      string    `json:"issuer,omitzero"` // all of its certificates
	Start       time.Time `json:"start"`
	End         time.Time `json:"end"`
	Explanation string    `json:"explanation,omitzero"` // URL
	Waves       int       `json:"waves,omitzero"`       // of an issuer's certificates, one after another
}

// RenewalsResult is the response to POST /api/v1/renewals.
type RenewalsResult struct {
	Certificates *int `json:"certificates,omitempty"` // absent: all of the issuer's
}

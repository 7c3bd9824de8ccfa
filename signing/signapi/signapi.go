// Package signapi holds the request and response types of /api/v1/sign/. It is separate from package api so that
// chancery-sign stays a static binary that links nothing of the server.
package signapi

import (
	"encoding/json/jsontext"
	"time"

	"chancery/api"
	"chancery/formats"
	"chancery/signing/release"
)

// DefaultKey is the name of the signing key that a new CA has, and that chancery sign uses unless another is named.
const DefaultKey = "document"

// Key is a key as a signing client needs it. Its policy is left as JSON, so that clients need not link the signer.
type Key struct {
	Name      string         `json:"name"`
	Purpose   string         `json:"purpose"`
	Algorithm string         `json:"algorithm"`
	PublicKey string         `json:"public_key"`            // PEM, SubjectPublicKeyInfo
	SPKI      string         `json:"spki_sha256,omitempty"` // of the SubjectPublicKeyInfo, in hex
	Hash      string         `json:"hash"`                  // by which files are hashed for it
	Formats   []string       `json:"formats"`
	Policy    jsontext.Value `json:"policy"`
	Chain     string         `json:"chain,omitempty"`     // PEM, its certificate first
	OpenPGP   string         `json:"openpgp,omitempty"`   // public key, armored
	Caller    string         `json:"caller,omitempty"`    // the name that a visible signature shows for the requester
	Witnessed bool           `json:"witnessed,omitzero"`  // each signature waits for witnesses
	MaxUpload int64          `json:"max_upload,omitzero"` // the largest file that the server accepts, in bytes

	Timestamps   []string `json:"timestamps,omitempty"`    // the formats that get a timestamp by default
	NoTimestamps string   `json:"no_timestamps,omitempty"` // why other formats that could carry a timestamp get none
}

// KeyList is the response to GET /api/v1/sign/keys.
type KeyList struct {
	Keys []Key `json:"keys"`
}

// Request is the body of POST /api/v1/sign/attributes. The file stays where it is.
type Request struct {
	Key       string            `json:"key"` // name; "": document
	Statement formats.Statement `json:"statement"`
	Timestamp *bool             `json:"timestamp,omitzero"` // nil: wherever the format allows
	Reason    string            `json:"reason,omitempty"`   // for the officers, if they decide
	DryRun    bool              `json:"dry_run,omitempty"`
	Release   string            `json:"release,omitempty"` // ID of the approved request that lists the file
	Checked   bool              `json:"checked,omitzero"`  // the file was sent to POST /api/v1/sign/checks
}

// ReleaseRequest is the body of POST /api/v1/sign/releases.
type ReleaseRequest struct {
	Key       string         `json:"key"`
	Timestamp *bool          `json:"timestamp,omitzero"`
	Reason    string         `json:"reason,omitempty"`
	Continues string         `json:"continues,omitempty"` // ID of an earlier request, which is the answer if it covers the files
	Recipe    release.Recipe `json:"recipe"`
	Files     []release.File `json:"files"`
}

// CheckRequest is the part "request" of POST /api/v1/sign/checks?key=NAME. The part "file" follows it.
type CheckRequest struct {
	Timestamp *bool          `json:"timestamp,omitzero"`
	Release   string         `json:"release,omitempty"` // ID of the approved request, for a package whose content is signed
	Recipe    release.Recipe `json:"recipe"`
	File      release.File   `json:"file"`
}

// Verdict is the result of a dry run.
type Verdict struct {
	Approval bool `json:"approval"` // officers would have to approve it
}

// Signature is a signature with its audit log receipt.
type Signature struct {
	ID          string      `json:"id"`        // of the request
	Signature   []byte      `json:"signature"` // as the format needs it: CMS in DER, an OpenPGP packet, or the plain signature
	SignedAt    time.Time   `json:"signed_at"`
	Timestamped bool        `json:"timestamped"`
	Chain       string      `json:"chain,omitempty"` // PEM, the signer's certificate first
	Receipt     api.Receipt `json:"receipt"`
}

// AwaitsBuilder is the [Pending].WaitsFor of a file that no second builder has sent yet. It has no ID: the request is repeated.
const AwaitsBuilder = "builder"

// Pending is a request for a signature, or for the signatures of a release, that others decide on.
type Pending struct {
	ID        string     `json:"id"`
	State     string     `json:"state"` // an admin.State
	Expires   time.Time  `json:"expires"`
	Reason    string     `json:"reason,omitempty"`    // why there is none
	Signature *Signature `json:"signature,omitempty"` // once available
	Release   bool       `json:"release,omitzero"`    // the request is for a list of files, whose signatures are collected one by one
	WaitsFor  string     `json:"waits_for,omitempty"`
	Obsolete  string     `json:"obsolete,omitempty"` // why the request can no longer work, though it is pending
}

// DigestRequest is the body of POST /api/v1/sign/digest and POST /api/v1/sign/timestamp.
type DigestRequest struct {
	Key    string `json:"key"`
	Hash   string `json:"hash"`                  // "sha256", "sha384" or "sha512"
	Digest []byte `json:"digest"`                // base64
	SPKI   string `json:"spki_sha256,omitempty"` // as in [Key]; the request is refused if the key was rotated since
}

// CMSRequest is the body of POST /api/v1/sign/cms.
type CMSRequest struct {
	SHA256    string `json:"sha256"` // of the document, hex
	Key       string `json:"key"`
	Timestamp *bool  `json:"timestamp,omitzero"`
}

// CMS is the response to POST /api/v1/sign/cms.
type CMS struct {
	CMS      []byte      `json:"cms"`       // DER of a detached SignedData
	SignedAt time.Time   `json:"signed_at"` // as in the signed attributes
	Receipt  api.Receipt `json:"receipt"`
}

// ValidationRequest is the body of POST /api/v1/sign/validation.
type ValidationRequest struct {
	Key          string   `json:"key"`
	Certificates [][]byte `json:"certificates"` // DER, base64
}

// Validation is the response to POST /api/v1/sign/validation.
type Validation struct {
	Certificates [][]byte `json:"certificates"`
	CRLs         [][]byte `json:"crls"`
}

// Timestamp is the response to POST /api/v1/sign/timestamp.
type Timestamp struct {
	Token []byte `json:"token"`
}

// Summary is a signature in a list.
type Summary struct {
	Entry       uint64    `json:"entry"` // the entry of the audit log
	Key         string    `json:"key"`
	Format      string    `json:"format"`
	SHA256      string    `json:"sha256"` // of the file
	SignedAt    time.Time `json:"signed_at"`
	Timestamped bool      `json:"timestamped"`
}

// Page is one page of signatures.
type Page struct {
	Signatures []Summary `json:"signatures"`
	Next       string    `json:"next,omitempty"` // URL of the next page
}

// BatchRequest is the body of POST /api/v1/sign/batched.
type BatchRequest struct {
	Key     string   `json:"key"`
	Hash    string   `json:"hash"`
	Digests [][]byte `json:"digests"`
	SPKI    string   `json:"spki_sha256,omitempty"` // as in [Key]; the request is refused if the key was rotated since
}

// Batch answers a [BatchRequest], in the order of its digests. It is shorter if the key's quota or rate ran out among them.
type Batch struct {
	Signatures []Batched `json:"signatures"`
}

// Batched is a signature that was recorded as one use of a batch.
type Batched struct {
	Signature []byte `json:"signature"`
	Entry     uint64 `json:"entry"` // the done entry
	Use       int    `json:"use"`   // position in its batch
}

// MismatchList lists the files of a release that differ from the copies of approvers.
type MismatchList struct {
	Mismatches []Mismatch `json:"mismatches"`
}

// Mismatch is one such file.
type Mismatch struct {
	Position int    `json:"position"` // in the list of files
	Name     string `json:"name"`
	Approver string `json:"approver"`
}

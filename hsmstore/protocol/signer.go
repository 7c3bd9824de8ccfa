package protocol

import (
	"time"

	"chancery/hsmstore/device"
)

// LoadRequest is the first frame that a signing worker gets. It is sent again when there are new keys, and after genesis, when the ledger
// ID is known. Of a later request the worker reads only Ledger, Origin, Keys and Probe.
type LoadRequest struct {
	Serial       string   `json:"serial,omitempty"`        // enrolled serial; "" before enrolment
	Others       []string `json:"others,omitempty"`        // serials of the other HSMs, which one module may show too
	RetryMillis  int      `json:"patience,omitempty"`      // milliseconds for which the refusals of a vendor's cluster are retried
	SeveralNodes bool     `json:"several_nodes,omitempty"` // other servers may log in on this token

	Ledger string      `json:"ledger,omitempty"` // hex; pinned by the first load that has it
	Origin string      `json:"origin,omitempty"`
	Keys   []PinnedKey `json:"keys,omitempty"`
	Probe  KeyID       `json:"probe,omitempty"` // the HSM's probe key: a token without it is another token
}

// PINSource says where a PIN was read from, and nothing about the PIN.
type PINSource struct {
	Name    string    `json:"name"`             // as in the configuration file; "" if officers give the PIN, and logins are not recorded
	Written time.Time `json:"written,omitzero"` // when its file was written; zero: unknown

	// Value is a random name for the PIN itself. It stays the same until the PIN changes, or the process that has read it exits.
	Value string `json:"value,omitempty"`
}

// LoadReply answers a [LoadRequest]. Bad says, by hex ID, why each key that the worker refuses cannot be used.
type LoadReply struct {
	Status WorkerStatus      `json:"status"`
	Bad    map[string]string `json:"bad,omitempty"`
}

// WorkerStatus is the state of the worker and its journal.
type WorkerStatus struct {
	Serial      string `json:"serial"`
	Label       string `json:"label"`
	Model       string `json:"model"` // manufacturer, model, firmware
	JournalSeq  uint64 `json:"journal_seq"`
	JournalHead []byte `json:"journal_head"`
	Sessions    int    `json:"sessions"` // open sessions that sign
	Edwards     bool   `json:"edwards"`  // the module generates Ed25519 keys and signs with them

	Profile     device.Profile `json:"profile"`
	Replacement string         `json:"replacement,omitempty"` // the serial number that the token shows, if that is not the enrolled one
}

// ObjectsRequest asks what is on a token. With an ID or a label it asks for the details of the matching keys, and without either
// for a summary of all keys and certificates.
type ObjectsRequest struct {
	CKAID  []byte `json:"cka_id,omitempty"`
	Label  string `json:"label,omitempty"`
	Secret bool   `json:"secret,omitempty"` // look for a secret key instead of a private one
	// Identify has another program's HMAC key compute its check value, so that it can be adopted.
	Identify bool `json:"identify,omitempty"`
}

// WantsAll reports whether the request is for the list of all objects.
func (q ObjectsRequest) WantsAll() bool { return len(q.CKAID) == 0 && q.Label == "" }

// TokenObject is one object as its token shows it. In a list of all objects only
// class, CKA_ID, label and the marks of wrapping keys are filled in.
type TokenObject struct {
	Class   string `json:"class"`            // private-key, public-key, secret-key, certificate
	CKAID   string `json:"cka_id,omitempty"` // hex
	Label   string `json:"label,omitempty"`  // CKA_LABEL
	Trusted bool   `json:"trusted,omitempty"`
	Wrap    bool   `json:"wrap,omitempty"`
	Decrypt bool   `json:"decrypt,omitempty"`

	KeyType    string   `json:"key_type,omitempty"`   // RSA, EC, Edwards, ML-DSA, AES
	Bits       int      `json:"bits,omitempty"`       // of the modulus or of the curve
	Attributes []string `json:"attributes,omitempty"` // snapshot: SENSITIVE=true …
	Mechanisms []uint   `json:"mechanisms,omitempty"` // CKA_ALLOWED_MECHANISMS; none: any, or the module does not say
	Subject    []byte   `json:"subject,omitempty"`    // CKA_SUBJECT, Name DER
	SPKI       []byte   `json:"spki,omitempty"`       // of the public half, DER
	// Found says where the public half was found: "public key object", "certificate", "private key object" or "check value".
	Found string `json:"found,omitempty"`
	// Algorithm is set if the device has bound the key to one algorithm, including its hash.
	Algorithm string `json:"algorithm,omitempty"`
	// Expires is the date on which the device deletes the key's material, as YYYY-MM-DD.
	Expires string `json:"expires,omitempty"`
}

// FirstSessions is how many signing sessions a worker starts with.
const FirstSessions = 4

// SlowSignature is the latency above which waiting for the HSM may limit throughput.
const SlowSignature = 2 * time.Millisecond

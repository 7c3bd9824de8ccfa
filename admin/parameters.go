package admin

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/dn"
	"chancery/internal/period"
	"chancery/internal/refusal"
)

// The actions that officers must approve, besides the actions of genesis. Each has its parameters below, as JSON; they contain everything
// that the acts are derived from.
const (
	GenerateKey = "generate-key"  // a key is generated: [KeyParameters]
	AddHSM      = "add-member"    // an HSM joins: [HSMParameters]
	RemoveHSM   = "remove-member" // an HSM leaves: [RemoveParameters]
	DestroyKey  = "destroy-key"   // every copy of a key is destroyed: [DestroyParameters]
	RepairKey   = "repair-key"    // one copy is made again: [RepairParameters]
	AdoptKey    = "adopt-key"     // an existing key is adopted into the cluster: [AdoptParameters]
	SplitSOPIN  = "split-so-pin"  // officers hold an HSM's SO PIN in shares: [SplitParameters]
	ImportKey   = "import-key"    // a wrapped key is unwrapped into the cluster: [ImportParameters]

	BackupRecipient      = "backup-recipient"        // a token receives backups: [RecipientParameters]
	RemoveRecipient      = "remove-backup-recipient" // a recipient receives no more: [RecipientParameters]
	Backup               = "backup"                  // keys without a backup are wrapped to a recipient: [BackupParameters]
	Restore              = "restore"                 // a predecessor's keys are restored elsewhere: [RestoreParameters]
	RecoverLedger        = "recover-ledger"          // the audit log continues from an older database: [RecoverParameters]
	ReplaceHSMs          = "replace-hsms"            // a backup HSM takes the place of lost HSMs: [ReplaceParameters]
	ChangePolicy         = "change-policy"           // profiles, issuers' settings, provisioners come into force: policy.Parameters
	MakeIssuer           = "make-issuer"             // a CA with its key and certificate: [IssuerParameters]
	CrossSign            = "cross-sign"              // one more certificate of a CA, by another: [CrossParameters]
	SignSubordinate      = "sign-subordinate"        // the certificate of a CA whose key is elsewhere: [SubordinateParameters]
	RevokeIssuer         = "revoke-issuer"           // the certificate of a CA is revoked: [RevokeIssuerParameters]
	RotateIssuer         = "rotate-issuer"           // a successor takes the place of a CA: requests.RotationParameters
	RotateKey            = "rotate-key"              // a key gets new versions, or a schedule for them: keys.Rotation
	RenewServiceAccounts = "renew-machines"          // programs keep their access for longer: [RenewServiceAccountsParameters]
	AdoptAccount         = "adopt-machine"           // a service account belongs to the organisation: [AdoptServiceAccountParameters]
	RotateAccount        = "rotate-machine"          // such an account gets a new token: [RotateServiceAccountParameters]
	ConnectProgram       = "connect-program"         // a program gets a key, a policy and a credential: connect.Parameters
	RevokeMany           = "revoke-certificates"     // many certificates are revoked: [RevokeManyParameters]
	AdoptIssuer          = "adopt-issuer"            // a CA continues here with its key and certificate: [AdoptIssuerParameters]
	IssueCertificate     = "issue-certificate"       // one certificate, under a profile that requires approval: [IssueParameters]
	SignFile             = "sign-file"               // one signature, by a key whose policy requires approval: [SignParameters]
	SignRelease          = "sign-release"            // the signatures of a list of files, by such a key: [ReleaseParameters]
	SetSigningLimits     = "set-ceilings"            // the signing limits become what the policies need: [Why], and the terms
	RetireCluster        = "retire-cluster"          // nothing is signed here any more: [RetireParameters]
)

// Why is in the parameters of every action: the requester's reason. Officers read it before they sign, and sign it with the
// rest.
type Why struct {
	Reason string `json:"reason,omitempty"` // at most 500 bytes of plain text
}

// MaxReason bounds a reason in bytes.
const MaxReason = 500

// WithReason adds the reason to parameters, in canonical JSON; "" adds none.
func WithReason(parameters []byte, reason string) ([]byte, error) {
	if reason == "" {
		return quorum.CanonicalParameters(parameters)
	}

	var all map[string]jsontext.Value
	if err := json.Unmarshal(parameters, &all); err != nil {
		return nil, fmt.Errorf("parameters: not a JSON object: %w", err)
	}

	b, err := json.Marshal(reason)
	if err != nil {
		return nil, fmt.Errorf("reason: %w", err)
	}
	all["reason"] = b
	if b, err = json.Marshal(all, json.Deterministic(true)); err != nil {
		return nil, fmt.Errorf("parameters: %w", err)
	}

	return quorum.CanonicalParameters(b)
}

// checkReason refuses a reason that a page or a terminal could display misleadingly.
func checkReason(parameters []byte) error {
	var w Why
	err := json.Unmarshal(parameters, &w)
	isPlainText := err == nil && audit.Text(w.Reason, MaxReason) == w.Reason
	if !isPlainText {
		return refusal.New(refusal.BadProposal, "parameters", "reason must be plain text of at most %d bytes", MaxReason)
	}
	return nil
}

// KeyParameters are the parameters of [GenerateKey].
type KeyParameters struct {
	Why
	Name      string   `json:"name"`
	Purpose   string   `json:"purpose"`           // text of an audit.Purpose
	Algorithm string   `json:"algorithm"`         // e.g. "P-256"
	HSMs      []string `json:"members,omitempty"` // the HSMs that must hold the key; none: all

	// Subject is for the key of an issuer whose certificate another CA signs.
	Subject dn.Name `json:"subject,omitempty"`

	// WithTimestampKey generates [TimestampKey] too.
	WithTimestampKey bool `json:"with_timestamp_key,omitzero"`
}

// TimestampKey returns the key that gives signatures their timestamps, unless officers have created another. NuGet accepts only RSA.
func TimestampKey() KeyParameters {
	return KeyParameters{Name: "timestamp", Purpose: audit.PurposeTimestamp.String(), Algorithm: "RSA-3072"}
}

// Keys returns all keys that the request generates.
func (p KeyParameters) Keys() []KeyParameters {
	if p.WithTimestampKey {
		return []KeyParameters{p, TimestampKey()}
	}
	return []KeyParameters{p}
}

// HSMParameters are the parameters of [AddHSM]: the token as the server sees it.
type HSMParameters struct {
	Why
	Name         string `json:"name"`
	Serial       string `json:"serial"`
	Label        string `json:"label"`
	Manufacturer string `json:"manufacturer"`
	Model        string `json:"model"`
	Firmware     string `json:"firmware"`
	ProbeKey     string `json:"probe_key"` // name of the probe key that is generated with it
	// The checkpoint key that is generated with it, if it gets one.
	CheckpointKey       string `json:"checkpoint_key,omitempty"`
	CheckpointAlgorithm string `json:"checkpoint_algorithm,omitempty"`
	Role                string `json:"role,omitempty"` // what the token is for; "": keys of all purposes

	Module      string `json:"module"` // path of its PKCS#11 library
	Replication string `json:"replication"`
	WeakUnwrap  bool   `json:"weak_unwrap,omitempty"` // a module that ignores unwrap templates is accepted

	Restores []OfflineKey `json:"restores,omitempty"` // the keys that an offline HSM takes over from their backups
}

// OfflineKey names the locked backup of a key whose offline HSM is lost. The hashes are in hex.
type OfflineKey struct {
	Name   string `json:"name"`
	SPKI   string `json:"spki_sha256"`
	Shares string `json:"shares_sha256"`
}

// Act returns the act that unlocks the backup.
func (k OfflineKey) Act() string { return quorum.UnlockBackupAct(k.Name, k.SPKI, k.Shares) }

// RemoveParameters are the parameters of [RemoveHSM].
type RemoveParameters struct {
	Why
	Name   string `json:"name"`
	Serial string `json:"serial"`
}

// DestroyParameters are the parameters of [DestroyKey].
type DestroyParameters struct {
	Why
	Name string `json:"name"`
	SPKI string `json:"spki_sha256"` // hex: a later key of that name is safe
}

// RepairParameters are the parameters of [RepairKey].
type RepairParameters struct {
	Why
	Name string `json:"name"`
	HSM  string `json:"member"`
}

// AdoptParameters are the parameters of [AdoptKey].
type AdoptParameters struct {
	Why
	Name        string   `json:"name"`
	Purpose     string   `json:"purpose"`
	Algorithm   string   `json:"algorithm"`
	HSM         string   `json:"member"`                // the HSM that holds the key
	CKAID       string   `json:"cka_id,omitempty"`      // hex
	Label       string   `json:"label,omitempty"`       // CKA_LABEL
	Subject     []byte   `json:"subject,omitempty"`     // issuer keys: Name DER
	SPKI        string   `json:"spki_sha256"`           // hex
	AcceptWeak  []string `json:"accept_weak,omitempty"` // weak attributes that are accepted
	Attestation []byte   `json:"attestation,omitempty"` // the vendor's evidence
	Expires     string   `json:"expires,omitempty"`     // when the HSM deletes the key's material, YYYY-MM-DD

	// WithTimestampKey generates [TimestampKey] too.
	WithTimestampKey bool `json:"with_timestamp_key,omitzero"`
}

// SplitParameters are the parameters of [SplitSOPIN].
type SplitParameters struct {
	Why
	HSM       string `json:"member"`
	Threshold int    `json:"threshold"` // M of the officers
}

// ImportParameters are the parameters of [ImportKey].
type ImportParameters struct {
	Why
	Session   string   `json:"session"` // of the wrapping key
	Name      string   `json:"name"`
	Purpose   string   `json:"purpose"`
	Algorithm string   `json:"algorithm"`
	Subject   []byte   `json:"subject,omitempty"` // issuer keys: Name DER
	SPKI      []byte   `json:"spki"`              // DER
	Mechanism string   `json:"mechanism"`
	Blob      []byte   `json:"blob"` // the wrapped private key
	HSMs      []string `json:"members,omitempty"`

	// WithTimestampKey generates [TimestampKey] too.
	WithTimestampKey bool `json:"with_timestamp_key,omitzero"`
}

// RecipientParameters are the parameters of [BackupRecipient] and [RemoveRecipient].
type RecipientParameters struct {
	Why
	Name   string `json:"name"`
	Serial string `json:"serial"` // of its token
}

// BackupParameters are the parameters of [Backup].
type BackupParameters struct {
	Why
	Recipient string `json:"recipient"`
	Serial    string `json:"serial"` // of its token
}

// RestoreParameters are the parameters of [Restore].
type RestoreParameters struct {
	Why
	Manifest    string `json:"manifest_sha256"` // hex
	Ledger      string `json:"ledger"`          // id of the predecessor, hex
	Made        string `json:"made"`            // time of the manifest, RFC 3339
	Size        uint64 `json:"entries"`         // of the audit log at that time, as signed
	Recipient   string `json:"recipient"`
	Serial      string `json:"serial"` // of its token
	Keys        int    `json:"keys"`
	Issuers     int    `json:"issuers"`
	Revocations int    `json:"revocations"` // on their CRLs

	Policies        int `json:"policies,omitzero"`
	ServiceAccounts int `json:"service_accounts,omitzero"`
	ACMEAccounts    int `json:"acme_accounts,omitzero"`

	Replaced string `json:"hsms_replaced,omitempty"` // the manifest is proved by the key of this replacement

	NotBack []string `json:"does_not_come_back,omitempty"`

	Lists    []string `json:"revocations_from,omitempty"` // as in [RecoverParameters]
	Warnings []string `json:"warnings,omitempty"`         // about what is left and is not used
}

// RecoverParameters are the parameters of [RecoverLedger].
type RecoverParameters struct {
	Size    uint64 `json:"entries_left"`
	Root    string `json:"root"`          // of these, hex
	Common  uint64 `json:"entries_kept"`  // entries from this index on, up to Known, had different content and are given up
	Known   uint64 `json:"entries_known"` // according to the intent journal and the anchors
	Serials int    `json:"serials"`       // serials of lost entries found in the journal; they are revoked
	Reason  string `json:"reason"`        // is recorded in the audit log

	Replayed uint64   `json:"entries_put_back,omitzero"` // the last of Size
	Lost     string   `json:"lost_sha256,omitzero"`      // digest of the lost entries and serials, which the request's file holds
	Back     []string `json:"comes_back,omitempty"`      // in words
	NotBack  []string `json:"does_not_come_back,omitempty"`

	// Lists describe the CRLs and SSH lists whose revocations are put into force, each with its SHA-256.
	Lists []string `json:"revocations_from,omitempty"`
}

// IssuerParameters are the parameters of [MakeIssuer].
type IssuerParameters struct {
	Why
	Name      string   `json:"name"`
	Parent    string   `json:"parent"`  // issuer that signs; its own name for a root
	Profile   string   `json:"profile"` // e.g. root, intermediate, issuing
	Subject   dn.Name  `json:"subject"`
	Algorithm string   `json:"algorithm"`
	HSMs      []string `json:"members,omitempty"` // HSMs that must hold the key; none: all
	// KeyThere means that an earlier request generated the key, but its certificate was never issued.
	KeyThere bool     `json:"key_there,omitzero"`
	Permit   []string `json:"permit,omitempty"` // name constraints, as dns:lab.internal
	Deny     []string `json:"deny,omitempty"`
}

// CrossParameters are the parameters of [CrossSign].
type CrossParameters struct {
	Why
	By      string `json:"by"`      // issuer that signs
	Of      string `json:"of"`      // issuer that gets the certificate
	Profile string `json:"profile"` // e.g. intermediate
}

// SubordinateParameters are the parameters of [SignSubordinate].
type SubordinateParameters struct {
	Why
	Name     string   `json:"name"`   // its name in lists; an existing cross-certificate is renewed
	Issuer   string   `json:"issuer"` // the issuer that signs
	Profile  string   `json:"profile"`
	CSR      []byte   `json:"csr"`               // DER
	PathLen  int      `json:"path_len"`          // levels of CAs allowed below it, in place of the profile's
	Validity string   `json:"validity,omitzero"` // as 2y or 90d; "": the profile's, which is also the most
	Permit   []string `json:"permit,omitempty"`  // name constraints, as dns:lab.internal
	Deny     []string `json:"deny,omitempty"`
	AnyName  bool     `json:"any_name,omitzero"` // it has no permitted names on purpose
}

// RevokeIssuerParameters are the parameters of [RevokeIssuer].
type RevokeIssuerParameters struct {
	Why
	Name  string `json:"name"`  // the issuer; it signs nothing but CRLs from then on
	Cause string `json:"cause"` // CRLReason (RFC 5280 §5.3.1), e.g. cessationOfOperation

	Serials []string `json:"serials,omitempty"` // only for a CA whose key is elsewhere: which of its certificates, in lower-case hex
}

// RevokeManyParameters are the parameters of [RevokeMany]: what a search found.
type RevokeManyParameters struct {
	Why
	Search string `json:"search"`
	List   uint64 `json:"list"` // audit log entry of the list of them, which GET /api/v1/reports/{entry} shows
	Number int    `json:"number"`
	Digest string `json:"digest"` // SHA-256 over a line ISSUER/SERIAL of each, in the list's order, in hex
	Cause  string `json:"cause"`  // CRLReason (RFC 5280 §5.3.1)
}

// AdoptIssuerParameters are the parameters of [AdoptIssuer].
type AdoptIssuerParameters struct {
	Why
	Name        string    `json:"name"`                // in URLs from now on
	Key         string    `json:"key"`                 // name of its key in the cluster
	Certificate []byte    `json:"certificate"`         // DER
	Chain       [][]byte  `json:"chain,omitempty"`     // certificates above it, DER, nearest first, with the root
	Renews      bool      `json:"renews,omitzero"`     // the issuer already exists; the CRL fields are then unset
	CRLNumber   uint64    `json:"crl_number"`          // the old CA's last; 0: there was no CRL
	CRLTime     time.Time `json:"crl_time,omitzero"`   // thisUpdate of that CRL
	CRL         string    `json:"crl_sha256,omitzero"` // of that CRL, hex, for comparison
	Revoked     int       `json:"revoked"`             // entries of that CRL, all of which are here
	CRLURLs     []string  `json:"crl_urls,omitempty"`  // named by earlier certificates

	// OtherChains lead to other roots. Each has a certificate for the issuer's key, then those above it with the root, DER.
	OtherChains [][][]byte `json:"other_chains,omitempty"`
}

// IssueParameters are the parameters of [IssueCertificate].
type IssueParameters struct {
	Why
	Profile   string   `json:"profile"`
	Issuer    string   `json:"issuer"`
	CSR       []byte   `json:"csr"`       // DER
	Asked     []string `json:"asked"`     // a readable summary of the CSR and Names, which a reader can check against them
	Requester string   `json:"requester"` // who gets the certificate

	// What the requester chose beside the CSR.
	Names    []string        `json:"names,omitzero"`    // all of the certificate, as kind:value, in place of the CSR's
	Lifetime period.Duration `json:"lifetime,omitzero"` // from the time of issue
}

// SignParameters are the parameters of [SignFile].
type SignParameters struct {
	Why
	Key       string         `json:"key"`
	Statement jsontext.Value `json:"statement"` // what is signed of the file: its format, digests, size
	Timestamp bool           `json:"timestamp,omitzero"`
	// NoTimestamp declines the timestamp that the signature would get by default.
	NoTimestamp bool   `json:"no_timestamp,omitzero"`
	Requester   string `json:"requester"` // who gets the signature
	// Claims are the token claims of the requesting workload.
	Claims map[string]string `json:"claims,omitzero"`
	// Request is the id by which the request can be repeated, 32 bytes; none: it cannot.
	Request []byte `json:"request,omitzero"`
}

// RetireParameters are the parameters of [RetireCluster].
type RetireParameters struct {
	Reason string `json:"reason"` // is recorded in the audit log
}

// UserListParameters are the parameters of [quorum.ChangeUserList].
type UserListParameters struct {
	Why
	Before   string          `json:"before"` // digest of the user list in force, hex
	UserList quorum.UserList `json:"roster"` // the complete new user list
}

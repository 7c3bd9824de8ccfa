package protocol

import (
	"fmt"
	"time"

	"chancery/audit/logformat"
	"chancery/hsmstore/device"
	"chancery/internal/disks"
)

// A ceremony is a dialogue with one short-lived process per HSM: one JSON command, one JSON reply. The first command brings the Approval,
// and the process generates, copies or destroys a key of the cluster only under one of its acts. It signs only proofs: with the throwaway
// keys of tests, and with the keys in a backup.

// Commands of a ceremony, in the op of their frame. Each comment gives the request and the reply.
const (
	CmdOpen       byte = 16 // OpenCeremony -> TokenInfo; it comes first
	CmdInit       byte = 17 // InitToken -> nothing: initializes an empty slot, for development
	CmdGenerate   byte = 18 // []KeyObject -> []CreatedKey
	CmdTransport  byte = 19 // nothing -> Transport
	CmdNewKEKs    byte = 20 // NewKEKs -> []WrappedKEK
	CmdImportKEKs byte = 21 // []WrappedKEK -> nothing
	CmdWrapTest   byte = 22 // WrapTest -> TestKey
	CmdUnwrapTest byte = 23 // TestKey -> TestVerdict
	CmdWrap       byte = 24 // []WrappedKey without blobs -> []WrappedKey
	CmdUnwrap     byte = 25 // []WrappedKey -> []CreatedKey
	CmdHopPair    byte = 26 // []uint, key types -> []Hop, the target's transport keys
	CmdHopImport  byte = 27 // []Hop -> nothing
)

// OpenCeremony is the first command: which token, and under which Approval.
type OpenCeremony struct {
	Serial string `json:"serial"` // as enrolled; "" for a token that is not
	SO     bool   `json:"so"`     // log in as SO now
	Approval
}

// TokenInfo is what the token reports about itself.
type TokenInfo struct {
	Serial       string `json:"serial"`
	Label        string `json:"label"`
	Manufacturer string `json:"manufacturer"`
	Model        string `json:"model"`
	Firmware     string `json:"firmware"`
	Mechanisms   []uint `json:"mechanisms"`

	Disk disks.FileSystem `json:"disk,omitzero"` // that has the files of a SoftHSM token

	Profile device.Profile `json:"profile"`
}

// Fingerprint identifies all that decides which wrapping method works: make, model, firmware and mechanisms. The mechanisms are
// included because two HSMs of one make can have different policies.
func (c TokenInfo) Fingerprint() string {
	return fmt.Sprintf("%s/%s/%s/%x", c.Manufacturer, c.Model, c.Firmware, c.Mechanisms)
}

// InitToken asks for a new token in the first empty slot.
type InitToken struct {
	Label string `json:"label"`
}

// KeyObject describes a key that is to be generated, copied or imported.
type KeyObject struct {
	ID         KeyID             `json:"id"`
	Name       string            `json:"name"`
	Purpose    logformat.Purpose `json:"purpose"`
	Algorithm  string            `json:"algorithm"`
	Subject    []byte            `json:"subject,omitempty"`
	SPKI       []byte            `json:"spki,omitempty"`
	Replicable bool              `json:"replicable"`
	Backup     *LockedBackup     `json:"backup,omitempty"` // of a copy to an offline HSM: the source has the key only in this backup
	Act        string            `json:"act"`              // the act that allows its generation
}

// Label returns the key's CKA_LABEL.
func (o KeyObject) Label() string { return KeyLabel(o.Purpose, o.Name) }

// Destruction returns the request to destroy the key, whose SPKI must be known.
func (o KeyObject) Destruction() DestroyKey {
	return DestroyKey{Name: o.Name, Pin: PinnedKey{ID: o.ID, Algorithm: o.Algorithm, SPKI: o.SPKI}, Label: o.Label()}
}

// CreatedKey is a newly created key, with the attributes that the token shows for it.
type CreatedKey struct {
	ID         KeyID    `json:"id"`
	SPKI       []byte   `json:"spki"`
	Attributes []string `json:"attributes"`

	// Unbound is set if the key's object lacks the issuer name or can be modified, so that the token's state log must record what the key
	// is for.
	Unbound bool `json:"-"`
}

// DeviceWait tells the server that a ceremony process begins or stops waiting for officers to log the SO in at the device.
type DeviceWait struct {
	Token   string `json:"token"` // label and serial number
	Waiting bool   `json:"waiting"`
}

// Commands of a ceremony that destroy or import keys.
const (
	CmdDestroy     byte = 40 // DestroyKey -> nothing
	CmdClear       byte = 41 // ClearKey -> nothing: before a repair
	CmdImportPair  byte = 42 // nothing -> ImportPair
	CmdImport      byte = 43 // ImportKey -> Imported
	CmdImportUndo  byte = 44 // nothing -> nothing: removes the imported key
	CmdImportTrial byte = 39 // ImportTrial -> why a throwaway key was not imported, or ""

	CmdGenerateUndo byte = 38 // []KeyID -> nothing: removes keys that this process has generated
)

// DestroyKey names the key whose objects are to be destroyed.
type DestroyKey struct {
	Name  string    `json:"name"`
	Pin   PinnedKey `json:"pin"`
	Label string    `json:"label"` // of a key generated here
}

// ClearKey names the copy that is to be recreated.
type ClearKey struct {
	Name string `json:"name"`
	HSM  string `json:"member"`
	ID   KeyID  `json:"id"`
}

// CmdRecover takes a [Recovery] and returns nothing. After a recovery of the audit log, it lets the worker sign checkpoints again from an
// earlier size on.
const CmdRecover byte = 80

// Recovery names the approved act of an audit log's recovery, and the tree size from which the log continues.
type Recovery struct {
	Act  string `json:"act"`
	Size uint64 `json:"size"`
}

// NativeTimeout bounds the wait for the vendor's replication.
const NativeTimeout = 60 * time.Second

// NativePause is the time between two tries during that wait.
const NativePause = 200 * time.Millisecond

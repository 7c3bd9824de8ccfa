// Package tenant is the record of a tenant key: a key that a program created in a family that the officers approved.
//
// A record holds no secret. The HSM derives each message's key from the family's key, the tenant key's ID and its version, and a
// ciphertext names all three. So losing a record loses no data, and destroying a tenant key erases no key material: it is the
// record that makes the server refuse. Records are therefore never deleted.
//
// Destruction lasts through a recovery, and through a restore from a manifest that was written after the key was stopped. It does not
// hold against somebody who can change the database, set the server's clock back or restore an older manifest. After a restore, a key
// that was waiting for destruction waits for at least 7 more days, in case the destruction had been cancelled.
//
// An officers' key or alias takes precedence over a tenant key of the same name, which is then reached by its ID. Retiring a version of
// the family's key stops what tenant keys encrypted under it, and the HMACs of the tenant versions that were created under it. A new
// key adds about 250 bytes to each manifest.
package tenant

import (
	"context"
	"encoding/json/v2"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/internal/p11object"
	"chancery/kms/blob"
)

// Key is a tenant key. Its JSON is in the database, the decision journal, manifests and exports, so members keep their names.
type Key struct {
	ID       blob.KeyID `json:"id"`
	Family   string     `json:"family"`
	Revision uint64     `json:"revision"` // from 1; each change adds one
	Creator  string     `json:"creator"`  // as the audit log names requesters
	Names    []string   `json:"names"`
	// Former is a name under which the key made ciphertexts, and which it has given up. Under it the key still decrypts.
	Former  string `json:"former_name,omitzero"`
	MACOnly bool   `json:"mac_only,omitzero"` // the key does not encrypt

	Object *Object `json:"object,omitzero"` // nil: it was not created through PKCS #11

	Versions []Version `json:"versions"`                // version 1 first
	Oldest   int       `json:"oldest_version,omitzero"` // earlier versions are retired

	Disabled  bool      `json:"disabled,omitzero"`
	Held      bool      `json:"held,omitzero"`       // disabled by a crypto officer, so no program enables it
	DestroyAt time.Time `json:"destroy_at,omitzero"` // until then it is disabled, and can be enabled

	Settings
}

// Object is a PKCS #11 program's view of a tenant key.
type Object struct {
	p11object.Attributes
	Encrypted []byte `json:"sealed,omitempty"` // the value of a data object, as a blob of this key
}

// Version is a version of a tenant key.
type Version struct {
	Created int64 `json:"created"` // seconds since 1970
	// Family is the version of the family's key from which its HMACs are derived. Ciphertexts name their own.
	Family int `json:"family_version"`
}

// Settings are the values that programs set and read back.
type Settings struct {
	Description string            `json:"description,omitzero"`
	Tags        map[string]string `json:"tags,omitempty"`
	RotateAfter int64             `json:"rotate_after,omitzero"` // seconds; 0: only on request
	// These three are Vault's.
	NeedsContext     bool `json:"derived,omitzero"`
	DeletionAllowed  bool `json:"deletion_allowed,omitzero"`
	OldestEncryption int  `json:"min_encryption_version,omitzero"`
}

// State says whether a key works.
type State string

// The states.
const (
	Enabled   State = "enabled"
	Disabled  State = "disabled"
	Doomed    State = "pending-destruction"
	Destroyed State = "destroyed"
)

// State returns the key's own state at a time. The state of its family can stop it too.
func (k Key) State(now time.Time) State {
	switch {
	case k.DestroyAt.IsZero() && k.Disabled:
		return Disabled
	case k.DestroyAt.IsZero():
		return Enabled
	case now.Before(k.DestroyAt):
		return Doomed
	}
	return Destroyed
}

// Name returns the name by which users know the key: its first name, or else its ID.
func (k Key) Name() string {
	if len(k.Names) == 0 {
		return k.ID.String()
	}
	return k.Names[0]
}

// GiveUp makes one of the key's names its former name.
func (k *Key) GiveUp(name string) {
	k.Names = slices.DeleteFunc(slices.Clone(k.Names), func(other string) bool { return other == name })
	k.Former = name
}

// Latest returns the number of the version that encrypts.
func (k Key) Latest() int { return len(k.Versions) }

// FamilyVersion returns the version of the family's key on which an object depends.
func (k Key) FamilyVersion() int {
	if h, isData := blob.Parse(k.Object.Encrypted); isData {
		return h.HSMVersion()
	}
	return k.Versions[0].Family
}

// Created returns when a version was created.
func (k Key) Created(version int) time.Time { return time.Unix(k.Versions[version-1].Created, 0).UTC() }

// Sound reports whether a record that comes from a file can be used.
func (k Key) Sound() bool {
	return k.ID.OfTenant() && k.Family != "" && k.Revision > 0 && len(k.Versions) > 0
}

// Put stores a revision of a key with its entry. Errors: audit.ErrConflict unless the previous revision is the stored revision;
// audit.ErrExists if a key that is not destroyed has one of its names; audit.ErrConflict if the family is full.
type Put struct {
	Key   Key
	At    time.Time
	Limit int `json:"-"` // on the keys of the family that are not destroyed; 0: none
}

// RowChange implements [audit.RowChange].
func (Put) RowChange() {}

// Event is the kind of change that an entry records.
type Event string

// The events.
const (
	Created   Event = "created"
	Rotated   Event = "rotated"
	Changed   Event = "changed"
	Stored    Event = "stored" // a data object was created or replaced
	Renamed   Event = "renamed"
	Stopped   Event = "disabled"
	Started   Event = "enabled"
	Scheduled Event = "destruction-scheduled"
	Cancelled Event = "destruction-cancelled"
	Recovered Event = "recovered" // from a ciphertext
	Restored  Event = "restored"  // from a manifest
)

// SuitsObjects reports whether an event may happen to an existing object.
func (e Event) SuitsObjects() bool {
	return slices.Contains([]Event{Stored, Stopped, Started, Scheduled, Cancelled}, e)
}

// Digest returns an entry's digest of the records that commit with it.
func Digest(puts []Put) [32]byte {
	var text []byte
	for _, p := range puts {
		one, _ := json.Marshal(p.Key, json.Deterministic(true)) // the key was read from JSON
		text = append(text, one...)
	}
	return audit.Digest("tenant-keys", text)
}

// Entry returns the entry for one or more records, with their row changes. It names the last of them.
func Entry(event Event, requester, reason string, puts ...Put) (audit.Entry, []audit.RowChange) {
	k := puts[len(puts)-1].Key
	var f audit.Fields
	f.Text(audit.TagKeyName, k.Family)
	f.Text(audit.TagTenantKey, strings.Join(slices.Concat([]string{k.ID.String()}, k.Names), " "))
	f.Text(audit.TagState, string(event))
	f.Text(audit.TagRequester, requester)
	f.Text(audit.TagReason, reason)
	f.Hash(audit.TagSubject, Digest(puts))

	if !k.DestroyAt.IsZero() {
		f.Uint64(audit.TagExpires, uint64(k.DestroyAt.Unix()))
	}

	var rows []audit.RowChange
	for _, p := range puts {
		rows = append(rows, p)
	}

	return audit.Event(audit.OpTenantKey, f), rows
}

// NoteName begins the line of a use's note that has the ID of its tenant key.
const NoteName = "tenant-key"

// Reader reads records. It keeps none, so a change holds on all nodes at once.
type Reader interface {
	// TenantKey finds a key. Errors: audit.ErrNotFound.
	TenantKey(ctx context.Context, id blob.KeyID) (Key, error)
	// TenantKeyNamed finds the key that has a name. Errors: audit.ErrNotFound.
	TenantKeyNamed(ctx context.Context, name string) (Key, error)
	// TenantKeys lists the keys of a family, or for "" of all, by ID.
	TenantKeys(ctx context.Context, family string) ([]Key, error)
	// TenantKeysByID returns the requested keys that exist, in the order of their IDs in the list.
	TenantKeysByID(ctx context.Context, ids []blob.KeyID) ([]Key, error)
}

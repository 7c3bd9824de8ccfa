package feature

import (
	"context"
	"encoding/json/v2"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
)

// ManifestMember is a feature's list in the manifest of a backup. The lists follow the members that every CA has, in the order of the
// features, and an empty list is left out. Manifests are hashed and kept for years, so names and encodings never change.
type ManifestMember struct {
	Name string
	// Decode reads the list; see [DecodesAs].
	Decode func(list []byte) (ManifestItems, error)
	// Withdraws is set if the items revoke access. They are then restored before anything that gives access.
	Withdraws bool
	// Lacks says what a restore cannot bring back from a manifest of that time with those policies; it may be nil.
	Lacks func(made time.Time, policies []policy.Document) []string
}

// ManifestItems is the content of a [ManifestMember], a slice that is encoded with encoding/json/v2.
type ManifestItems interface {
	Len() int
	// Check refuses items that make the whole manifest unfit for a restore.
	Check() error
	// Restore records the items in a new audit log.
	Restore(ctx context.Context, to Restoration) error
}

// Restoration is a new audit log that continues from a manifest.
type Restoration struct {
	Ledger    *audit.Ledger
	Origin    string // of the audit log that made the manifest
	Made, Now time.Time
}

// DecodesAs is [ManifestMember.Decode] for a type of items. It refuses unknown members, since a restore would lose what they say.
func DecodesAs[L ManifestItems](list []byte) (ManifestItems, error) {
	var items L
	err := json.Unmarshal(list, &items, json.RejectUnknownMembers(true))
	return items, err
}

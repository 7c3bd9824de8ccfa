// Package keys treats a key as users do: one object with one name and one state, whatever its kind and however many versions it has. It
// describes keys so, and plans their rotation. A plan needs no server, so the command line makes the same plan as the console.
package keys

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// State is the state of a key or a version: one of these, or a [hsmstore.KeyState].
type State string

// The states that only keys with versions have, and the states of the cluster that this package decides by.
const (
	Current     State = "current"  // the version that signs or encrypts
	Previous    State = "previous" // the version still verifies or decrypts
	Prepared    State = "prepared" // the version waits for its turn
	Retired     State = "retired"
	NeedsBackup State = "needs-backup"

	Usable    = State(hsmstore.KeyUsable)
	Disabled  = State(hsmstore.KeyDisabled)
	Destroyed = State(hsmstore.KeyDestroyed)
	Lost      = State(hsmstore.KeyLost)
	Unproved  = State(hsmstore.KeyUnproved)
)

// Key is a key with all its versions.
type Key struct {
	Name      string            `json:"name"`
	Purpose   string            `json:"purpose"`
	Algorithm string            `json:"algorithm"`
	State     State             `json:"state"`
	Current   int               `json:"current_version"`
	Versions  []Version         `json:"versions"` // oldest first; never empty
	Schedule  versions.Schedule `json:"schedule,omitzero"`
	At        time.Time         `json:"at"` // the server's time
}

// Version is one key of the cluster.
type Version struct {
	Number     int       `json:"version"`
	ClusterKey string    `json:"cluster_key"`
	State      State     `json:"state"`
	SPKI       string    `json:"spki_sha256"`
	Confined   []string  `json:"confined_to,omitzero"` // the HSMs that were named for it
	Starts     time.Time `json:"starts,omitzero"`      // of a prepared one on a schedule

	Info hsmstore.KeyInfo `json:"-"`
}

// Hash is the version's name in the audit log.
func (v Version) Hash() [32]byte { return sha256.Sum256(v.Info.SPKI) }

// Is reports whether the key has one of the purposes.
func (k Key) Is(purposes ...audit.Purpose) bool {
	return slices.ContainsFunc(purposes, func(p audit.Purpose) bool { return p.String() == k.Purpose })
}

// DisplayPurpose returns the word that users see for a purpose, where the audit log has another.
func DisplayPurpose(purpose string) string {
	if purpose == audit.PurposeEncryption.String() {
		return "encryption"
	}
	return purpose
}

// DisplayAlgorithm returns the algorithm that users see for a key with a purpose and a stored algorithm. An encryption key is stored as
// HMAC-256, but data is encrypted with AES-256-GCM under keys that the HSM derives from it.
func DisplayAlgorithm(purpose, algorithm string) string {
	if purpose == audit.PurposeEncryption.String() {
		return "AES-256-GCM"
	}
	return algorithm
}

// Internal reports whether only the server uses the key, for its own records.
func (k Key) Internal() bool { return k.Is(audit.PurposeProbe, audit.PurposeCheckpoint) }

// Encrypts reports whether data depends on the key. Its versions are then retired by its encryption policy.
func (k Key) Encrypts() bool { return k.Is(audit.PurposeEncryption, audit.PurposeDecrypt) }

// Version finds a version by its number.
func (k Key) Version(number int) (Version, bool) {
	at := slices.IndexFunc(k.Versions, func(v Version) bool { return v.Number == number })
	if at < 0 {
		return Version{}, false
	}
	return k.Versions[at], true
}

// InUse returns the current version.
func (k Key) InUse() Version {
	v, _ := k.Version(k.Current) // the current version is in the list
	return v
}

// Named returns the version that has a name in the cluster.
func (k Key) Named(clusterKey string) (Version, bool) {
	at := slices.IndexFunc(k.Versions, func(v Version) bool { return v.ClusterKey == clusterKey })
	if at < 0 {
		return Version{}, false
	}
	return k.Versions[at], true
}

// Hashes returns the hashes of all versions.
func (k Key) Hashes() (out [][32]byte) {
	for _, v := range k.Versions {
		out = append(out, v.Hash())
	}
	return out
}

// Service describes the keys of a server.
type Service struct {
	Purposes feature.Purposes
	Keys     func() []hsmstore.KeyInfo
	Policies policy.Source
	// Standings returns the standings of the versions of encryption keys, by their names in the cluster.
	Standings func(context.Context) (map[string]feature.Standing, error)
	Activity  Activity
	// IfDisabled says in words which other jobs would stop with a key of the cluster.
	IfDisabled func(ctx context.Context, clusterKey string) []phrase.Phrase
	Now        func() time.Time
}

// List describes all keys, by name.
func (s Service) List(ctx context.Context) ([]Key, error) {
	return s.describe(ctx, func(Key) bool { return true })
}

// Find describes the key that has a name, or a version of that name. Errors: *refusal.Error if there is none.
func (s Service) Find(ctx context.Context, name string) (Key, error) {
	found, err := s.describe(ctx, func(k Key) bool {
		_, has := k.Named(name)
		return has || k.Name == name
	})
	if err != nil {
		return Key{}, err
	}
	if len(found) == 0 {
		return Key{}, errNoKey(name)
	}

	// An encryption key that lacks its first version can share its name with a key of another purpose.
	at := slices.IndexFunc(found, func(k Key) bool { return k.Versions[0].ClusterKey == name })
	return found[max(0, at)], nil
}

func errNoKey(name string) error {
	return refusal.New(refusal.NoSuchItem, "name", "there is no key %q; chancery key list shows them all", refusal.Clip(name))
}

func (s Service) describe(ctx context.Context, wanted func(Key) bool) ([]Key, error) {
	set, err := s.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}

	keys := slices.DeleteFunc(group(set, s.Keys()), func(k Key) bool { return !wanted(k) })
	var standings map[string]feature.Standing
	if slices.ContainsFunc(keys, Key.Encrypts) {
		if standings, err = s.Standings(ctx); err != nil {
			return nil, err
		}
	}

	for i := range keys {
		k := &keys[i]
		k.At = s.Now().UTC().Truncate(time.Second)
		if k.Schedule, err = versions.InForce(set, k.Name); err != nil {
			return nil, err
		}
		if k.Schedule.Purpose != k.Purpose {
			k.Schedule = versions.Schedule{}
		}
		k.evaluate(standings)
	}

	return keys, nil
}

// group collects the keys of the cluster under the keys of which they are versions.
func group(set *policy.Set, all []hsmstore.KeyInfo) (keys []Key) {
	at := map[[2]string]int{}
	for _, info := range all {
		name, number := versions.Owner(set, info.Name, info.Purpose, info.Algorithm)
		id := [2]string{name, info.Purpose.String()}
		if _, known := at[id]; !known {
			at[id] = len(keys)
			keys = append(keys, Key{Name: name, Purpose: info.Purpose.String(), Algorithm: info.Algorithm})
		}

		v := Version{Number: number, ClusterKey: info.Name, State: State(info.ShownState()), Info: info}
		hash := v.Hash()
		v.SPKI = hex.EncodeToString(hash[:])
		if info.Confined {
			v.Confined = info.Members
		}
		keys[at[id]].Versions = append(keys[at[id]].Versions, v)
	}

	for _, k := range keys {
		slices.SortFunc(k.Versions, func(a, b Version) int { return a.Number - b.Number })
	}

	slices.SortStableFunc(keys, func(a, b Key) int { return cmp.Compare(a.Name, b.Name) })
	return keys
}

// evaluate finds the current version, and the states of the key and its versions.
func (k *Key) evaluate(standings map[string]feature.Standing) {
	k.Current = k.Versions[0].Number
	stopped, unsaved := false, false
	for i := range k.Versions {
		v := &k.Versions[i]
		standing := standings[v.ClusterKey]
		retired := v.Number < k.Schedule.Oldest || standing.Retired
		stopped = stopped || v.State == Disabled && !retired

		switch {
		case v.State == Unproved:
		case retired:
			if v.State != Destroyed {
				v.State = Retired
			}
		case k.Schedule.Waits(v.Number, k.At) && !standing.Usable:
			v.Starts = k.Schedule.Start(v.Number)
			if v.State == Usable {
				v.State = Prepared
			}
		case standing.NeedsBackup:
			v.State = NeedsBackup
			unsaved = true
		default:
			k.Current = v.Number
		}
	}

	k.State = k.InUse().State
	if stopped && (k.State == Usable || unsaved) {
		k.State = Disabled
	}

	for i := range k.Versions {
		switch v := &k.Versions[i]; {
		case v.State != Usable:
		case stopped:
			v.State = Disabled
		case v.Number == k.Current:
			v.State = Current
		default:
			v.State = Previous
		}
	}
}

// MayDestroy refuses to destroy a version whose end would stop the other versions, now or when its turn comes. The waiting time of
// encryption keys is checked by package kms.
func (k Key) MayDestroy(v Version) error {
	working := slices.ContainsFunc(k.Versions, func(other Version) bool {
		return other.Number != v.Number && other.Info.State == hsmstore.KeyUsable && other.State != Retired && other.State != Lost
	})
	switch {
	case v.State == Retired || v.State == Lost || v.State == Unproved:
	case v.Number > k.Current && k.Schedule.Waits(v.Number, k.At) && k.State != Destroyed:
		return refusal.New(refusal.WrongState, "name", "version %d of key %s is prepared; it can be destroyed after the current one",
			v.Number, k.Name)
	case working && !k.Is(audit.PurposeEncryption):
		return refusal.New(refusal.WrongState, "name",
			"version %d of key %s is in service beside others; retire it with chancery key retire, or disable the key first",
			v.Number, k.Name)
	}

	return nil
}

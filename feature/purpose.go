package feature

import (
	"cmp"
	"slices"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// Purpose holds what the handlers and package ops/keys know of the keys of one purpose. None of it decides what a key signs: the worker has
// its own checks.
type Purpose struct {
	ID      audit.Purpose
	Feature Name // filled in by [List.Purposes]

	// Listed is its place, from 1, among the purposes for which officers can request a key. With 0 they cannot.
	Listed int
	// InForm is its place, from 1, in the console's forms, which offer these Algorithms; see [Purpose.DefaultAlgorithm].
	InForm     int
	Algorithms []string
	// CheckAlgorithm refuses an algorithm that such a key could never sign with; it may be nil.
	CheckAlgorithm func(algorithm string) error

	// Profile is the profile under which this CA certifies such keys. Without its certificate the key signs nothing.
	Profile string
	// OwnProfile returns the profile that a key's policy names in its place, or ""; it may be nil.
	OwnProfile func(inForce *policy.Set, key string) string
	// RevokedWithKey is set if the key's certificates are revoked when the key is destroyed.
	RevokedWithKey bool
	// ServesJobs is set if the server uses such keys for jobs of its own, which stop with them.
	ServesJobs bool
	// CannotRotate says how such a key is replaced instead. It is nil for keys that have versions.
	CannotRotate func(key string) error
	// CheckNewVersion refuses a version that the policy of a key would not fit; it may be nil.
	CheckNewVersion func(inForce *policy.Set, key string) error
	// Retire returns the key's policy with another oldest version, given the document in force or nil. It is nil for keys whose
	// schedule retires their versions.
	Retire func(key string, inForce []byte, oldest int) (policy.Change, error)

	// These are the sentences that officers are told besides the sentences for every key. IfExported may be nil.
	IfRotated, IfRetired, IfDestroyed []phrase.Phrase
	IfExported                        func(key string, version int) []phrase.Phrase
}

// DefaultAlgorithm returns the algorithm of a new key for which none is specified: the first of Algorithms, or "".
func (p Purpose) DefaultAlgorithm() string {
	if len(p.Algorithms) == 0 {
		return ""
	}
	return p.Algorithms[0]
}

// ProfileOf returns the profile under which this CA certifies one key, or "".
func (p Purpose) ProfileOf(inForce *policy.Set, key string) string {
	if p.OwnProfile == nil {
		return p.Profile
	}
	return cmp.Or(p.OwnProfile(inForce, key), p.Profile)
}

// Standing holds what a feature knows of a version of its key, and the cluster does not.
type Standing struct {
	Usable      bool
	Retired     bool
	NeedsBackup bool // the version is not used until a backup manifest has it
}

// UsualAlgorithms returns the algorithms that forms offer for most keys that sign.
func UsualAlgorithms() []string { return []string{"P-256", "P-384", "RSA-3072", "RSA-4096"} }

// PublicKeyChanges is [Purpose.IfRotated] of keys that are trusted by their public key, and not by a certificate.
var PublicKeyChanges = phrase.Of("Each version has its own public key, which everyone who keeps a copy needs, PKCS#11 agents included")

// Purposes is a table of purposes.
type Purposes []Purpose

// Purposes returns the purposes of all features.
func (l List) Purposes() (all Purposes) {
	for _, d := range l {
		for _, purpose := range d.Purposes {
			purpose.Feature = d.Name
			all = append(all, purpose)
		}
	}
	return all
}

// Named returns the purpose of a name. An unknown purpose has no traits.
func (ps Purposes) Named(name string) Purpose {
	at := slices.IndexFunc(ps, func(p Purpose) bool { return p.ID.String() == name })
	if at < 0 {
		return Purpose{}
	}
	return ps[at]
}

// On returns the purposes that belong to no feature that is off.
func (ps Purposes) On(on Set) Purposes {
	return slices.DeleteFunc(slices.Clone(ps), func(p Purpose) bool { return !on.Has(p.Feature) })
}

// Listed returns the names of the purposes for which officers can request a key.
func (ps Purposes) Listed() (names []string) {
	for _, p := range ps.ordered(func(p Purpose) int { return p.Listed }) {
		names = append(names, p.ID.String())
	}
	return names
}

// InForm returns the purposes that the console's forms offer.
func (ps Purposes) InForm() Purposes { return ps.ordered(func(p Purpose) int { return p.InForm }) }

func (ps Purposes) ordered(place func(Purpose) int) Purposes {
	placed := slices.DeleteFunc(slices.Clone(ps), func(p Purpose) bool { return place(p) == 0 })
	slices.SortStableFunc(placed, func(a, b Purpose) int { return place(a) - place(b) })
	return placed
}

// CheckAlgorithm says why a key of a purpose could never work with an algorithm. Officers should not be asked for such a key.
func (ps Purposes) CheckAlgorithm(purpose, algorithm string) error {
	if err := keyalg.CheckPurpose(algorithm, purpose); err != nil {
		return err
	}
	if check := ps.Named(purpose).CheckAlgorithm; check != nil {
		return check(algorithm)
	}
	return nil
}

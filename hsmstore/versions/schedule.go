// Package versions says which keys of the cluster are versions of one key, and which of them is in use.
//
// The versions of NAME are the keys NAME, NAME.v2, NAME.v3. For an encryption key the name is enough. Any other key of such a name may be
// an unrelated key with its own roles and policy, so it is a version only if the [Schedule] of NAME says so.
//
// A schedule is a policy, so officers sign it, all nodes see it, and recoveries, restores and exports carry it. Nothing is written
// when a prepared version starts: that follows from the clock. If the clock jumps ahead and back, so does the current version, and
// what a later version made meanwhile still verifies and decrypts.
package versions

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/internal/jsondoc"
)

// PolicyKind is the kind of the document that holds a [Schedule]. It has the name of its key, and only a rotation changes it.
const PolicyKind = "rotation"

// Limits of a schedule.
const (
	MaxVersion = 9999
	MaxDays    = 3650
)

var suffix = regexp.MustCompile(`^(.+)\.v([2-9]|[1-9][0-9]{1,3})$`)

// Name returns the name in the cluster of a version.
func Name(key string, version int) string {
	if version == 1 {
		return key
	}
	return key + ".v" + strconv.Itoa(version)
}

// Split is the inverse of [Name].
func Split(name string) (key string, version int) {
	if m := suffix.FindStringSubmatch(name); m != nil {
		version, _ = strconv.Atoi(m[2]) // at most four digits
		return m[1], version
	}
	return name, 1
}

// Schedule lists the versions of a key, and says when the prepared versions start. The zero value describes a key without a schedule.
type Schedule struct {
	Purpose   string    `json:"purpose"`
	Algorithm string    `json:"algorithm"`
	Versions  int       `json:"versions"`                // the highest number that belongs to the key
	Oldest    int       `json:"oldest_version,omitzero"` // earlier versions are retired
	Next      int       `json:"next_version,omitzero"`   // the first that waits for its turn; 0: none does
	NextAt    time.Time `json:"next_at,omitzero"`        // when the next version starts; zero: at the next manual rotation
	EveryDays int       `json:"every_days,omitzero"`     // between the starts of the following ones
}

// Read reads the JSON of a schedule, strictly.
func Read(text []byte) (Schedule, error) {
	var s Schedule
	if err := jsondoc.Decode(text, &s); err != nil {
		return Schedule{}, err
	}

	oldestValid := s.Oldest >= 0 && s.Oldest <= s.Versions
	nextInRange := s.Next >= 2 && s.Next <= s.Versions+1
	nextValid := s.Next == 0 || nextInRange
	periodInRange := s.EveryDays >= 0 && s.EveryDays <= MaxDays
	periodGoesWithDate := (s.EveryDays == 0) == s.NextAt.IsZero()

	switch {
	case s.Versions < 1 || s.Versions > MaxVersion:
		return Schedule{}, fmt.Errorf("versions must be 1 to %d", MaxVersion)
	case !oldestValid || !nextValid:
		return Schedule{}, errors.New("oldest_version and next_version must be numbers of versions")
	case !periodInRange || !periodGoesWithDate:
		return Schedule{}, fmt.Errorf("every_days must be 1 to %d, and goes with next_at", MaxDays)
	}

	return s, nil
}

// InForce returns the schedule of a key. A key whose schedule cannot be read must not be used.
func InForce(set *policy.Set, key string) (Schedule, error) {
	d, ok := set.Find(PolicyKind, key)
	if !ok {
		return Schedule{}, nil
	}
	s, err := Read(d.JSON)
	if err != nil {
		return Schedule{}, fmt.Errorf("this node cannot read the versions of key %s: %w", key, err)
	}
	return s, nil
}

// Start returns when a version takes over, or would if it were prepared. It is zero without a period, and before the next version.
func (s Schedule) Start(version int) time.Time {
	if s.NextAt.IsZero() || version < s.Next {
		return time.Time{}
	}
	return s.NextAt.AddDate(0, 0, (version-s.Next)*s.EveryDays)
}

// Waits reports whether a version is prepared, and its turn has not come. A version never waits if all earlier versions are retired.
func (s Schedule) Waits(version int, now time.Time) bool {
	if s.Next == 0 || version <= s.Oldest {
		return false
	}

	prepared := version >= s.Next && version <= s.Versions
	if !prepared {
		return false
	}
	return s.NextAt.IsZero() || now.Before(s.Start(version))
}

// Owner returns the key of which a key of the cluster is a version. Most keys are version 1 of themselves.
func Owner(set *policy.Set, name string, purpose audit.Purpose, algorithm string) (key string, version int) {
	key, version = Split(name)
	if version == 1 || purpose == audit.PurposeEncryption {
		return key, version
	}
	s, err := InForce(set, key)
	if err != nil {
		// Without a readable schedule it counts as a version, so that it cannot be used as a key of its own.
		return key, version
	}

	sameKind := s.Purpose == purpose.String() && s.Algorithm == algorithm
	if version <= s.Versions && sameKind {
		return key, version
	}
	return name, 1
}

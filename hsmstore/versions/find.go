package versions

import (
	"fmt"
	"time"

	"chancery/admin/policy"
	"chancery/hsmstore"
)

// Cluster has the keys; *hsmstore.Store implements it.
type Cluster interface {
	Key(name string) (*hsmstore.Key, error)
	KeyInAnyState(name string) (*hsmstore.Key, error)
}

// Signing holds the versions of a signing key whose current version is usable.
type Signing struct {
	Current  *hsmstore.Key
	Earlier  []*hsmstore.Key // the versions that are not retired, oldest first
	Prepared []*hsmstore.Key // whose turn has not come
	// Counter identifies the key in quotas, which all its versions share. It is the SPKI hash of the first version.
	Counter [32]byte
}

// Find returns the versions of a key that signs. Disabling any version that is not retired stops the key, and no earlier version stands in
// for a version that cannot sign. The name of a later version is refused: roles and policies belong to the key.
//
// Errors: the errors of [hsmstore.Store.Key].
func Find(c Cluster, set *policy.Set, name string, now time.Time) (Signing, error) {
	s, err := InForce(set, name)
	if err != nil {
		return Signing{}, err
	}

	var out Signing
	current := name
	for number := 1; number <= max(1, s.Versions); number++ {
		k, err := c.KeyInAnyState(Name(name, number))
		if err != nil {
			// This version's ceremony failed, or a restore left it out.
			continue
		}

		owner, _ := Owner(set, k.Name(), k.Purpose(), k.Algorithm())
		if owner != name && number == 1 {
			return Signing{}, fmt.Errorf("%w: %q is a version of key %s", hsmstore.ErrNoKey, name, owner)
		}
		if owner != name || k.State() == hsmstore.KeyUnproved {
			continue
		}

		if out.Counter == [32]byte{} {
			out.Counter = k.SPKIHash()
		}

		switch {
		case number < s.Oldest:
		// The version is retired.
		case k.ShownState() == hsmstore.KeyDisabled:
			// A disabled version stops the whole key. Key is called for its error.
			_, err := c.Key(k.Name())
			if err != nil {
				return Signing{}, err
			}
		case s.Waits(number, now):
			out.Prepared = append(out.Prepared, k)
		default:
			out.Earlier = append(out.Earlier, k)
		}
	}

	// The newest version that has started is the current one.
	if last := len(out.Earlier) - 1; last >= 0 {
		current = out.Earlier[last].Name()
		out.Earlier = out.Earlier[:last]
	} else if s.Oldest > 1 {
		return Signing{}, fmt.Errorf("%w: every version of key %q is retired", hsmstore.ErrNoKey, name)
	}

	if out.Current, err = c.Key(current); err != nil {
		return Signing{}, err
	}

	return out, nil
}

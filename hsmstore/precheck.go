package hsmstore

import (
	"errors"

	"chancery/audit"
	"chancery/internal/phrase"
)

// ignoreUnavailable drops ErrUnavailable, because an HSM that is down now may be back when the officers have decided.
func ignoreUnavailable(err error) error {
	if errors.Is(err, ErrUnavailable) {
		return nil
	}
	return err
}

// MayDestroy reports why [Lifecycle.Destroy] would refuse even with a grant and all HSMs up.
func (lc *Lifecycle) MayDestroy(name string) error {
	k, err := lc.keys.require(name)
	if err != nil {
		return err
	}
	return ignoreUnavailable(lc.checkDestroy(k))
}

// MayRepair reports the same of [Lifecycle.Repair].
func (lc *Lifecycle) MayRepair(name, hsmName string) error {
	_, _, _, err := lc.planRepair(name, hsmName)
	return ignoreUnavailable(err)
}

// MayRemove reports why [Membership.RemoveHSM] would refuse even with a grant.
func (ms *Membership) MayRemove(name string) error {
	m, err := ms.cluster.hsmInState(name, Out, Fenced, Absent)
	if err == nil {
		_, _, err = ms.planRemoval(m, name)
	}
	return err
}

// planRemoval returns the keys that an HSM holds, and the checkpoint keys that are retired with it.
func (ms *Membership) planRemoval(m *hsm, name string) (held, ends []*Key, err error) {
	for _, k := range ms.keys.all() {
		if k.isOn(m) {
			held = append(held, k)
		}
	}

	for _, k := range held {
		onlyCopy := len(k.HSMs()) == 1 && k.State() != KeyDestroyed
		switch {
		case !onlyCopy, k.purpose == audit.PurposeProbe:
		// Another HSM has the key, or it is a probe key, which nothing else needs.
		case k.purpose != audit.PurposeCheckpoint:
			return nil, nil, phrase.Errorf("%w: HSM %s holds the only copy of key %s; destroy that key or copy it first",
				ErrStanding, name, k.name)
		case !ms.hasSuccessor(k, m):
			return nil, nil, phrase.Errorf(
				"%w: HSM %s holds the last checkpoint key that entry 0 or a replacement names, %s: without it no manifest of a backup "+
					"can be verified; to stop using its token, restore into a new audit log", ErrStanding, name, k.name)
		default:
			ends = append(ends, k)
		}
	}

	return held, ends, nil
}

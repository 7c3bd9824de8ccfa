package hsmstore

import (
	"errors"
	"fmt"

	"chancery/audit"
)

// lasting drops the absence of a member, which may be back when the officers have decided.
func lasting(err error) error {
	if errors.Is(err, ErrUnavailable) {
		return nil
	}
	return err
}

// MayDestroy reports why [Lifecycle.Destroy] would refuse even with a grant and all members up.
func (lc *Lifecycle) MayDestroy(name string) error {
	k, err := lc.keys.named(name)
	if err != nil {
		return err
	}
	return lasting(lc.checkDestroy(k))
}

// MayRepair reports the same of [Lifecycle.Repair].
func (lc *Lifecycle) MayRepair(name, member string) error {
	_, _, _, err := lc.planRepair(name, member)
	return lasting(err)
}

// MayRemove reports why [Membership.RemoveMember] would refuse even with a grant.
func (ms *Membership) MayRemove(name string) error {
	m, err := ms.cluster.memberInState(name, Out, Fenced, Absent)
	if err == nil {
		_, _, err = ms.planRemoval(m, name)
	}
	return err
}

// planRemoval returns the keys that a member holds, and the checkpoint keys that end with it.
func (ms *Membership) planRemoval(m *member, name string) (held, ends []*Key, err error) {
	for _, k := range ms.keys.all() {
		if k.isOn(m) {
			held = append(held, k)
		}
	}

	for _, k := range held {
		alone := len(k.Members()) == 1 && k.State() != KeyDestroyed
		switch {
		case alone && k.purpose == audit.PurposeCheckpoint && !ms.checkpointKeyElsewhere(m, false, ms.anchors(k)):
			return nil, nil, fmt.Errorf(
				"%w: member %s holds the last checkpoint key that leaf 0 or a replacement names, %s: without it no manifest of a backup "+
					"can be verified; to end the use of its token, restore into a new ledger", ErrStanding, name, k.name)
		case alone && k.purpose == audit.PurposeCheckpoint:
			ends = append(ends, k)
		case alone && k.purpose != audit.PurposeProbe:
			return nil, nil, fmt.Errorf("%w: member %s holds the only copy of key %s; destroy that key or copy it first",
				ErrStanding, name, k.name)
		}
	}

	return held, ends, nil
}

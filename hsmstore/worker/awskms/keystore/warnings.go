package keystore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"chancery/hsmstore/device"
)

// Warnings says what an operator must know although signing may still work: a Region that has failed, and a key that is disabled, about to
// be deleted or to expire, or missing in a Region. For a healthy token this costs one call in each Region.
func (s *Store) Warnings(ctx context.Context) []device.Warning {
	s.refresh(ctx, false)

	var outages, others []device.Warning
	keys := s.Keys()
	for _, r := range s.regions {
		if err := r.failure(); err != nil {
			outages = append(outages, device.Warning{Text: "Region " + r.name + " is not in use", Cause: err.Error(), Blocking: true})
			continue
		}

		copies := r.snapshot()
		for _, id := range slices.Sorted(maps.Keys(copies)) {
			c := copies[id]
			name := fmt.Sprintf("KMS key %s in %s", c.name(id), r.name)
			problem := c.problem()
			onlyDenied := problem == "" || c.denial != nil && errors.Is(c.err, c.denial)
			switch {
			case onlyDenied && time.Since(c.deniedAt) < s.timing.Denial:
				text := name + " was not allowed to sign; check the IAM policy and the key's policy"
				others = append(others, device.Warning{Text: text, Cause: c.denial.Error()})
			case problem != "":
				w := c.warning(name + " " + problem)
				if slices.Index(s.holders(id), r) == 0 && (c.stopped() || s.unavailableEverywhere(id)) {
					w.StopsKey = c.key.CKAID
				}
				others = append(others, w)
			}
		}

		for _, k := range keys {
			if problem := replicaProblem(k, copies); problem != "" {
				text := fmt.Sprintf("KMS key %s (%s) %s in %s; see %s", k.ID, k.Label, problem, r.name, replicaHelp)
				others = append(others, device.Warning{Text: text})
			}
		}
	}
	return slices.Concat(outages, s.strandedKeys(keys), others)
}

func (s *Store) unavailableEverywhere(id string) bool {
	return !slices.ContainsFunc(s.holders(id), func(r *region) bool {
		c := r.snapshot()[id]
		return !c.unavailable() && !c.stopped()
	})
}

// strandedKeys warns of the keys that only failed Regions have, such as an adopted single-Region key.
func (s *Store) strandedKeys(keys []Key) []device.Warning {
	if !s.anyRegionWorks() {
		return nil
	}

	var warnings []device.Warning
	for _, k := range keys {
		if !slices.ContainsFunc(s.holders(k.ID), (*region).works) {
			text := fmt.Sprintf("KMS key %s (%s) cannot sign, because no Region that works has it", k.ID, k.Label)
			warnings = append(warnings, device.Warning{Text: text, StopsKey: k.CKAID})
		}
	}
	return warnings
}

// warning is blocking for a key without an alias, because a new process would not find that key, and so would take it for destroyed.
func (c regionalKey) warning(text string) device.Warning {
	w := device.Warning{Text: text, Blocking: len(c.aliases) == 0}
	if c.err != nil {
		w.Cause = c.err.Error()
	}
	return w
}

const replicaHelp = "docs/hsms/aws-kms.md#add-a-region"

// name returns the key's ID, and its label if that is known.
func (c regionalKey) name(id string) string {
	if c.key.Label == "" {
		return id
	}
	return id + " (" + c.key.Label + ")"
}

// problem continues a sentence about the key, or is "".
func (c regionalKey) problem() string {
	const cancel = "; to keep it, run aws kms cancel-key-deletion and then aws kms enable-key; if it is not needed, delete its alias"
	const reimport = "; import the same material again with aws kms import-key-material --expiration-model KEY_MATERIAL_DOES_NOT_EXPIRE"
	switch {
	case c.err != nil:
		return "cannot be read; check its tag and the IAM policy"
	case c.key.Algorithm == nil:
		return fmt.Sprintf("is of an unsupported kind (%s for %s); delete its alias", c.metadata.KeySpec, c.metadata.KeyUsage)
	case pendingDeletion(c.metadata) && c.metadata.DeletionDate != nil:
		return "will be deleted on " + c.metadata.DeletionDate.UTC().Format(time.DateOnly) + cancel
	case pendingDeletion(c.metadata):
		return "will be deleted after its replicas" + cancel
	case c.metadata.KeyState == types.KeyStateDisabled:
		return "is disabled; to use it, run aws kms enable-key"
	case c.metadata.KeyState == types.KeyStatePendingImport:
		return "has no key material (PendingImport)" + reimport
	case c.metadata.KeyState != types.KeyStateEnabled:
		return "is in the state " + string(c.metadata.KeyState)
	case len(c.aliases) == 0:
		return "has lost its alias, so a restart would not find it; see " + replicaHelp
	case c.expiresSoon():
		return "has key material that expires on " + c.key.Expires.UTC().Format(time.DateOnly) + ", when AWS deletes it" + reimport
	}
	return ""
}

// replicaProblem says why a Region could not take over a multi-Region key, or is "".
func replicaProblem(k Key, copies map[string]regionalKey) string {
	c, has := copies[k.ID]
	switch {
	case !k.multiRegion:
		return ""
	case !has:
		return "has no replica with an alias"
	case c.err == nil && !reflect.DeepEqual(c.key.Attributes, k.Attributes):
		return "has another description or alias"
	}
	return ""
}

package requests

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/audit/cosign"
	"chancery/ca"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
)

// witnessedPurposes are the purposes of the keys that can have witnesses. The others answer within milliseconds, or keep the server
// running.
var witnessedPurposes = []audit.Purpose{
	audit.PurposeIssuer, audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest,
	audit.PurposeSSHUser, audit.PurposeSSHHost,
}

// checkWitnessed refuses new witnesses that no signing limit would enforce, or with which a key could never sign. It asks no witness, and
// passes over the keys whose witnesses stay as they are, so that officers can always remove a witness that has gone.
func (a Policies) checkWitnessed(ctx context.Context, r *feature.Review) error {
	before := ca.WitnessedKeysIn(r.Before)
	after := ca.WitnessedKeysIn(r.After)
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if reflect.DeepEqual(before[name], after[name]) {
			continue
		}

		if a.HSM == nil || !a.HSM.HasSigningLimits(ctx) {
			return errors.New("witnesses need signing limits, and this CA has none yet; ask for them with chancery hsm ceilings propose")
		}
		if err := a.checkWitnessesOf(name, after[name]); err != nil {
			return fmt.Errorf("keys.%s: %w", refusal.Clip(name), err)
		}
	}
	return nil
}

func (a Policies) checkWitnessesOf(name string, w signlimit.Witnessed) error {
	keys := slices.DeleteFunc(a.HSM.Keys(), func(k hsmstore.KeyInfo) bool {
		owner, _ := versions.Split(k.Name)
		return owner != name
	})
	if len(keys) == 0 {
		return errors.New("there is no such key; chancery key list shows them all")
	}
	for _, k := range keys {
		if !slices.Contains(witnessedPurposes, k.Purpose) {
			return fmt.Errorf("key %s is for %s; only the keys of CAs and those that sign files or digests can have witnesses",
				k.Name, k.Purpose)
		}
	}

	quorum, err := cosign.NewQuorum(w.Witnesses, w.Quorum)
	if err != nil {
		return err
	}
	for _, witness := range quorum.Keys {
		if !slices.ContainsFunc(a.Witnesses, witness.Equal) {
			return fmt.Errorf("the witness %s is not in the configuration file; add it to ledger.witnesses on every node, and restart them",
				witness)
		}
	}
	return nil
}

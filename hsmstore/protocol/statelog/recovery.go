package statelog

import (
	"fmt"
	"slices"
	"strings"

	"chancery/admin/quorum"
)

// Recovery records that the audit log continues from the tree of Size entries. The checkpoints in the worker's journal up to record Seq
// cover entries that were given up.
type Recovery struct {
	Size, Seq uint64

	// These fields are from the officers' act too. Earlier versions have not recorded them, and then both are zero.
	Root  [32]byte
	Known uint64
}

// applyRecovery adds a record "recovered" to the state log, and reports whether it is well-formed.
func (a *Account) applyRecovery(f []string) (ok bool) {
	var r Recovery
	if _, err := fmt.Sscan(strings.Join(f[1:3], " "), &r.Size, &r.Seq); err != nil {
		return false
	}

	if hasRoot := len(f) > 4; hasRoot {
		if r.Root, ok = quorum.ParseHash(f[4]); !ok {
			return false
		}
		if _, err := fmt.Sscan(f[5], &r.Known); err != nil {
			return false
		}
	}

	a.LastRecovery = r
	a.Recoveries[f[3]] = true
	a.recovered = append(a.recovered, r)
	return true
}

// RecordRecovery gives up the checkpoints in the worker's journal up to record seq. nonce is the signed approval's nonce, or "-".
func (a *Account) RecordRecovery(r quorum.Recovery, seq uint64, nonce string) error {
	return a.Append("recovered %d %d %s %x %d", r.Size, seq, nonce, r.Root, r.Known)
}

// KnowsRecovery reports whether the state log has recorded a recovery. A record of an earlier version stands for any from its size.
func (a *Account) KnowsRecovery(r quorum.Recovery) bool {
	return slices.ContainsFunc(a.recovered, func(old Recovery) bool {
		hasOnlySize := old.Known == 0
		sameAct := old.Root == r.Root && old.Known == r.Known
		return old.Size == r.Size && (hasOnlySize || sameAct)
	})
}

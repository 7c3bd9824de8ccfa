package verify

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"

	"chancery/audit"
)

// restoring is what the leaves record about the restore that began a ledger: the predecessor, what its officers signed, and
// how much was carried over until the restore ended.
type restoring struct {
	previous string // last checkpoint of the predecessor, as in leaf 0; "": there is none
	origin   string // of the predecessor
	roster   [32]byte
	manifest [32]byte
	warrant  *audit.Warrant
	carried  uint64 // revocations
	ended    bool
}

// stateComplete is the audit.TagState of the audit.OpRestore leaf that ends a restore.
const stateComplete = "complete"

func (r *restoring) genesis(l audit.Leaf) {
	previous, _ := l.Get(audit.TagPrevious)
	r.previous = string(previous)
	r.origin, _, _ = strings.Cut(r.previous, "\n")
	r.roster, _ = l.Hash(audit.TagRoster)
}

// event follows a leaf of the restore: first the warrant, then keys and issuers, all from
// the one manifest, then the end.
func (r *restoring) event(index uint64, l audit.Leaf) error {
	if r.previous == "" {
		return violate(index, "it restores something, but leaf 0 names no predecessor")
	}

	source, _ := l.Get(audit.TagSource)
	manifest, _ := l.Hash(audit.TagManifest)
	list, isWarrant := l.Get(audit.TagWarrant)
	switch {
	case string(source) != r.origin:
		return violate(index, "it restores from %q, leaf 0 names %q", audit.Text(string(source), 100), r.origin)
	case r.ended:
		return violate(index, "it restores something after the restore had ended")
	case isWarrant == (r.warrant != nil):
		return violate(index, "a restore must begin with exactly one warrant")
	case !isWarrant && manifest != r.manifest:
		return violate(index, "it restores from a manifest other than the one the officers approved")
	}

	if isWarrant {
		items, err := audit.ParseList(list)
		if err != nil || len(items) == 0 {
			return violate(index, "its warrant cannot be read")
		}

		predecessor, _ := l.Get(audit.TagPredecessor)
		r.manifest, r.warrant = manifest, &audit.Warrant{
			Leaf:        index,
			At:          l.Time,
			Predecessor: bytes.Clone(predecessor),
			Proposal:    items[0],
			Votes:       items[1:],
		}

		return nil
	}

	if state, _ := l.Get(audit.TagState); string(state) == stateComplete {
		if _, key := l.Get(audit.TagKey); !key {
			count, _ := l.Uint(audit.TagCount)
			if count != r.carried {
				return violate(index, "it says that %d revocations were carried over, %d were", count, r.carried)
			}
			r.ended = true
		}
	}

	return nil
}

// revocation follows a revocation of a certificate that the predecessor issued: carried over from its CRLs while the restore
// is in progress, or requested with the certificate afterwards. ends is when the certificate expires, in seconds since 1970;
// 0: the leaf does not say.
func (r *restoring) revocation(index uint64, l audit.Leaf) (ends uint64, err error) {
	source, _ := l.Get(audit.TagSource)
	ends, asked := l.Uint(audit.TagNotAfter)
	if r.warrant == nil || r.ended != asked {
		return 0, violate(index, "it revokes what a predecessor issued, but there is none, or its restore has ended or not yet ended")
	}
	if string(source) != r.origin {
		return 0, violate(index, "it revokes what %q issued, leaf 0 names %q", audit.Text(string(source), 100), r.origin)
	}
	if asked {
		return ends, nil
	}
	if manifest, _ := l.Hash(audit.TagManifest); manifest != r.manifest {
		return 0, violate(index, "it carries a revocation over from a manifest other than the one the officers approved")
	}

	r.carried++
	return 0, nil
}

// finish verifies the signatures of the warrant: a quorum of distinct officers of the predecessor approved exactly this
// manifest. It returns the predecessor's id in hex, or "".
func (r *restoring) finish(e audit.Electorates) (succeeds string, err error) {
	if r.previous == "" {
		return "", nil
	}

	w := r.warrant
	if w == nil || !r.ended {
		return "", violate(0, "it names a predecessor, but the restore was never finished")
	}

	leaf0, origin, spkis, err := audit.OpenGenesis(w.Predecessor)
	if err != nil {
		return "", violate(w.Leaf, "leaf 0 of the predecessor: %v", err)
	}
	if _, err := audit.OpenCheckpoint(r.previous, origin, spkis); err != nil {
		return "", violate(0, "the checkpoint of the predecessor that it names is not signed by that ledger's keys: %v", err)
	}

	field := func(tag uint16) []byte { return audit.ProposalField(w.Proposal, tag) }
	acts, err := audit.ParseList(field(4))
	roster, _ := leaf0.Hash(audit.TagRoster)
	switch {
	case err != nil, origin != r.origin, !bytes.Equal(field(1), leaf0.Ledger[:]), string(field(2)) != "restore",
		!slices.ContainsFunc(acts, func(act []byte) bool { return string(act) == "restore "+hex.EncodeToString(r.manifest[:]) }):
		return "", violate(w.Leaf, "its warrant is for something else")
	case !e.FollowsPredecessor(roster, leaf0.Ledger) || !bytes.Equal(field(6), r.roster[:]):
		return "", violate(w.Leaf, "its warrant is from other officers, not the predecessor's")
	case !w.UsedInTime():
		return "", violate(w.Leaf, "its warrant was not in force")
	}

	electorate, ok := e.WithDigest(r.roster[:])
	if !ok {
		return "", violate(w.Leaf, "the database does not contain the officers of its warrant")
	}
	if err := w.CheckVotes(electorate); err != nil {
		return "", err
	}

	return hex.EncodeToString(leaf0.Ledger[:]), nil
}

package integrity

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"

	"chancery/audit"
)

// restoring follows the restore with which an audit log may begin. A restore builds a new CA from the backup manifest of an old CA, the
// predecessor, whose officers sign an approval for that manifest.
type restoring struct {
	previous       string   // last checkpoint of the predecessor, from entry 0; "" if the audit log has no predecessor
	origin         string   // of the predecessor
	userList       [32]byte // digest of the user list in entry 0
	manifest       [32]byte // the manifest that the officers approved
	signedApproval *audit.SignedApproval
	carried        uint64 // number of revocations carried over
	ended          bool
}

// stateComplete is the audit.TagState of the audit.OpRestore leaf that ends a restore.
const stateComplete = "complete"

func (r *restoring) genesis(l audit.Leaf) {
	previous, _ := l.Get(audit.TagPrevious)
	r.previous = string(previous)
	r.origin, _, _ = strings.Cut(r.previous, "\n")
	r.userList, _ = l.Hash(audit.TagRoster)
}

// event checks an entry of the restore. The signed approval comes first, then keys and issuers, all from the one manifest, and then the
// end.
func (r *restoring) event(index uint64, l audit.Leaf) error {
	if r.previous == "" {
		return violate(index, "it restores something, but leaf 0 names no predecessor")
	}

	source, _ := l.Get(audit.TagSource)
	manifest, _ := l.Hash(audit.TagManifest)
	list, isSignedApproval := l.Get(audit.TagWarrant)
	switch {
	case string(source) != r.origin:
		return violate(index, "it restores from %q, leaf 0 names %q", audit.Text(string(source), 100), r.origin)
	case r.ended:
		return violate(index, "it restores something after the restore had ended")
	case isSignedApproval == (r.signedApproval != nil):
		return violate(index, "a restore must begin with exactly one signed approval")
	case !isSignedApproval && manifest != r.manifest:
		return violate(index, "it restores from a manifest other than the one the officers approved")
	}

	if isSignedApproval {
		items, err := audit.ParseList(list)
		hasProposal := err == nil && len(items) > 0
		if !hasProposal {
			return violate(index, "its signed approval cannot be read")
		}

		predecessor, _ := l.Get(audit.TagPredecessor)
		r.manifest = manifest
		r.signedApproval = &audit.SignedApproval{
			Leaf:        index,
			At:          l.Time,
			Predecessor: bytes.Clone(predecessor),
			Proposal:    items[0],
			Votes:       items[1:],
		}

		return nil
	}

	// The last entry says how many revocations were carried over, so that none can be left out unnoticed.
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

// revocation checks the revocation of a certificate that the predecessor issued. ends is when the certificate expires, in seconds
// since 1970, or 0 if the entry does not say.
func (r *restoring) revocation(index uint64, l audit.Leaf) (ends uint64, err error) {
	source, _ := l.Get(audit.TagSource)

	// During the restore, revocations are carried over from CRLs, which do not say when a certificate expires. Afterwards one can
	// only be requested with the certificate itself, which does.
	ends, hasExpiry := l.Uint(audit.TagNotAfter)
	if r.signedApproval == nil || r.ended != hasExpiry {
		return 0, violate(index, "it revokes what a predecessor issued, but there is none, or its restore has ended or not yet ended")
	}
	if string(source) != r.origin {
		return 0, violate(index, "it revokes what %q issued, leaf 0 names %q", audit.Text(string(source), 100), r.origin)
	}
	if hasExpiry {
		return ends, nil
	}
	if manifest, _ := l.Hash(audit.TagManifest); manifest != r.manifest {
		return 0, violate(index, "it carries a revocation over from a manifest other than the one the officers approved")
	}

	r.carried++
	return 0, nil
}

// finish verifies the signatures of the signed approval: a quorum of distinct officers of the predecessor approved exactly this manifest.
// It returns the predecessor's id in hex, or "".
func (r *restoring) finish(e audit.Electorates) (succeeds string, err error) {
	if r.previous == "" {
		return "", nil
	}

	w := r.signedApproval
	if w == nil || !r.ended {
		return "", violate(0, "it names a predecessor, but the restore was never finished")
	}

	// The signed approval's entry carries entry 0 of the predecessor, which gives the predecessor's ledger ID, checkpoint keys and first
	// user list.
	leaf0, origin, spkis, err := audit.OpenGenesis(w.Predecessor)
	if err != nil {
		return "", violate(w.Leaf, "leaf 0 of the predecessor: %v", err)
	}
	if _, err := audit.OpenCheckpoint(r.previous, origin, spkis); err != nil {
		return "", violate(0, "the checkpoint of the predecessor that it names is not signed by that audit log's keys: %v", err)
	}

	field := func(tag uint16) []byte { return audit.ProposalField(w.Proposal, tag) }
	acts, err := audit.ParseList(field(audit.ProposalActs))
	wantedAct := "restore " + hex.EncodeToString(r.manifest[:])
	hasAct := err == nil && slices.ContainsFunc(acts, func(act []byte) bool { return string(act) == wantedAct })
	forThisRestore := string(field(audit.ProposalAction)) == "restore" && hasAct
	forPredecessor := origin == r.origin && bytes.Equal(field(audit.ProposalLedger), leaf0.Ledger[:])
	userList, _ := leaf0.Hash(audit.TagRoster)

	switch {
	case !forThisRestore || !forPredecessor:
		return "", violate(w.Leaf, "its signed approval is for something else")
	case !e.FollowsPredecessor(userList, leaf0.Ledger) || !bytes.Equal(field(audit.ProposalUserList), r.userList[:]):
		return "", violate(w.Leaf, "its signed approval is from other officers, not the predecessor's")
	case !w.UsedInTime():
		return "", violate(w.Leaf, "its signed approval was not in force")
	}

	electorate, ok := e.WithDigest(r.userList[:])
	if !ok {
		return "", violate(w.Leaf, "the database does not contain the officers of its signed approval")
	}
	if err := w.CheckVotes(electorate); err != nil {
		return "", err
	}

	return hex.EncodeToString(leaf0.Ledger[:]), nil
}

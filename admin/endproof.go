package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit"
)

// VerifyEnd checks that a proof bundle ([audit.Bundle]) shows that a proposal has ended in a state. It trusts only the proposal: that names
// the audit log, whose ID is the hash of entry 0, which names the checkpoint keys and the first officers.
//
// usesLaterKeys reports that the bundle also relies on keys that were generated after entry 0. Such a proof is weaker: an earlier key
// vouches that the audit log records the generation, but only a verification of the whole log shows that the officers granted it.
func VerifyEnd(bundle, proposal []byte, state State) (usesLaterKeys bool, err error) {
	p, err := quorum.DecodeProposal(proposal)
	if err != nil {
		return false, err
	}

	var b struct {
		audit.Bundle
		Replacement *Replacement `json:"replacement"`
	}
	if err := json.Unmarshal(bundle, &b); err != nil {
		return false, err
	}

	genesis, origin, keys, err := audit.OpenGenesis(b.Genesis)
	if err != nil {
		return false, err
	}
	if genesis.Ledger != p.Ledger {
		return false, errors.New("the proof is from another audit log")
	}

	if b.Replacement != nil {
		named, err := b.Replacement.Open(genesis)
		if err != nil {
			return false, err
		}
		keys = append(keys, named.SPKI)
	}

	proven, err := audit.OpenProof([]byte(b.Proof), origin, withLaterKeys(genesis, origin, keys, b.Keys))
	if err != nil {
		return false, err
	}
	if !RecordsEnd(proven.Leaf, quorum.ProposalHash(proposal), p.Action, state) {
		return false, errors.New("the proof is for another request or another outcome")
	}

	return len(b.Keys) > 0, nil
}

// withLaterKeys adds each checkpoint key whose generation is in a checkpoint that an earlier key has signed. Other proofs add nothing,
// and are not an error: after a second replacement of the HSMs, nothing vouches for the keys that followed the first.
func withLaterKeys(genesis audit.Leaf, origin string, keys [][]byte, proofs []string) [][]byte {
	acts, _ := genesis.Get(audit.TagActs)
	for _, proof := range proofs {
		generation, err := audit.OpenProof([]byte(proof), origin, keys)
		if err != nil {
			continue
		}

		key := audit.GeneratedCheckpointKey(generation.Leaf, audit.GenesisGrant(acts))
		known := slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
		if key != nil && !known {
			keys = append(keys, key)
		}
	}
	return keys
}

// RecordsEnd reports whether an entry records that the proposal with this hash and action has ended in a state.
func RecordsEnd(l audit.Leaf, proposal [32]byte, action string, state State) bool {
	// A retired cluster signs no checkpoint for the closing entry. Its last checkpoint covers the retirement of its HSMs instead.
	if action == RetireCluster && state == Done {
		standing, _ := l.Get(audit.TagState)
		return l.Op == audit.OpHSMState && string(standing) == "retired"
	}

	closing := audit.OpProposalEnd
	if state == Done || state == Failed {
		closing = audit.OpGrantResult
	}

	named, _ := l.Hash(audit.TagProposalHash)
	outcome, _ := l.Get(audit.TagOutcome)
	return l.Op == closing && named == proposal && State(outcome) == state
}

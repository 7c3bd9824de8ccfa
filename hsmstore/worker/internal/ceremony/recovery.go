package ceremony

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"chancery/admin/quorum"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
)

// recordRecovery lifts, once, the signing worker's refusal to sign a smaller checkpoint. It records in the state log the tree from which
// the audit log continues, and the position of the worker's journal: the checkpoints up to there cover entries that were given up.
func (c *ceremony) recordRecovery(r protocol.Recovery) (struct{}, error) {
	// Unlike other acts, this act needs a signed approval even during genesis.
	granted := slices.Contains(c.open.Acts, r.Act)
	recovery, isRecovery := quorum.ParseRecoverAct(r.Act)
	forThisSize := isRecovery && recovery.Size == r.Size
	signedByOfficers := c.open.SignedApproval != nil
	if !granted || !forThisSize || !signedByOfficers {
		return struct{}{}, &protocol.Fault{Code: protocol.ExitGrant, Err: fmt.Errorf("%w: %q", quorum.ErrNotGranted, r.Act)}
	}

	a, err := statelog.Read(c.setup.Account())
	if err != nil {
		return struct{}{}, &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	p, err := quorum.DecodeProposal(c.open.SignedApproval.Proposal)
	if err != nil {
		return struct{}{}, &protocol.Fault{Code: protocol.ExitGrant, Err: err}
	}

	// Repeating the command must not move the position, or one approval would also give up the checkpoints signed since.
	nonce := hex.EncodeToString(p.Nonce[:])
	if a.Recoveries[nonce] {
		return struct{}{}, nil
	}

	// The journal may have been lost with the machine.
	seq, err := journal.Position(c.setup.Journal)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return struct{}{}, &protocol.Fault{Code: protocol.ExitJournal, Err: fmt.Errorf("inspecting the worker's journal: %w", err)}
	}

	return struct{}{}, a.RecordRecovery(recovery, seq, nonce)
}

package ceremony

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/account"
)

// recover notes the position of the worker's journal: what it has signed until now covers entries that were given up.
func (c *ceremony) recover(r protocol.Recovery) (struct{}, error) {
	if want := fmt.Sprintf("recover-ledger %d ", r.Size); !slices.Contains(c.open.Acts, r.Act) || !strings.HasPrefix(r.Act, want) ||
		c.open.Warrant == nil {
		return struct{}{}, &protocol.Fault{Code: protocol.ExitGrant, Err: fmt.Errorf("%w: %q", admin.ErrNotGranted, r.Act)}
	}

	a, err := account.Read(c.open.Account)
	if err != nil {
		return struct{}{}, &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	p, err := admin.DecodeProposal(c.open.Warrant.Proposal)
	if err != nil {
		return struct{}{}, &protocol.Fault{Code: protocol.ExitGrant, Err: err}
	}

	nonce := hex.EncodeToString(p.Nonce[:])
	if a.Recoveries[nonce] { // already recorded: what was signed since stays signed
		return struct{}{}, nil
	}

	path := strings.TrimSuffix(c.open.Account, protocol.AccountSuffix)
	seq, err := journal.Position(path)
	if err != nil {
		return struct{}{}, &protocol.Fault{Code: protocol.ExitJournal, Err: fmt.Errorf("inspecting the worker's journal: %w", err)}
	}

	return struct{}{}, a.Append("recovered %d %d %s", r.Size, seq, nonce)
}

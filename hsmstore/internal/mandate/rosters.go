package mandate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/account"
)

// ErrNotTold means that a member needs the rosters and has no worker.
var ErrNotTold = errors.New("its worker is not running; it gets the roster at its next ceremony")

// SendRosters tells a worker what its account does not know yet; l is nil if none runs.
func SendRosters(ctx context.Context, m hsmconfig.Member, l *process.Link, c protocol.RosterChain) error {
	a, err := account.Read(m.JournalPath + protocol.AccountSuffix)
	if err != nil {
		return err
	}
	if a.Retired || a.Roster == c.Current() || a.Roster == "" && len(c.Changes) == 0 {
		return nil
	}

	if _, err := a.NewRosters(c); err != nil {
		return fmt.Errorf("%w: %w", audit.ErrTampered, err)
	}
	if l == nil {
		return ErrNotTold
	}

	var ok json.RawMessage
	return l.Control(ctx, protocol.OpRosters, c, &ok)
}

package approvalcheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
)

// ErrNotTold means that an HSM needs the user lists and has no worker.
var ErrNotTold = errors.New("its worker is not running; it gets the list of users at its next ceremony")

// SendUserLists sends an HSM's worker the user lists, if its state log does not know the current user list yet. l is nil if no worker runs.
func SendUserLists(ctx context.Context, m hsmconfig.HSM, l *process.Link, c protocol.UserListChain) error {
	a, err := statelog.Read(m.JournalPath + protocol.StateLogSuffix)
	if err != nil {
		return err
	}

	neverChanged := a.UserList == "" && len(c.Changes) == 0
	upToDate := a.UserList == c.Current() || neverChanged
	if a.Retired || upToDate {
		return nil
	}

	// A chain that does not continue from the user list in the state log comes from an older or a forged database.
	if _, err := a.NewUserLists(c); err != nil {
		return fmt.Errorf("%w: %w", audit.ErrTampered, err)
	}
	if l == nil {
		return ErrNotTold
	}

	var ok json.RawMessage
	return l.Control(ctx, protocol.OpUserLists, c, &ok)
}

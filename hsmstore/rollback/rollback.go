// Package rollback prepares the HSMs for an audit log that continues from an older database. Workers refuse to sign checkpoints for a log
// that has shrunk, and [Record] tells them that the officers have allowed it. [FindKeys] looks on the tokens for keys that the database has
// lost. No server runs meanwhile.
package rollback

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
)

// Decision says, in the name of the officers, that an audit log continues from an older database.
type Decision struct {
	Ledger         audit.LedgerID
	First          [32]byte // digest of the user list in entry 0
	UserLists      admin.History
	Size           uint64 // entries that are left
	Act            string // quorum.RecoverAct
	SignedApproval *quorum.SignedApproval
}

// Record writes a recovery into the state log of each HSM. A worker refuses checkpoints of a size that it has signed before, unless its own
// state log says that the officers gave those entries up.
//
// No worker may run. Record may be called again within two hours. An HSM that cannot be reached is named in the error. Its worker learns of
// the recovery from the server, if its last checkpoint is among the checkpoints that the officers gave up.
func Record(ctx context.Context, hsms []hsmconfig.HSM, r Decision) error {
	p, err := quorum.DecodeProposal(r.SignedApproval.Proposal)
	if err != nil {
		return err
	}

	changes, err := r.UserLists.CheckChain(r.First)
	if err != nil {
		return err
	}

	// The session is derived from the signed approval, so that the tokens treat a repeated call as the same use of the approval.
	auth := protocol.Approval{
		SignedApproval: r.SignedApproval,
		Session:        "recover-" + hex.EncodeToString(p.Nonce[:]),
		UserListChain:  protocol.NewUserListChain(r.Ledger, r.First, changes),
	}

	var errs []error
	for _, m := range hsms {
		c, err := process.StartCeremony(ctx, process.Launcher{HSM: m}, m.TokenSerial, auth.For(r.Act), false)
		if err == nil {
			err = c.Do(ctx, protocol.CmdRecover, protocol.Recovery{Act: r.Act, Size: r.Size}, &json.RawMessage{})
			c.End()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("HSM %s: %w", m.Name, err))
		}
	}

	return errors.Join(errs...)
}

// CheckUserLists checks the user lists of a database that no server uses against what the HSMs of this node know of them. An error that
// wraps quorum.ErrNotGranted means that an HSM knows later officers, who alone have authority over its token.
func CheckUserLists(hsms []hsmconfig.HSM, ledger audit.LedgerID, first [32]byte, h admin.History) error {
	changes, err := h.CheckChain(first)
	if err != nil {
		return err
	}

	for _, m := range hsms {
		a, err := statelog.Read(m.Setup().Authority())
		if err == nil {
			_, err = a.NewUserLists(protocol.NewUserListChain(ledger, first, changes))
		}
		if err != nil {
			return fmt.Errorf("HSM %s: %w", m.Name, err)
		}
	}

	return nil
}

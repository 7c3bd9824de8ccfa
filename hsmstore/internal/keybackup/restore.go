package keybackup

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
)

// Restoration is what a new audit log takes over from a predecessor. Its caller has verified the manifest.
type Restoration struct {
	Manifest       [32]byte       // its SHA-256
	Ledger         audit.LedgerID // of the predecessor
	Origin         string         // of the predecessor
	Genesis        []byte         // its entry 0
	UserLists      admin.History  // the predecessor's user lists, up to the user list that the new audit log begins with
	Recipient      record.RecipientRecord
	Keys           []Key
	SignedApproval *quorum.SignedApproval // of the predecessor's officers, for quorum.RestoreAct
}

// Restore is a restore that the predecessor's officers have approved. The store takes its steps between the steps of a genesis.
//
// The user PIN of the backup HSM is enough to clear the token's record that an approval was used, and so to use that approval again for
// the at most seven days of its validity.
type Restore struct {
	ledger *audit.Ledger
	log    *slog.Logger
	grant  *admin.Grant
	hsm    HSM
	from   Restoration
	auth   protocol.Approval
}

// NewRestore checks that the keys can be restored, and that the officers of the user list with which the new audit log begins have signed
// for it. m is the recipient, now the only HSM. Errors wrap quorum.ErrNotGranted.
func NewRestore(ledger *audit.Ledger, log *slog.Logger, grant *admin.Grant, m HSM, userList [32]byte, r Restoration) (*Restore, error) {
	for _, k := range r.Keys {
		if !slices.Contains([]record.KeyState{record.KeyUsable, record.KeyDisabled, record.KeyQuarantined}, k.State) {
			return nil, fmt.Errorf("key %q of the manifest is %q, which cannot be restored", k.Name, k.State)
		}
	}

	userLists, err := userListChain(r, userList)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}

	signed, _, err := r.SignedApproval.Check(r.Ledger, userList, time.Now())
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}

	act := quorum.RestoreAct(r.Manifest)
	if !slices.Contains(signed, act) {
		return nil, fmt.Errorf("restore: %w: the officers did not sign %q", quorum.ErrNotGranted, act)
	}

	auth := protocol.Approval{Acts: []string{act}, SignedApproval: r.SignedApproval, Session: rand.Text(), UserListChain: userLists}
	return &Restore{ledger: ledger, log: log, grant: grant, hsm: m, from: r, auth: auth}, nil
}

// userListChain returns the user lists of the predecessor, from its entry 0 to the user list with which this audit log begins: the
// recipient's token may know an earlier user list.
func userListChain(r Restoration, now [32]byte) (protocol.UserListChain, error) {
	genesis, _, _, err := audit.OpenGenesis(r.Genesis)
	if err != nil {
		return protocol.UserListChain{}, fmt.Errorf("entry 0 of the predecessor: %w", err)
	}

	first, _ := genesis.Hash(audit.TagRoster)
	changes, err := r.UserLists.CheckChain(first)
	if err != nil {
		return protocol.UserListChain{}, err
	}
	if r.UserLists.Current().Digest() != now {
		return protocol.UserListChain{}, fmt.Errorf(
			"%w: the new audit log begins with officers other than those the predecessor ended with",
			quorum.ErrNotGranted)
	}

	return protocol.NewUserListChain(r.Ledger, first, changes), nil
}

// UserLists returns the user lists of the predecessor.
func (rs *Restore) UserLists() protocol.UserListChain { return rs.auth.UserListChain }

// Unwrap spends the act and unwraps the keys into the token. It returns them in the order of the restoration.
func (rs *Restore) Unwrap(ctx context.Context) ([]protocol.CreatedKey, error) {
	if err := rs.grant.Spend(quorum.RestoreAct(rs.from.Manifest)); err != nil {
		return nil, err
	}
	return Unwrap(ctx, rs.hsm.Launcher, rs.from.Recipient, rs.auth, rs.from.Manifest, rs.from.Keys)
}

// Unwrap has a ceremony process store keys on their recipient's token. The Approval needs the quorum.RestoreAct of digest.
func Unwrap(
	ctx context.Context, token process.Launcher, rec record.RecipientRecord, auth protocol.Approval, digest [32]byte, keys []Key,
) ([]protocol.CreatedKey, error) {
	c, err := process.StartCeremony(ctx, token, rec.Serial, auth, false)
	if err != nil {
		return nil, err
	}
	defer c.End()

	ask := protocol.RestoreKeys{Manifest: hex.EncodeToString(digest[:]), Keys: wrappedKeys(rec, keys)}
	var created []protocol.CreatedKey
	if err := c.Do(ctx, protocol.CmdRestore, ask, &created); err != nil {
		return nil, err
	}
	if len(created) != len(keys) {
		return nil, fmt.Errorf("%d keys should have been restored, but %d were", len(keys), len(created))
	}

	for i, k := range keys {
		if created[i].ID != k.ID {
			return nil, fmt.Errorf("a key other than %q was restored", k.Name)
		}
	}

	return created, nil
}

// RecordSignedApproval records the signatures with which the predecessor's officers approved the restore, and the predecessor's entry 0,
// which shows whose officers they were.
func (rs *Restore) RecordSignedApproval(ctx context.Context) error {
	var f audit.Fields
	f.Hash(audit.TagManifest, rs.from.Manifest)
	f.Text(audit.TagSource, rs.from.Origin)
	f.Hash(audit.TagGrant, rs.grant.Hash())
	f.List(audit.TagWarrant, rs.from.SignedApproval.Evidence()...)
	f.Bytes(audit.TagPredecessor, rs.from.Genesis)
	if _, err := rs.ledger.Append(ctx, audit.Event(audit.OpRestore, f)); err != nil {
		return fmt.Errorf("recording the officers' signed approval: %w", err)
	}
	return nil
}

// Complete has the token record that the signed approval was used, and then the audit log that the restore is complete. carried is the
// number of revocations; done commits with the entry.
func (rs *Restore) Complete(ctx context.Context, carried uint64, done []audit.RowChange) error {
	id := rs.ledger.ID()
	c, err := process.StartCeremony(ctx, rs.hsm.Launcher, rs.hsm.Serial, rs.auth, false)
	if err != nil {
		return err
	}
	defer c.End()

	// A token that cannot store the mark does not fail the restore. The operator is warned instead.
	if err := c.Do(ctx, protocol.CmdRestoreMark,
		protocol.RestoreMark{Manifest: hex.EncodeToString(rs.from.Manifest[:]), Ledger: hex.EncodeToString(id[:])},
		&struct{}{}); err != nil {
		rs.log.Warn("the token could not record that the signed approval was used: make sure that nobody else uses it", "err", err)
	}

	var f audit.Fields
	f.Hash(audit.TagManifest, rs.from.Manifest)
	f.Text(audit.TagSource, rs.from.Origin)
	f.Hash(audit.TagGrant, rs.grant.Hash())
	f.Text(audit.TagState, "complete")
	f.Uint64(audit.TagCount, carried)
	if _, err := rs.ledger.Append(ctx, audit.Event(audit.OpRestore, f), done...); err != nil {
		return fmt.Errorf("recording the end of the restore: %w", err)
	}

	return nil
}

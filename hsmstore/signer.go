package hsmstore

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
)

// ResolutionReader reads the approved requests that a signer keeps, up to the user list in force of a history.
type ResolutionReader func(context.Context, admin.History) ([]quorum.Resolution, error)

// Trust is an audit log that an operator has named to a signer.
type Trust struct {
	Ledger      audit.LedgerID
	Genesis     audit.Leaf // entry 0; the caller has checked that the ledger ID is its hash
	UserLists   admin.History
	Resolutions ResolutionReader
	Start       protocol.Start // of its delivery, only the signing limits that entry 0 names
}

// FoundSigner tells a signer which audit log it serves, and has it verify and record what the officers have decided since entry 0. Only an
// operator's command can do so. A store that such a command opens does the same, so this is for a signer whose CA exists already.
func FoundSigner(ctx context.Context, signer *hsmconfig.Signer, t Trust) error {
	if signer.IsRemote() {
		return errors.New("only root can tell the signer which CA it serves")
	}

	history := func(context.Context) (admin.History, error) { return t.UserLists, nil }
	source := approvalcheck.Source{Signer: signer, History: history, Resolutions: t.Resolutions}
	by := follower.ByOperator
	if t.Start.Lost > 0 {
		by = follower.ByRecovery
	}
	return source.Found(ctx, t.Ledger, t.Genesis, t.Start, by)
}

// DropJournalPart deletes a closed part of an HSM's journal, once it is in the archive. A signer keeps its own parts for a time that the
// server cannot shorten, and dropped is false until then.
func DropJournalPart(m HSMConfig, part string) (dropped bool, err error) {
	if !m.Signer.IsRemote() {
		return true, m.Signer.AsItsUser(func() error { return os.Remove(part) })
	}

	q := protocol.ServiceRequest{HSM: m.Name, Part: filepath.Base(part)}
	err = process.AskService(m.Signer, protocol.OpDropPart, q, &dropped)
	return dropped, err
}

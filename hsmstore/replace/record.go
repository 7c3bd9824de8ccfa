package replace

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
)

// event is an entry under the officers' grant, with its rows.
type event struct {
	op     audit.Op
	fields audit.Fields
	rows   []audit.RowChange
}

// Record writes the replacement into the audit log, whose sequencer must not be running. The error wraps quorum.ErrNotGranted if the audit
// log is not the log that the officers signed.
func (u *Unwrapped) Record(ledger *audit.Ledger) error {
	return ledger.Replay(func(tx *audit.Replay) error { return u.Append(tx, ledger.ID(), tx.Head()) })
}

// Append is [Unwrapped.Record] within a transaction. signed is the tree that the officers must have signed: the transaction's tree, or the
// tree before the recovery that it has just appended.
func (u *Unwrapped) Append(tx *audit.Replay, ledger audit.LedgerID, signed audit.Head) error {
	// The officers signed one size and root of the audit log. That is checked inside the transaction, so no entry can slip in between.
	p := u.decided.Parameters
	root := signed.Root()
	sameTree := signed.Size == p.Size && hex.EncodeToString(root[:]) == p.Root
	next := p.Size
	if p.WithRecovery {
		next++
	}
	if !sameTree || tx.Head().Size != next {
		return fmt.Errorf("%w: the audit log has changed since the request; stop every node and make a new one", quorum.ErrNotGranted)
	}

	generated, err := u.generationEvents()
	if err != nil {
		return err
	}
	for _, e := range slices.Concat([]event{u.signedApprovalEvent()}, generated, u.joinEvents(), u.lostKeyEvents(), u.removalEvents()) {
		e.fields.Hash(audit.TagGrant, u.decided.SignedApproval.Grant())
		leaf := audit.Leaf{
			Kind: audit.KindEvent, Op: e.op, Ledger: ledger, ID: audit.NewOpID(), Time: time.Now(), Closes: audit.NoIndex, Fields: e.fields,
		}
		if _, err := tx.Append(leaf, nil, e.rows...); err != nil {
			return fmt.Errorf("recording the replacement (%s): %w", e.op, err)
		}
	}
	return nil
}

func (u *Unwrapped) signedApprovalEvent() event {
	var f audit.Fields
	if u.decided.Parameters.WithRecovery {
		f.Text(audit.TagState, audit.StateWithRecovery)
	}
	f.List(audit.TagWarrant, u.decided.SignedApproval.Evidence()...)
	f.Bytes(audit.TagSPKI, u.decided.Parameters.Checkpoint.SPKI)
	f.Bytes(audit.TagCheckpoint, []byte(u.decided.Checkpoint))
	return event{op: audit.OpReplace, fields: f}
}

// generationEvents records the HSM's own keys. The checkpoint key comes first, because [audit.Ledger.Replaced] expects it right after the
// signed approval.
func (u *Unwrapped) generationEvents() (out []event, err error) {
	for _, k := range u.own {
		alg, err := keyalg.ByName(k.Algorithm)
		if err != nil {
			return nil, err
		}
		f := u.keyOnToken(k.KeyRecord, k.attributes)
		f.Bytes(audit.TagSPKI, k.SPKI)
		f.Uint8(audit.TagPurpose, uint8(k.Purpose))
		f.Bytes(audit.TagAlgorithm, alg.Identifier)
		out = append(out, event{audit.OpKeyGenerate, f, []audit.RowChange{record.PutKey{KeyRecord: k.KeyRecord}}})
	}

	return out, nil
}

// joinEvents turns the backup HSM into a cluster HSM that holds the keys.
func (u *Unwrapped) joinEvents() (out []event) {
	p := u.plan
	if !p.recipient.Removed {
		var f audit.Fields
		f.Text(audit.TagRecipient, p.recipient.Name)
		f.Text(audit.TagSerialNumber, p.token.Serial)
		f.Text(audit.TagState, "removed")
		out = append(out, event{audit.OpBackup, f, []audit.RowChange{record.RecipientRemoved{Name: p.recipient.Name}}})
	}

	hsm := record.HSMRecord{
		Name: p.hsm.Name, Serial: p.token.Serial, Label: p.token.Label, Replication: hsmconfig.ReplicateWrap,
		Standing: record.StandingActive,
	}
	out = append(out, event{audit.OpHSMAdd, hsmFields(hsm), []audit.RowChange{record.PutHSM{HSMRecord: hsm}}})
	for i, k := range p.backed {
		f := u.keyOnToken(k.KeyRecord, u.copies[i].Attributes)
		f.Text(audit.TagRecipient, p.recipient.Name)
		f.Text(audit.TagMechanism, protocol.WayName(k.Way))
		out = append(out, event{audit.OpKeyReplicate, f, []audit.RowChange{record.KeyCopied{ID: k.ID, Member: hsm.Name}}})
	}

	return out
}

// lostKeyEvents records the lost HSMs' own keys as destroyed, and disables the other keys that no HSM is left to hold.
func (u *Unwrapped) lostKeyEvents() (out []event) {
	for _, k := range u.plan.keys {
		backed := slices.ContainsFunc(u.plan.backed, func(b keybackup.Key) bool { return b.ID == k.ID })
		to := record.KeyDisabled
		switch {
		case backed, !u.plan.losesAllCopies(k), k.State == record.KeyDestroyed:
			continue
		case ownedByHSM(k):
			to = record.KeyDestroyed
		case k.State != record.KeyUsable, k.Purpose == audit.PurposeEncryption:
			// A lost version of an encryption key is not disabled, because that would stop its other versions.
			continue
		}

		f := keyFields(k)
		f.Text(audit.TagState, string(to))
		f.Text(audit.TagReason, "it was lost with its HSMs")
		row := record.SetKeyState{ID: k.ID, From: []record.KeyState{k.State}, To: to}
		out = append(out, event{audit.OpKeyState, f, []audit.RowChange{row}})
	}

	return out
}

// removalEvents removes the lost HSMs, and takes them off the keys that they held.
func (u *Unwrapped) removalEvents() (out []event) {
	for _, m := range u.plan.lost {
		rows := []audit.RowChange{record.SetStanding{HSM: m.Name, To: record.StandingRemoved}}
		for _, k := range u.plan.keys {
			if slices.Contains(k.Members, m.Name) {
				rows = append(rows, record.KeyGone{ID: k.ID, Member: m.Name})
			}
		}
		f := hsmFields(m)
		f.Text(audit.TagState, string(record.StandingRemoved))
		out = append(out, event{audit.OpHSMState, f, rows})
	}

	return out
}

func (u *Unwrapped) keyOnToken(k record.KeyRecord, attributes []string) audit.Fields {
	f := keyFields(k)
	f.Text(audit.TagMember, u.plan.hsm.Name)
	f.Text(audit.TagSerialNumber, u.plan.token.Serial)
	var lines [][]byte
	for _, a := range attributes {
		lines = append(lines, []byte(a))
	}
	f.List(audit.TagAttributes, lines...)
	return f
}

func keyFields(k record.KeyRecord) (f audit.Fields) {
	f.Hash(audit.TagKey, sha256.Sum256(k.SPKI))
	f.Text(audit.TagKeyName, k.Name)
	return f
}

func hsmFields(m record.HSMRecord) (f audit.Fields) {
	f.Text(audit.TagMember, m.Name)
	f.Text(audit.TagSerialNumber, m.Serial)
	return f
}

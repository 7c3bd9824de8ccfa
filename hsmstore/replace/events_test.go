package replace

import (
	"context"
	"crypto/sha256"
	"io"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/logformat"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
)

// fields are those of one entry, by tag.
type fields map[audit.Tag]string

func fieldsOf(events ...event) (all []fields) {
	for _, e := range events {
		one := fields{}
		for _, f := range e.fields {
			one[f.Tag] = string(f.Value)
		}
		all = append(all, one)
	}
	return all
}

func keyRecord(id byte, name string, purpose audit.Purpose) record.KeyRecord {
	return record.KeyRecord{
		ID: protocol.KeyID{id}, Name: name, Purpose: purpose, Algorithm: "P-256", SPKI: []byte(name), State: record.KeyUsable,
		Members: []string{"lost"},
	}
}

func hashOf(spki string) string {
	hash := sha256.Sum256([]byte(spki))
	return string(hash[:])
}

func TestEntriesOfAReplacementNameTheirKeysAndTokens(t *testing.T) {
	backed := keyRecord(1, "backed", audit.PurposeIssuer)
	u := &Unwrapped{
		plan: &Plan{
			hsm: hsmconfig.HSM{Name: "new"}, token: protocol.TokenInfo{Serial: "2"}, recipient: record.RecipientRecord{Name: "far"},
			lost:   []record.HSMRecord{{Name: "lost", Serial: "1"}},
			keys:   []record.KeyRecord{backed, keyRecord(2, "gone", audit.PurposeCode)},
			backed: []keybackup.Key{{KeyRecord: backed}},
		},
		decided: Decision{
			Parameters:     admin.ReplaceParameters{WithRecovery: true, Checkpoint: admin.OwnKey{SPKI: []byte("own")}},
			SignedApproval: &quorum.SignedApproval{Proposal: []byte("proposal")},
			Checkpoint:     "checkpoint",
		},
		own:    []ownKey{{keyRecord(3, "own", audit.PurposeCheckpoint), []string{"A"}}},
		copies: []protocol.CreatedKey{{Attributes: []string{"B"}}},
	}
	list := func(item string) string { return string(logformat.EncodeList([]byte(item))) }
	alg, err := keyalg.ByName("P-256")
	expect.ErrorIs(t, "ByName", err, nil)

	expect.Equal(t, "the approval", fieldsOf(u.signedApprovalEvent()), []fields{{
		audit.TagState: audit.StateWithRecovery, audit.TagWarrant: list("proposal"), audit.TagSPKI: "own",
		audit.TagCheckpoint: "checkpoint",
	}})

	generated, err := u.generationEvents()
	expect.ErrorIs(t, "generationEvents", err, nil)
	expect.Equal(t, "the new keys", fieldsOf(generated...), []fields{{
		audit.TagKey: hashOf("own"), audit.TagKeyName: "own", audit.TagMember: "new", audit.TagSerialNumber: "2",
		audit.TagAttributes: list("A"), audit.TagSPKI: "own", audit.TagPurpose: string([]byte{byte(audit.PurposeCheckpoint)}),
		audit.TagAlgorithm: string(alg.Identifier),
	}})

	expect.Equal(t, "the new HSM", fieldsOf(u.joinEvents()...), []fields{
		{audit.TagRecipient: "far", audit.TagSerialNumber: "2", audit.TagState: "removed"},
		{audit.TagMember: "new", audit.TagSerialNumber: "2"},
		{
			audit.TagKey: hashOf("backed"), audit.TagKeyName: "backed", audit.TagMember: "new", audit.TagSerialNumber: "2",
			audit.TagAttributes: list("B"), audit.TagRecipient: "far", audit.TagMechanism: protocol.Ways[0].Name,
		},
	})
	expect.Equal(t, "the lost keys", fieldsOf(u.lostKeyEvents()...), []fields{
		{audit.TagKey: hashOf("gone"), audit.TagKeyName: "gone", audit.TagState: "disabled", audit.TagReason: "it was lost with its HSMs"},
	})
	expect.Equal(t, "the lost HSMs", fieldsOf(u.removalEvents()...), []fields{
		{audit.TagMember: "lost", audit.TagSerialNumber: "1", audit.TagState: "removed"},
	})
}

// database has two keys and a backup of neither.
type database struct {
	Rows
	fails string // the name of a method
}

func (d database) failure(read string) error {
	if read == d.fails {
		return io.ErrUnexpectedEOF
	}
	return nil
}

func (d database) HSMs(context.Context) ([]record.HSMRecord, error) { return nil, d.failure("HSMs") }

func (d database) Keys(context.Context) ([]record.KeyRecord, error) {
	return []record.KeyRecord{{Name: "b", State: record.KeyUsable}, {Name: "a", State: record.KeyUsable}}, d.failure("Keys")
}

func (d database) Backups(context.Context, string) ([]record.BackupRecord, error) {
	return nil, d.failure("Backups")
}

func TestPlanReportsWhatItCannotReadOrReach(t *testing.T) {
	newPlan := func(d database, m hsmconfig.HSM) error {
		_, err := NewPlan(t.Context(), audit.LedgerID{}, d, []hsmconfig.HSM{m}, "new")
		return err
	}
	unreachable := hsmconfig.HSM{
		Name: "new", Module: t.TempDir(), TokenLabel: "new", PIN: hsmconfig.FileSecret("pin"), JournalPath: "journal",
	}

	expect.Error(t, "another name", newPlan(database{}, hsmconfig.HSM{Name: "other"}), `hsm.members has no "new"`)
	expect.ErrorIs(t, "the HSMs", newPlan(database{fails: "HSMs"}, unreachable), io.ErrUnexpectedEOF)
	expect.Error(t, "no module", newPlan(database{}, hsmconfig.HSM{Name: "new"}), "module is missing")
	expect.ErrorIs(t, "no token", newPlan(database{}, unreachable), protocol.ErrModule)

	p := &Plan{hsm: unreachable}
	for _, read := range []string{"Keys", "Backups"} {
		expect.ErrorIs(t, "proveKeys without "+read, p.proveKeys(t.Context(), audit.LedgerID{}, database{fails: read}), io.ErrUnexpectedEOF)
	}
	expect.ErrorIs(t, "proveKeys without the token", p.proveKeys(t.Context(), audit.LedgerID{}, database{}), protocol.ErrModule)
	expect.Equal(t, "the order of the keys", []string{p.keys[0].Name, p.keys[1].Name}, []string{"a", "b"})

	_, _, err := p.Generate(t.Context(), protocol.UserListChain{})
	expect.ErrorIs(t, "Generate", err, protocol.ErrModule)
	_, err = SerialOf(t.Context(), unreachable)
	expect.ErrorIs(t, "SerialOf", err, protocol.ErrModule)

	checkpoint := admin.OwnKey{Name: "checkpoint", ID: "00"}
	_, err = p.Unwrap(t.Context(), Decision{Parameters: admin.ReplaceParameters{Checkpoint: checkpoint}})
	expect.Error(t, "Unwrap", err, "key checkpoint: cka_id must be")
}

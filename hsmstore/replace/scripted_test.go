package replace

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/internal/scripttest"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) { scripttest.Main(m) }

var (
	backedKey  = keyRecord(1, "backed", audit.PurposeIssuer)
	backupHSM  = scripttest.Script{protocol.CmdOpen: protocol.TokenInfo{Serial: "2"}}
	recipients = []record.RecipientRecord{{Name: "far", Serial: "2"}}
)

// withBackup has one key, and its backup.
type withBackup struct {
	database
	recipients []record.RecipientRecord
}

func (d withBackup) HSMs(context.Context) ([]record.HSMRecord, error) {
	return []record.HSMRecord{{Name: "lost", Serial: "1"}}, nil
}

func (d withBackup) Recipients(context.Context) ([]record.RecipientRecord, error) {
	return d.recipients, d.failure("Recipients")
}

func (d withBackup) Keys(context.Context) ([]record.KeyRecord, error) {
	k := backedKey
	k.SPKI = storetest.NewKey(k.Algorithm)
	return []record.KeyRecord{k}, nil
}

func (d withBackup) Backups(context.Context, string) ([]record.BackupRecord, error) {
	return []record.BackupRecord{{Key: backedKey.ID}}, nil
}

func TestPlanNeedsABackupHSMThatProvesAKey(t *testing.T) {
	m := backupHSM.With(protocol.CmdProve, []protocol.BackupProof{{Why: "it does not unwrap"}}).HSM(t)

	for reason, rows := range map[string]withBackup{
		io.ErrUnexpectedEOF.Error():               {database{fails: "Recipients"}, recipients},
		"is not a backup HSM":                     {},
		"key backed (issuer): it does not unwrap": {recipients: recipients},
	} {
		_, err := NewPlan(t.Context(), audit.LedgerID{}, rows, []hsmconfig.HSM{m}, m.Name)
		expect.Error(t, "NewPlan", err, reason)
		expect.Equal(t, "the processes that are left", scripttest.Running(t, m), 0)
	}
}

func TestGenerateReportsTheTokensFailure(t *testing.T) {
	_, _, err := (&Plan{hsm: backupHSM.HSM(t)}).Generate(t.Context(), protocol.UserListChain{})
	expect.Error(t, "Generate", err, scripttest.FailureOf(protocol.CmdGenerate))
}

func TestUnwrapNeedsBothOwnKeysAndTheBackups(t *testing.T) {
	id := strings.Repeat("01", len(protocol.KeyID{}))
	d := Decision{SignedApproval: &quorum.SignedApproval{}}
	d.Parameters.Checkpoint = admin.OwnKey{Name: "checkpoint", ID: id}
	d.Parameters.Probe = admin.OwnKey{Name: "probe", ID: id}
	checkpoint := protocol.Step{Name: "key checkpoint", OK: true}

	for reason, steps := range map[string][]protocol.Step{
		"run the same command again":              {{Name: "login", Code: "CKR_PIN_INCORRECT"}},
		"does not have key probe":                 {checkpoint},
		scripttest.FailureOf(protocol.CmdRestore): {checkpoint, {Name: "key probe", OK: true}},
	} {
		p := &Plan{hsm: backupHSM.With(protocol.OpExamine, scripttest.Diagnosis(protocol.Facts{}, steps...)).HSM(t)}
		_, err := p.Unwrap(t.Context(), d)
		expect.Error(t, "Unwrap", err, reason)
	}
}

func TestReplacementIsRecordedUnderItsGrantOrNotAtAll(t *testing.T) {
	c, simulator := storetest.SimulatedCA(t)
	c.Stop()
	ledger, err := audit.Open(t.Context(), c.DB, audit.Options{})
	if err != nil {
		t.Fatal(err)
	}

	head := ledger.Head()
	u := &Unwrapped{plan: &Plan{hsm: hsmconfig.HSM{Name: "new"}, recipient: record.RecipientRecord{Removed: true}}}
	u.decided.Parameters = admin.ReplaceParameters{Size: head.Size, Root: quorum.HexHash(head.Root())}
	u.decided.SignedApproval = officertest.New(t).SignedApproval(t, 1, "act")

	simulator.Fail(fmt.Sprint("entry ", audit.OpHSMAdd, " event"))
	expect.Error(t, "Record with a failing entry", u.Record(ledger), "recording the replacement")
	expect.Equal(t, "the entries afterwards", c.DB.Size(), head.Size)

	expect.ErrorIs(t, "Record", u.Record(ledger), nil)
	expect.Equal(t, "the entries in the end", c.DB.Size(), head.Size+2)
	for i := head.Size; i < c.DB.Size(); i++ {
		grant, _ := c.DB.Leaf(i).Hash(audit.TagGrant)
		expect.Equal(t, "the grant of an entry", grant, u.decided.SignedApproval.Grant())
	}
}

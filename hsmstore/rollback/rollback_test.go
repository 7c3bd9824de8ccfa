package rollback_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/internal/scripttest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/hsmstore/rollback"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) { scripttest.Main(m) }

// showing returns an HSM whose diagnosis has some steps.
func showing(t *testing.T, name string, steps ...protocol.Step) hsmconfig.HSM {
	m := scripttest.Script{protocol.OpExamine: scripttest.Diagnosis(protocol.Facts{}, steps...)}.HSM(t)
	m.Name = name
	return m
}

func TestKeyIsAbsentOnlyIfAnHSMCouldTell(t *testing.T) {
	present := []protocol.Step{{Name: "key k", OK: true}}
	absent := []protocol.Step{{Name: "key k"}}
	unsupported := []protocol.Step{{Name: "key k", Code: protocol.KeyUnsupported}}
	unreachable := []protocol.Step{{Name: "token"}}
	keys := []record.KeyRecord{{Name: "k", Members: []string{"m1", "m2"}}}

	for name, c := range map[string]struct {
		m1, m2 []protocol.Step
		want   rollback.Presence
	}{
		"the first has it":         {present, absent, rollback.Present},
		"the second has it":        {absent, present, rollback.Present},
		"one lacks it":             {absent, unreachable, rollback.Absent},
		"one lacks its algorithm":  {unsupported, unreachable, rollback.Unasked},
		"both lack its algorithm":  {unsupported, unsupported, rollback.Absent},
		"neither could be reached": {unreachable, unreachable, rollback.Unasked},
	} {
		found, err := rollback.FindKeys(t.Context(), []hsmconfig.HSM{showing(t, "m1", c.m1...), showing(t, "m2", c.m2...)}, keys)
		expect.ErrorIs(t, name, err, nil)
		expect.Equal(t, name, found["k"], c.want)
	}

	wrongPIN := showing(t, "m1", protocol.Step{Name: "login", Code: "CKR_PIN_INCORRECT"})
	_, err := rollback.FindKeys(t.Context(), []hsmconfig.HSM{wrongPIN, showing(t, "m2", present...)}, keys)
	expect.ErrorIs(t, "a wrong PIN", err, protocol.ErrPIN)
}

func TestRecordNamesTheHSMsThatItCouldNotReach(t *testing.T) {
	officers := officertest.New(t)
	d := rollback.Decision{
		Ledger: officers.Ledger, First: officers.UserList.Digest(), UserLists: admin.History{Base: officers.UserList},
		Act: "act", SignedApproval: officers.SignedApproval(t, 1, "act"),
	}
	script := scripttest.Script{protocol.CmdOpen: protocol.TokenInfo{}, protocol.CmdRecover: struct{}{}}
	good := script.HSM(t)
	bad := script.With(protocol.CmdRecover, nil).HSM(t)
	bad.Name = "beta"

	expect.ErrorIs(t, "Record", rollback.Record(t.Context(), []hsmconfig.HSM{good}, d), nil)
	expect.Equal(t, "the processes that are left", scripttest.Running(t, good), 0)

	err := rollback.Record(t.Context(), []hsmconfig.HSM{bad, good}, d)
	expect.Error(t, "Record with a failing HSM", err, "HSM beta: ceremony on HSM beta")
	expect.Lacks(t, "its error", fmt.Sprint(err), "alpha")

	d.First[0]++
	expect.ErrorIs(t, "Record with other officers", rollback.Record(t.Context(), nil, d), audit.ErrTampered)

	d.First[0]--
	d.SignedApproval.Proposal = nil
	_, malformed := quorum.DecodeProposal(nil)
	expect.Error(t, "Record with a malformed proposal", rollback.Record(t.Context(), nil, d), malformed.Error())
}

func TestDatabaseMustHaveTheOfficersThatAnHSMKnows(t *testing.T) {
	first := officertest.New(t)
	change, second := first.Succeed(t, 1, officertest.Without("ada"))
	m := hsmconfig.HSM{Name: "alpha", JournalPath: filepath.Join(t.TempDir(), "journal")}
	known := "roster " + quorum.HexHash(second.UserList.Digest()) + "\n"
	expect.ErrorIs(t, "writing the state log", os.WriteFile(m.Setup().Authority(), []byte(known), 0o600), nil)

	check := func(h admin.History) error {
		return rollback.CheckUserLists([]hsmconfig.HSM{m}, first.Ledger, first.UserList.Digest(), h)
	}
	expect.ErrorIs(t, "the same officers", check(admin.History{Base: first.UserList, Changes: []quorum.UserListChange{change}}), nil)
	expect.ErrorIs(t, "earlier officers", check(admin.History{Base: first.UserList}), quorum.ErrNotGranted)
	expect.ErrorIs(t, "other officers than entry 0 has", check(admin.History{Base: second.UserList}), audit.ErrTampered)
}

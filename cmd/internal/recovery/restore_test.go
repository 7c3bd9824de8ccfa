package recovery

import (
	"encoding/hex"
	"testing"
	"time"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/internal/exit"
	"chancery/ops/backup"
)

func newManifest(o officers) *backup.Manifest {
	m := &backup.Manifest{Hash: [32]byte{5}, LedgerID: audit.LedgerID{0xab}, Size: 4711}
	m.Ledger = hex.EncodeToString(m.LedgerID[:])
	m.UserLists.Base = o.userList
	m.Made = time.Now()
	m.Recipient = backup.ManifestRecipient{Name: "far", Serial: "5e71a1"}
	return m
}

func TestRestoreApprovalIsForOneManifest(t *testing.T) {
	o := newOfficers()
	m := newManifest(o)
	request := must(PlanRestore(m, time.Hour)).Request
	approval := o.approve(request)
	check(t, restorer{manifest: m}.checkApproval(approval))

	_, err := ApplyRestore(t.Context(), testEnv, m, Approval{SignedApprovalFile: request}, Files{})
	expectExit(t, "a restore without votes", err, exit.Auth, "signed approval")

	err = restorer{manifest: m, lists: []string{"a CRL"}}.checkApproval(approval)
	expectExit(t, "a restore with other lists", err, exit.Auth, "this restore is")

	m.Hash[0]++
	_, err = ApplyRestore(t.Context(), testEnv, m, approval, Files{})
	expectExit(t, "a restore of another manifest", err, exit.Auth, "this restore is")
}

func TestProductionCAIsNotRestoredOntoADevelopmentToken(t *testing.T) {
	o := newOfficers()
	m := newManifest(o)
	m.Recipient.Label = config.DevTokenLabel

	_, err := ApplyRestore(t.Context(), testEnv, m, o.approve(must(PlanRestore(m, time.Hour)).Request), Files{})
	expectExit(t, "ApplyRestore", err, exit.Config, "made by chancery dev")
}

package ceremony

import (
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/test/fake/fakewitness"
	"chancery/test/kit/expect"
)

// reachesLogin is the error of a command that has passed its checks in a ceremony without PINs.
const reachesLogin = "this ceremony needs the"

const notInGrant = "is not in the grant of this ceremony"

// guarded is a ceremony of a separate signer for the HSM m1. It has no token and no PINs.
type guarded struct {
	*ceremony
	t        *testing.T
	officers *officertest.Officers
}

func newGuarded(t *testing.T, acts ...string) *guarded {
	officers := officertest.New(t)
	officers.Now = time.Now().Truncate(time.Second)
	chain := protocol.NewUserListChain(officers.Ledger, officers.UserList.Digest(), nil)

	folder := protocol.SignerFolder(t.TempDir())
	check(t, folder.Create())
	check(t, os.WriteFile(folder.Authority(), fmt.Appendf(nil, "ledger %s\nroster %s\n", chain.Ledger, chain.UserList), 0o600))

	c := &ceremony{opened: true, serial: "1", tok: &keyops.Token{}, refusesCrypto11: true}
	c.setup = protocol.Setup{HSM: "m1", Journal: filepath.Join(folder.Journals(), "m1"), Folder: folder, Guard: &protocol.Guard{}}
	c.open.Approval = protocol.Approval{
		Acts: acts, SignedApproval: officers.SignedApproval(t, 1, acts...), Session: "one", UserListChain: chain,
	}

	granted := spentapprovals.Request{State: spentapprovals.Granted}
	check(t, spentapprovals.Of(folder).SetRequest(quorum.ProposalHash(c.open.SignedApproval.Proposal), granted))
	return &guarded{c, t, officers}
}

func (g *guarded) send(command byte, request any) error {
	payload, err := json.Marshal(request)
	check(g.t, err)

	d := dispatcher{g.ceremony, newWrapper(g.ceremony), &pinShares{ceremony: g.ceremony}, &importer{ceremony: g.ceremony}}
	_, err = d.dispatch(protocol.Frame{Op: command, Payload: payload})
	return err
}

// variant changes a ceremony before a command.
type variant struct {
	change func(*guarded)
	reason string
}

func unchanged(*guarded)         {}
func noActs(g *guarded)          { g.open.Acts = nil }
func noApproval(g *guarded)      { g.open.SignedApproval = nil }
func onOtherHSM(g *guarded)      { g.setup.HSM = "m2" }
func onNativeHSM(g *guarded)     { g.setup.Native = true }
func onOfflineHSM(g *guarded)    { g.setup.Role = protocol.RoleOffline }
func onCheckpointHSM(g *guarded) { g.setup.Role = protocol.RoleCheckpoint }

func afterUserListChange(g *guarded) {
	a, err := statelog.Read(g.setup.Authority())
	check(g.t, err)
	check(g.t, a.RecordUserLists([]quorum.Tenure{quorum.TenureOf([32]byte{9})}))
}

func afterItsEnd(g *guarded) {
	done := spentapprovals.Request{State: spentapprovals.Done}
	check(g.t, spentapprovals.Of(g.setup.Folder).SetRequest(quorum.ProposalHash(g.open.SignedApproval.Proposal), done))
}

// checkVariants runs a command in a new ceremony for each variant.
func checkVariants(t *testing.T, act string, run func(*guarded) error, variants map[string]variant) {
	for name, v := range variants {
		t.Run(name, func(t *testing.T) {
			g := newGuarded(t, act)
			v.change(g)
			expect.Outcome(t, "the command", run(g), v.reason)
		})
	}
}

func sending(command byte, request any) func(*guarded) error {
	return func(g *guarded) error { return g.send(command, request) }
}

func newKeyObject(purpose logformat.Purpose) protocol.KeyObject {
	o := protocol.KeyObject{ID: protocol.NewKeyID("k"), Name: "k", Purpose: purpose, Algorithm: "P-256", Replicable: true}
	o.Act = quorum.GenerateKeyAct(o.Name, purpose.String(), o.Algorithm, nil) + " on m1,m3"
	return o
}

func TestServerCannotSendOperatorCommands(t *testing.T) {
	g := newGuarded(t, "act")
	commands := []byte{protocol.CmdInit, protocol.CmdSurvey, protocol.CmdRestore, protocol.CmdRestoreMark, protocol.CmdRecover}
	for _, command := range commands {
		expect.Error(t, fmt.Sprint("command ", command), g.send(command, nil), "for an operator's command")
	}
}

func TestCombinedPINIsReplacedBeforeItIsUsed(t *testing.T) {
	d := dispatcher{ceremony: newGuarded(t, "act").ceremony, shares: &pinShares{mustRotate: true}}
	expect.Outcome(t, "replacing the PIN", d.checkOffered(protocol.CmdRotate), "")
	expect.Error(t, "using the PIN", d.checkOffered(protocol.CmdTransport), "before the PIN from the shares was replaced")
}

func TestCeremonyOpensOnlyWithAValidApproval(t *testing.T) {
	open := func(g *guarded) error {
		g.setup.Module = filepath.Join(string(g.setup.Folder), "module.so")
		check(g.t, os.WriteFile(g.setup.Module, nil, 0o600))
		g.process = &child.Process{Setup: g.setup}
		g.opened = false
		return g.send(protocol.CmdOpen, g.open)
	}

	checkVariants(t, "act", open, map[string]variant{
		"approved":    {unchanged, ""},
		"no approval": {noApproval, "needs the officers' signed approval"},
		"other act":   {func(g *guarded) { g.open.Acts = []string{"act", "other"} }, `did not sign "other"`},
	})
}

func TestKeyIsGeneratedOnceAndWhereApproved(t *testing.T) {
	key := newKeyObject(logformat.PurposeIssuer)
	generate := sending(protocol.CmdGenerate, []protocol.KeyObject{key})

	checkVariants(t, key.Act, generate, map[string]variant{
		"approved":        {unchanged, reachesLogin},
		"no act":          {noActs, notInGrant},
		"no approval":     {noApproval, "needs the officers' signed approval"},
		"former officers": {afterUserListChange, "the officers have changed"},
		"request is done": {afterItsEnd, "is done"},
		"other HSM":       {onOtherHSM, "belongs on m1,m3, not on m2"},
		"checkpoint HSM":  {onCheckpointHSM, "accepts no keys for issuer"},
		"offline HSM":     {onOfflineHSM, reachesLogin},
		"native HSM":      {onNativeHSM, "must not be able to leave"},
		"second time":     {func(g *guarded) { expect.Error(g.t, "the first time", generate(g), reachesLogin) }, "already carried out"},
	})
}

func TestKeyIsGeneratedOnlyAsApproved(t *testing.T) {
	type object = protocol.KeyObject
	for name, c := range map[string]struct {
		change func(*object)
		reason string
	}{
		"approved":          {func(*object) {}, reachesLogin},
		"other purpose":     {func(o *object) { o.Purpose = logformat.PurposeDigest }, "is not about key"},
		"other algorithm":   {func(o *object) { o.Algorithm = "P-384" }, "is not about key"},
		"ID of another key": {func(o *object) { o.ID = protocol.NewKeyID("other") }, "was not made for this key"},
		"extractable":       {func(o *object) { o.Replicable = true }, "must not be able to leave"},
	} {
		key := newKeyObject(logformat.PurposeCheckpoint)
		key.Replicable = false
		c.change(&key)
		expect.Error(t, name, newGuarded(t, key.Act).send(protocol.CmdGenerate, []object{key}), c.reason)
	}
}

func TestKeyIsDestroyedOnlyAsApproved(t *testing.T) {
	request := newKeyObject(logformat.PurposeCode).Destruction()
	checkVariants(t, quorum.DestroyKeyAct("k", sha256.Sum256(nil)), sending(protocol.CmdDestroy, request), map[string]variant{
		"approved":  {unchanged, reachesLogin},
		"other key": {func(g *guarded) { g.open.Acts = []string{quorum.DestroyKeyAct("k", [32]byte{1})} }, notInGrant},
	})
}

func TestCopyIsClearedOnlyAsApproved(t *testing.T) {
	repair := sending(protocol.CmdClear, protocol.ClearKey{Name: "k", HSM: "m1"})
	checkVariants(t, quorum.RepairKeyAct("k", "m1"), repair, map[string]variant{
		"approved":    {unchanged, reachesLogin},
		"no act":      {noActs, notInGrant},
		"other HSM":   {onOtherHSM, "this is HSM m2"},
		"second time": {func(g *guarded) { expect.Error(g.t, "the first time", repair(g), reachesLogin) }, "already carried out"},
	})
}

func TestKeyIsImportedOnlyAsApproved(t *testing.T) {
	act := quorum.ImportKeyAct("k", "code", "P-256", nil, sha256.Sum256(nil))
	importKey := func(g *guarded) error {
		request := protocol.ImportKey{Approval: g.open.Approval, Act: act, Key: newKeyObject(logformat.PurposeCode)}
		g.open = protocol.OpenCeremony{}
		return g.send(protocol.CmdImport, request)
	}

	checkVariants(t, act, importKey, map[string]variant{
		"approved, so the blob is next": {unchanged, "after its wrapping key pair was generated"},
		"no act":                        {noActs, notInGrant},
		"no approval":                   {noApproval, "needs the officers' signed approval"},
		"checkpoint HSM":                {onCheckpointHSM, "accepts no keys for code"},
		"native HSM":                    {onNativeHSM, "must not be able to leave"},
	})
}

func TestKeyIsExportedOnlyAsApproved(t *testing.T) {
	to, err := x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), 2047), E: 65537})
	check(t, err)
	request := protocol.Export{Key: newKeyObject(logformat.PurposeCode), WrappingKey: to, Mechanism: protocol.ImportRSAAES, CAKeys: true}

	witnessed := func(g *guarded) {
		rule := &signlimit.Witnessed{Witnesses: []string{fakewitness.New("one.example").Key()}, Quorum: 1}
		d := protocol.Delivery{UserListChain: g.open.UserListChain, FirstSigningLimits: signlimit.Entries{
			signlimit.WitnessedEntry("k"): {Version: 1, Allowances: []signlimit.Allowance{{Keys: []string{"k"}, Witnessed: rule}}},
		}}
		d.Genesis = []string{quorum.FirstSigningLimitsAct(d.FirstSigningLimits.Digest())}
		check(g.t, statelog.Deliver(g.setup.Folder, d, true))
	}
	checkVariants(t, request.Act(), sending(protocol.CmdExport, request), map[string]variant{
		"approved":      {unchanged, reachesLogin},
		"no act":        {noActs, notInGrant},
		"offline HSM":   {onOfflineHSM, "stay there"},
		"witnessed key": {witnessed, "so it cannot leave"},
	})

	request.Key.Purpose = logformat.PurposeIssuer
	checkVariants(t, request.Act(), sending(protocol.CmdExport, request), map[string]variant{
		"CA key that the signer allows":      {func(g *guarded) { g.setup.Guard.ExportCAKeys = true }, reachesLogin},
		"CA key that only the server allows": {unchanged, "never leaves the HSMs"},
	})
}

func TestRecoveryIsRecordedOnlyAsApproved(t *testing.T) {
	act := quorum.RecoverAct(5, [32]byte{}, 5, 9)
	record := func(size uint64) func(*guarded) error {
		return func(g *guarded) error {
			_, err := g.recordRecovery(protocol.Recovery{Act: act, Size: size})
			return err
		}
	}

	refused := quorum.ErrNotGranted.Error()
	checkVariants(t, act, record(4), map[string]variant{"other size": {unchanged, refused}})
	checkVariants(t, act, record(5), map[string]variant{
		"approved":    {unchanged, ""},
		"no act":      {noActs, refused},
		"no approval": {noApproval, refused},
		"malformed":   {func(g *guarded) { g.open.SignedApproval.Proposal = nil }, "proposal"},
	})
}

func TestRestoreIsMarkedOnlyAsApproved(t *testing.T) {
	mark := func(g *guarded) error {
		_, err := newWrapper(g.ceremony).markRestored(protocol.RestoreMark{Manifest: quorum.HexHash([32]byte{1})})
		return err
	}

	checkVariants(t, quorum.RestoreAct([32]byte{1}), mark, map[string]variant{
		"approved":    {unchanged, reachesLogin},
		"no act":      {noActs, notInGrant},
		"no approval": {noApproval, "needs the officers' signed approval"},
	})
}

package ceremony

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/softhsm/distro"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
)

const removed = pkcs11.Error(pkcs11.CKR_DEVICE_REMOVED)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// onQuirkyToken is [onEmptyToken] for a device with quirks.
func onQuirkyToken(t *testing.T, acts ...string) (*guarded, *tokentest.Quirks) {
	g, _ := onEmptyToken(t, acts...)
	return g, tokentest.Intercept(t, token.FunctionList(g.tok.Module))
}

// unopened returns a ceremony that has yet to initialize the module of a token with quirks.
func unopened(t *testing.T) (*ceremony, *tokentest.Quirks) {
	g, quirks := onQuirkyToken(t, "act")
	module := g.tok.Module
	check(t, module.Finalize())
	t.Cleanup(func() {
		quirks.Reset()
		_ = module.Initialize() // unless the ceremony has left it initialized
	})

	path, _ := distro.Module()
	return &ceremony{
		setup:   protocol.Setup{Module: path, Label: tokentest.Label, Journal: g.setup.Journal},
		address: token.Address{Module: path, Label: tokentest.Label},
		pin:     tokentest.PIN,
		soPIN:   tokentest.PIN,
	}, quirks
}

// obstruct replaces a file with a link to itself, which not even root can open.
func obstruct(t *testing.T, path string) {
	check(t, os.RemoveAll(path))
	check(t, os.Symlink(path, path))
}

func TestDescriptionOfATokenReportsTheCallThatFails(t *testing.T) {
	c, quirks := unopened(t)
	quirks.Answer(tokentest.GetMechanismList, removed)
	expect.Error(t, "without the SO", errorOf(c.describeToken()), "C_GetMechanismList")

	c.open.SO = true
	must(c.openToken())
	quirks.Reset()
	quirks.AnswerFirst(tokentest.GetTokenInfo, 1, removed)
	expect.Error(t, "with the SO", errorOf(c.describeToken()), "C_GetTokenInfo")
}

func TestInitializationReportsARefusedCall(t *testing.T) {
	c, quirks := unopened(t)
	for reason, function := range map[string]tokentest.Function{
		"listing slots":     tokentest.GetSlotList,
		"C_OpenSession":     tokentest.OpenSession,
		"C_Login of the SO": tokentest.Login,
	} {
		quirks.Reset()
		quirks.Answer(function, removed)
		expect.Error(t, "initToken", errorOf(c.initToken(protocol.InitToken{Label: reason})), reason)
	}
}

func TestKeyFromCrypto11IsRemovedUnlessItReadsBackAsRequested(t *testing.T) {
	c, quirks := unopened(t)
	key := newKeyObject(logformat.PurposeCode)

	quirks.RefuseAttribute(pkcs11.CKA_LOCAL, removed)
	expect.Error(t, "an unreadable attribute", errorOf(c.generateKey(key)), "reading LOCAL")

	quirks.Reset()
	quirks.ShowAttribute(pkcs11.CKA_SENSITIVE, false)
	expect.Error(t, "a weak attribute", errorOf(c.generateKey(key)), "did not honour SENSITIVE=true")

	quirks.Reset()
	tok := must(c.loginAs(pkcs11.CKU_USER))
	expect.Equal(t, "the objects afterwards", len(must(tok.FindAll(nil))), 0)
}

func TestCeremonyLeavesTheLastAttemptToOperators(t *testing.T) {
	g, quirks := onQuirkyToken(t, "act")
	quirks.ShowFlags(pkcs11.CKF_SO_PIN_FINAL_TRY)

	expect.Error(t, "loginAs", errorOf(g.loginAs(pkcs11.CKU_SO)), "has one attempt left")
	expect.Equal(t, "the logins", quirks.Calls(tokentest.Login), 0)
}

func TestPINIsNotTriedWithoutTheRecordOfLogins(t *testing.T) {
	g, quirks := onQuirkyToken(t, "act")
	g.setup.SOPIN.Name = "file:so-pin"
	obstruct(t, pintries.Path(pintries.OfSO(g.setup.Journal)))

	expect.Error(t, "loginAs", errorOf(g.loginAs(pkcs11.CKU_SO)), "reading the record of logins")
	expect.Equal(t, "the logins", quirks.Calls(tokentest.Login), 0)
}

func TestWaitAtTheDeviceIsReportedToTheServer(t *testing.T) {
	g, quirks := onQuirkyToken(t, "act")
	ends := socketPair(t)
	g.conn = ends[0]
	quirks.ShowFlags(pkcs11.CKF_PROTECTED_AUTHENTICATION_PATH)
	quirks.Answer(tokentest.Login, pkcs11.CKR_FUNCTION_REJECTED)

	expect.Error(t, "when the officers refuse", g.loginAtDevice(g.tok), "quorum was refused")

	check(t, ends[0].CloseWrite())
	expect.ErrorIs(t, "without the server", g.loginAtDevice(g.tok), syscall.EPIPE)
	expect.Equal(t, "the logins", quirks.Calls(tokentest.Login), 1)
	expect.Equal(t, "the reports of a wait", bytes.Count(must(io.ReadAll(ends[1])), []byte("serial number")), 1)
}

func TestModuleWithLittleMemoryIsRestartedBetweenKeys(t *testing.T) {
	for name, command := range map[string]func(*ceremony) error{
		"generateKey": func(c *ceremony) error {
			return errors.Join(
				errorOf(c.generateKey(newKeyObject(logformat.PurposeCode))),
				errorOf(c.generateKey(newKeyObject(logformat.PurposeDigest))),
			)
		},
		"survey": func(c *ceremony) error { return errorOf(c.survey(struct{}{})) },
	} {
		t.Run(name, func(t *testing.T) {
			g, quirks := onQuirkyToken(t, "act")
			g.tok.Vendor.PairsPerProcess = 1
			g.surveyor = keyops.NewSurveyor(g.tok)

			expect.ErrorIs(t, name, command(g.ceremony), nil)
			expect.Equal(t, "whether the module was restarted", quirks.Calls(tokentest.Initialize) > 0, true)
		})
	}
}

func TestAdoptedKeyIsDestroyedOnlyIfTheTokenShowsIt(t *testing.T) {
	g, _ := onQuirkyToken(t, "act")
	alg := p256
	must(g.tok.ThrowAwayKey(alg, keyops.SimplePrivate(token.Attr(pkcs11.CKA_ID, []byte{1}))))

	spki := g.officers.UserList.Officers[0].SPKI
	pin := protocol.PinnedKey{Algorithm: alg.Name, SPKI: spki, Adopted: &protocol.Adopted{CKAID: []byte{1}}}
	g.open.Acts = []string{quorum.DestroyKeyAct("k", sha256.Sum256(spki))}
	expect.Error(t, "destroy", errorOf(g.destroy(protocol.DestroyKey{Name: "k", Pin: pin})), "does not show the approved public key")
}

func TestCopyThatCannotBeClearedIsReported(t *testing.T) {
	g, quirks := onQuirkyToken(t, quorum.RepairKeyAct("k", "m1"))
	key := newKeyObject(logformat.PurposeCode)
	must(g.generateKey(key))

	quirks.Answer(tokentest.DestroyObject, removed)
	expect.ErrorIs(t, "clearCopy", errorOf(g.clearCopy(protocol.ClearKey{Name: "k", HSM: "m1", ID: key.ID})), removed)
}

func TestExportNeedsItsTrial(t *testing.T) {
	g, quirks := onQuirkyToken(t, "act")
	quirks.Answer(tokentest.CreateObject, removed)
	expect.ErrorIs(t, "workingHash", errorOf(workingHash(g.tok, protocol.Export{})), removed)
}

func TestKeeperForgetsTheSOPINEvenIfTheModuleStaysOpen(t *testing.T) {
	g, quirks := onQuirkyToken(t, "act")
	quirks.AnswerFirst(tokentest.Finalize, 1, removed)

	shares := &pinShares{ceremony: g.ceremony, newUserPIN: true}
	expect.Error(t, "keepPIN", errorOf(shares.keepPIN(struct{}{})), "C_Finalize")
	expect.Equal(t, "the SO PIN", g.soPIN, "")
}

func TestKeeperStopsLendingWhenNobodyHearsIt(t *testing.T) {
	ends := socketPair(t)
	check(t, ends[0].CloseRead())

	var pipes [2]*os.File
	for i := range pipes {
		r, w, err := os.Pipe()
		check(t, err)
		t.Cleanup(func() { r.Close() })
		check(t, errors.Join(protocol.SendFile(ends[0], w), w.Close()))
		pipes[i] = r
	}
	check(t, ends[0].CloseWrite())

	lend(ends[1], "1234")
	expect.Contains(t, "the first pipe", string(must(io.ReadAll(pipes[0]))), "1234")
	expect.Equal(t, "the second pipe", string(must(io.ReadAll(pipes[1]))), "")
}

func TestCancelledRequestEndsItsCeremony(t *testing.T) {
	g := newGuarded(t, "act")
	cancelled := spentapprovals.Request{State: spentapprovals.Cancelled}
	check(t, spentapprovals.Of(g.setup.Folder).SetRequest(quorum.ProposalHash(g.open.SignedApproval.Proposal), cancelled))

	expect.Error(t, "checkStillInForce", g.checkStillInForce(), "is "+string(spentapprovals.Cancelled))
}

func TestCeremonyOpensOnlyTheTokenThatTheSignerNames(t *testing.T) {
	g := newGuarded(t, "act")
	g.setup.Module = must(os.Executable())
	g.setup.Serial = "1"
	g.process = &child.Process{Setup: g.setup}

	g.open.Serial = "2"
	expect.ErrorIs(t, "begin", errorOf(g.begin(g.open)), protocol.ErrForeign)
}

// lifetimeReader is a server that sends nothing until the ceremony closes its connection.
type lifetimeReader struct{ conn io.Writer }

func (r lifetimeReader) Read([]byte) (int, error) {
	for {
		time.Sleep(time.Minute)
		if _, err := r.conn.Write(nil); err != nil {
			return 0, err
		}
	}
}

func TestGuardedProcessEndsAfterTwoHours(t *testing.T) {
	setup := newGuarded(t, "act").setup
	conn := socketPair(t)[0]

	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		expect.ErrorIs(t, "Main", Main(&child.Process{Conn: conn, Reader: bufio.NewReader(lifetimeReader{conn}), Setup: setup}), nil)
		expect.Equal(t, "its lifetime", time.Since(began).Round(10*time.Minute), 2*time.Hour)
	})
}

func TestProcessReleasesScarceSessions(t *testing.T) {
	c, quirks := unopened(t)
	info := must(c.describeToken())
	c.setup.Profile = &device.Profile{Manufacturer: info.Manufacturer, Model: info.Model, Sessions: 16}

	open := protocol.FinishFrame(append(protocol.NewFrame(1, protocol.CmdOpen, 0), must(json.Marshal(protocol.OpenCeremony{SO: true}))...))
	p := &child.Process{Conn: socketPair(t)[0], Reader: bufio.NewReader(bytes.NewReader(open)), Setup: c.setup, SOPIN: c.soPIN}

	// Release waits only for a moment, and this clock stands still until the module has answered.
	synctest.Test(t, func(t *testing.T) { expect.ErrorIs(t, "Main", Main(p), io.EOF) })
	expect.Equal(t, "the calls of C_CloseAllSessions", quirks.Calls(tokentest.CloseAllSessions), 1)
}

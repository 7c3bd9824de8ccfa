package ceremony

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/keywrap"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/pkcs11faults"
	"chancery/test/kit/tier"
)

func errorOf[T any](_ T, err error) error { return err }

func newIdentity(t *testing.T) []byte {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	return der
}

// onEmptyToken returns a guarded ceremony that has both PINs of an empty token, whose calls can fail.
func onEmptyToken(t *testing.T, acts ...string) (*guarded, faultyHSM) {
	tier.Real(t)
	module, session := tokentest.New(t)
	pkcs11faults.Enable(t, token.FunctionList(module))
	slot, _, err := token.FindSlot(module, tokentest.Label, "")
	check(t, err)

	g := newGuarded(t, acts...)
	g.tok = &keyops.Token{Token: &token.Token{Module: module, Session: session, Slot: slot, User: pkcs11.CKU_USER}}
	g.pin = tokentest.PIN
	g.soPIN = tokentest.PIN
	g.setup.Guard.Identity = newIdentity(t)
	g.process = &child.Process{Setup: g.setup}
	return g, faultyHSM{newWrapper(g.ceremony), t}
}

func (g *guarded) objects() int {
	handles, err := g.tok.FindAll([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_TOKEN, true)})
	check(g.t, err)
	return len(handles)
}

// afterSlowGeneration spares the reads of a new RSA key, because each further attempt would generate another.
const afterSlowGeneration = "function 24 of PKCS#11 in worker/internal"

func TestImportReportsEachFaultAndLeavesOneKey(t *testing.T) {
	alg, err := keyalg.ByName("P-256")
	check(t, err)
	soft, err := newSoftKey(alg, 0)
	check(t, err)
	key := newKeyObject(logformat.PurposeCode)
	key.Subject = []byte{0x30, 0}
	key.SPKI, err = keyalg.MarshalPublic(soft.public)
	check(t, err)
	act := quorum.ImportKeyAct(key.Name, "code", key.Algorithm, key.Subject, sha256.Sum256(key.SPKI))

	g, hsm := onEmptyToken(t, act)
	approval := g.open.Approval
	imp := &importer{ceremony: g.ceremony}
	step(hsm, "newImportPair", imp.newImportPair, fixed(struct{}{}), asUser, "FindOAEPHash", afterSlowGeneration)

	// The reason for a failed trial is its reply.
	try := func(q protocol.ImportTrial) (string, error) {
		why, err := imp.tryImport(q)
		if why != "" {
			err = errors.New(why)
		}
		return why, err
	}
	step(hsm, "tryImport", try, func() protocol.ImportTrial {
		return protocol.ImportTrial{Algorithm: inject.Name("P-256"), Mechanism: protocol.ImportRSAAES}
	}, asUser)

	blob, err := imp.state.wrap(soft.encoded, protocol.ImportRSAAES)
	check(t, err)
	importBlob := func(mechanism string, blob []byte) (protocol.Imported, error) {
		g.open = protocol.OpenCeremony{}
		imp.state.blobReceived = false
		return imp.importKey(protocol.ImportKey{Approval: approval, Act: act, Key: key, Mechanism: mechanism, Blob: blob})
	}

	expect.Boundary(t, "the shortest blob", 384, 383, func(length int) error {
		return errorOf(importBlob(protocol.ImportRSAOAEP, blob[:length]))
	})

	expect.Error(t, "an AES key alone", errorOf(importBlob(protocol.ImportRSAAES, blob[:384])), "no key that is wrapped")

	// An import does not say why a blob has failed.
	imported := step(hsm, "importKey", func(blob []byte) (protocol.Imported, error) {
		imported, err := importBlob(protocol.ImportRSAAES, blob)
		if imported.Failed {
			err = inject.ErrInjected
		}
		return imported, err
	}, fixed(blob), asUser, "holdsAnotherKey", "(*Token).PublicOf")
	expect.Equal(t, "the public key", imported.Created.SPKI, key.SPKI)
	expect.Equal(t, "the objects after all attempts", g.objects(), 2)

	check(t, g.destroyObjects(key.Destruction()))
	expect.Error(t, "undoImport of a destroyed key", errorOf(imp.undoImport(struct{}{})), "C_DestroyObject")
}

func TestExportReportsEachFault(t *testing.T) {
	g, hsm := onEmptyToken(t, "act")
	key := newKeyObject(logformat.PurposeCode)
	created, err := g.generateKey(key)
	check(t, err)
	key.SPKI = created.SPKI

	recipient, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	spki, err := x509.MarshalPKIXPublicKey(recipient.Public())
	check(t, err)
	request := protocol.Export{Key: key, WrappingKey: spki, Mechanism: protocol.ImportRSAAES, Hash: "SHA-1"}
	g.open.Acts = []string{request.Act()}

	exported := step(hsm, "export", g.export, fixed(request), asBoth, "keyops.NewWrapTrial", "(*WrapTrial).Try")
	aesKey, err := rsa.DecryptOAEP(request.Hashes()[0].Hash.New(), nil, recipient, exported.Blob[:recipient.Size()], nil)
	expect.ErrorIs(t, "decrypting the first part", err, nil)
	expect.Equal(t, "the size of its AES key", len(aesKey), 32)
}

func TestClearingACopyReportsEachFault(t *testing.T) {
	g, hsm := onEmptyToken(t, quorum.RepairKeyAct("k", "m1"))
	key := newKeyObject(logformat.PurposeCode)
	check(t, errorOf(g.generateKey(key)))

	step(hsm, "clearCopy", g.clearCopy, func() protocol.ClearKey {
		check(t, os.RemoveAll(g.setup.Account())) // each attempt uses the approval
		return protocol.ClearKey{Name: "k", HSM: "m1", ID: key.ID}
	}, asUser)
	expect.Equal(t, "the objects afterwards", g.objects(), 0)
}

func TestKeysForOneHopReportEachFault(t *testing.T) {
	_, hsm := onEmptyToken(t, "act")
	hops := step(hsm, "newHopPairs", hsm.newHopPairs, fixed([]uint{pkcs11.CKK_EC, pkcs11.CKK_RSA}), asUser, afterSlowGeneration)
	expect.Equal(t, "the keys for two types of one class", len(hops), 1)

	step(hsm, "importHopKeys", hsm.importHopKeys, fixed(hops), asSO)
	expect.Equal(t, "the receiver", hsm.receivers[hsm.hops[pkcs11.CKO_PRIVATE_KEY]].HSM, "m1")
}

func TestKEKThatCannotBeDestroyedIsReported(t *testing.T) {
	const noObject = 1 << 20
	_, hsm := onEmptyToken(t, "act")
	hsm.keks[pkcs11.CKK_EC] = noObject
	hsm.storedKEKs = []pkcs11.ObjectHandle{noObject}

	expect.Error(t, "importKEKs", errorOf(hsm.importKEKs(nil)), "destroying the KEK")
	expect.Error(t, "dropBackupKEKs", errorOf(hsm.dropBackupKEKs(struct{}{})), "destroying the KEK")
}

func TestVerdictNamesTheFaultOfAMethod(t *testing.T) {
	g, hsm := onEmptyToken(t, "act")
	kek, err := g.tok.GenerateSecret([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_WRAP, true), token.Attr(pkcs11.CKA_UNWRAP, true)})
	check(t, err)
	hsm.keks[pkcs11.CKK_EC] = kek

	// A KEK that is not trusted wraps no key of ours, so this key is wrapped without their protection.
	alg, err := keyalg.ByName("P-256")
	check(t, err)
	pair, err := g.tok.ThrowAwayKey(alg, keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, true)))
	check(t, err)
	blob, err := g.tok.WrapKey(kek, pair.Private, protocol.Ways[0])
	check(t, err)
	spki, err := keyalg.MarshalPublic(pair.Key)
	check(t, err)

	verdict := step(hsm, "backupTest", func(q protocol.TestKey) (protocol.BackupVerdict, error) {
		verdict, err := hsm.backupTest(q)
		if err == nil && verdict.Way < 0 {
			err = errors.New(verdict.Why)
		}
		return verdict, err
	}, fixed(protocol.TestKey{Algorithm: alg.Name, SPKI: spki, Blobs: map[int][]byte{0: blob}}), asUser)
	expect.Contains(t, "what a KEK without a template does not enforce", fmt.Sprint(verdict.Weak), "SENSITIVE")
}

func TestLoginsReportEachFault(t *testing.T) {
	g, hsm := onEmptyToken(t, "act")
	g.surveyor = keyops.NewSurveyor(g.tok)

	count := step(hsm, "pinCount", g.pinCount, fixed(protocol.Account{SO: true}), nil)
	expect.Equal(t, "the wrong PINs", count, protocol.PINCount{})
	seen := step(hsm, "handleMarker", g.handleMarker, fixed(protocol.Marker{}), asUser)
	expect.Equal(t, "whether a marker is seen", seen, false)

	pkcs11faults.EachFault(t, "loginAtDevice", func() error {
		if err := g.loginAtDevice(g.tok); !strings.Contains(fmt.Sprint(err), "has no login at the device") {
			return err
		}
		return nil
	})

	g.pin = ""
	expect.ErrorIs(t, "survey without a PIN", errorOf(g.survey(struct{}{})), protocol.ErrPIN)
}

func TestRejectedPINIsNotTriedAgain(t *testing.T) {
	g := newGuarded(t, "act")
	g.setup.UserPIN = protocol.PINSource{Name: "file:pin", Value: "one"}
	g.process = &child.Process{Setup: g.setup}

	var tries int
	login := func() error {
		return g.recordedLogin(pkcs11.CKU_USER, pkcs11.TokenInfo{SerialNumber: "1", Flags: pkcs11.CKF_USER_PIN_COUNT_LOW}, func() error {
			tries++
			return protocol.Faultf(protocol.ExitPIN, "%w", protocol.ErrPIN)
		})
	}
	expect.ErrorIs(t, "the first login", login(), protocol.ErrPIN)
	expect.ErrorIs(t, "the second login", login(), protocol.ErrPIN)
	expect.Equal(t, "the tries", tries, 1)

	check(t, os.RemoveAll(g.setup.Folder.Private()))
	expect.ErrorIs(t, "a login without the lock", login(), fs.ErrNotExist)
}

func TestSharesOfANewSOPINLogIn(t *testing.T) {
	g, _ := onEmptyToken(t, quorum.RotateSOPINAct("m1", 2))
	first := &pinShares{ceremony: g.ceremony}
	set, err := first.newShares(protocol.NewShares{HSM: "m1", Officers: g.officers.UserList.Officers, Threshold: 2})
	check(t, err)

	for reason, pin := range map[string]string{"needs the SO PIN": "", "CKR_PIN_INCORRECT": "wrong PIN"} {
		g.soPIN = pin
		expect.Error(t, "rotate with the PIN "+pin, errorOf(first.rotate(struct{}{})), reason)
	}
	check(t, g.tok.Login(pkcs11.CKU_SO, tokentest.PIN))
	g.soPIN = "wrong PIN"
	expect.Error(t, "rotate with a PIN that has changed", errorOf(first.rotate(struct{}{})), "changing the SO PIN")

	g.soPIN = tokentest.PIN
	check(t, errorOf(first.rotate(struct{}{})))
	check(t, errorOf(g.loginAs(pkcs11.CKU_USER)))
	g.soPIN = ""

	next := &pinShares{ceremony: g.ceremony}
	opened, err := next.newShareKey(protocol.AskShares{Sets: []protocol.ShareSet{set}})
	check(t, err)
	shareOf := func(officer int) []byte {
		box, err := set.OpenFor(g.officers.Keys[officer].Name, g.officers.Keys[officer], opened.Key)
		check(t, err)
		return box
	}
	malformed, err := quorum.SealTo(opened.Key, set.CeremonyInfo(), []byte{1})
	check(t, err)
	_, undecryptable := quorum.Unseal(next.key, set.CeremonyInfo(), nil)

	for _, c := range []struct {
		name string
		box  []byte
		want protocol.ShareVerdict
	}{
		{"no ciphertext", nil, protocol.ShareVerdict{Why: undecryptable.Error()}},
		{"no share", malformed, protocol.ShareVerdict{Why: "that is not a share"}},
		{"the first share", shareOf(0), protocol.ShareVerdict{}},
		{"the first share again", shareOf(0), protocol.ShareVerdict{}},
		{"the second share", shareOf(1), protocol.ShareVerdict{Enough: true}},
	} {
		verdict, err := next.acceptShare(protocol.GivenShare{Set: set.ID, Box: c.box})
		expect.ErrorIs(t, c.name, err, nil)
		expect.Equal(t, c.name, verdict, c.want)
	}

	joined, err := next.joinShares(struct{}{})
	expect.ErrorIs(t, "joinShares", err, nil)
	expect.Equal(t, "the set", joined.Set, set.ID)
	expect.Equal(t, "who is logged in", g.tok.User, pkcs11.CKU_SO)
}

func TestLimitsOfShares(t *testing.T) {
	ask := func(q protocol.AskShares) error { return new(pinShares).checkAsk(q) }
	activate := func(minutes int) error {
		return ask(protocol.AskShares{Sets: []protocol.ShareSet{{Of: protocol.PINOfUser}}, Minutes: minutes})
	}
	expect.Boundary(t, "the shortest activation", 1, 0, activate)
	expect.Boundary(t, "the longest activation", 24*60, 24*60+1, activate)
	expect.Boundary(t, "the sets", 2, 3, func(n int) error {
		return ask(protocol.AskShares{Sets: []protocol.ShareSet{{ID: "a"}, {ID: "b"}, {ID: "c"}}[:n]})
	})

	officer := officertest.New(t).UserList.Officers[:1]
	split := func(officers []quorum.Officer, threshold int) error {
		_, _, err := splitNewPIN(protocol.PINOfSO, "m1", "1", officers, threshold)
		return err
	}
	expect.Boundary(t, "the threshold", quorum.MaxQuorum, quorum.MaxQuorum+1, func(n int) error {
		return split(slices.Repeat(officer, n), n)
	})
	expect.Boundary(t, "the officers", 255, 256, func(n int) error { return split(slices.Repeat(officer, n), 2) })
	expect.Error(t, "an officer without a key", split(append(officer, quorum.Officer{Name: "dan"}), 2), "officer dan")
	expect.Error(t, "too few shares", errorOf(recoverPIN(protocol.ShareSet{Threshold: 2}, nil)), "combining the shares")

	g := newGuarded(t, quorum.RotateSOPINAct("m1", 4))
	tooMany := protocol.NewShares{HSM: "m1", Officers: g.officers.UserList.Officers, Threshold: 4}
	expect.Error(t, "newShares", g.send(protocol.CmdNewShares, tooMany), "cannot be split 4 of 3")
	threeSets := protocol.AskShares{Sets: make([]protocol.ShareSet, 3)}
	expect.Error(t, "newShareKey", g.send(protocol.CmdShareKey, threeSets), "one set of shares")
}

func TestUserPINIsSplitOnceUnderAnApproval(t *testing.T) {
	g := newGuarded(t, quorum.AddHSMAct("m1", "1", "offline"))
	onOfflineHSM(g)
	expect.ErrorIs(t, "the first split", splitAgain(protocol.PINOfUser)(g), nil)
	expect.Error(t, "the second split", splitAgain(protocol.PINOfUser)(g), "already carried out")
}

func TestCommandsReportAFileThatCannotBeOpened(t *testing.T) {
	const ofToken, ofNode = "journals/m1.mandates", "journals/hsm-signer.mandates"
	key := newKeyObject(logformat.PurposeCode)
	recovery := protocol.Recovery{Act: quorum.RecoverAct(5, [32]byte{}, 5, 9), Size: 5}
	export := protocol.Export{Key: key, Mechanism: protocol.ImportRSAAES}

	for name, c := range map[string]struct {
		files []string
		run   func(*guarded) error
	}{
		"any command":    {[]string{ofNode, "journals/hsm-signer.warrants"}, sending(protocol.CmdTransport, nil)},
		"mayHold":        {[]string{ofToken}, func(g *guarded) error { return g.mayHold(logformat.PurposeCode) }},
		"export":         {[]string{ofToken, "journals/hsm-signer.ceilings"}, sending(protocol.CmdExport, export)},
		"useOnce":        {[]string{ofToken, "private/m1.mandates.lock"}, func(g *guarded) error { return g.useOnce("act") }},
		"recordBinding":  {[]string{ofToken}, func(g *guarded) error { return g.recordBinding(protocol.CreatedKey{}, key) }},
		"recordRecovery": {[]string{ofToken, "journals/m1"}, func(g *guarded) error { return errorOf(g.recordRecovery(recovery)) }},
		"newShareKey":    {[]string{ofToken}, sending(protocol.CmdShareKey, nil)},
		"a new SO PIN":   {[]string{ofToken, ofNode}, splitAgain(protocol.PINOfSO)},
		"a new activation": {[]string{ofToken, ofNode}, func(g *guarded) error {
			onOfflineHSM(g)
			noApproval(g)
			return splitAgain(protocol.PINOfUser)(g)
		}},
	} {
		for _, file := range c.files {
			g := newGuarded(t, recovery.Act, export.Act())
			obstruct(t, filepath.Join(string(g.setup.Folder), file))
			expect.ErrorIs(t, name+" without "+file, c.run(g), syscall.ELOOP)
		}
	}
}

func TestSetIsOnlyDrawnUntilTheStateLogHasItInForce(t *testing.T) {
	g := newGuarded(t, "act")
	shares := &pinShares{ceremony: g.ceremony}
	set := protocol.ShareSet{ID: "own"}

	check(t, shares.recordSet("split", set))
	expect.Equal(t, "a set in force", shares.isOnlyDrawn(set), false)
	check(t, os.WriteFile(g.setup.Account(), []byte("damaged\n"), 0o600))
	expect.Equal(t, "a set in a damaged state log", shares.isOnlyDrawn(set), true)
}

func TestCeremonyEndsWithItsRequest(t *testing.T) {
	g := newGuarded(t, "act")
	check(t, g.checkStillInForce())
	afterItsEnd(g)
	expect.ErrorIs(t, "checkStillInForce", g.checkStillInForce(), quorum.ErrNotGranted)
}

func TestConnectionIsClosedWhenTheTimeIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, server := net.Pipe()
		c := &ceremony{conn: ours}
		began := time.Now()
		c.endAt(began.Add(time.Minute))
		go c.endInTime()

		expect.ErrorIs(t, "the server's read", errorOf(server.Read(make([]byte, 1))), io.EOF)
		expect.Equal(t, "the minutes until then", time.Since(began).Truncate(time.Minute), time.Minute)
	})
}

func socketPair(t *testing.T) (ends [2]*net.UnixConn) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(t, err)
	for i, fd := range fds {
		ends[i], err = protocol.SocketOf(os.NewFile(uintptr(fd), "socket"))
		check(t, err)
		t.Cleanup(func() { ends[i].Close() })
	}
	return ends
}

func TestKeeperAcknowledgesOnlyAPINThatItHasWritten(t *testing.T) {
	ends := socketPair(t)
	go lend(ends[1], "1234")
	r, w, err := os.Pipe()
	check(t, err)
	defer r.Close()

	check(t, errors.Join(protocol.SendFile(ends[0], w), w.Close()))
	lent, err := io.ReadAll(r)
	expect.ErrorIs(t, "reading the PIN", err, nil)
	expect.Equal(t, "the PIN", lent, logformat.EncodeList([]byte("1234")))

	check(t, protocol.SendFile(ends[0], r)) // this end cannot be written
	check(t, ends[0].CloseWrite())
	acknowledgements, err := io.ReadAll(ends[0])
	expect.ErrorIs(t, "reading the acknowledgements", err, nil)
	expect.Equal(t, "the acknowledgements", acknowledgements, []byte{0})
}

// moduleWithToken returns the setup of a SoftHSM that this process has not loaded, with a token that a ceremony has initialized.
func moduleWithToken(t *testing.T) protocol.Setup {
	tier.Real(t)
	folder := t.TempDir()
	cfg, err := softhsm.WriteConfig(folder, "m1")
	check(t, err)
	variable, value, _ := strings.Cut(cfg.Env[0], "=")
	t.Setenv(variable, value)

	setup := protocol.Setup{HSM: "m1", Module: cfg.Module, Label: "m1", Journal: filepath.Join(folder, "m1")}
	c := &ceremony{setup: setup, pin: tokentest.PIN, soPIN: tokentest.PIN}
	check(t, errorOf(c.initToken(protocol.InitToken{Label: "m1"})))
	return setup
}

// unload ends the use of the module, so that the next ceremony can initialize it.
func unload(t *testing.T, module string) {
	m := pkcs11.New(module)
	if err := m.Finalize(); !errors.Is(err, pkcs11.Error(pkcs11.CKR_CRYPTOKI_NOT_INITIALIZED)) {
		check(t, err)
	}
	m.Destroy()
}

func TestProcessEndsWithTheReasonOfItsFirstFailure(t *testing.T) {
	setup := moduleWithToken(t)
	unloadable := filepath.Join(t.TempDir(), "module.so")
	check(t, os.WriteFile(unloadable, nil, 0o600))

	type process = child.Process
	const look, asSO = `{}`, `{"so":true}`
	for name, c := range map[string]struct {
		change  func(*process)
		request string
		reason  string
	}{
		"a look":                 {func(*process) {}, look, "EOF"},
		"a login":                {func(*process) {}, asSO, "EOF"},
		"malformed command":      {func(*process) {}, `{`, "ceremony command 16: "},
		"server has left":        {func(p *process) { check(t, p.Conn.CloseWrite()) }, look, "broken pipe"},
		"wrong PIN":              {func(p *process) { p.SOPIN = "wrong PIN" }, asSO, "CKR_PIN_INCORRECT"},
		"look for another token": {func(p *process) { p.Setup.Label = "other" }, look, `no token with label "other"`},
		"login on another token": {func(p *process) { p.Setup.Label = "other" }, asSO, `no token with label "other"`},
		"profile of another HSM": {func(p *process) { p.Setup.Profile = &device.Profile{} }, look, "write a new one"},
		"no library":             {func(p *process) { p.Setup.Module = unloadable }, look, "does not load"},
		"no module":              {func(p *process) { p.Setup = protocol.Setup{Module: unloadable + "x"} }, look, "install the module"},
	} {
		ends := socketPair(t)
		check(t, errorOf(ends[0].Write(protocol.FinishFrame(append(protocol.NewFrame(1, protocol.CmdOpen, 0), c.request...)))))
		check(t, ends[0].CloseWrite())

		p := &process{Conn: ends[1], Reader: bufio.NewReader(ends[1]), Setup: setup, SOPIN: tokentest.PIN}
		c.change(p)
		expect.Error(t, name, Main(p), c.reason)
		unload(t, setup.Module)
	}
}

func TestCommandsReportATokenThatCannotBeOpened(t *testing.T) {
	setup := moduleWithToken(t)
	key := newKeyObject(logformat.PurposeCode)

	for name, command := range map[string]func(*ceremony) error{
		"pinCount":    func(c *ceremony) error { return errorOf(c.pinCount(protocol.Account{})) },
		"tryLogin":    func(c *ceremony) error { return errorOf(c.tryLogin(protocol.Account{})) },
		"generateKey": func(c *ceremony) error { return errorOf(c.generateKey(key)) },
		"keepPIN": func(c *ceremony) error {
			return errorOf((&pinShares{ceremony: c, newUserPIN: true}).keepPIN(struct{}{}))
		},
	} {
		c := &ceremony{setup: setup, address: token.Address{Module: setup.Module, Label: "other"}}
		expect.ErrorIs(t, name, command(c), protocol.ErrToken)
		unload(t, setup.Module)
	}

	wrongPIN := &ceremony{setup: setup, address: token.Address{Module: setup.Module, Label: "m1"}, pin: "wrong PIN"}
	expect.ErrorIs(t, "generateKey with a wrong PIN", errorOf(wrongPIN.generateKey(key)), protocol.ErrPIN)
	unload(t, setup.Module)
}

func TestInitializationNamesTheStepThatFails(t *testing.T) {
	setup := moduleWithToken(t)
	for reason, c := range map[string]*ceremony{
		"install the module": {},
		"C_InitToken":        {setup: setup, soPIN: "1", pin: tokentest.PIN},
		"C_InitPIN":          {setup: setup, soPIN: tokentest.PIN, pin: "1"},
	} {
		expect.Error(t, "initToken", errorOf(c.initToken(protocol.InitToken{Label: "new " + reason})), reason)
	}
}

func TestTrialOfMLDSAHasTheFormOfTheBlob(t *testing.T) {
	alg, err := keyalg.ByName(keyalg.MLDSA44)
	check(t, err)
	longest, err := newSoftKey(alg, 1<<20)
	check(t, err)

	for length, form := range map[int]string{
		keywrap.Size(len(longest.encoded)):     "(seed and expanded key)",
		keywrap.Size(len(longest.encoded)) - 1: "(expanded key only)",
		0:                                      "(seed only)",
	} {
		key, err := newSoftKey(alg, length)
		check(t, err)
		expect.Contains(t, "the form", key.form, form)
		expect.Equal(t, "whether two trials have the same key", key.public.(*mldsa.PublicKey).Equal(longest.public), false)
	}
	expect.Equal(t, "whether two secret keys are the same", slices.Equal(randomSecret(), randomSecret()), false)
}

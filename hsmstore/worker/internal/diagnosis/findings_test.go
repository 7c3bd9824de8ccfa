package diagnosis

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/pkcs11faults"
	"chancery/test/kit/tier"
)

var p256 = must(keyalg.ByName("P-256"))

func socketPair(t *testing.T) (ends [2]*net.UnixConn) {
	for i, fd := range must(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)) {
		ends[i] = must(protocol.SocketOf(os.NewFile(uintptr(fd), "socket")))
		t.Cleanup(func() { ends[i].Close() })
	}
	return ends
}

// loggedIn returns an examiner that has come as far as the login on an empty token.
func loggedIn(t *testing.T) *examiner {
	tier.Real(t)
	module, session := tokentest.New(t)
	slot := must(module.GetSessionInfo(session)).SlotID

	e := &examiner{m: module, slot: slot, mechs: token.MechanismNumbers(must(module.GetMechanismList(slot)))}
	e.tok = &keyops.Token{Token: &token.Token{Module: module, Session: session, Slot: slot}}
	return e
}

// listen returns what an examiner tells its parent during some steps.
func listen(t *testing.T, e *examiner, steps func()) (heard transcript) {
	ends := socketPair(t)
	var parent sync.WaitGroup
	parent.Go(func() { expect.ErrorIs(t, "the end of the transcript", heard.read(bufio.NewReader(ends[1])), io.EOF) })

	e.child = &child.Process{Conn: ends[0]}
	steps()
	expect.ErrorIs(t, "writing to the parent", errors.Join(e.err, ends[0].Close()), nil)
	parent.Wait()
	return heard
}

// String lists the steps as "NAME: CODE: DETAIL".
func (heard transcript) String() string {
	var lines []string
	for _, step := range heard.steps {
		lines = append(lines, step.Name+": "+step.Code+": "+step.Detail)
	}
	return strings.Join(lines, "\n")
}

func (e *examiner) generate(name string, purpose logformat.Purpose) protocol.NamedKey {
	key := protocol.KeyObject{ID: protocol.NewKeyID(name), Name: name, Purpose: purpose, Algorithm: p256.Name}
	created := must(e.tok.GeneratePair(key, p256, false))
	return protocol.NamedKey{Name: name, Purpose: purpose, Pin: protocol.PinnedKey{ID: key.ID, SPKI: created.SPKI, Algorithm: p256.Name}}
}

// warn gives the module warnings, as the module of a cloud service has them.
func (e *examiner) warn(warnings ...device.Warning) (object pkcs11.ObjectHandle) {
	e.tok.Vendor.HasWarnings = true
	return must(e.m.CreateObject(e.tok.Session, []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_DATA), token.Attr(pkcs11.CKA_LABEL, device.WarningsLabel),
		token.Attr(pkcs11.CKA_VALUE, must(json.Marshal(warnings))),
	}))
}

func TestProcessNeedsARequestAndAParent(t *testing.T) {
	expect.ErrorIs(t, "Main without a request", Main(&child.Process{Reader: bufio.NewReader(strings.NewReader(""))}), io.EOF)

	ends := socketPair(t)
	expect.ErrorIs(t, "CloseWrite", ends[0].CloseWrite(), nil)
	e := &examiner{child: &child.Process{Conn: ends[0]}}
	e.ok("")
	expect.ErrorIs(t, "a step without a parent", e.err, syscall.EPIPE)
}

func TestOnlySlowCallsAreAnnouncedAsSlow(t *testing.T) {
	e := &examiner{}
	listen(t, e, func() { e.begin("step", "call") })
	expect.Equal(t, "Slow by default", e.announced.Slow, false)
	listen(t, e, func() { e.begin("step", "call", true) })
	expect.Equal(t, "Slow", e.announced.Slow, true)
}

func TestLibraryThatIsUnusableEndsTheExamination(t *testing.T) {
	x := newExamination(t)
	text := filepath.Join(t.TempDir(), "text.so")
	expect.ErrorIs(t, "writing a text", os.WriteFile(text, []byte("text"), 0o600), nil)

	for module, want := range map[string]string{text: "library: DLOPEN", x.request.Module: "initialize: CKR_CRYPTOKI_ALREADY_INITIALIZED"} {
		e := &examiner{req: protocol.ExamineRequest{Module: module}}
		heard := listen(t, e, func() { expect.Equal(t, "loadLibrary", e.loadLibrary(), false) })
		expect.Equal(t, "the problems", heard.problems(), want)
	}
}

func TestFlagsOfALockedOrBrokenTokenPreventTheLogin(t *testing.T) {
	for flag, code := range map[uint]string{
		pkcs11.CKF_USER_PIN_LOCKED:    "CKF_USER_PIN_LOCKED",
		pkcs11.CKF_ERROR_STATE:        "CKF_ERROR_STATE",
		pkcs11.CKF_USER_PIN_FINAL_TRY: "CKF_USER_PIN_FINAL_TRY",
	} {
		e := &examiner{info: pkcs11.TokenInfo{Flags: flag}, req: protocol.ExamineRequest{Login: true}}
		heard := listen(t, e, func() { e.login(e.checkFlags()) })
		expect.Equal(t, "the problems", heard.problems(), "token flags: "+code+", login: skipped")
	}
}

func TestTokenIsComparedWithItsProfile(t *testing.T) {
	e := loggedIn(t)
	e.req = protocol.ExamineRequest{Label: tokentest.Label, Profile: &device.Profile{Model: "other"}}
	expect.Equal(t, "the problems", listen(t, e, func() { e.findToken() }).problems(), "profile: PROFILE")

	expect.ErrorIs(t, "Finalize", e.m.Finalize(), nil)
	heard := listen(t, e, func() { e.findToken() })
	expect.Equal(t, "the problems without a module", heard.problems(), "slots: CKR_CRYPTOKI_NOT_INITIALIZED")
	expect.ErrorIs(t, "Initialize", e.m.Initialize(), nil)
}

func TestSessionStepNamesOnlyAPlausibleLimit(t *testing.T) {
	e := loggedIn(t)
	for limit, want := range map[uint]string{0: "no limit", 1: "at most 1", 65535: "at most 65535", 65536: "no limit"} {
		e.info.MaxRwSessionCount = limit
		expect.Equal(t, "the step", listen(t, e, func() { e.openSession() }).String(), "session: : the token names "+want)
	}

	e.slot = 1 << 40
	heard := listen(t, e, func() { expect.Equal(t, "openSession in an unknown slot", e.openSession(), false) })
	expect.Equal(t, "the problems", heard.problems(), "session: CKR_SLOT_ID_INVALID")
}

func TestMechanismsAreComparedWithTheProfile(t *testing.T) {
	e := loggedIn(t)
	e.tok.Profile.Lacks = keyalg.MLDSA
	complete := listen(t, e, e.checkMechanisms).String()
	expect.Contains(t, "the step", complete, "all required ones are present")
	expect.Lacks(t, "the step", complete+"\n", "post-quantum: \n")

	e.tok.Profile.Lacks = []string{"P-384"}
	expect.Contains(t, "the step", listen(t, e, e.checkMechanisms).String(), "missing: by the device's profile, keys of P-384")
}

func TestWarningsOfTheModuleAreProblems(t *testing.T) {
	e := loggedIn(t)
	none := e.warn()
	expect.Equal(t, "no warning", listen(t, e, e.checkWarnings).String(), "warnings: : the module has none")

	expect.ErrorIs(t, "removing the list", e.m.DestroyObject(e.tok.Session, none), nil)
	e.warn(device.Warning{}, device.Warning{})
	expect.Equal(t, "two warnings", listen(t, e, e.checkWarnings).problems(), "warnings: WARNING, warnings: WARNING")
}

func TestEachDifferenceOfAKeyIsNamed(t *testing.T) {
	e := loggedIn(t)
	e.req.Enrolled = true
	check := func(key protocol.NamedKey) string {
		e.req.Keys = []protocol.NamedKey{key}
		return listen(t, e, e.checkKeys).problems()
	}

	key := e.generate("a", logformat.PurposeCode)
	expect.Equal(t, "as enrolled", check(key), "")

	foreign := key
	foreign.Pin.SPKI = e.generate("b", logformat.PurposeCode).Pin.SPKI
	expect.Equal(t, "another public key", check(foreign), "key a: KEY_FOREIGN")

	weak := protocol.NamedKey{Name: "weak", Pin: protocol.PinnedKey{ID: protocol.KeyID{1}, Algorithm: p256.Name}}
	weak.Pin.SPKI = must(keyalg.MarshalPublic(must(e.tok.ThrowAwayKey(p256, keyops.SimplePrivate())).Key))
	must(e.tok.ThrowAwayKey(p256, keyops.SimplePrivate(token.Attr(pkcs11.CKA_ID, weak.Pin.ID[:]))))
	adopted := weak
	adopted.Pin.Adopted = &protocol.Adopted{CKAID: weak.Pin.ID[:]}
	expect.Equal(t, "weak attributes", check(adopted), "key weak: KEY_ATTRIBUTES")

	must(e.tok.ThrowAwayKey(p256, keyops.SimplePrivate(token.Attr(pkcs11.CKA_ID, key.Pin.ID[:]))))
	expect.Equal(t, "a second key with its ID", check(key), "key a: KEY_AMBIGUOUS")

	e.warn(device.Warning{})
	expect.Equal(t, "no public key while the module warns", check(weak), "key weak: skipped")
	key.Pin.ID[0]++
	expect.Equal(t, "no key while the module warns", check(key), "key a: skipped")
}

func TestKeysOfAnotherCAAreListed(t *testing.T) {
	e := loggedIn(t)
	for _, name := range []string{"b", "c", "a"} {
		e.generate(name, logformat.PurposeIssuer)
	}
	const labels = "chancery:issuer:a, chancery:issuer:b, chancery:issuer:c"
	expect.Equal(t, "the step", listen(t, e, e.checkKeys).String(), "keys: : 3 private and secret keys, 3 of them ours: "+labels)

	e.req.NewCA = true
	e.tok.Vendor.SharedTokens = true
	expect.Equal(t, "the step for a new CA", listen(t, e, e.checkKeys).problems(), "keys: "+protocol.TokenInUse)
}

func TestFailureOfANewKeyIsClassified(t *testing.T) {
	e := loggedIn(t)
	for code, c := range map[string]struct {
		algorithm string
		err       error
	}{
		"KEY_ATTRIBUTES: write replication": {"P-384", keyops.ErrNeedsNative},
		"ALGORITHM":                         {"P-384", io.EOF},
		"CKR_DEVICE_ERROR":                  {keyalg.Probe, pkcs11.Error(pkcs11.CKR_DEVICE_ERROR)},
		"KEY_ATTRIBUTES: EOF":               {keyalg.Probe, io.EOF},
	} {
		expect.Contains(t, "the step", listen(t, e, func() { e.failNewKey(c.algorithm, c.err) }).String(), code)
	}

	expect.Equal(t, "the algorithms of an empty token", e.algorithmsToTry()[:2], []string{"P-256", "P-384"})
	expect.Equal(t, "a simple key", listen(t, e, e.checkSimpleKey).String(), "signature: : with a throwaway key, verified outside the HSM")

	expect.ErrorIs(t, "Logout", e.m.Logout(e.tok.Session), nil)
	expect.Equal(t, "without a login", listen(t, e, e.checkNewKeys).problems(), "signature: CKR_USER_NOT_LOGGED_IN")
	expect.Equal(t, "a simple key without a login", listen(t, e, e.checkSimpleKey).problems(), "signature: CKR_USER_NOT_LOGGED_IN")
}

// permanent keeps a key from being destroyed (CKA_DESTROYABLE, PKCS#11 v2.40 §4.4).
var permanent = token.Attr(0x172, false)

func TestThrowAwayKeyMustSignAndGo(t *testing.T) {
	e := loggedIn(t)
	newPair := func(more ...*pkcs11.Attribute) *keyops.Pair {
		return must(e.tok.ThrowAwayKey(p256, keyops.SimplePrivate(more...)))
	}
	sign := func(p *keyops.Pair) transcript {
		return listen(t, e, func() { expect.Equal(t, "signAndDestroy", e.signAndDestroy(p, p256), false) })
	}

	mismatched := newPair()
	mismatched.Key = newPair().Key
	expect.Equal(t, "another public key", sign(mismatched).problems(), "signature: CKR_SIGNATURE_INVALID")
	expect.Equal(t, "a key that is gone", sign(mismatched).problems(), "signature: CKR_OBJECT_HANDLE_INVALID")

	e.tok.TokenObjectsOnly = true
	stays := sign(newPair(permanent))
	expect.Equal(t, "a key that stays", stays.problems(), "signature: LEFT_ON_TOKEN")
	expect.Equal(t, "its calls", stays.callsOf("signature"), "C_Sign C_DestroyObject")
}

func TestCleanUpDestroysOnlyThrowAwayKeys(t *testing.T) {
	e := loggedIn(t)
	e.generate("real", logformat.PurposeCode)
	expect.Contains(t, "nothing left", listen(t, e, e.cleanUp).String(), "found none")

	must(e.tok.ThrowAwayKey(p256, keyops.SimplePrivate()))
	heard := listen(t, e, e.cleanUp)
	expect.Contains(t, "a pair left", heard.String(), "2 had been left on the token")
	expect.Equal(t, "the calls", heard.callsOf(protocol.StepCleanUp), strings.Repeat("C_FindObjects C_DestroyObject ", 2)+"C_FindObjects")
	expect.Equal(t, "the objects that remain", len(must(e.tok.FindAll(nil))), 2)

	must(e.tok.ThrowAwayKey(p256, keyops.SimplePrivate(permanent)))
	expect.Equal(t, "a key that stays", listen(t, e, e.cleanUp).problems(), protocol.StepCleanUp+": LEFT_ON_TOKEN")
}

func verdictOf(c protocol.Check) string {
	if !c.Known {
		return "untested"
	}
	return fmt.Sprint(c.Honoured)
}

// verdicts lists the checks as "NAME: VERDICT: DETAIL", each detail up to its cause.
func verdicts(checks []protocol.Check) (lines []string) {
	for _, c := range checks {
		detail, _, _ := strings.Cut(c.Detail, ":")
		lines = append(lines, c.Name+": "+verdictOf(c)+": "+detail)
	}
	return lines
}

func TestNoProtectionIsCertifiedWithoutAKey(t *testing.T) {
	q := &qualifier{examiner: loggedIn(t)}
	expect.ErrorIs(t, "Logout", q.m.Logout(q.tok.Session), nil)
	listen(t, q.examiner, func() {
		q.testAlgorithm(p256)
		q.testProtections()
		q.measureSpeed()
		q.testInvalidCalls()
	})

	expect.Contains(t, "the algorithm", q.facts.Algorithms[0].Detail, "CKR_USER_NOT_LOGGED_IN")
	expect.Equal(t, "the checks", verdicts(q.facts.Checks), []string{
		protocol.CheckWrapTemplate + ": false: refused",
		protocol.CheckNativeTemplate + ": false: refused",
		protocol.CheckSensitive + ": untested: no key to test with",
		protocol.CheckExtractable + ": untested: no key to test with",
		protocol.CheckModifiable + ": false: such a key is refused",
		protocol.CheckCopy + ": untested: no key to test with",
		protocol.CheckTrusted + ": untested: no AES key to test with",
		protocol.CheckWrapTrusted + ": untested: no key can be wrapped at all",
		protocol.CheckAllowed + ": false: such a key is refused",
		protocol.CheckHandle + ": true: C_SignInit with a handle that does not exist",
		protocol.CheckSession + ": untested: no key to test with",
	})
}

func TestWrappingDecidesWhetherAKeyIsUnextractable(t *testing.T) {
	q := &qualifier{examiner: loggedIn(t)}
	extractable := must(q.tok.ThrowAwayKey(p256, keyops.SimplePrivate(token.Attr(pkcs11.CKA_EXTRACTABLE, true)))).Private
	pkcs11faults.Enable(t, token.FunctionList(q.m))

	heard := listen(t, q.examiner, func() {
		q.testUnextractable(p256, extractable)

		const wrapKey = "function 60 of PKCS#11 in tryExtract" // after a failed C_WrapKey, the next mechanism is tried
		pkcs11faults.EachFault(t, "extractsPlainKey", func() error { return q.extractsPlainKey(p256) }, wrapKey)

		q.mechs = nil
		q.testUnextractable(p256, extractable)
		q.testAllowedMechanisms()
	})

	expect.Equal(t, "the checks", verdicts(q.facts.Checks), []string{
		protocol.CheckUnextractable + ": false: an AES key of the user wrapped it by mechanism 0x2109",
		protocol.CheckUnextractable + ": untested: no known mechanism wraps even an extractable key",
		protocol.CheckAllowed + ": untested: the module has no RSA-PSS, so it would refuse that with any key",
	})
	lastCalls := "C_GenerateKey C_WrapKey C_GenerateKeyPair C_GenerateKey"
	expect.Equal(t, "whether the calls end with "+lastCalls, strings.HasSuffix(heard.callsOf(protocol.CheckUnextractable), lastCalls), true)
}

func TestRefusedSessionsAreCounted(t *testing.T) {
	q := &qualifier{examiner: loggedIn(t)}
	pair := must(q.tok.ThrowAwayKey(p256, keyops.SimplePrivate()))
	digest := p256.Digest(nil)

	rate := q.measureRate(1, q.tok.NewSigningKey(pair.Private, p256, pair.Key), digest)
	expect.Equal(t, "whether a key has a rate without refusals", rate.PerSecond > 0 && rate.Refused == 0, true)

	noKey := q.tok.NewSigningKey(0, p256, pair.Key)
	expect.Equal(t, "the rate without a key", q.measureRate(2, noKey, digest), protocol.Rate{Sessions: 2, Refused: 2})

	q.slot = 1 << 40
	expect.Equal(t, "the rate without sessions", q.measureRate(2, noKey, digest), protocol.Rate{Sessions: 2, Refused: 2})

	q.tok.TokenObjectsOnly = true
	listen(t, q.examiner, func() {
		q.countSessions()
		q.testInvalidCalls()
	})
	expect.Equal(t, "the sessions", q.facts.Sessions, protocol.SessionFacts{Opened: 1, Limit: "CKR_SLOT_ID_INVALID: there is no such slot"})
	expect.Equal(t, "the last check", verdicts(q.facts.Checks)[2:], []string{protocol.CheckCloseAll + ": untested: C_CloseAllSessions"})
	expect.Equal(t, "the stored objects", len(must(q.tok.FindAll([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_TOKEN, true)}))), 0)
}

func TestFactsAreSentAfterEachAlgorithm(t *testing.T) {
	q := &qualifier{examiner: loggedIn(t)}
	q.req.Algorithms = []string{"P-384"}
	expect.Equal(t, "the algorithms that the parent knows", len(listen(t, q.examiner, q.testAlgorithms).facts.Algorithms), 3)
}

func TestHintNamesWhatSoftHSMCannotRead(t *testing.T) {
	folder := t.TempDir()
	conf := filepath.Join(folder, "softhsm2.conf")
	t.Setenv("SOFTHSM2_CONF", conf)
	hint := func() string {
		cause, _ := new(examiner).softHSMHint()
		return cause
	}

	expect.Contains(t, "without the file", hint(), "SOFTHSM2_CONF names a file that user")
	expect.ErrorIs(t, "writing the file", os.WriteFile(conf, []byte("directories.tokendir = "+folder+"/tokens\n"), 0o600), nil)
	expect.Contains(t, "without the folder", hint(), "the token folder that "+conf+" names cannot be read")
	expect.ErrorIs(t, "creating the folder", os.Mkdir(folder+"/tokens", 0o700), nil)
	expect.Equal(t, "with both", hint(), "")
}

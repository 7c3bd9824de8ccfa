package diagnosis

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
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
	"chancery/test/kit/inject/filefaults"
)

const removed = pkcs11.Error(pkcs11.CKR_DEVICE_REMOVED)

func onQuirkyToken(t *testing.T) (*examiner, *tokentest.Quirks) {
	e := loggedIn(t)
	return e, tokentest.Intercept(t, token.FunctionList(e.m))
}

// silence is a parent that keeps its socket open. At its end, Main would exit the process.
type silence struct{}

func (silence) Read([]byte) (int, error) { select {} }

func TestProcessReleasesScarceSessionsAndReportsItsEnd(t *testing.T) {
	x := newExamination(t)
	quirks := tokentest.Intercept(t, token.FunctionList(x.module))
	info := must(x.module.GetTokenInfo(must(x.module.GetSlotList(true))[0]))
	x.request.Profile = &device.Profile{Manufacturer: info.ManufacturerID, Model: info.Model, Sessions: 16}
	x.request.ListOnly = true
	expect.ErrorIs(t, "Finalize", x.module.Finalize(), nil)

	// Release gives up on a busy machine, so the call itself is awaited.
	released := make(chan struct{})
	quirks.Handle(tokentest.CloseAllSessions, func(tokentest.Call) pkcs11.Error {
		close(released)
		return pkcs11.CKR_OK
	})

	ends := socketPair(t)
	request := protocol.FinishFrame(append(protocol.NewFrame(0, protocol.OpExamine, 0), must(json.Marshal(x.request))...))
	p := &child.Process{Conn: ends[0], Reader: bufio.NewReader(io.MultiReader(bytes.NewReader(request), silence{})), UserPIN: x.pin}
	expect.ErrorIs(t, "Main", errors.Join(Main(p), ends[0].Close()), nil)
	<-released

	said := must(io.ReadAll(ends[1]))
	end := protocol.FinishFrame(append(protocol.NewFrame(0, protocol.OpEnd, 0), "{}"...))
	expect.Contains(t, "what it has said", string(said), "as enrolled")
	expect.Equal(t, "its last frame", said[len(said)-len(end):], end)
	expect.Equal(t, "the PIN that the process keeps", p.UserPIN, "")
}

func TestLibraryOfAnotherKindIsNamed(t *testing.T) {
	libc := regexp.MustCompile(`/\S*/libc\.so\S*`).Find(must(os.ReadFile("/proc/self/maps")))
	copied := filepath.Join(t.TempDir(), "libm.so")
	libm := must(os.ReadFile(filepath.Join(filepath.Dir(string(libc)), "libm.so.6")))
	expect.ErrorIs(t, "copying a library", os.WriteFile(copied, libm, 0o700), nil)

	e := &examiner{req: protocol.ExamineRequest{Module: copied}}
	heard := listen(t, e, func() { expect.Equal(t, "loadLibrary", e.loadLibrary(), false) })
	expect.Contains(t, "the steps", heard.String(), "library: DLOPEN: "+copied+" is a library, but not a PKCS#11 module")
}

func TestFileThatHasVanishedIsDescribedByItsPath(t *testing.T) {
	path := filepath.Join(t.TempDir(), "module.so")
	expect.Equal(t, "describeFile", describeFile(path), path)
}

func TestStepsAfterARefusedCallAreSkipped(t *testing.T) {
	x := newExamination(t)
	quirks := tokentest.Intercept(t, token.FunctionList(x.module))

	const rest = "random source: skipped, keys: skipped, signature: skipped"
	for function, want := range map[tokentest.Function]string{
		tokentest.GetInfo:     "library info: CKR_DEVICE_REMOVED, session: skipped, login: skipped, mechanisms: skipped, " + rest,
		tokentest.OpenSession: "session: CKR_DEVICE_REMOVED, " + rest,
	} {
		quirks.Reset()
		quirks.Answer(function, removed)
		expect.Equal(t, "the problems", x.run().problems(), want)
	}
}

func TestQualificationNamesTheTokenBeforeTheLogin(t *testing.T) {
	x := newExamination(t)
	x.request.Qualify = true
	x.request.Login = false
	expect.Equal(t, "the label in the facts", x.run().facts.Token.Label, tokentest.Label)
}

func TestMissingTokenIsListedWithTheOthers(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	e.req.Label = "other"
	find := func() string { return listen(t, e, func() { e.findToken() }).String() }

	expect.Contains(t, "another token", find(), `; there are: "test" (serial `)

	quirks.Answer(tokentest.GetTokenInfo, removed)
	expect.Contains(t, "slots that fail", find(), fmt.Sprintf("slot %d: %v", e.slot, removed))

	quirks.Answer(tokentest.GetTokenInfo, pkcs11.CKR_OK)
	expect.Contains(t, "empty slots", find(), "; there are no initialized tokens")
}

func TestLoginLetsAModuleBeRestarted(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	expect.ErrorIs(t, "Logout", e.m.Logout(e.tok.Session), nil)
	e.req.Login = true
	e.pin = tokentest.PIN
	e.tok.Vendor.PairsPerProcess = 1

	heard := listen(t, e, func() {
		e.login(true)
		e.checkSimpleKey()
		e.checkSimpleKey()
	})
	expect.Equal(t, "the problems", heard.problems(), "")
	expect.Equal(t, "the restarts", quirks.Calls(tokentest.Initialize), 1)
}

func TestTokenWithoutECDSAFails(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	quirks.ShowMechanisms(pkcs11.CKM_EC_KEY_PAIR_GEN)
	e.mechs = nil
	expect.Contains(t, "the step", listen(t, e, e.checkMechanisms).String(), "mechanisms: CKR_MECHANISM_INVALID: 1; missing: CKM_ECDSA")
}

func TestRandomSourceIsJudgedByItsOutput(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	block := func(value byte, times int) []byte {
		return append(bytes.Repeat([]byte{value}, times), "abcdefghijklmnopqrstuvwxyzABCDEF"[times:]...)
	}

	const repeats = "random source: RANDOM_REPEATS: C_GenerateRandom repeats itself"
	for name, c := range map[string]struct {
		blocks [][]byte
		want   string
	}{
		"one value 8 times": {[][]byte{block(1, 8), block(2, 8)}, "random source: : no repetition"},
		"one value 9 times": {[][]byte{block(1, 9), block(2, 8)}, repeats},
		"one block twice":   {[][]byte{block(1, 1)}, repeats},
	} {
		quirks.ShowRandom(c.blocks...)
		expect.Equal(t, name, listen(t, e, e.checkRandom).String(), c.want)
	}

	quirks.Answer(tokentest.GenerateRandom, pkcs11.CKR_RANDOM_NO_RNG)
	expect.Equal(t, "no source", listen(t, e, e.checkRandom).String(), "random source: : the token does not expose it")
}

func TestKeyThatTheDeviceCannotUseIsNamed(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	e.req.Enrolled = true
	e.req.Keys = []protocol.NamedKey{e.generate("a", logformat.PurposeCode)}

	quirks.ShowAttribute(pkcs11.CKA_ALLOWED_MECHANISMS, uint(pkcs11.CKM_ECDSA_SHA1))
	expect.Contains(t, "another mechanism", listen(t, e, e.checkKeys).String(), "key a: KEY_ATTRIBUTES: CKA_ALLOWED_MECHANISMS")

	quirks.RefuseAttribute(pkcs11.CKA_EC_POINT, removed)
	expect.Equal(t, "an unreadable public key", listen(t, e, e.checkKeys).problems(), "key a: CKR_DEVICE_REMOVED")

	spki := must(keyalg.MarshalPublic(must(keyalg.ParseMLDSA(make([]byte, 1312)))))
	e.req.Keys = []protocol.NamedKey{{Name: "b", Pin: protocol.PinnedKey{SPKI: spki, Algorithm: keyalg.MLDSA44}}}
	e.tok.Profile.Lacks = keyalg.MLDSA
	expect.Equal(t, "an algorithm that it has lost", listen(t, e, e.checkKeys).problems(), "key b: "+protocol.KeyUnsupported)
}

func TestKeyThatStaysIsBlamedOnItsDestruction(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	e.tok.TokenObjectsOnly = true
	pair := must(e.tok.ThrowAwayKey(p256, keyops.SimplePrivate()))
	quirks.Answer(tokentest.DestroyObject, removed)

	heard := listen(t, e, func() { e.signAndDestroy(pair, p256) })
	expect.Equal(t, "the call of the failed step", heard.steps[0].Call, "C_DestroyObject")
}

func TestHintNamesADefaultConfigurationThatCannotBeRead(t *testing.T) {
	t.Setenv("SOFTHSM2_CONF", "")
	expect.ErrorIs(t, "Unsetenv", os.Unsetenv("SOFTHSM2_CONF"), nil)
	e := &examiner{req: protocol.ExamineRequest{Module: "libsofthsm2.so"}}

	// Whether this user can read that file depends on the machine, so only the injected failure counts.
	filefaults.EachFault(t, "softHSMHint", func() error {
		if cause, _ := e.softHSMHint(); strings.Contains(cause, syscall.EIO.Error()) {
			return errors.New(cause)
		}
		return nil
	}, "distro.Config", "userName", "accessAdvice", "os.(*File).Stat", "os.(*File).Close")
}

func TestRequestChoosesWhatFollowsTheLogin(t *testing.T) {
	x := newExamination(t)
	tokentest.Intercept(t, token.FunctionList(x.module)).Answer(tokentest.GenerateKeyPair, removed)

	x.request.Qualify = true
	heard := x.run()
	expect.Contains(t, "the calls of a qualification", strings.Join(heard.announcements, ", "), "signature: C_GenerateKeyPair")
	expect.Contains(t, "its problems", heard.problems(), "signature: CKR_DEVICE_REMOVED")

	x.request.CleanUp = true
	heard = x.run()
	expect.Equal(t, "the last step of a clean-up", heard.steps[len(heard.steps)-1].Name, protocol.StepCleanUp)
}

package diagnosis

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"unsafe"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/child"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
)

/*
#cgo LDFLAGS: -ldl
#include <dlfcn.h>
#include <stdlib.h>
*/
import "C"

// examiner is the doctor's child process.
type examiner struct {
	child     *child.Process
	req       protocol.ExamineRequest
	pin       string
	announced protocol.Announcement // the step and call that were announced last
	m         *pkcs11.Ctx
	slot      uint
	info      pkcs11.TokenInfo
	tok       *keyops.Token // once the token is found
	mechs     []uint
	err       error // the first failure to write to the parent
}

// Main runs the child: one request, then steps until the end.
func Main(c *child.Process) error {
	f, err := protocol.ReadFrame(c.Reader)
	if err != nil {
		return err
	}

	e := &examiner{child: c}
	isRequest := f.Op == protocol.OpExamine && json.Unmarshal(f.Payload, &e.req) == nil
	if !isRequest {
		return protocol.Faultf(protocol.ExitProtocol, "first frame is not an examination request")
	}
	e.pin = c.UserPIN
	c.UserPIN = ""

	// The process exits when the parent closes the socket, even if the module hangs.
	go func() {
		_, _ = io.Copy(io.Discard, c.Reader)
		os.Exit(protocol.ExitOK)
	}()

	e.examine()
	if e.tok != nil {
		e.tok.Release()
	}

	e.send(protocol.OpEnd, struct{}{})
	return e.err
}

func (e *examiner) send(op byte, v any) {
	if err := protocol.WriteJSON(e.child.Conn, 0, op, v); err != nil && e.err == nil {
		e.err = err
	}
}

// begin announces a call into the module. The next call may belong to the same step.
func (e *examiner) begin(step, call string, slow ...bool) {
	e.announced = protocol.Announcement{Step: step, Call: call, Slow: len(slow) > 0}
	e.send(protocol.OpBegin, e.announced)
}

func (e *examiner) ok(format string, args ...any) {
	e.send(protocol.OpStep, protocol.Step{Name: e.announced.Step, Call: e.announced.Call, OK: true, Detail: fmt.Sprintf(format, args...)})
}

// fail reports a failure that is not a return code of the module.
func (e *examiner) fail(code, cause, next, format string, args ...any) {
	e.send(protocol.OpStep, protocol.Step{
		Name:   e.announced.Step,
		Call:   e.announced.Call,
		Code:   code,
		Detail: fmt.Sprintf(format, args...),
		Cause:  cause,
		Next:   next,
	})
}

func (e *examiner) skip(step, why string) {
	e.send(protocol.OpStep, protocol.Step{Name: step, Skipped: true, Detail: why})
}

// check reports whether err is nil. If not, it sends the announced step as failed, with an explanation of the return code.
func (e *examiner) check(err error) bool {
	if err == nil {
		return true
	}

	s := protocol.Step{
		Name:   e.announced.Step,
		Call:   e.announced.Call,
		Detail: err.Error(),
		Cause:  "the module returned an impossible result",
		Next:   protocol.NextReport,
	}

	if rv, is := token.ReturnCode(err); is {
		x := e.explain(rv)
		s.Code = x.Name
		s.Detail = fmt.Sprintf("%s (%#x)", x.Meaning, uint(rv))
		s.Cause, s.Next = x.Cause, x.Next

		// Some codes say little, and a misconfigured SoftHSM or a stopped service is then the likelier cause.
		likeBadSoftHSM := rv == pkcs11.CKR_GENERAL_ERROR || rv == pkcs11.CKR_TOKEN_NOT_PRESENT
		vagueWithService := rv == pkcs11.CKR_GENERAL_ERROR && e.service() != ""
		likeStoppedService := rv == pkcs11.CKR_FUNCTION_FAILED || vagueWithService
		if cause, next := e.softHSMHint(); cause != "" && likeBadSoftHSM {
			s.Cause, s.Next = cause, next
		} else if e.tok == nil && likeStoppedService {
			// Nothing has been asked of the HSM yet, so it cannot be overloaded.
			service := cmp.Or(e.service(), "the vendor's client service")
			s.Cause = service + " is not running, this user cannot access it, or the module's configuration is missing"
			s.Next = "start " + service + " and check env: of the HSM, then " + protocol.NextDoctor
		}
	}

	e.send(protocol.OpStep, s)
	return false
}

// explain returns what a return code means for this module.
func (e *examiner) explain(rv pkcs11.Error) token.Explanation {
	x := token.Explain(rv)
	if manual := device.VendorOf(e.req.Module, "", "").Manual; manual != "" {
		x.Cause = "see what the module wrote"
		x.Next = "compare the setup with " + manual + ", then " + protocol.NextDoctor
	}
	return x
}

// service names the daemon that the module is known to need, or "".
func (e *examiner) service() string { return device.VendorOf(e.req.Module, "", "").Service }

// examine goes from the module file to a signature. Steps that depend on a failed one are skipped.
func (e *examiner) examine() {
	if !e.loadLibrary() || !e.findToken() {
		for _, step := range []string{"session", "login", "mechanisms", "random source", "keys", "signature"} {
			e.skip(step, "there is no token to examine")
		}
		return
	}

	if e.req.Qualify {
		e.send(protocol.OpFacts, protocol.Facts{Token: e.tokenFacts()})
	}

	// The flags come before the login, because a diagnosis must not be what locks the token.
	mayLogin := e.checkFlags()
	open := e.openSession()
	loggedIn := open && e.login(mayLogin)
	if e.req.CleanUp {
		if loggedIn {
			e.cleanUp()
		}
		return
	}
	e.checkMechanisms()

	if !open {
		e.skip("random source", "there is no session")
	} else {
		e.checkRandom()
	}

	if !loggedIn {
		e.skip("keys", "nobody is logged in")
		e.skip("signature", "nobody is logged in")
		return
	}

	e.checkWarnings()
	e.checkKeys()
	if e.req.ListOnly {
		return
	}
	if !e.req.Qualify {
		e.checkNewKeys()
		return
	}

	// A qualification is to find out which templates the device accepts, so it begins with the simplest.
	e.checkSimpleKey()
	(&qualifier{examiner: e}).run()
}

const findModules = "find / -xdev -name '*pkcs11*.so*' -o -xdev -name 'libsofthsm2.so' 2>/dev/null"

// loadLibrary checks the module's file, loads it and initializes it, and reports whether all that worked.
func (e *examiner) loadLibrary() bool {
	path := e.req.Module
	e.begin("module file", "open")
	if err := protocol.CheckModule(path); err != nil {
		s := protocol.Step{
			Name:   e.announced.Step,
			Call:   e.announced.Call,
			Code:   "UNTRUSTED",
			Detail: strings.TrimPrefix(err.Error(), protocol.ErrModule.Error()+": "),
			Cause:  "another user could have replaced the library, which would then receive the PIN",
			Next:   "ls -lL MODULE; ls -ld $(dirname MODULE)",
		}
		if errors.Is(err, protocol.ErrModule) && missing(path) {
			s.Code = "ENOENT"
			s.Cause = "the vendor's client is not installed, or the HSM's configuration has the wrong path"
			s.Next = findModules
		}
		e.send(protocol.OpStep, s)
		return false
	}
	e.ok("%s", describeFile(path))

	// miekg/pkcs11 does not say why a library fails to load, so it is first loaded here.
	e.begin("library", "dlopen")
	why, loaded := dlopen(path)
	if why != "" && loaded {
		e.fail("DLOPEN", "the configured library is not the HSM's PKCS#11 module", findModules, "%s", why)
		return false
	}
	if !loaded {
		e.fail("DLOPEN", "it is not a library for this platform, or a library that it needs is not installed",
			"ldd MODULE; file -L MODULE", "%s", why)
		return false
	}
	e.ok("the module and its dependencies are present")

	e.begin("initialize", "C_Initialize")
	m, err := token.LoadModule(path, e.req.Reserved)
	if !e.check(err) {
		return false
	}
	e.m = m
	e.ok("")
	e.begin("library info", "C_GetInfo")
	info, err := m.GetInfo()
	if !e.check(err) {
		return false
	}
	e.ok("%s, %s, version %d.%d, Cryptoki %d.%d", strings.TrimSpace(info.ManufacturerID), strings.TrimSpace(info.LibraryDescription),
		info.LibraryVersion.Major, info.LibraryVersion.Minor, info.CryptokiVersion.Major, info.CryptokiVersion.Minor)
	return true
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

// dlopen loads a library and reports why it does not load, in the words of the linker (dlerror(3)); "" if it does and is a
// PKCS#11 module. It stays loaded.
func dlopen(path string) (why string, loaded bool) {
	p := C.CString(path)
	f := C.CString("C_GetFunctionList")
	defer C.free(unsafe.Pointer(p))
	defer C.free(unsafe.Pointer(f))

	// dlerror knows only what failed on the same thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	h := C.dlopen(p, C.RTLD_LAZY)
	if h == nil {
		return C.GoString(C.dlerror()), false
	}
	if C.dlsym(h, f) == nil {
		return path + " is a library, but not a PKCS#11 module: it has no C_GetFunctionList", true
	}

	return "", true
}

// findToken finds the token as a worker would. If it is missing, the step lists the tokens that are there.
func (e *examiner) findToken() bool {
	e.begin("slots", "C_GetSlotList")
	slots, err := e.m.GetSlotList(true)
	if !e.check(err) {
		return false
	}
	e.ok("%d slots with a token", len(slots))
	e.begin("token", "C_GetTokenInfo")

	var there []string
	for _, s := range slots {
		ti, err := e.m.GetTokenInfo(s)
		if err != nil {
			there = append(there, fmt.Sprintf("slot %d: %v", s, err))
			continue
		}
		if ti.Flags&pkcs11.CKF_TOKEN_INITIALIZED != 0 {
			there = append(there, fmt.Sprintf("%q (serial %s)", ti.Label, token.SerialOf(ti)))
		}
	}

	at := token.Address{
		Module: e.req.Module, Label: e.req.Label, Serial: e.req.Serial, Others: e.req.Others, Native: e.req.Native,
		DeviceSettings: e.req.DeviceSettings,
	}
	t, info, err := at.Find(e.m)
	if err == nil {
		e.tok = &keyops.Token{Token: t, BeforeDestroy: e.announceDestroy}
		e.slot = t.Slot
		e.info = info
		e.ok("%q, serial %s, %s %s, firmware %d.%d", e.info.Label, token.SerialOf(e.info), token.TrimPadding(e.info.ManufacturerID),
			token.TrimPadding(e.info.Model), e.info.FirmwareVersion.Major, e.info.FirmwareVersion.Minor)
		if err := at.CheckProfile(info); err != nil {
			e.begin("profile", "C_GetTokenInfo")
			e.fail("PROFILE", "the device was changed, or profile: names another HSM's file",
				"chancery hsm qualify --hsm MEMBER --profile FILE", "%v", err)
		}
		return true
	}

	what := "there are no initialized tokens"
	if len(there) > 0 {
		what = "there are: " + strings.Join(there, ", ")
	}

	cause, next := "the HSM or its partition is missing, or the label in the configuration file is wrong", protocol.NextSlots
	var f *protocol.Fault
	foreign := errors.As(err, &f) && f.Code == protocol.ExitForeign
	if foreign {
		cause = "the HSM was replaced, restored from another HSM, or reinitialized; it does not have the enrolled keys"
	} else if errors.Is(err, token.ErrAmbiguousLabel) {
		cause = "several tokens have this label; add serial= to the HSM's uri"
	} else if why, remedy := e.softHSMHint(); why != "" {
		cause, next = why, remedy
	} else if len(there) == 0 && e.service() != "" {
		cause += "; or " + e.service() + " is not running"
	}

	code := "CKR_TOKEN_NOT_PRESENT"
	if foreign {
		code = "CKR_TOKEN_NOT_RECOGNIZED"
	}
	e.fail(code, cause, next, "%s; %s", strings.TrimPrefix(err.Error(), protocol.ErrToken.Error()+": "), what)
	return false
}

// tokenFlags are the flags that operators should know of (PKCS#11 v2.40 §3.2, CK_TOKEN_INFO).
var tokenFlags = []struct {
	flag uint
	name string
}{
	{pkcs11.CKF_RNG, "RNG"}, {pkcs11.CKF_WRITE_PROTECTED, "WRITE_PROTECTED"}, {pkcs11.CKF_LOGIN_REQUIRED, "LOGIN_REQUIRED"},
	{pkcs11.CKF_PROTECTED_AUTHENTICATION_PATH, "PROTECTED_AUTHENTICATION_PATH"}, {pkcs11.CKF_TOKEN_INITIALIZED, "TOKEN_INITIALIZED"},
	{pkcs11.CKF_USER_PIN_INITIALIZED, "USER_PIN_INITIALIZED"},
	{pkcs11.CKF_USER_PIN_COUNT_LOW, "USER_PIN_COUNT_LOW"}, {pkcs11.CKF_USER_PIN_FINAL_TRY, "USER_PIN_FINAL_TRY"},
	{pkcs11.CKF_USER_PIN_LOCKED, "USER_PIN_LOCKED"}, {pkcs11.CKF_USER_PIN_TO_BE_CHANGED, "USER_PIN_TO_BE_CHANGED"},
	{pkcs11.CKF_SO_PIN_COUNT_LOW, "SO_PIN_COUNT_LOW"}, {pkcs11.CKF_SO_PIN_FINAL_TRY, "SO_PIN_FINAL_TRY"},
	{pkcs11.CKF_SO_PIN_LOCKED, "SO_PIN_LOCKED"}, {pkcs11.CKF_ERROR_STATE, "ERROR_STATE"},
}

func flagNames(flags uint) string {
	var out []string
	for _, f := range tokenFlags {
		if flags&f.flag != 0 {
			out = append(out, f.name)
		}
	}
	return strings.Join(out, " ")
}

// flagTrouble returns what in a token's flags advises against a login.
func flagTrouble(flags uint) (code, detail string, login bool) {
	switch {
	case flags&pkcs11.CKF_USER_PIN_LOCKED != 0:
		return "CKF_USER_PIN_LOCKED", "the user PIN is locked", false
	case flags&pkcs11.CKF_ERROR_STATE != 0:
		return "CKF_ERROR_STATE", "the token failed its self-test", false
	case flags&pkcs11.CKF_USER_PIN_FINAL_TRY != 0:
		return "CKF_USER_PIN_FINAL_TRY", "one more wrong PIN locks the token; the PIN is not tried without --force-login", false
	}
	return "", "", true
}

// checkFlags reads the token's flags before the PIN is used, and reports whether a login is safe or was forced.
func (e *examiner) checkFlags() bool {
	e.begin("token flags", "C_GetTokenInfo")
	code, detail, login := flagTrouble(e.info.Flags)
	switch code {
	case "":
		if e.req.Device && e.info.Flags&pkcs11.CKF_PROTECTED_AUTHENTICATION_PATH == 0 {
			e.fail("CKF_PROTECTED_AUTHENTICATION_PATH",
				"so_pin says device, but the token has no login at the device: ceremonies will fail",
				"write so_pin: file:PATH or \"shares:\" for HSM MEMBER", "the flag is not set")
			return login
		}
		detail = flagNames(e.info.Flags)
		if e.info.Flags&pkcs11.CKF_USER_PIN_COUNT_LOW != 0 {
			detail += "; a wrong PIN was tried since the last login"
		}
		e.ok("%s", detail)
	case "CKF_USER_PIN_LOCKED":
		x := token.Explanations[pkcs11.CKR_PIN_LOCKED]
		e.fail(code, x.Cause, x.Next, "%s", detail)
	case "CKF_ERROR_STATE":
		e.fail(code, "the HSM is broken or was tampered with", protocol.NextVendor, "%s", detail)
	default:
		e.fail(code, token.Explanations[pkcs11.CKR_PIN_LOCKED].Cause,
			"make sure that pin: of HSM MEMBER names the right PIN, then chancery doctor --hsm MEMBER --force-login", "%s", detail)
		login = e.req.Force
	}

	return login
}

func (e *examiner) openSession() bool {
	e.begin("session", "C_OpenSession")
	s, err := e.m.OpenSession(e.slot, pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
	if !e.check(err) {
		return false
	}
	e.tok.Session = s

	limit := "no limit"
	if n := e.info.MaxRwSessionCount; n > 0 && n < 1<<16 {
		limit = fmt.Sprintf("at most %d", n)
	}
	e.ok("the token names %s", limit)
	return true
}

// login tries the PIN, once.
func (e *examiner) login(may bool) bool {
	switch {
	case !e.req.Login:
		e.skip("login", "--no-login")
		return false
	case !may:
		e.skip("login", "the token's flags show that a login could lock it; the PIN was not tried")
		return false
	}

	e.begin("login", "C_Login")
	if e.req.NoPIN != "" {
		e.fail("NO_PIN", "the file or variable that pin: names is missing or not readable by this user",
			"put the PIN in the file that pin: of HSM MEMBER names, with mode 0600 and not owned by the server's user, then sudo "+
				protocol.NextDoctor, "the PIN was not tried: %s", e.req.NoPIN)
		return false
	}

	// The PIN is needed again if the module has to be restarted for a throwaway key.
	before := e.info.Flags
	err := e.m.Login(e.tok.Session, pkcs11.CKU_USER, e.pin)
	if err == nil {
		e.tok.MayRestart(e.pin)
	}

	e.pin = ""
	if err == nil {
		e.tok.User = pkcs11.CKU_USER
		e.ok("the PIN is right")
		return true
	}

	rv, is := token.ReturnCode(err)
	if !is {
		return e.check(err)
	}

	x := e.explain(rv)
	detail := fmt.Sprintf("%s (%#x); this was the only try", x.Meaning, uint(rv))
	if e.tok.Vendor.Manual != "" {
		detail = fmt.Sprintf("%s (%#x)", x.Meaning, uint(rv)) // a service does not count the tries
	} else if rv == pkcs11.CKR_PIN_INCORRECT {
		detail = fmt.Sprintf("%s (%#x); this used one try%s, and it is not tried again", x.Meaning, uint(rv), e.describePINTries(before))
	}
	if login := e.tok.Profile.Login; login != "" {
		x.Cause += "; the PIN of this device is " + login
	}

	e.fail(x.Name, x.Cause, x.Next, "%s", detail)
	return false
}

// describePINTries describes what the token reports about wrong PINs, before and after one.
func (e *examiner) describePINTries(before uint) string {
	say := func(flags uint) string {
		switch {
		case flags&pkcs11.CKF_USER_PIN_LOCKED != 0:
			return "the PIN is locked"
		case flags&pkcs11.CKF_USER_PIN_FINAL_TRY != 0:
			return "one more wrong PIN locks it"
		case flags&pkcs11.CKF_USER_PIN_COUNT_LOW != 0:
			return "wrong PINs were tried since the last login"
		}
		return "no wrong PIN was tried"
	}

	after := "unknown"
	if ti, err := e.m.GetTokenInfo(e.slot); err == nil {
		after = say(ti.Flags)
	}

	return fmt.Sprintf(" (the token said before: %s; now: %s)", say(before), after)
}

// needed are the mechanisms that we use, and what it means if one is missing.
var needed = []struct {
	mech  uint
	name  string
	means string
	must  bool // every HSM needs the mechanism
}{
	{pkcs11.CKM_EC_KEY_PAIR_GEN, "CKM_EC_KEY_PAIR_GEN", "no EC keys can be generated here, not even the HSM's probe key", true},
	{pkcs11.CKM_ECDSA, "CKM_ECDSA", "no EC key signs here, not even the HSM's probe key", true},
	{pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN, "CKM_RSA_PKCS_KEY_PAIR_GEN", "no RSA keys and no transport keys can be generated here", false},
	{pkcs11.CKM_RSA_PKCS, "CKM_RSA_PKCS", "no RSA PKCS #1 signatures", false},
	{pkcs11.CKM_RSA_PKCS_PSS, "CKM_RSA_PKCS_PSS", "no RSA-PSS signatures", false},
	{keyalg.MechEdwardsKeyPairGen, "CKM_EC_EDWARDS_KEY_PAIR_GEN", "no Ed25519 keys", false},
	{keyalg.MechEdDSA, "CKM_EDDSA", "no Ed25519 signatures", false},
	{pkcs11.CKM_AES_KEY_GEN, "CKM_AES_KEY_GEN", "no copies by wrapping: replication: native", false},
	{pkcs11.CKM_RSA_PKCS_OAEP, "CKM_RSA_PKCS_OAEP", "no copies by wrapping: replication: native", false},
}

// wrappers are the mechanisms by which an AES key wraps a private key for a copy.
var wrappers = []device.Mechanism{
	{Number: protocol.MechAESKeyWrap, Name: "CKM_AES_KEY_WRAP (0x2109)"},
	{Number: protocol.MechAESKeyWrapPad, Name: "CKM_AES_KEY_WRAP_PAD (0x210A)"},
	{Number: protocol.MechAESKeyWrapKWP, Name: "CKM_AES_KEY_WRAP_KWP (0x210B)"},
}

func (e *examiner) checkMechanisms() {
	e.begin("mechanisms", "C_GetMechanismList")
	list, err := e.m.GetMechanismList(e.slot)
	if !e.check(err) {
		return
	}

	for _, m := range list {
		e.mechs = append(e.mechs, m.Mechanism)
	}

	var lacks []string
	must := false
	for _, n := range needed {
		if !slices.Contains(e.mechs, n.mech) {
			lacks = append(lacks, fmt.Sprintf("%s (%s)", n.name, n.means))
			must = must || n.must
		}
	}

	if len(protocol.WaysBetween(e.mechs, e.mechs)) == 0 {
		lacks = append(lacks, "AES key wrap 0x2109, 0x210A, 0x210B and RSA_AES_KEY_WRAP (no copies by wrapping: replication: native)")
	}
	if classical := slices.DeleteFunc(slices.Clone(e.tok.Profile.Lacks), keyalg.IsMLDSA); len(classical) > 0 {
		lacks = append(lacks, "by the device's profile, keys of "+strings.Join(classical, ", "))
	}
	if remedy := e.tok.Vendor.NoRSA; remedy != "" && !slices.Contains(e.mechs, pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN) {
		lacks = append(lacks, "for RSA "+remedy)
	}

	what := fmt.Sprintf("%d; all required ones are present", len(list))
	if len(lacks) > 0 {
		what = fmt.Sprintf("%d; missing: %s", len(list), strings.Join(lacks, "; "))
	}

	if must {
		x := token.Explanations[pkcs11.CKR_MECHANISM_INVALID]
		e.fail(x.Name, x.Cause, x.Next, "%s", what)
		return
	}
	e.ok("%s; %s", what, e.postQuantum())
}

// postQuantum says which parameter sets of ML-DSA can be used.
func (e *examiner) postQuantum() string {
	sets := slices.DeleteFunc(slices.Clone(keyalg.MLDSA), func(name string) bool { return !e.tok.Profile.Has(name) })
	switch {
	case len(sets) > 0:
		return "post-quantum: " + strings.Join(sets, ", ")
	case e.tok.MLDSA().ListedIn(e.mechs):
		return "post-quantum: the module lists ML-DSA, but the device's profile rules it out; after an update, qualify it again"
	case e.tok.OwnMLDSA != nil:
		return "post-quantum: no ML-DSA; the module does not list the mechanisms that the setting mldsa names"
	case e.tok.Vendor.NoMLDSA != "":
		return "post-quantum: no ML-DSA; " + e.tok.Vendor.NoMLDSA
	}
	return "post-quantum: no ML-DSA"
}

// checkRandom looks for output that no working random source produces, as the signing worker does at its start.
func (e *examiner) checkRandom() {
	e.begin("random source", "C_GenerateRandom")
	const n = 32
	var last []byte
	for range 3 {
		b, err := e.m.GenerateRandom(e.tok.Session, n)
		if rv, _ := token.ReturnCode(err); rv == pkcs11.CKR_RANDOM_NO_RNG || rv == pkcs11.CKR_FUNCTION_NOT_SUPPORTED {
			e.ok("the token does not expose it")
			return
		}
		if !e.check(err) {
			return
		}

		implausible := len(b) != n || bytes.Count(b, b[:1]) > n/4
		if implausible || bytes.Equal(b, last) {
			e.fail("RANDOM_REPEATS", "the random source of the HSM is broken; keys generated on it are not secret",
				"take the HSM out of service: chancery hsm fence MEMBER; then ask the vendor, and replace the keys that "+
					"were generated on it", "C_GenerateRandom repeats itself")
			return
		}
		last = b
	}

	e.ok("no repetition")
}

// checkWarnings reports what the module knows to be wrong, although it may still sign.
func (e *examiner) checkWarnings() {
	if !e.tok.Vendor.HasWarnings {
		return
	}

	e.begin("warnings", "C_FindObjects")
	warnings, err := e.tok.Warnings()
	if !e.check(err) {
		return
	}

	for _, w := range warnings {
		e.fail("WARNING", "the service is degraded, or was changed with other tools", "fix that, then "+protocol.NextDoctor, "%v", w)
	}
	if len(warnings) == 0 {
		e.ok("the module has none")
	}
}

// checkKeys checks the enrolled keys as a worker would. For a token that is not enrolled, it lists the keys with our labels.
func (e *examiner) checkKeys() {
	if !e.req.Enrolled {
		e.listOurKeys()
		return
	}
	if len(e.req.Keys) == 0 {
		e.skip("keys", "the database has no keys on this HSM")
	}

	for _, k := range e.req.Keys {
		e.begin("key "+k.Name, "C_FindObjects")
		e.checkKey(k)
	}
}

func (e *examiner) checkKey(k protocol.NamedKey) {
	repair := "chancery key repair " + protocol.ShellWord(k.Name) + " --hsm MEMBER"
	pub, alg, err := keyalg.ParseSPKI(k.Pin.SPKI, k.Pin.Algorithm)
	if err != nil {
		e.fail("DATABASE", "the database was changed by hand", "chancery audit verify", "the database holds no key: %v", err)
		return
	}

	h, err := e.tok.FindPrivate(k.Pin)
	unsupported := keyalg.IsMLDSA(alg.Name) && !e.tok.Profile.Has(alg.Name)
	if errors.Is(err, protocol.ErrAbsent) && unsupported {
		e.fail(protocol.KeyUnsupported, "the module or the firmware was replaced by one without "+alg.Name, "chancery hsm qualify",
			"the device has no %s keys", alg.Name)
		return
	}
	if errors.Is(err, protocol.ErrUnreadable) {
		e.skip(e.announced.Step, "it cannot be read; see the warnings")
		return
	}
	if errors.Is(err, protocol.ErrAbsent) {
		e.fail("KEY_ABSENT", "it was deleted on the token, or the token was restored from a backup older than the key", repair, "%v", err)
		return
	}

	// An error that is neither absence nor a return code means that several objects match.
	if _, is := token.ReturnCode(err); is && !e.check(err) {
		return
	}
	if err != nil {
		e.fail("KEY_AMBIGUOUS", "someone created another key with the same identifier",
			"pkcs11-tool --module MODULE --token-label TOKEN --login --list-objects", "%v", err)
		return
	}

	e.begin(e.announced.Step, "C_GetAttributeValue")
	if err := e.tok.CheckPublicKey(h, k.Pin, pub); err != nil {
		if errors.Is(err, protocol.ErrUnreadable) {
			e.skip(e.announced.Step, "it cannot be read; see the warnings")
			return
		}
		if _, is := token.ReturnCode(err); is {
			e.check(err)
			return
		}
		e.fail("KEY_FOREIGN", "another key has its identifier on this token", repair, "%v", err)
		return
	}

	if k.Labelled {
		v, err := e.tok.Attributes(h, pkcs11.CKA_LABEL)
		if !e.check(err) {
			return
		}
		if label := string(v[pkcs11.CKA_LABEL]); label != protocol.KeyLabel(k.Purpose, k.Name) {
			e.fail("KEY_FOREIGN", "another key has its identifier on this token", repair, "its label is %q", label)
			return
		}
	}

	if err := e.tok.CheckMechanism(h, alg); err != nil {
		e.fail("KEY_ATTRIBUTES", "the key was changed on the token, or made by another tool", repair, "%v", err)
		return
	}

	lines, err := e.tok.Snapshot(h)
	if !e.check(err) {
		return
	}
	if weak := protocol.Weaknesses(lines, k.Pin.AcceptedWeaknesses(e.req.Weak, e.req.Native)); len(weak) > 0 {
		e.fail("KEY_ATTRIBUTES", "the key was changed on the token, or made by another tool", repair, "attributes are too weak: %s",
			strings.Join(weak, ", "))
		return
	}
	e.ok("%s, public key and attributes as enrolled", alg.Name)
}

// listOurKeys lists the keys with our labels.
func (e *examiner) listOurKeys() {
	e.begin("keys", "C_FindObjects")
	var hs []pkcs11.ObjectHandle
	for _, class := range []uint{pkcs11.CKO_PRIVATE_KEY, pkcs11.CKO_SECRET_KEY} {
		found, err := e.tok.FindAll([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_CLASS, class)})
		if !e.check(err) {
			return
		}
		hs = append(hs, found...)
	}

	var labels []string
	for _, h := range hs {
		v, err := e.tok.Attributes(h, pkcs11.CKA_LABEL)
		if !e.check(err) {
			return
		}
		if label := string(v[pkcs11.CKA_LABEL]); strings.HasPrefix(label, "chancery:") {
			labels = append(labels, label)
		}
	}

	slices.Sort(labels)
	if e.req.NewCA && e.tok.Vendor.SharedTokens && slices.ContainsFunc(labels, protocol.IsIssuerLabel) {
		e.fail(protocol.TokenInUse, "another CA has the same token label",
			"for a new CA, choose another token label; to bring the other CA back instead, see chancery recover --help",
			"the token already has the keys of a CA: %s", strings.Join(labels, ", "))
		return
	}
	e.ok("%d private and secret keys, %d of them ours: %s", len(hs), len(labels), strings.Join(labels, ", "))
}

// describeFile describes a file in human-readable form.
func describeFile(path string) string {
	st, err := os.Stat(path)
	if err != nil {
		return path
	}
	return fmt.Sprintf("%s, %d bytes, mode %04o", path, st.Size(), st.Mode().Perm())
}

package diagnosis

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/pkcs11faults"
	"chancery/test/kit/tier"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// examination is a SoftHSM token with one key, and a request to examine it.
type examination struct {
	t       *testing.T
	module  *pkcs11.Ctx
	request protocol.ExamineRequest
	pin     string
}

func newExamination(t *testing.T) *examination {
	tier.Real(t)
	module, session := tokentest.New(t)
	hsm := &keyops.Token{Token: &token.Token{Module: module, Session: session}}
	hsm.Slot = must(module.GetSessionInfo(session)).SlotID

	key := protocol.KeyObject{ID: protocol.NewKeyID("P-256"), Name: "release", Purpose: logformat.PurposeCode, Algorithm: "P-256"}
	created := must(hsm.GeneratePair(key, must(keyalg.ByName("P-256")), false))
	pinned := protocol.PinnedKey{ID: key.ID, SPKI: created.SPKI, Algorithm: key.Algorithm}

	return &examination{t: t, module: module, pin: tokentest.PIN, request: protocol.ExamineRequest{
		Module: must(softhsm.WriteConfig(t.TempDir(), "unused")).Module, Label: tokentest.Label, Login: true, Enrolled: true,
		Keys: []protocol.NamedKey{{Name: key.Name, Purpose: key.Purpose, Pin: pinned, Labelled: true}},
	}}
}

// transcript is what an examiner tells its parent.
type transcript struct {
	announcements []string // "STEP: CALL"
	steps         []protocol.Step
	facts         protocol.Facts // the last ones
}

func (x *examination) run() (heard transcript) {
	expect.ErrorIs(x.t, "Finalize", x.module.Finalize(), nil)

	e := &examiner{req: x.request, pin: x.pin}
	heard = listen(x.t, e, e.examine)

	if e.m == nil {
		expect.ErrorIs(x.t, "Initialize", x.module.Initialize(), nil)
	}
	return heard
}

func (heard *transcript) read(r *bufio.Reader) error {
	for {
		frame, err := protocol.ReadFrame(r)
		if err != nil {
			return err
		}

		switch frame.Op {
		case protocol.OpBegin:
			var next protocol.Announcement
			err = json.Unmarshal(frame.Payload, &next)
			heard.announcements = append(heard.announcements, next.Step+": "+next.Call)
		case protocol.OpStep:
			var step protocol.Step
			err = json.Unmarshal(frame.Payload, &step)
			heard.steps = append(heard.steps, step)
		case protocol.OpFacts:
			err = json.Unmarshal(frame.Payload, &heard.facts)
		}
		if err != nil {
			return err
		}
	}
}

// problems lists the steps that have failed or were skipped.
func (heard transcript) problems() string {
	var all []string
	for _, step := range heard.steps {
		if !step.OK {
			all = append(all, step.Name+": "+cmp.Or(step.Code, "skipped"))
		}
	}
	return strings.Join(all, ", ")
}

// callsOf lists the calls that were announced for a step, without repetitions in a row.
func (heard transcript) callsOf(step string) string {
	var calls []string
	for _, announcement := range heard.announcements {
		if call, found := strings.CutPrefix(announcement, step+": "); found {
			calls = append(calls, call)
		}
	}
	return strings.Join(slices.Compact(calls), " ")
}

// If a module crashes or hangs, the last announcement is all that the parent knows.
func TestExaminationAnnouncesEachCall(t *testing.T) {
	heard := newExamination(t).run()

	expect.Equal(t, "the announcements", heard.announcements, []string{
		"module file: open", "library: dlopen", "initialize: C_Initialize", "library info: C_GetInfo", "slots: C_GetSlotList",
		"token: C_GetTokenInfo", "token flags: C_GetTokenInfo", "session: C_OpenSession", "login: C_Login",
		"mechanisms: C_GetMechanismList", "random source: C_GenerateRandom",
		"key release: C_FindObjects", "key release: C_GetAttributeValue",
		"signature: C_GenerateKeyPair", "signature: C_Sign", "signature: C_DestroyObject",
	})

	var passed []string
	for _, step := range heard.steps {
		passed = append(passed, step.Name)
	}
	expect.Equal(t, "the problems", heard.problems(), "")
	expect.Equal(t, "the steps", passed, []string{
		"module file", "library", "initialize", "library info", "slots", "token", "token flags", "session", "login", "mechanisms",
		"random source", "key release", "signature",
	})
}

func TestExaminationNamesEachProblem(t *testing.T) {
	const noLogin = ", keys: skipped, signature: skipped"
	const noToken = ", session: skipped, login: skipped, mechanisms: skipped, random source: skipped" + noLogin
	good := newExamination(t)

	for _, c := range []struct {
		change func(*examination)
		want   string
	}{
		{func(x *examination) { x.request.Module += ".missing" }, "module file: ENOENT" + noToken},
		{func(x *examination) { x.request.Label = "other" }, "token: CKR_TOKEN_NOT_PRESENT" + noToken},
		{func(x *examination) { x.request.Device = true }, "token flags: CKF_PROTECTED_AUTHENTICATION_PATH"},
		{func(x *examination) { x.request.Login = false }, "login: skipped" + noLogin},
		{func(x *examination) { x.request.NoPIN = "no such file" }, "login: NO_PIN" + noLogin},
		{func(x *examination) { x.pin = "wrong PIN" }, "login: CKR_PIN_INCORRECT" + noLogin},
		{func(x *examination) { x.request.Keys = nil }, "keys: skipped"},
		{func(x *examination) { x.request.Keys[0].Pin.SPKI = nil }, "key release: DATABASE"},
		{func(x *examination) { x.request.Keys[0].Pin.ID[0]++ }, "key release: KEY_ABSENT"},
		{func(x *examination) { x.request.Keys[0].Purpose = logformat.PurposeIssuer }, "key release: KEY_FOREIGN"},
	} {
		x := *good
		x.request.Keys = slices.Clone(x.request.Keys)
		c.change(&x)
		expect.Equal(t, "the problems", x.run().problems(), c.want)
	}
}

func TestExaminationReportsEachFault(t *testing.T) {
	x := newExamination(t)
	pkcs11faults.Enable(t, token.FunctionList(x.module))
	examine := func() error {
		heard := x.run()
		if heard.problems() == "" {
			return nil
		}
		return fmt.Errorf("%+v", heard.steps)
	}

	// The list of tokens is only for a message, and a trial is repeated with a token object.
	spared := []string{"ThrowAway", "TrialPair", "(*examiner).findToken"}
	pkcs11faults.EachFault(t, "an examination", examine, spared...)

	x.request.Enrolled, x.request.ListOnly = false, true
	pkcs11faults.EachFault(t, "listing the keys", examine, spared...)

	x.request.CleanUp = true
	pkcs11faults.EachFault(t, "cleaning up", examine, "(*examiner).findToken")
}

func TestQualificationTriesEachProtection(t *testing.T) {
	x := newExamination(t)
	x.request.Qualify, x.request.Algorithms = true, []string{"P-384"}
	heard := x.run()
	expect.Equal(t, "the problems", heard.problems(), "")

	var works []string
	for _, algorithm := range heard.facts.Algorithms {
		if algorithm.OK {
			works = append(works, algorithm.Name)
		}
	}
	expect.Equal(t, "the algorithms that work", works, []string{"P-256", "P-384", keyalg.HMAC256})

	var honoured []string
	for _, check := range heard.facts.Checks {
		if check.Known && check.Honoured {
			honoured = append(honoured, check.Name)
		}
	}
	expect.Equal(t, "the protections that are honoured", honoured, []string{
		protocol.CheckWrapTemplate, protocol.CheckNativeTemplate, protocol.CheckSensitive, protocol.CheckSticky,
		protocol.CheckUnextractable, protocol.CheckExtractable, protocol.CheckModifiable, protocol.CheckCopy, protocol.CheckTrusted,
		protocol.CheckWrapTrusted, protocol.CheckAllowed, protocol.CheckHandle, protocol.CheckSession, protocol.CheckCloseAll,
	})

	for step, calls := range map[string]string{
		"algorithm P-384":           "C_GenerateKeyPair C_Sign C_DestroyObject",
		"algorithm HMAC-256":        "C_GenerateKey C_Sign C_DestroyObject",
		protocol.CheckWrapTemplate:  "C_GenerateKeyPair C_DestroyObject",
		protocol.CheckSensitive:     "C_GenerateKeyPair C_GetAttributeValue",
		protocol.CheckSticky:        "C_SetAttributeValue C_GetAttributeValue C_DestroyObject",
		protocol.CheckUnextractable: "C_WrapKey C_GenerateKey C_WrapKey",
		protocol.CheckExtractable:   "C_GenerateKeyPair C_SetAttributeValue C_DestroyObject",
		protocol.CheckModifiable:    "C_GenerateKeyPair C_SetAttributeValue C_DestroyObject",
		protocol.CheckCopy:          "C_GenerateKeyPair C_CopyObject C_DestroyObject",
		protocol.CheckTrusted:       "C_GenerateKey C_SetAttributeValue",
		protocol.CheckAllowed:       "C_GenerateKeyPair C_Sign C_DestroyObject",
		"sessions":                  "C_OpenSession C_CloseSession",
		"speed":                     "C_GenerateKeyPair C_Sign C_DestroyObject",
		"wrong key handle":          "C_SignInit",
		"wrong session handle":      "C_GenerateKeyPair C_SignInit",
		"end of all sessions":       "C_CloseAllSessions C_SignInit",
	} {
		expect.Equal(t, "the calls announced for "+step, heard.callsOf(step), calls)
	}

	expect.Equal(t, "the sessions", heard.facts.Sessions, protocol.SessionFacts{Opened: maxSessions})
	expect.Equal(t, "the number of rates", len(heard.facts.Rates), 3)
	expect.Equal(t, "the number of mechanisms", len(heard.facts.Mechanisms), len(needed)+len(wrappers)+1)
}

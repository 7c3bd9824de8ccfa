package doctor

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"chancery/hsmstore/device"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/scripttest"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) { scripttest.Main(m) }

// goodDevice plays an HSM that passes every test.
func goodDevice() scripttest.Script {
	steps := []protocol.Step{{Name: "login", Call: "C_Login", OK: true}, {Name: protocol.StepCleanUp, Call: "C_FindObjects", OK: true}}
	return scripttest.Script{
		protocol.OpExamine:     scripttest.Diagnosis(flawless().Facts, steps...),
		protocol.CmdOpen:       protocol.TokenInfo{Profile: device.Profile{Lacks: keyalg.MLDSA}},
		protocol.CmdTransport:  protocol.Transport{},
		protocol.CmdNewKEKs:    []protocol.WrappedKEK{},
		protocol.CmdImportKEKs: struct{}{},
		protocol.CmdWrapTest:   protocol.TestKey{},
		protocol.CmdUnwrapTest: protocol.TestVerdict{},
		protocol.CmdImportPair: protocol.ImportPair{
			SPKI: storetest.WrappingKey(protocol.ImportBits), Hash: "SHA-256", Mechanisms: []string{protocol.ImportRSAAES},
		},
		protocol.CmdImportTrial: "",
		protocol.CmdSurvey:      device.Profile{},
		protocol.CmdMarker:      true,
	}
}

var patient = Options{Timeout: await.Patience}

func TestQualificationReportsItsProgressAndCompletesTheProfile(t *testing.T) {
	t.Parallel()
	m := goodDevice().HSM(t)

	var progress []string
	q := Qualify(t.Context(), m, Options{Survey: true, Timeout: await.Patience, Progress: func(what string) {
		progress = append(progress, what)
	}})

	examination := []string{"login: C_Login", protocol.StepCleanUp + ": C_FindObjects"}
	expect.Equal(t, "the progress", progress, slices.Concat(examination, []string{
		"throwaway keys are copied by wrapping; the device requires the vendor's quorum, twice",
		"throwaway keys are imported", "asking the device for its profile",
	}, examination))
	expect.Equal(t, "the verdict", q.Verdict, VerdictWrap)
	expect.Equal(t, "the weaknesses", q.Weaknesses, nil)
	expect.Equal(t, "the profile", q.Profile, &device.Profile{Qualified: q.At, SO: "pin", NewKeys: device.AtOnce})
	expect.Equal(t, "the processes that are left", scripttest.Running(t, m), 0)
}

func TestQualificationNamesTheCommandThatFails(t *testing.T) {
	t.Parallel()
	wrapping := func(q Qualification) string { return q.Wrapping.Error }
	imports := func(q Qualification) string { return q.importError }
	profile := func(q Qualification) string { return q.NoProfile }

	for command, reason := range map[byte]func(Qualification) string{
		protocol.CmdTransport: wrapping, protocol.CmdNewKEKs: wrapping, protocol.CmdWrapTest: wrapping, protocol.CmdUnwrapTest: wrapping,
		protocol.CmdImportPair: imports, protocol.CmdImportTrial: imports, protocol.CmdSurvey: profile,
	} {
		q := Qualify(t.Context(), goodDevice().With(command, nil).HSM(t), Options{Survey: true, Timeout: await.Patience})
		expect.Contains(t, "the reason", reason(q), scripttest.FailureOf(command))
	}
}

func TestFailedImportIsAWeakness(t *testing.T) {
	t.Parallel()
	q := Qualify(t.Context(), goodDevice().With(protocol.CmdImportTrial, "refused").HSM(t), patient)

	expect.Equal(t, "the weaknesses", q.Weaknesses, []Weakness{{"import of P-256: refused", "such keys cannot be imported on this HSM"}})
}

func TestUnusableDeviceGetsNoImports(t *testing.T) {
	t.Parallel()
	unusable := goodDevice().With(protocol.OpExamine, scripttest.Diagnosis(protocol.Facts{}, protocol.Step{Name: "token"}))

	q := Qualify(t.Context(), unusable.With(protocol.CmdImportPair, nil).HSM(t), patient)
	expect.Equal(t, "the verdict", q.Verdict, VerdictNone)
	expect.Equal(t, "the failure of imports", q.importError, "")
}

func TestSecondProcessThatCannotStartIsReported(t *testing.T) {
	t.Parallel()
	admittingOne := func() hsmconfig.HSM {
		m := goodDevice().HSM(t)
		starts := 0
		m.PIN = func() (string, error) {
			if starts++; starts > 1 {
				return "", io.ErrUnexpectedEOF
			}
			return "1234", nil
		}
		return m
	}

	expect.Contains(t, "testWrapping", testWrapping(t.Context(), admittingOne(), "").Error, io.ErrUnexpectedEOF.Error())
	expect.ErrorIs(t, "survey", flawless().survey(t.Context(), admittingOne()), io.ErrUnexpectedEOF)
}

func TestOnlyKnownWaysOfWrappingCount(t *testing.T) {
	t.Parallel()
	last := len(protocol.Ways) - 1

	for way, want := range map[int]string{-1: "", 0: protocol.Ways[0].Name, last: protocol.Ways[last].Name, last + 1: ""} {
		w := testWrapping(t.Context(), goodDevice().With(protocol.CmdUnwrapTest, protocol.TestVerdict{Way: way}).HSM(t), "")
		expect.Equal(t, fmt.Sprint("the name of way ", way), w.Keys[0].Way, want)
	}
}

func TestVisibilityOfANewKey(t *testing.T) {
	t.Parallel()
	type answers = scripttest.Sequence
	const failed = "has failed"

	for name, c := range map[string]struct {
		writer, reader answers
		want           device.Visibility
		reason         string
	}{
		"at the first look":         {answers{true, true}, answers{false, true}, device.AtOnce, ""},
		"at the second look":        {answers{true, true}, answers{false, false, true}, device.Late, ""},
		"the reader cannot log in":  {answers{true, true}, answers{}, "", failed},
		"the key cannot be stored":  {answers{}, answers{false, true}, "", failed},
		"the reader cannot look":    {answers{true, true}, answers{false}, device.AtOnce, failed},
		"the key cannot be removed": {answers{true}, answers{false, true}, device.AtOnce, failed},
	} {
		writer := goodDevice().With(protocol.CmdMarker, c.writer).Start(t)
		reader := goodDevice().With(protocol.CmdMarker, c.reader).Start(t)

		began := time.Now()
		got, err := visibility(t.Context(), writer, reader)
		expect.Outcome(t, name, err, c.reason)
		expect.Equal(t, name, got, c.want)
		if took := time.Since(began); got == device.Late && took < protocol.NativePause {
			t.Errorf("%s: the two looks took %v, want a pause of %v between them", name, took, protocol.NativePause)
		}
	}

	m := goodDevice().With(protocol.CmdMarker, nil).HSM(t)
	expect.Error(t, "survey", flawless().survey(t.Context(), m), scripttest.FailureOf(protocol.CmdMarker))
}

// troubleOf returns the first failure of a diagnosis whose process sends some messages.
func troubleOf(t *testing.T, o Options, messages ...scripttest.Message) protocol.Step {
	trouble, _ := Diagnose(t.Context(), scripttest.Script{protocol.OpExamine: messages}.HSM(t), o).Trouble()
	return trouble
}

var signing = scripttest.Message{Op: protocol.OpBegin, Value: protocol.Announcement{Step: "signature", Call: "C_Sign"}}

func TestFailedStepQuotesTheModuleAndNamesTheHSM(t *testing.T) {
	t.Parallel()
	failed := protocol.Step{Name: "login", Detail: "refused", Next: protocol.NextDoctor}

	expect.Equal(t, "the step", troubleOf(t, patient, scripttest.Diagnosis(protocol.Facts{}, failed)...), protocol.Step{
		Name: "login", Detail: `refused; the module wrote "` + scripttest.LastWords + `"`,
		Next: "chancery doctor --hsm alpha", Advice: protocol.NextDoctor,
	})
}

func TestExitWithinACallIsACrashWhateverItsCode(t *testing.T) {
	t.Parallel()

	for _, code := range []int{0, 3} {
		got := troubleOf(t, patient, signing, scripttest.Message{Op: scripttest.Exit, Value: code})
		want := fmt.Sprintf("the module crashed in C_Sign (exit code %d: %s)", code, scripttest.LastWords)
		expect.Equal(t, "the detail", got.Detail, want)
		expect.Equal(t, "the advice", got.Advice, protocol.NextReport)
	}
}

func TestSilentProcessIsAHang(t *testing.T) {
	t.Parallel()
	got := troubleOf(t, Options{Timeout: time.Millisecond})

	expect.Equal(t, "the code", got.Code, "HANG")
	expect.Contains(t, "the advice", got.Next, "--timeout")
}

func TestInterruptionIsNotACrash(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m := scripttest.Script{protocol.OpExamine: []scripttest.Message{signing}}.HSM(t)

	got, _ := Diagnose(ctx, m, Options{Timeout: await.Patience, Progress: func(string) { cancel() }}).Trouble()
	expect.Equal(t, "the code and the call", []string{got.Code, got.Call}, []string{"INTERRUPTED", "C_Sign"})
}

func TestOfflineHSMIsNotAskedForItsPIN(t *testing.T) {
	t.Parallel()
	m := scripttest.Script{protocol.OpExamine: scripttest.Diagnosis(protocol.Facts{}, protocol.Step{Name: "login", Code: "NO_PIN"})}.HSM(t)
	m.PIN = nil

	got, _ := Diagnose(t.Context(), m, patient).Trouble()
	expect.Equal(t, "the advice", got.Next, "chancery doctor --hsm alpha --no-login")
}

func TestDurationsAndCellsOfAReport(t *testing.T) {
	expect.Equal(t, "a short duration", round(9999400*time.Nanosecond), "9.999ms")
	expect.Equal(t, "a long duration", round(10400*time.Microsecond), "10ms")
	expect.Equal(t, "a cell", cell("a\x1fb c\x7f"), "a b c ")
}

package doctor

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"chancery/hsmstore/device"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
)

const reportHead = `# Qualification of an HSM

**not usable**

- a \| b

| | |
|---|---|
| date | 2030-01-01T00:00:00Z |
| Chancery | 1.2.3 |
| platform | ` + runtime.GOOS + "/" + runtime.GOARCH + ` |
| module | vendor.so |
| manufacturer | Vendor |
| model, firmware | Model 7.7 |
| flags | RNG |
| encryption keys | not tested |

This report omits PINs, settings, paths, labels, serial numbers and the module's own messages.

## Weaknesses

`

func bare() *Qualification {
	q := &Qualification{
		At: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), Version: "1.2.3", Module: "vendor.so",
		Verdict: VerdictNone, Why: []string{"a | b"},
	}
	q.Facts.Token = protocol.TokenFacts{Manufacturer: "Vendor", Model: "Model", Firmware: "7.7", Flags: "RNG"}
	return q
}

func TestReportOmitsSectionsWithoutFacts(t *testing.T) {
	expect.Equal(t, "the report", bare().markdown(), reportHead+`None was found.

## From the module to a signature

| step | call | result |
|---|---|---|

## Copies by wrapping

- a full copy was not tried: no SO PIN was given, or an earlier step failed
`)
}

func TestReportHasALineForEachFact(t *testing.T) {
	q := bare()
	q.Weaknesses = []Weakness{{"what", "means"}}
	q.Diagnosis.Steps = []protocol.Step{{Name: "login", Call: "C_Login", OK: true}}
	q.Wrapping = Wrapping{Tried: true, Error: "refused", Keys: []Journey{
		{Algorithm: "A", Why: "why"}, {Algorithm: "B", Way: "way", Weak: true}, {Algorithm: "C", Way: "way"},
	}}
	q.Facts.Algorithms = []protocol.AlgorithmFacts{
		{Name: "A", OK: true, Generate: 10600 * time.Microsecond, Sign: 9600 * time.Microsecond},
		{Name: "B", Call: "C_Sign", Detail: "fails"},
	}
	q.Facts.Checks = []protocol.Check{{Name: "check", Known: true, Detail: "how"}}
	q.Facts.Mechanisms = []protocol.Mechanism{{Name: "M", Missing: "no copies"}, {Name: "N", There: true}}
	q.Facts.Sessions.Opened = 1
	q.Facts.Rates = []protocol.Rate{{Sessions: 1, PerSecond: 250}}

	expect.Equal(t, "the report", q.markdown(), reportHead+`| what | what it means |
|---|---|
| what | means |

## From the module to a signature

| step | call | result |
|---|---|---|
| login | C_Login | yes |

## Algorithms

| algorithm | key generation | first signature | result |
|---|---|---|---|
| A | 11ms | 9.6ms | yes, verified |
| B | – | – | no: C_Sign fails |

## Protections

| protection | holds | how it was tested |
|---|---|---|
| check | **no** | how |

Everything was tested with throwaway keys. The attributes of real keys are read back whenever a key is generated.

## Copies by wrapping

- M is missing: no copies
- a full copy fails: refused
- A: no method works: why
- B: way; **the unwrap template is ignored**
- C: way; unwrapping with weaker attributes is refused

## Sessions and speed

1 sessions were opened; limit: none reached. One P-256 signature takes 0s (median; longest 0s).

| sessions | P-256 signatures per second |
|---|---|
| 1 | 250 |
`)

	q.Profile = &device.Profile{}
	expect.Contains(t, "the report with a profile", q.markdown(), "\n## Profile\n")
}

// flawless returns the qualification of an HSM that has passed every test.
func flawless() *Qualification {
	q := &Qualification{Profile: &device.Profile{}, Wrapping: Wrapping{Tried: true, Keys: []Journey{{Algorithm: keyalg.Probe, Way: "way"}}}}
	q.Facts.Algorithms = []protocol.AlgorithmFacts{{Name: keyalg.Probe, OK: true}}
	for name := range meanings {
		q.Facts.Checks = append(q.Facts.Checks, protocol.Check{Name: name, Known: true, Honoured: true})
	}
	return q
}

func refute(name string) func(*Qualification) {
	return func(q *Qualification) {
		at := slices.IndexFunc(q.Facts.Checks, func(c protocol.Check) bool { return c.Name == name })
		q.Facts.Checks[at].Honoured = false
	}
}

func TestVerdictNamesItsReason(t *testing.T) {
	failLogin := func(q *Qualification) { q.Diagnosis.Steps = []protocol.Step{{Name: "login", Code: "NO_PIN"}} }

	for reason, c := range map[string]struct {
		change func(*Qualification)
		want   Verdict
	}{
		"was copied end to end":        {func(*Qualification) {}, VerdictWrap},
		"non-extractable, and stay so": {refute(protocol.CheckTrusted), VerdictNative},
		"login NO_PIN: ":               {failLogin, VerdictNone},
		device.ShortIDError(1).Error(): {func(q *Qualification) { q.Profile.IDBytes = 1 }, VerdictNone},
		"cannot hold the probe key":    {func(q *Qualification) { q.Facts.Algorithms = nil }, VerdictNone},
		"can be read, or made":         {refute(protocol.CheckSticky), VerdictNone},
		"extract even those":           {refute(protocol.CheckUnextractable), VerdictNone},
		"make a weaker copy":           {refute(protocol.CheckCopy), VerdictNone},
		"neither the attributes": {func(q *Qualification) {
			refute(protocol.CheckWrapTemplate)(q)
			refute(protocol.CheckNativeTemplate)(q)
		}, VerdictNone},
	} {
		q := flawless()
		c.change(q)
		q.setVerdict()
		expect.Equal(t, "the verdict for "+reason, q.Verdict, c.want)
		expect.Contains(t, "the reason", q.Why[0], reason)
	}
}

func TestEachFlawIsOneWeakness(t *testing.T) {
	sessions := func(n int) func(*Qualification) { return func(q *Qualification) { q.Facts.Sessions.Opened = n } }

	for _, c := range []struct {
		change func(*Qualification)
		want   []string
	}{
		{sessions(0), nil},
		{sessions(4), []string{"only 4 sessions"}},
		{sessions(5), nil},
		{refute(protocol.CheckAllowed), []string{protocol.CheckAllowed + ": no ()"}},
		{func(q *Qualification) { q.Diagnosis.Steps = []protocol.Step{{Name: "login", Detail: "why"}} }, []string{"login: why"}},
		{func(q *Qualification) { q.Facts.Algorithms[0] = protocol.AlgorithmFacts{Name: "A", Call: "C_Sign"} }, []string{"A: C_Sign "}},
		{func(q *Qualification) { q.Wrapping.Keys[0].Weak = true }, []string{"CKA_UNWRAP_TEMPLATE is ignored for P-256"}},
		{
			func(q *Qualification) { q.Wrapping.Keys[0] = Journey{Algorithm: keyalg.MLDSA65, Why: "why"} },
			[]string{"no wrapping method works for ML-DSA-65: why"},
		},
		{func(q *Qualification) { q.Wrapping.Error = "why" }, []string{"wrapping: why"}},
		{func(q *Qualification) { q.importError = "why" }, []string{"import: why"}},
		{func(q *Qualification) { q.failedImports = []Journey{{Algorithm: "A", Why: "why"}} }, []string{"import of A: why"}},
	} {
		q := flawless()
		c.change(q)
		q.setVerdict()

		var got []string
		for _, w := range q.Weaknesses {
			got = append(got, w.What)
		}
		expect.Equal(t, "the weaknesses", got, c.want)
	}
}

func TestProfileRulesOutNoCopiesThatWereNotTried(t *testing.T) {
	q := flawless()
	q.Wrapping = Wrapping{}
	expect.Equal(t, "whyNoCopies", q.whyNoCopies(""), "")
}

func TestProcessThatCannotStartIsReportedByEachTest(t *testing.T) {
	m := hsmconfig.HSM{Name: "alpha", Env: []string{"A=\x00"}}
	trouble, _ := Diagnose(t.Context(), m, Options{}).Trouble()
	expect.Equal(t, "the step that fails", trouble.Name, "child process")

	expect.ErrorIs(t, "testImports", flawless().testImports(t.Context(), m), protocol.ErrModule)
	expect.ErrorIs(t, "survey", flawless().survey(t.Context(), m), protocol.ErrModule)
	expect.Contains(t, "testWrapping", testWrapping(t.Context(), m, "").Error, protocol.ErrModule.Error())
}

package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/hsmstore/device"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// Qualification is the result of testing an unfamiliar HSM. It identifies the token, and may quote the module; [Qualification.Markdown]
// does neither.
type Qualification struct {
	At         time.Time      `json:"at"`
	Version    string         `json:"version,omitempty"` // of Chancery
	Module     string         `json:"module"`
	Diagnosis  Diagnosis      `json:"diagnosis"`
	Facts      protocol.Facts `json:"facts"`
	Wrapping   Wrapping       `json:"wrapping"`
	Verdict    Verdict        `json:"verdict"`
	Why        []string       `json:"why"` // reasons for the verdict
	Weaknesses []Weakness     `json:"weaknesses,omitempty"`

	Profile   *device.Profile `json:"profile,omitempty"`    // with Options.Survey
	NoProfile string          `json:"no_profile,omitempty"` // or why there is none

	importError   string    // why imports could not be tested
	failedImports []Journey // the kinds of keys that could not be imported
}

// errNoSessionObjects is why keys are neither copied nor imported for a test. The transport keys would stay on the token.
var errNoSessionObjects = errors.New("the device has no session objects, which this needs")

// Verdict says what an HSM can be in a cluster.
type Verdict string

// The verdicts.
const (
	VerdictWrap   Verdict = "usable, with keys that are copied by wrapping"
	VerdictNative Verdict = "usable, with keys that are not copied by wrapping (replication: native)"
	VerdictNone   Verdict = "not usable"
)

// Weakness is a shortcoming of an HSM and its consequence.
type Weakness struct {
	What  string `json:"what"`
	Means string `json:"means"`
}

// neverUse ends the meaning of a check that rules an HSM out.
const neverUse = ": never use this HSM"

// meanings explains each failed check.
var meanings = map[string]string{
	protocol.CheckWrapTemplate:   "keys cannot be copied by wrapping",
	protocol.CheckNativeTemplate: "the module does not protect keys the way Chancery requires; only weak_unwrap: true would accept it",
	protocol.CheckSensitive:      "anyone with the PIN can read private keys" + neverUse,
	protocol.CheckSticky:         "anyone with the PIN can make private keys readable" + neverUse,
	protocol.CheckUnextractable:  "anyone with the PIN can extract keys with a wrapping key of their own" + neverUse,
	protocol.CheckExtractable:    "anyone with the PIN can extract a key from the HSM",
	protocol.CheckModifiable:     "anyone with the PIN can change what a key may be used for; purposes are enforced by the worker alone",
	protocol.CheckCopy:           "anyone with the PIN can make a copy that can be read or extracted" + neverUse,
	protocol.CheckTrusted:        "anyone with the PIN can mark a wrapping key trusted, and extract copies with it",
	protocol.CheckWrapTrusted:    "anyone with the PIN can extract copies with a wrapping key of their own",
	protocol.CheckAllowed:        "the HSM does not restrict a key to its one mechanism; the worker alone does",
	protocol.CheckHandle:         "the module does not detect invalid calls, and may crash on them",
	protocol.CheckSession:        "the module does not detect invalid calls, and may crash on them",
	protocol.CheckCloseAll:       "a login may last longer than it should",
}

// Wrapping is the result of copying throwaway keys from the token to itself.
type Wrapping struct {
	Tried bool      `json:"tried"` // the SO PIN was given
	Error string    `json:"error,omitempty"`
	Keys  []Journey `json:"keys,omitempty"`

	refused bool // Error is about the device, not about the PIN
}

// Journey is the result of copying one throwaway key.
type Journey struct {
	Algorithm string `json:"algorithm"`
	Way       string `json:"way,omitempty"` // "": none works
	Weak      bool   `json:"weak"`          // the same blob was accepted with SENSITIVE=false
	Why       string `json:"why,omitempty"`
}

func (j Journey) failedOrWeak() bool { return j.Way == "" || j.Weak }

// Qualify tests everything that we would need of an HSM against a device that is not in the cluster yet. It creates throwaway keys, and
// at the end verifies that none is left. Copying by wrapping is tested end to end if m.SOPIN or m.DeviceSO is set. Like [Diagnose] it
// reports trouble in its result.
func Qualify(ctx context.Context, m hsmconfig.HSM, o Options) Qualification {
	q := Qualification{At: time.Now().UTC().Truncate(time.Second), Version: o.Version, Module: m.Module}

	// The device itself is to be tested, so a profile from an earlier qualification must not steer the calls. The names of enrolled keys
	// must not get into the report.
	m.Profile = nil
	o.Keys = nil
	q.Diagnosis, q.Facts = examine(ctx, m, o, qualify)

	// Wrapping needs the SO, whose last attempt is never used for a test.
	hasSO := m.SOPIN != nil || m.DeviceSO
	switch flags := q.Facts.Token.Flags; {
	case !q.Diagnosis.OK || !hasSO:
	case q.Facts.TokenObjectsOnly:
		q.Wrapping = Wrapping{Tried: true, Error: errNoSessionObjects.Error(), refused: true}
	case strings.Contains(flags, "SO_PIN_FINAL_TRY"), strings.Contains(flags, "SO_PIN_LOCKED"):
		q.Wrapping = Wrapping{Tried: true, Error: soPINSpared}
	default:
		what := "throwaway keys are copied by wrapping"
		if m.DeviceSO {
			what += "; the device requires the vendor's quorum, twice"
		}
		o.report(what)
		q.Wrapping = testWrapping(ctx, m, q.Facts.Token.Serial)
	}

	q.setVerdict()
	if q.Verdict != VerdictNone {
		o.report("throwaway keys are imported")
		if err := q.testImports(ctx, m); err != nil {
			q.importError = clip(err)
		}
	}

	if o.Survey && q.Diagnosis.OK {
		o.report("asking the device for its profile")
		if err := q.survey(ctx, m); err != nil {
			q.NoProfile = err.Error()
		}
	}

	// A PIN that was not accepted is not tried again, and without a login no key was generated.
	loggedIn := slices.ContainsFunc(q.Diagnosis.Steps, func(s protocol.Step) bool { return s.Name == "login" && s.OK })
	if loggedIn && ctx.Err() == nil {
		step := removeThrowAwayKeys(ctx, m, o)
		q.Diagnosis.Steps = append(q.Diagnosis.Steps, step)
		q.Diagnosis.OK = q.Diagnosis.OK && step.OK
	}

	q.setVerdict()
	return q
}

const soPINSpared = "the SO PIN was not used: it is locked, or one more wrong one locks it"

// removeThrowAwayKeys has a new process search the token, because the earlier processes may have crashed, and some modules show a
// process only the keys that were there when it began.
func removeThrowAwayKeys(ctx context.Context, m hsmconfig.HSM, o Options) protocol.Step {
	d, _ := examine(ctx, m, o, cleanUp)
	step := d.Steps[len(d.Steps)-1]
	if step.Name == protocol.StepCleanUp {
		return step
	}

	step, _ = d.Trouble()
	step.Name = protocol.StepCleanUp
	step.Detail = `the token could not be searched for keys whose labels begin with "throw-away-": ` + step.Detail
	return step
}

// testWrapping copies throwaway keys as real ones are copied, with two processes that play source and target on the same
// token.
func testWrapping(ctx context.Context, m hsmconfig.HSM, serial string) (w Wrapping) {
	w.Tried = true
	fail := func(err error) Wrapping {
		w.refused = !errors.Is(err, protocol.ErrPIN) && ctx.Err() == nil
		w.Error = clip(err)
		return w
	}

	src, err := process.StartCeremony(ctx, process.Launcher{HSM: m}, serial, protocol.Approval{}, true)
	if err != nil {
		return fail(err)
	}
	defer src.End()

	var tr protocol.Transport
	if err := src.Do(ctx, protocol.CmdTransport, struct{}{}, &tr); err != nil {
		return fail(err)
	}

	dst, err := process.StartCeremony(ctx, process.Launcher{HSM: m}, serial, protocol.Approval{}, true)
	if err != nil {
		return fail(err)
	}
	defer dst.End()

	profile := src.Token.Profile
	types := []uint{keyalg.KeyTypeEC, keyalg.KeyTypeRSA, keyalg.KeyTypeAES}
	if protocol.TestAlgorithm(keyalg.KeyTypeMLDSA, profile, profile) != "" {
		types = append(types, keyalg.KeyTypeMLDSA)
	}
	if err := transfer.ExchangeWrappingKeys(ctx, src, dst, protocol.NewKEKs{Transport: tr, Types: types}); err != nil {
		return fail(err)
	}

	between := protocol.WaysBetween(src.Token.Mechanisms, dst.Token.Mechanisms)
	for _, typ := range types {
		j := Journey{Algorithm: protocol.TestAlgorithm(typ, profile, profile)}
		var key protocol.TestKey
		if err := src.Do(ctx, protocol.CmdWrapTest, protocol.WrapTest{Algorithm: j.Algorithm, Ways: between}, &key); err != nil {
			// EC and RSA keys are required. The other types are optional and come last, because an error ends the ceremony
			// process.
			if typ == keyalg.KeyTypeEC || typ == keyalg.KeyTypeRSA {
				return fail(err)
			}
			j.Why = err.Error()
			w.Keys = append(w.Keys, j)
			break
		}

		var v protocol.TestVerdict
		if err := dst.Do(ctx, protocol.CmdUnwrapTest, key, &v); err != nil {
			return fail(err)
		}
		j.Weak = v.Weak
		j.Why = v.Why

		if v.Way >= 0 && v.Way < len(protocol.Ways) {
			j.Way = protocol.Ways[v.Way].Name
			j.Why = ""
		}

		w.Keys = append(w.Keys, j)
	}

	return w
}

// honoured reports whether a protection was tested and held.
func (q *Qualification) honoured(names ...string) bool {
	for _, name := range names {
		if !q.testedWithResult(name, true) {
			return false
		}
	}
	return true
}

// refuted reports whether a protection was tested and did not hold.
func (q *Qualification) refuted(name string) bool {
	return q.testedWithResult(name, false)
}

// testedWithResult reports whether a protection was tested, with that result. An untested protection has neither result.
func (q *Qualification) testedWithResult(name string, honoured bool) bool {
	return slices.ContainsFunc(q.Facts.Checks, func(c protocol.Check) bool {
		tested := c.Name == name && c.Known
		return tested && c.Honoured == honoured
	})
}

// setVerdict decides what the HSM can be. It first looks for what rules it out altogether, and then prefers wrapping to native
// replication. It replaces an earlier verdict.
func (q *Qualification) setVerdict() {
	q.Why = nil
	q.Weaknesses = nil
	because := func(v Verdict, format string, args ...any) {
		q.Verdict = v
		q.Why = append(q.Why, fmt.Sprintf(format, args...))
	}
	q.collectWeaknesses()

	// SENSITIVE must have been seen to hold. The other two protections rule the HSM out only if they were seen to fail.
	probe := slices.ContainsFunc(q.Facts.Algorithms, func(a protocol.AlgorithmFacts) bool { return a.Name == keyalg.Probe && a.OK })
	trouble, bad := q.Diagnosis.Trouble()
	switch {
	case bad && trouble.Name != protocol.StepCleanUp:
		because(VerdictNone, "%s: %s", stepName(trouble), trouble.Detail)
		return
	case q.Profile != nil && q.Profile.IDBytes > 0:
		because(VerdictNone, "%v", device.ShortIDError(q.Profile.IDBytes))
		return
	case !probe:
		because(VerdictNone, "it cannot hold the probe key that each HSM needs: %s keys cannot be generated or do not sign", keyalg.Probe)
		return
	case !q.honoured(protocol.CheckSensitive, protocol.CheckSticky):
		because(VerdictNone, "private keys are not secret in it: they can be read, or made readable")
		return
	case q.refuted(protocol.CheckUnextractable):
		because(VerdictNone, "private keys are not secret in it: anyone with the PIN can extract even those that are not extractable")
		return
	case q.refuted(protocol.CheckCopy):
		because(VerdictNone, "private keys are not secret in it: anyone with the PIN can make a weaker copy of them")
		return
	}

	if why := q.whyNoWrapping(); why == "" {
		because(VerdictWrap, "a throwaway key of each kind was copied end to end, and unwrapping with weaker attributes was refused")
		return
	} else if q.honoured(protocol.CheckNativeTemplate, protocol.CheckExtractable) {
		because(VerdictNative, "keys are generated sensitive and non-extractable, and stay so")
		q.Why = append(q.Why, "not by wrapping: "+why)
		return
	}

	because(VerdictNone,
		"neither the attributes of copies by wrapping nor those of non-extractable keys are honoured; weak_unwrap: "+
			"true would accept it at the price of the weaknesses below")
}

// whyNoWrapping returns why keys cannot be copied by wrapping, or "".
func (q *Qualification) whyNoWrapping() string {
	for _, name := range []string{protocol.CheckWrapTemplate, protocol.CheckTrusted, protocol.CheckWrapTrusted} {
		if !q.honoured(name) {
			if !q.refuted(name) {
				return fmt.Sprintf("the check %q could not be made", name)
			}
			return fmt.Sprintf("the check %q failed", name)
		}
	}

	if !q.Wrapping.Tried {
		return "it was not tried; give --so-pin"
	}
	if q.Wrapping.Error != "" {
		return q.Wrapping.Error
	}

	for _, j := range q.Wrapping.Keys {
		switch {
		case j.Way == "" && !keyalg.IsMLDSA(j.Algorithm): // for ML-DSA, this is only a weakness
			return fmt.Sprintf("no wrapping method works for %s: %s", j.Algorithm, j.Why)
		case j.Weak:
			return "CKA_UNWRAP_TEMPLATE is ignored"
		}
	}

	return ""
}

// collectWeaknesses collects the HSM's shortcomings.
func (q *Qualification) collectWeaknesses() {
	add := func(means, format string, args ...any) {
		q.Weaknesses = append(q.Weaknesses, Weakness{fmt.Sprintf(format, args...), means})
	}
	for _, s := range q.Diagnosis.Steps {
		if s.Failed() {
			add(s.Cause, "%s: %s", stepName(s), s.Detail)
		}
	}

	for _, c := range q.Facts.Checks {
		switch {
		case !c.Known:
			consequence := strings.TrimSuffix(meanings[c.Name], neverUse)
			add("if it is not enforced, "+consequence, "%s: not tested (%s)", c.Name, c.Detail)
		case !c.Honoured:
			add(meanings[c.Name], "%s: no (%s)", c.Name, c.Detail)
		}
	}

	if device.IsCard(q.Module) {
		add("anyone with the PIN can export encrypted keys, which the DKEK's file and password decrypt",
			"a card with a device key encryption key (DKEK) exports keys outside PKCS#11")
	}

	for _, a := range q.Facts.Algorithms {
		if !a.OK && a.Call != "" { // without a call, the module does not claim to have it
			add("no keys of this algorithm on this HSM, and no copies of such keys to it", "%s: %s %s", a.Name, a.Call, a.Detail)
		}
	}

	for _, j := range q.Wrapping.Keys {
		if j.Way == "" && keyalg.IsMLDSA(j.Algorithm) {
			add("ML-DSA keys must be confined to this HSM, and get no backup", "no wrapping method works for %s: %s", j.Algorithm, j.Why)
		}
		if j.Weak {
			add("anyone with this HSM's PIN during a ceremony can read the keys that it is given",
				"CKA_UNWRAP_TEMPLATE is ignored for %s", j.Algorithm)
		}
	}

	if q.Wrapping.Error != "" {
		add("keys cannot be copied by wrapping", "wrapping: %s", q.Wrapping.Error)
	}
	if q.importError != "" {
		add("keys cannot be imported on this HSM", "import: %s", q.importError)
	}
	for _, j := range q.failedImports {
		add("such keys cannot be imported on this HSM", "import of %s: %s", j.Algorithm, j.Why)
	}
	if n := q.Facts.Sessions.Opened; n > 0 && n <= protocol.FirstSessions {
		add(fmt.Sprintf("a worker begins with %d sessions and one for control; this HSM will be slow", protocol.FirstSessions),
			"only %d sessions", n)
	}
}

// stepName names the step and its call.
func stepName(s protocol.Step) string {
	out := s.Name
	if s.Call != "" {
		out = s.Call
	}
	if s.Code != "" {
		out += " " + s.Code
	}
	return out
}

// clip returns the beginning of an error's text, because the output of a crash is long.
func clip(err error) string {
	text := err.Error()
	return strings.ToValidUTF8(text[:min(len(text), 400)], "")
}

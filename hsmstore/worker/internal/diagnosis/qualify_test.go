package diagnosis

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
)

// acceptsAndShows makes C_SetAttributeValue accept anything, and from then on every key shows the new value of one attribute.
func acceptsAndShows(quirks *tokentest.Quirks, attribute uint, value bool) {
	quirks.Handle(tokentest.SetAttributeValue, func(tokentest.Call) pkcs11.Error {
		quirks.ShowAttribute(attribute, value)
		return pkcs11.CKR_OK
	})
}

func TestProtectionsOfOtherDevicesAreReported(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	sensitive := func(q *qualifier) { q.testSensitive(p256) }
	extractable := func(q *qualifier) { q.testExtractable(p256) }
	copies := func(q *qualifier) { q.testCopies(p256) }
	wrapWithTrusted := func(q *qualifier) { q.testWrapWithTrusted(p256) }
	cannotWrap := func() { quirks.Answer(tokentest.WrapKey, pkcs11.CKR_FUNCTION_NOT_SUPPORTED) }

	for name, c := range map[string]struct {
		device func()
		test   func(*qualifier)
		check  string
		want   string // the verdict, and the beginning of the detail
	}{
		"it shows an empty private key": {
			func() { quirks.ShowAttribute(pkcs11.CKA_VALUE, "") },
			sensitive, protocol.CheckSensitive, "true: reading CKA_VALUE",
		},
		"it generates no extractable keys": {
			func() { quirks.AnswerFirst(tokentest.GenerateKeyPair, 1, pkcs11.CKR_TEMPLATE_INCONSISTENT) },
			sensitive, protocol.CheckSensitive, "true: reading CKA_VALUE",
		},
		"it shows the private key": {
			func() { quirks.ShowAttribute(pkcs11.CKA_VALUE, "x") },
			sensitive, protocol.CheckSensitive, "false: reading CKA_VALUE",
		},
		"its keys are never marked sensitive": {
			func() { quirks.ShowAttribute(pkcs11.CKA_SENSITIVE, false) },
			sensitive, protocol.CheckSticky, "true: clearing CKA_SENSITIVE: refused",
		},
		"it clears SENSITIVE": {
			func() { acceptsAndShows(quirks, pkcs11.CKA_SENSITIVE, false) },
			sensitive, protocol.CheckSticky, "false: clearing CKA_SENSITIVE: accepted",
		},
		"it clears SENSITIVE, and cannot wrap": {
			func() {
				acceptsAndShows(quirks, pkcs11.CKA_SENSITIVE, false)
				cannotWrap()
			},
			sensitive, protocol.CheckSticky, "true: clearing CKA_SENSITIVE: accepted, but the key can still neither be read nor wrapped",
		},
		"it cannot wrap": {cannotWrap, extractable, protocol.CheckUnextractable, "true: the module wraps no keys"},
		"it sets EXTRACTABLE, and cannot wrap": {
			func() {
				acceptsAndShows(quirks, pkcs11.CKA_EXTRACTABLE, true)
				cannotWrap()
			},
			extractable, protocol.CheckExtractable, "true: making a key extractable later: accepted, but the module still wraps no keys",
		},
		"it hides EXTRACTABLE": {
			func() { quirks.RefuseAttribute(pkcs11.CKA_EXTRACTABLE, pkcs11.CKR_ATTRIBUTE_TYPE_INVALID) },
			extractable, protocol.CheckExtractable, "true: making a key extractable later: refused",
		},
		"it makes weaker copies": {
			func() { quirks.Answer(tokentest.CopyObject, pkcs11.CKR_OK) },
			copies, protocol.CheckCopy, "false: a copy with SENSITIVE=false: accepted",
		},
		"it hides TRUSTED": {
			func() { quirks.RefuseAttribute(pkcs11.CKA_TRUSTED, pkcs11.CKR_ATTRIBUTE_TYPE_INVALID) },
			(*qualifier).testTrusted, protocol.CheckTrusted, "false: the module does not know CKA_TRUSTED",
		},
		"it refuses WRAP_WITH_TRUSTED": {
			func() { quirks.AnswerAfter(tokentest.GenerateKeyPair, 1, pkcs11.CKR_ATTRIBUTE_TYPE_INVALID) },
			wrapWithTrusted, protocol.CheckWrapTrusted, "untested: no key to test with: CKR_ATTRIBUTE_TYPE_INVALID",
		},
		"it ignores WRAP_WITH_TRUSTED": {
			func() { quirks.ShowOutput(tokentest.WrapKey, []byte("key")) },
			wrapWithTrusted, protocol.CheckWrapTrusted, "false: an untrusted AES key wrapped the private key",
		},
	} {
		quirks.Reset()
		c.device()
		q := &qualifier{examiner: e}
		listen(t, e, func() { c.test(q) })

		var got string
		for _, check := range q.facts.Checks {
			if check.Name == c.check {
				got = verdictOf(check) + ": " + check.Detail
			}
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: the check %q is %q, want %q", name, c.check, got, c.want)
		}
	}
}

// The parent attributes a crash to the last announcement, so a check must name itself before its first call.
func TestChecksAnnounceThemselvesBeforeEachCall(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	q := &qualifier{examiner: e}
	quirks.Answer(tokentest.CopyObject, pkcs11.CKR_OK)
	quirks.Answer(tokentest.WrapKey, pkcs11.CKR_KEY_UNEXTRACTABLE)
	q.mechs = []uint{protocol.MechAESKeyWrap}

	heard := listen(t, e, func() {
		q.testSensitive(p256)
		q.testExtractable(p256)
		q.testCopies(p256)
		q.testTrusted()

		quirks.Reset()
		q.mechs = []uint{protocol.MechAESKeyWrapPad}
		q.testWrapWithTrusted(p256)
	})

	const wrap = "C_GenerateKey C_WrapKey"
	for check, want := range map[string]string{
		protocol.CheckSticky:        "C_SetAttributeValue C_GetAttributeValue",
		protocol.CheckUnextractable: "C_WrapKey " + wrap,
		protocol.CheckExtractable:   "C_GenerateKeyPair C_SetAttributeValue",
		protocol.CheckCopy:          "C_GenerateKeyPair C_CopyObject " + wrap + " C_DestroyObject",
		protocol.CheckTrusted:       "C_GenerateKey C_SetAttributeValue",
		protocol.CheckWrapTrusted:   "C_GenerateKeyPair " + wrap + " C_GenerateKeyPair C_SetAttributeValue " + wrap,
	} {
		expect.Equal(t, "the calls of "+check, heard.callsOf(check), want)
	}
}

func TestEachAlgorithmSignsAnotherText(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	signed := map[string]bool{}
	quirks.Handle(tokentest.Sign, func(c tokentest.Call) pkcs11.Error {
		signed[string(c.Bytes(1))] = true
		return c.Pass()
	})

	q := &qualifier{examiner: e}
	listen(t, e, func() {
		q.testAlgorithm(p256)
		q.testAlgorithm(p256)
	})
	expect.Equal(t, "the different digests", len(signed), 2)
	expect.Equal(t, "the objects afterwards", len(must(e.tok.FindAll(nil))), 0)
}

// After a restart of the module, the key is found by its CKA_ID.
func TestKeysForAllowedMechanismsHaveIDsOfTheirOwn(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	ids := map[string]bool{}
	quirks.Handle(tokentest.GenerateKeyPair, func(c tokentest.Call) pkcs11.Error {
		ids[c.Template(4)[pkcs11.CKA_ID]] = true
		return removed
	})

	q := &qualifier{examiner: e}
	listen(t, e, func() {
		q.testAllowedMechanisms()
		q.testAllowedMechanisms()
	})
	expect.Equal(t, "the different IDs", len(ids), 2)
}

func TestSpeedIsMeasuredByTheClock(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	quirks.Answer(tokentest.SignInit, pkcs11.CKR_OK)

	// Each signature takes two calls. The first one is slow.
	quirks.Handle(tokentest.Sign, func(tokentest.Call) pkcs11.Error {
		if quirks.Calls(tokentest.Sign) == 1 {
			time.Sleep(time.Second)
		}
		time.Sleep(50 * time.Millisecond)
		return pkcs11.CKR_OK
	})

	q := &qualifier{examiner: e}
	listen(t, e, func() { synctest.Test(t, func(*testing.T) { q.measureSpeed() }) })

	expect.Equal(t, "the usual latency", q.facts.Latency, 100*time.Millisecond)
	expect.Equal(t, "the worst latency", q.facts.LatencyWorst, 1100*time.Millisecond)
	expect.Equal(t, "the rates", q.facts.Rates, []protocol.Rate{
		{Sessions: 1, PerSecond: 10}, {Sessions: 4, PerSecond: 40}, {Sessions: 16, PerSecond: 160},
	})
	expect.Equal(t, "the signatures", quirks.Calls(tokentest.SignInit), latencyTries+5*(1+4+16))
}

func TestSpeedIsNotMeasuredWithAKeyThatFails(t *testing.T) {
	e, quirks := onQuirkyToken(t)
	quirks.Answer(tokentest.SignInit, removed)

	q := &qualifier{examiner: e}
	listen(t, e, q.measureSpeed)
	expect.Equal(t, "the facts", q.facts, protocol.Facts{SpeedNote: "CKR_DEVICE_REMOVED: the token was removed"})
}

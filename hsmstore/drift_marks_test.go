package hsmstore_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// findings returns the kind, key and HSM of each finding of a new drift check.
func (s *simulated) findings() (all []string) {
	s.t.Helper()

	d, err := s.Store.Drift.Verify(s.ctx)
	expect.ErrorIs(s.t, "Verify", err, nil)
	for _, f := range d.Findings {
		all = append(all, strings.Join(strings.Fields(fmt.Sprint(f.Kind, " ", f.Key, " ", f.HSM)), " "))
	}
	return all
}

func TestKeyThatFailsItsProofIsOutOfUseUntilItPassesAnother(t *testing.T) {
	t.Parallel()

	for finding, vendor := range map[string]func(*storetest.Token){
		"unproved papers m1": func(*storetest.Token) {},
		"warning papers m1":  withWarnings(),
	} {
		s := copySimulated(t)
		s.Change("m1", vendor)
		s.open()
		s.At(storetest.Step{Name: "m1: sign", Nth: 3}, answering(protocol.StatusKeyFault)) // after checkpoint-m1 and issuing

		expect.Equal(t, "the findings", s.findings(), []string{finding})
		expect.Equal(t, "where the key is used", s.readyOn("papers"), []string{"m2"})

		s.Fail("entry key-proof intent")
		expect.Error(t, "a check that is interrupted", errorOf(s.Store.Drift.Verify(s.ctx)), injected)
		expect.Equal(t, "where the key is used after that", s.readyOn("papers"), []string{"m2"})

		expect.Equal(t, "the findings of a whole check", s.findings(), nil)
		expect.Equal(t, "where the key is used in the end", s.readyOn("papers"), []string{"m1", "m2"})
	}
}

func TestKeyWithoutAnEntryIsUsedNowhere(t *testing.T) {
	t.Parallel()
	s := newSimulated(t, withCreationEntry("papers", 0))
	s.Change("m1", func(token *storetest.Token) {
		token.Objects = slices.DeleteFunc(token.Objects, func(o hsmstore.TokenObject) bool { return strings.HasSuffix(o.Label, "issuing") })
	})

	expect.Equal(t, "the findings, by kind", s.findings(), []string{"absent issuing m1", "no-birth papers"})
	expect.Equal(t, "where the key is used", s.readyOn("papers"), nil)
}

func TestOnlyChangesOfTheFindingsAreRecorded(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.Change("m1", withWarnings(device.Warning{Text: "a replica is unreachable"}))
	s.open()

	s.findings()
	s.findings()
	s.Change("m1", withWarnings())
	s.findings()

	s.expectEntries(audit.OpKeyDrift,
		fields{
			audit.TagState: "drift", audit.TagReason: "1 findings",
			audit.TagFindings: listField("warning HSM m1: a replica is unreachable"),
		},
		fields{audit.TagState: "clean"},
	)
}

func TestChangeOfAModulesWarningsBringsACheck(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.Change("m1", withWarnings())
	s.open()
	isChecked := func() bool {
		s.Reset()
		s.hooks().CheckWarnings(s.ctx)
		return s.Count("m1: objects") > 0
	}

	expect.Equal(t, "a check at first", isChecked(), true)
	expect.Equal(t, "a check without a change", isChecked(), false)

	s.Change("m1", withWarnings(device.Warning{Text: "a replica is unreachable"}))
	expect.Equal(t, "a check after a change", isChecked(), true)

	// The last check did not reach the HSM, so its warning is no longer among the findings.
	s.drain("m1")
	s.findings()
	must(s.Store.Membership.Admit(s.ctx, "m1", "a test"))
	expect.Equal(t, "a check after its return", isChecked(), true)
}

func TestOnlyAManualCheckLogsInAgainAtOnce(t *testing.T) {
	t.Parallel()
	s := onOneHSM(t)
	s.Always("m1: log in", func() error { return protocol.Faultf(protocol.ExitPIN, "a wrong PIN") })

	s.hooks().CheckPeriodically(s.ctx)
	expect.Equal(t, "the logins of a periodic check", s.Count("m1: log in"), 0)
	expect.Equal(t, "the findings of a manual check", s.findings(), []string{"pin m1"})

	s.Fail("m1: objects")
	s.hooks().CheckPeriodically(s.ctx)
	s.expectLog("keys could not be verified")
}

func TestPINIsCheckedHourlyAgainOnceALoginHasSucceeded(t *testing.T) {
	t.Parallel()
	s := onOneHSM(t)
	loginsAfterAnHour := func() int {
		s.Reset()
		expect.ErrorIs(t, "the hourly check", s.hooks().CheckPINHourly(s.ctx, "m1"), nil)
		return s.Count("m1: log in")
	}

	s.Fail("m1: log in")
	expect.Equal(t, "the findings with an unclear login", s.findings(), nil)
	expect.Equal(t, "the logins after that", loginsAfterAnHour(), 0)

	s.findings()
	expect.Equal(t, "the logins after a success", loginsAfterAnHour(), 1)
}

func TestFindingOfAnUnknownKeyIsOutdatedByANewKey(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.Change("m1", withUnknownKey)

	expect.Equal(t, "the findings", s.findings(), []string{"unknown m1"})
	expect.Equal(t, "outdated at first", s.hooks().DriftIsOutdated(), false)

	must(s.generateKey(documentKey("new", "m1")))
	expect.Equal(t, "outdated after a new key", s.hooks().DriftIsOutdated(), true)
}

func withUnknownKey(token *storetest.Token) {
	token.Objects = append(token.Objects, hsmstore.TokenObject{Class: "private-key", CKAID: "01", Label: "chancery:code:unknown"})
}

func TestKeySetDoesNotDependOnTheOrderOfTheKeys(t *testing.T) {
	key := func(spki string) hsmstore.KeyInfo {
		return hsmstore.KeyInfo{SPKI: []byte(spki), Members: []string{"m1"}}
	}
	m1 := hsmstore.HSMStatus{Name: "m1"}

	n, one := m1.KeySet([]hsmstore.KeyInfo{key("a"), key("b")})
	_, other := m1.KeySet([]hsmstore.KeyInfo{key("b"), key("a")})

	expect.Equal(t, "the number of keys", n, 2)
	expect.Equal(t, "the digest", other, one)
}

func TestFourDigitsOfItsHashFindAKey(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	hash := quorum.HexHash(s.key("papers").SPKIHash())

	for digits, want := range map[int]bool{3: false, 4: true} {
		found := slices.ContainsFunc(s.Store.Find(hash[:digits]), func(k hsmstore.KeyInfo) bool { return k.Name == "papers" })
		expect.Equal(t, fmt.Sprint("found by ", digits, " digits"), found, want)
	}
}

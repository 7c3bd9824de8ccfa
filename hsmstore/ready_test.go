package hsmstore_test

import (
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
)

var pqSpec = hsmstore.KeySpec{Name: "post-quantum", Purpose: audit.PurposeDocument, Algorithm: keyalg.MLDSA44}

func withoutMLDSA(token *storetest.Token) { token.Profile.Lacks = keyalg.MLDSA }

// soPINsRead returns the tokens whose SO PINs a check of readiness asks for.
func (s *simulated) soPINsRead(check func() error) (hsms []string) {
	s.t.Helper()

	s.Reset()
	expect.ErrorIs(s.t, "the check", check(), nil)
	for _, step := range s.Taken() {
		if hsm, isRead := strings.CutSuffix(step.Name, ": read the SO PIN"); isRead {
			hsms = append(hsms, hsm)
		}
	}
	return hsms
}

func TestOnlyTheSOPINsThatACeremonyNeedsAreChecked(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	keys := s.Store.Lifecycle
	generation := func(spec hsmstore.KeySpec) func() error {
		return func() error { return keys.ReadyToGenerate(s.ctx, admin.Probe, spec) }
	}
	joining := func(role hsmstore.Role) func() error {
		cfg := s.HSM("m3")
		cfg.Role = role
		return func() error { return s.Store.Membership.ReadyToAdd(s.ctx, admin.Probe, cfg, "serial-m3") }
	}
	repair := func() error { return keys.ReadyToRepair(s.ctx, admin.Probe, "papers", "m2") }
	export := func() error { return keys.ReadyToExport(s.ctx, admin.Probe, exportOfPapers) }

	expect.Equal(t, "for a key on one HSM", s.soPINsRead(generation(documentKey("new", "m2"))), nil)
	expect.Equal(t, "for a key on all HSMs", s.soPINsRead(generation(documentKey("new"))), []string{"m1", "m2"})
	expect.Equal(t, "for a repair", s.soPINsRead(repair), []string{"m1", "m2"})
	expect.Equal(t, "for an export", s.soPINsRead(export), []string{"m1"})
	expect.Equal(t, "for an HSM that gets copies", s.soPINsRead(joining(hsmstore.RoleAll)), []string{"m1", "m3"})
	expect.Equal(t, "for an HSM that gets none", s.soPINsRead(joining(hsmstore.RoleCheckpoint)), nil)

	s.designate("far")
	expect.Equal(t, "for a key with a backup", s.soPINsRead(generation(documentKey("new"))), []string{"m1", "m2", "far"})
}

// Such a request is refused when it is made. Waiting for it would never end.
func TestNothingIsLackingForARequestThatIsWrong(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	keys := s.Store.Lifecycle
	terms, err := s.Store.Imports.BeginImportByID(s.ctx, "m1")
	must(err)
	defer func() { expect.ErrorIs(t, "closing the import", s.Store.Imports.CloseImport(), nil) }()
	s.Always("read the recipients", storetest.Failing)
	s.Always("m1: read the SO PIN", storetest.Failing)

	badExport := exportOfPapers
	badExport.Mechanism = "unknown"
	for what, err := range map[string]error{
		"ReadyToGenerate": keys.ReadyToGenerate(s.ctx, admin.Probe, documentKey("new", "unknown")),
		"ReadyToImport":   s.Store.Imports.ReadyToImport(s.ctx, admin.Probe, terms.Session, hsmstore.ImportSpec{}),
		"ReadyToRepair":   keys.ReadyToRepair(s.ctx, admin.Probe, "unknown", "m1"),
		"ReadyToExport":   keys.ReadyToExport(s.ctx, admin.Probe, badExport),
		"ReadyToDestroy":  keys.ReadyToDestroy(s.ctx, "unknown"),
		"ReadyToBackUp":   s.Store.Backups.ReadyToBackUp(s.ctx, admin.Probe, "unknown", ""),
	} {
		expect.ErrorIs(t, what, err, nil)
	}

	expect.Error(t, "ReadyToGenerate of a valid key", keys.ReadyToGenerate(s.ctx, admin.Probe, documentKey("new")), injected)
}

func TestRequestsAreRefusedBeforeTheVote(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	keys := s.Store.Lifecycle

	for reason, change := range map[string]func(*hsmstore.KeySpec){
		"":                           func(*hsmstore.KeySpec) {},
		"must be 1 to 63":            func(spec *hsmstore.KeySpec) { spec.Name = "a name" },
		`"P-255" is unknown`:         func(spec *hsmstore.KeySpec) { spec.Algorithm = "P-255" },
		"only for the purpose":       func(spec *hsmstore.KeySpec) { spec.Algorithm = keyalg.Secp256k1 },
		"issuer keys have a subject": func(spec *hsmstore.KeySpec) { spec.Purpose = audit.PurposeIssuer },
		"cannot be copied":           func(spec *hsmstore.KeySpec) { spec.Algorithm = keyalg.Ed25519 },
	} {
		spec := documentKey("new")
		change(&spec)
		expect.Outcome(t, "MayGenerate", keys.MayGenerate(spec), reason)
	}

	s.interruptGeneration()
	expect.Error(t, "MayGenerate for other HSMs", keys.MayGenerate(documentKey("new", "m1")), "repeat it for the same HSMs")
	expect.Error(t, "MayGenerate for an unknown HSM", keys.MayGenerate(documentKey("new", "m9")), "are not all in the cluster")

	expect.ErrorIs(t, "MayDestroy", keys.MayDestroy("unknown"), hsmstore.ErrNoKey)
	expect.ErrorIs(t, "MayExport", keys.MayExport(admin.ExportParameters{Name: "unknown"}), hsmstore.ErrNoKey)
	expect.ErrorIs(t, "Disable", keys.Disable(s.ctx, "unknown", "a test"), hsmstore.ErrNoKey)
	expect.ErrorIs(t, "SplitSOPIN", s.Store.Custody.SplitSOPIN(s.ctx, nil, "unknown", 2), hsmstore.ErrNoHSM)
	expect.ErrorIs(t, "Deactivate", s.Store.Custody.Deactivate(s.ctx, "unknown", "a test"), hsmstore.ErrNoHSM)
}

func TestBlockingWarningHoldsUpGenerationAndDestruction(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.Change("m2", withWarnings(device.Warning{Text: "a Region is unreachable", Blocking: true}))
	s.open()

	for what, check := range map[string]func() error{
		"ReadyToGenerate": func() error { return s.Store.Lifecycle.ReadyToGenerate(s.ctx, admin.Probe, documentKey("new")) },
		"ReadyToDestroy":  func() error { return s.Store.Lifecycle.ReadyToDestroy(s.ctx, "papers") },
	} {
		expect.Error(t, what, check(), "HSM m2 cannot generate or destroy keys now: a Region is unreachable")

		s.Fail("m2: warnings")
		expect.Error(t, what+" without an answer", check(), "asking HSM m2 for its warnings")
	}
}

func TestBackupHSMMustBeAbleToHoldEveryKey(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	s.Change("far", withoutMLDSA)
	s.designate("far")
	const reason = "backup recipient far has no ML-DSA-44"

	ready := func(effort admin.Effort) error { return s.Store.Lifecycle.ReadyToGenerate(s.ctx, effort, pqSpec) }
	expect.Error(t, "ReadyToGenerate", ready(admin.Probe), reason)
	expect.Error(t, "ReadyToGenerate from memory", ready(admin.LastResult), reason)
	expect.Error(t, "GenerateKey", s.generateKey(pqSpec), reason)

	imported := importSpec()
	imported.Algorithm = keyalg.MLDSA44
	imported.SPKI = storetest.NewKey(keyalg.MLDSA44)
	imported.Mechanism = hsmstore.ImportRSAAES
	imported.Blob = append(imported.Blob, make([]byte, 64)...)
	expect.Error(t, "an import", s.importKey(imported), reason)

	must(s.Store.Backups.RemoveRecipient(s.ctx, granting(quorum.RemoveRecipientAct("far", "serial-far")), "far"))
	must(s.generateKey(pqSpec))
	_, err := s.Store.Backups.InspectRecipient(s.ctx, s.HSM("far"))
	expect.Error(t, "InspectRecipient", err, "the token of far has no ML-DSA-44")
}

func TestJoiningHSMGetsMLDSAKeysIfItsDeviceHasThem(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.Change("m2", withoutMLDSA)
	s.open()
	must(s.generateKey(pqSpec))

	expect.ErrorIs(t, "AddHSM", s.addHSM(s.HSM("m3"), nil), nil)
	expect.Equal(t, "the HSMs of the key", s.key(pqSpec.Name).HSMs(), []string{"m1", "m3"})

	s.drain("m2")
	expect.ErrorIs(t, "AddHSM of a drained HSM that lacks nothing", s.addHSM(s.HSM("m2"), nil), audit.ErrExists)
	s.Change("m2", func(token *storetest.Token) { token.Profile.Lacks = nil })
	expect.ErrorIs(t, "AddHSM after an upgrade of the device", s.addHSM(s.HSM("m2"), nil), nil)
	expect.Equal(t, "the HSMs of the key after the upgrade", s.key(pqSpec.Name).HSMs(), []string{"m1", "m3", "m2"})
}

func TestInspectionTellsWhetherAJoiningHSMNeedsMLDSAKeys(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.Change("m1", withoutMLDSA)
	s.open()
	long := pqSpec
	long.Name = "a-name-longer-than-any-other"
	must(s.generateKey(long))
	s.drain("m2")

	must(errorOf(s.Store.Membership.Inspect(s.ctx, s.HSM("m3"))))
	err := s.Store.Membership.ReadyToAdd(s.ctx, admin.Probe, s.HSM("m3"), "serial-m3")
	expect.Error(t, "ReadyToAdd", err, "no HSM that can wrap key "+long.Name+" is up")

	s.Change("m4", func(token *storetest.Token) { token.Profile.NameLength = len(long.Name) - 1 })
	_, err = s.Store.Membership.Inspect(s.ctx, s.HSM("m4"))
	expect.Error(t, "Inspect of a device with short labels", err, "could not hold key "+long.Name)
}

package hsmstore_test

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
)

func TestGenerationSurvivesEachFault(t *testing.T) {
	spec := hsmstore.KeySpec{Name: "orders", Purpose: audit.PurposeEncryption, Algorithm: keyalg.HMAC256}
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.designate("far")
		return s, func() error { return s.generateKey(spec) }
	}}.run(t)
}

// interruptGeneration leaves the key "new" unproved, and recorded on m1 only.
func (s *simulated) interruptGeneration() {
	s.Fail("entry key-replicate event")
	expect.Error(s.t, "the first generation", s.generateKey(documentKey("new")), injected)
}

func TestRepeatedGenerationSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.interruptGeneration()
		return s, func() error { return s.generateKey(documentKey("new")) }
	}}.run(t)
}

func importSpec(hsms ...string) hsmstore.ImportSpec {
	return hsmstore.ImportSpec{
		Name: "imported", Purpose: audit.PurposeDocument, Algorithm: "P-256", SPKI: storetest.NewKey("P-256"), HSMs: hsms,
		Mechanism: hsmstore.ImportRSAOAEP, Blob: bytes.Repeat([]byte{0xff}, protocol.ImportBits/8),
	}
}

// importKey imports a key on m1, in a session of its own.
func (s *simulated) importKey(spec hsmstore.ImportSpec) error {
	terms, err := s.Store.Imports.BeginImportByID(s.ctx, "m1")
	if err != nil {
		return err
	}
	return errorOf(s.Store.Imports.FinishImport(s.ctx, granting(spec.Act()), terms.Session, spec))
}

func TestImportSurvivesEachFault(t *testing.T) {
	t.Parallel()

	t.Run("with copies", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.designate("far")
		return s, func() error { return s.importKey(importSpec()) }
	}}.run)

	t.Run("on one HSM", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error { return s.importKey(importSpec("m1")) }
	}}.run)

	t.Run("repeated", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		spec := importSpec("m1")
		s.Fail("m1: sign")
		expect.Error(t, "the first import", s.importKey(spec), injected)
		return s, func() error { return s.importKey(spec) }
	}}.run)
}

// plantKey puts a key of another program on m1, and returns the spec that adopts it.
func (s *simulated) plantKey(weak ...string) hsmstore.AdoptSpec {
	object := hsmstore.TokenObject{
		Class: "private-key", CKAID: "0102", Label: "theirs", SPKI: storetest.NewKey("P-256"),
		Attributes: slices.Concat(storetest.Attributes, weak),
	}
	s.Change("m1", func(token *storetest.Token) { token.Objects = append(token.Objects, object) })
	return hsmstore.AdoptSpec{
		Name: "adopted", Purpose: audit.PurposeDocument, Algorithm: "P-256", HSM: "m1", Label: "theirs", AcceptWeak: weak,
	}
}

// adopt returns the grant that it has spent.
func (s *simulated) adopt(spec hsmstore.AdoptSpec) (*admin.Grant, error) {
	spec.DryRun = true
	found, err := s.Store.Lifecycle.Adopt(s.ctx, nil, spec)
	if err != nil {
		return nil, err
	}

	spec.DryRun = false
	grant := granting(found.Act)
	return grant, errorOf(s.Store.Lifecycle.Adopt(s.ctx, grant, spec))
}

func TestAdoptionSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		spec := s.plantKey()
		return s, func() error { return errorOf(s.adopt(spec)) }
	}}.run(t)
}

func (s *simulated) repair(key, hsm string) error {
	return s.Store.Lifecycle.Repair(s.ctx, granting(quorum.RepairKeyAct(key, hsm)), key, hsm)
}

func TestRepairSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error {
			err := s.repair("papers", "m2")

			// The copy is out of use from the start of the repair until its proof.
			expect.Equal(t, "whether m2 uses the key", slices.Contains(s.readyOn("papers"), "m2"), err == nil)
			return err
		}
	}, ignored: []string{"m1: load", "m2: load"}}.run(t)
}

func TestRepairReportsAWorkerThatDoesNotLoadTheKey(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	s.Fail("m2: load")
	expect.Error(t, "Repair", s.repair("papers", "m2"), "registering keys with HSM m2")
}

func TestDestructionSurvivesEachFault(t *testing.T) {
	t.Parallel()
	askingWorkers := []string{"m1: objects", "m2: objects"}

	t.Run("of a usable key", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error { return errorOf(s.destroy("papers")) }
	}, logged: askingWorkers}.run)

	t.Run("of an unfinished key", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.interruptGeneration()
		return s, func() error { return errorOf(s.destroy("new")) }
	}, logged: askingWorkers}.run)
}

var exportOfPapers = admin.ExportParameters{Name: "papers", WrappingKey: storetest.WrappingKey(2048), Mechanism: hsmstore.ImportRSAAES}

func (s *simulated) exportGrant() *admin.Grant {
	p := exportOfPapers
	return granting(quorum.ExportKeyAct(p.Name, s.key(p.Name).SPKIHash(), sha256.Sum256(p.WrappingKey), p.Mechanism))
}

func (s *simulated) export(p admin.ExportParameters) error {
	return errorOf(s.Store.Lifecycle.Export(s.ctx, s.exportGrant(), p, func() error { return s.Take("ask the caller") }))
}

func TestExportSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error { return s.export(exportOfPapers) }
	}}.run(t)
}

func (s *simulated) backUp(name string) error {
	return errorOf(s.Store.Backups.Backup(s.ctx, granting(quorum.BackupAct(name, "serial-"+name)), name))
}

func TestBackupsSurviveEachFault(t *testing.T) {
	t.Parallel()

	t.Run("designation", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		return s, func() error {
			candidate, err := s.Store.Backups.InspectRecipient(s.ctx, s.HSM("far"))
			if err != nil {
				return err
			}
			return errorOf(s.Store.Backups.Designate(s.ctx, granting(candidate.Acts...), s.HSM("far")))
		}
	}, logged: []string{"far: drop the KEKs"}}.run)

	t.Run("backup", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.designate("far")
		return s, func() error { return s.backUp("far") }
	}}.run)

	t.Run("verification", faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		s.designate("far")
		must(s.backUp("far"))
		return s, func() error { return errorOf(s.Store.Backups.VerifyBackup(s.ctx, "far")) }
	}}.run)
}

func TestDriftCheckSurvivesEachFault(t *testing.T) {
	// A proof that finds no HSM free is retried by the next check, and a token that admits no second process says nothing about its PIN.
	logged := []string{"m1: sign", "m1: read the user PIN", "m1: open", "m1: count wrong PINs", "m1: log in"}

	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := copySimulated(t)
		s.Change("m1", withWarnings(device.Warning{Text: "a replica is unreachable"}))
		s.open()
		s.drain("m2")
		return s, func() error { return errorOf(s.Store.Drift.Verify(s.ctx)) }
	}, logged: logged}.run(t)
}

func TestSecretSurvivesEachFault(t *testing.T) {
	faultSweep{prepare: func(t *testing.T) (*simulated, func() error) {
		s := newSimulated(t)
		must(s.generateKey(hsmstore.KeySpec{Name: "secret", Purpose: audit.PurposeSecret, Algorithm: keyalg.HMAC256, HSMs: []string{"m1"}}))
		return s, func() error { return errorOf(s.key("secret").Secret(s.ctx, "label", "test")) }
	}, logged: []string{"m1: sign"}}.run(t)
}

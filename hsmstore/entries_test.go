package hsmstore_test

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/logformat"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/expect"
)

// fields are all the fields of an entry.
type fields map[audit.Tag]string

// entries returns the fields of the entries of an operation, oldest first.
func (s *simulated) entries(op audit.Op) (all []fields) {
	for i := range s.DB.Size() {
		entry := s.DB.Leaf(i)
		if entry.Op != op {
			continue
		}

		one := fields{}
		for _, f := range entry.Fields {
			one[f.Tag] = string(f.Value)
		}
		all = append(all, one)
	}
	return all
}

func (s *simulated) expectEntries(op audit.Op, want ...fields) {
	s.t.Helper()
	expect.Equal(s.t, "the entries of "+op.String(), s.entries(op), want)
}

func hashField(hash [32]byte) string { return string(hash[:]) }

func numberField(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }

func listField(items ...string) string {
	var list [][]byte
	for _, item := range items {
		list = append(list, []byte(item))
	}
	return string(logformat.EncodeList(list...))
}

// creation returns the fields of each entry that brings a key into the cluster, with some more.
func creation(k *hsmstore.Key, hsm string, grant *admin.Grant, more fields) fields {
	all := fields{
		audit.TagKey: hashField(k.SPKIHash()), audit.TagKeyName: k.Name(), audit.TagSPKI: string(k.SPKI()),
		audit.TagPurpose: string([]byte{byte(k.Purpose())}), audit.TagAlgorithm: string(k.AlgorithmIdentifier()),
		audit.TagMember: hsm, audit.TagSerialNumber: "serial-" + hsm, audit.TagAttributes: listField(storetest.Attributes...),
		audit.TagGrant: hashField(grant.Hash()),
	}
	maps.Copy(all, more)
	return all
}

func TestEntryOfAnAdoption(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	spec := s.plantKey("DERIVE=true")
	spec.Attestation = []byte("the vendor's evidence")

	grant, err := s.adopt(spec)
	expect.ErrorIs(t, "Adopt", err, nil)

	s.expectEntries(audit.OpKeyAdopt, creation(s.key("adopted"), "m1", grant, fields{
		audit.TagAttributes: listField("SENSITIVE=true", "SIGN=true", "DERIVE=true"), audit.TagWeak: listField("DERIVE=true"),
		audit.TagAttestation: "the vendor's evidence",
	}))

	adopted := s.Store.Find("adopted")[0]
	expect.Equal(t, "how the key is found again", adopted.Adopted, &hsmstore.Adopted{CKAID: []byte{1, 2}, Weak: spec.AcceptWeak})
	expect.Equal(t, "whether the key has an ID of its own", adopted.ID != hsmstore.KeyID{}, true)
}

func TestEntryOfAnImport(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	spec := importSpec()

	expect.ErrorIs(t, "the import", s.importKey(spec), nil)

	mechanism := fields{audit.TagMechanism: "RSA-OAEP, OAEP SHA-256, at once"}
	s.expectEntries(audit.OpKeyImport, creation(s.key("imported"), "m1", granting(spec.Act()), mechanism))
}

func TestEntryOfAnExport(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	expect.ErrorIs(t, "Export", s.export(exportOfPapers), nil)

	s.expectEntries(audit.OpKeyExport, fields{
		audit.TagKey: hashField(s.key("papers").SPKIHash()), audit.TagKeyName: "papers", audit.TagMember: "m1",
		audit.TagGrant: hashField(s.exportGrant().Hash()), audit.TagMechanism: "RSA-AES, OAEP SHA-256",
		audit.TagRecipient: fmt.Sprintf("%x", sha256.Sum256(exportOfPapers.WrappingKey)),
		audit.TagSubject:   hashField(sha256.Sum256([]byte("exported"))),
	})
}

func TestEntriesOfARestore(t *testing.T) {
	t.Parallel()
	s := emptySimulated(t, "far")
	s.open()
	r := restoration(t)
	r.Keys[0].State = hsmstore.KeyDisabled
	grant := granting(s.Store.Bootstrap.RestoreActs(r.Manifest)...)

	expect.ErrorIs(t, "the restore", s.restore(r), nil)

	manifest := hashField(r.Manifest)
	s.expectEntries(audit.OpRestore,
		fields{
			audit.TagManifest: manifest, audit.TagSource: r.Origin, audit.TagGrant: hashField(grant.Hash()),
			audit.TagWarrant: string(logformat.EncodeList(r.SignedApproval.Evidence()...)), audit.TagPredecessor: string(r.Genesis),
		},
		creation(s.key("papers"), "far", grant, fields{audit.TagManifest: manifest, audit.TagSource: r.Origin, audit.TagState: "disabled"}),
		fields{
			audit.TagManifest: manifest, audit.TagSource: r.Origin, audit.TagGrant: hashField(grant.Hash()),
			audit.TagState: "complete", audit.TagCount: numberField(3),
		},
	)
}

func TestEntriesOfARetirement(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	grant := granting(quorum.RetireAct())

	expect.ErrorIs(t, "Retire", s.Store.Retire(s.ctx, grant, "moved", nil), nil)

	var want []fields
	for _, hsm := range []string{"m1", "m2"} {
		want = append(want, fields{
			audit.TagMember: hsm, audit.TagSerialNumber: "serial-" + hsm, audit.TagState: "retired", audit.TagReason: "moved",
			audit.TagGrant: hashField(grant.Hash()),
		})
	}
	s.expectEntries(audit.OpHSMState, want...)
	expect.Lacks(t, "the log", s.Log.String(), "in progress")
}

func TestEntryOfAReplacementDevice(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.Change("m2", func(token *storetest.Token) { token.Replacement = "another" })
	s.Fail("entry member-device event")

	s.open()
	s.awaitState("m2", hsmstore.Up)

	s.expectLog("recording the HSM's device: " + injected)
	s.expectEntries(audit.OpHSMDevice, fields{
		audit.TagMember: "m2", audit.TagSerialNumber: "another", audit.TagReason: "it signed with the probe key of token serial-m2",
	})
}

func TestCountsThatCannotBeWrittenAreKept(t *testing.T) {
	t.Parallel()
	s := newSimulated(t) // each worker has signed a probe at its start
	s.drain("m2")
	must(errorOf(s.Store.CheckpointSigner().SignCheckpoint(s.ctx, s.Ledger.Head().Body(s.Ledger.Origin()))))

	s.Fail("entry counts event")
	s.Store.HourlyCounts(s.ctx)
	s.expectLog("counts of exempt signatures could not be written")

	// The status that a worker has given stands until it gives another.
	s.Fail("m1: status")
	s.Store.HourlyCounts(s.ctx)

	s.expectEntries(audit.OpCounts, fields{audit.TagCounts: listField(
		"m1", numberField(1), numberField(1), hashField(storetest.JournalHead),
		"m2", numberField(1), numberField(0), hashField([32]byte{}),
	)})
}

func TestRefusalsOfTheSigningPathAreCounted(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	expect.ErrorIs(t, "a digest", s.key("papers").Check(audit.OpDigest, digestRequest().Message), nil)
	expect.ErrorIs(t, "a CRL", s.key("papers").Check(audit.OpCRL, nil), hsmstore.ErrRefused)
	must(s.Ledger.RunRefusals(cancelled()))

	expect.Contains(t, "the entries of refusals", fmt.Sprint(s.entries(audit.OpRefusals)), "crl with a key for digest")
}

func TestEachProofHasAnotherChallenge(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	must(errorOf(s.Store.Drift.Verify(s.ctx))) // proves again what the genesis has proved

	seen := map[string]bool{}
	for _, entry := range s.entries(audit.OpKeyProof) {
		challenge, isIntent := entry[audit.TagTBSHash]
		if isIntent && seen[challenge] {
			t.Errorf("two proofs have the challenge %x", challenge)
		}
		seen[challenge] = true
	}
}

package hsmstore_test

import (
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func (s *simulated) expectLastEntry(op audit.Op, want fields) {
	s.t.Helper()
	all := s.entries(op)
	expect.Equal(s.t, "the last entry of "+op.String(), all[len(all)-1], want)
}

// ofHSM returns the fields that name an HSM, with some more.
func ofHSM(name string, more fields) fields {
	more[audit.TagMember] = name
	more[audit.TagSerialNumber] = "serial-" + name
	return more
}

func ofKey(k *hsmstore.Key, more fields) fields {
	more[audit.TagKey] = hashField(k.SPKIHash())
	more[audit.TagKeyName] = k.Name()
	return more
}

func TestEntriesInTheLifeOfAKey(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	spec := documentKey("new")

	grant := granting(spec.Act())
	k, err := s.Store.Lifecycle.GenerateKey(s.ctx, grant, spec)
	must(err)
	s.expectLastEntry(audit.OpKeyGenerate, creation(k, "m1", grant, nil))
	s.expectLastEntry(audit.OpKeyReplicate, ofKey(k, ofHSM("m2", fields{
		audit.TagGrant: hashField(grant.Hash()), audit.TagAttributes: listField(storetest.Attributes...),
		audit.TagSource: "m1", audit.TagMechanism: protocol.Ways[0].Name,
	})))

	must(s.Store.Lifecycle.Disable(s.ctx, "new", "a test"))
	s.expectLastEntry(audit.OpKeyState, ofKey(k, fields{audit.TagState: "disabled", audit.TagReason: "a test"}))

	grant = granting(quorum.DestroyKeyAct("new", k.SPKIHash()))
	report, err := s.Store.Lifecycle.Destroy(s.ctx, grant, "new")
	must(err)
	expect.Equal(t, "the destroyed copies", len(report.Copies), 2)
	s.expectLastEntry(audit.OpKeyDestroy, ofKey(k, fields{
		audit.TagState: "destroyed", audit.TagReason: "every copy was destroyed", audit.TagGrant: hashField(grant.Hash()),
		audit.TagCopies: listField(report.Copies...),
	}))
}

func TestEntryOfAnAdoptionOmitsWhatItLacks(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)

	grant, err := s.adopt(s.plantKey())
	must(err)
	s.expectEntries(audit.OpKeyAdopt, creation(s.key("adopted"), "m1", grant, nil))
}

func TestEntriesInTheLifeOfAnHSM(t *testing.T) {
	t.Parallel()
	s := newSimulated(t)
	join := func(cfg hsmstore.HSMConfig) (grantHash string) {
		candidate, err := s.Store.Membership.Inspect(s.ctx, cfg)
		must(err)
		grant := granting(candidate.Acts...)
		must(s.Store.Membership.AddHSM(s.ctx, grant, cfg, nil))
		return hashField(grant.Hash())
	}

	hash := join(s.HSM("m3"))
	s.expectLastEntry(audit.OpHSMAdd, ofHSM("m3", fields{audit.TagGrant: hash, audit.TagState: "drained"}))
	hash = join(s.vault())
	s.expectLastEntry(audit.OpHSMAdd, ofHSM("vault", fields{audit.TagGrant: hash, audit.TagState: "drained", audit.TagRole: "offline"}))

	s.drain("m3")
	s.expectLastEntry(audit.OpHSMState, ofHSM("m3", fields{audit.TagState: "drained", audit.TagReason: "a test"}))

	checkpointKey := s.key("checkpoint-m3")
	grant := s.removalGrant("m3")
	must(s.Store.Membership.RemoveHSM(s.ctx, grant, "m3"))
	hash = hashField(grant.Hash())
	s.expectLastEntry(audit.OpHSMState, ofHSM("m3", fields{audit.TagGrant: hash, audit.TagState: "removed"}))
	s.expectLastEntry(audit.OpKeyState, ofKey(checkpointKey, fields{
		audit.TagGrant: hash, audit.TagState: "destroyed", audit.TagReason: "its HSM is removed",
	}))
}

func TestEntryOfAnActivationHasItsEnd(t *testing.T) {
	t.Parallel()
	s := withVault(t)
	must(s.activate())

	until := uint64(s.status("vault").Until.Unix())
	s.expectEntries(audit.OpActivate, ofHSM("vault", fields{audit.TagReason: "a test", audit.TagExpires: numberField(until)}))
}

package integrity

import (
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// A grant is for its own acts, each generation once, and for nothing after its result.
func TestGrantIsForItsActs(t *testing.T) {
	fields := func(pairs ...any) (f audit.Fields) {
		for i := 0; i < len(pairs); i += 2 {
			switch v := pairs[i+1].(type) {
			case string:
				f.Text(pairs[i].(audit.Tag), v)
			case audit.Purpose:
				f.Uint8(pairs[i].(audit.Tag), uint8(v))
			case [32]byte:
				f.Hash(pairs[i].(audit.Tag), v)
			}
		}
		return f
	}

	key := [32]byte{0xab}
	const hash = "ab00000000000000000000000000000000000000000000000000000000000000"
	born := fields(audit.TagKeyName, "k", audit.TagPurpose, audit.PurposeDocument)
	hsm := fields(audit.TagMember, "m", audit.TagSerialNumber, "0a 1b")
	for what, c := range map[string]struct {
		op       audit.Op
		f        audit.Fields
		act      string
		once, ok bool
	}{
		"birth":                  {audit.OpKeyGenerate, born, "generate-key k document P-256 on m", true, true},
		"birth of another":       {audit.OpKeyGenerate, born, "generate-key kk document P-256", true, false},
		"birth for other things": {audit.OpKeyGenerate, born, "generate-key k issuer P-256", true, false},
		"adoption":               {audit.OpKeyAdopt, born, "adopt-key k document P-256 " + hash, true, true},
		"import":                 {audit.OpKeyImport, born, "import-key k document P-256 " + hash, true, true},
		"import by a birth":      {audit.OpKeyImport, born, "generate-key k document P-256", true, false},
		"copy of a birth":        {audit.OpKeyReplicate, born, "generate-key k document P-256", false, true},
		"copy of a repair": {audit.OpKeyReplicate, fields(audit.TagKeyName, "k", audit.TagMember, "m"),
			"repair-key k m", false, true},
		"copy to who joins":      {audit.OpKeyReplicate, hsm, `add-member m "0a 1b"`, false, true},
		"copy to another":        {audit.OpKeyReplicate, hsm, "add-member m 0a", false, false},
		"joining":                {audit.OpHSMAdd, hsm, `add-member m "0a 1b"`, true, true},
		"joining without a role": {audit.OpHSMAdd, hsm, `add-member m "0a 1b" offline`, true, false},
		"copy to an offline HSM": {audit.OpKeyReplicate, hsm, `add-member m "0a 1b" offline`, false, false},
		"lost without recovery":  {audit.OpRevoke, fields(audit.TagState, stateLost), "revoke-certificates", false, false},
		"end of a key": {audit.OpKeyDestroy, fields(audit.TagKeyName, "k", audit.TagKey, key),
			"destroy-key k " + hash, false, true},
		"end of its namesake": {audit.OpKeyDestroy, fields(audit.TagKeyName, "k", audit.TagKey, key),
			"destroy-key k " + hash[:62] + "11", false, false},
		"leaving": {audit.OpHSMState, fields(audit.TagMember, "m", audit.TagSerialNumber, "1", audit.TagState, "removed"),
			"remove-member m 1", false, true},
		"end of all": {audit.OpHSMState, fields(audit.TagMember, "m", audit.TagState, "retired"),
			"retire-cluster", false, true},
		"end of all by leaving": {audit.OpHSMState, fields(audit.TagMember, "m", audit.TagSerialNumber, "1", audit.TagState, "retired"),
			"remove-member m 1", false, false},
		"recipient": {audit.OpBackup,
			fields(audit.TagRecipient, "r", audit.TagSerialNumber, "1", audit.TagState, "designated"), "backup-recipient r 1", true, true},
		"recipient elsewhere": {audit.OpBackup,
			fields(audit.TagRecipient, "r", audit.TagSerialNumber, "2", audit.TagState, "designated"), "backup-recipient r 1", true, false},
		"backup": {audit.OpBackup, fields(audit.TagRecipient, "r", audit.TagSerialNumber, "1", audit.TagKey, key,
			audit.TagKeyName, "k"), "backup r 1", false, true},
		"backup at birth": {audit.OpBackup, fields(audit.TagRecipient, "r", audit.TagSerialNumber, "1", audit.TagKey, key,
			audit.TagKeyName, "k"), "generate-key k document P-256", false, true},
		"restore": {audit.OpRestore, fields(audit.TagManifest, key), "restore " + hash, false, true},
	} {
		t.Run(what, func(t *testing.T) {
			a := newApprovals()
			var g audit.Fields
			g.List(audit.TagActs, []byte("some other-act"), []byte(c.act))
			a.genesis(audit.Leaf{Kind: audit.KindGenesis, Fields: g})
			p := audit.Digest("proposal", g[0].Value)
			grant := audit.Digest("grant", p[:])
			c.f.Hash(audit.TagGrant, grant)

			leaf := audit.Leaf{Kind: audit.KindEvent, Op: c.op, Fields: c.f.Sorted()}
			check := func(when string, index uint64, allowed bool) {
				t.Helper()
				err := a.checkNamedGrant(index, leaf)
				if !allowed {
					expect.Error(t, "naming the grant "+when, err, "is for something else, or is used up")
				} else if err != nil {
					t.Errorf("naming the grant %s: %v", when, err)
				}
			}

			check("the first time", 5, c.ok)
			check("a second time", 6, c.ok && !c.once)

			a.grants[grant].ended = true
			check("after its result", 7, false)
		})
	}
}

// Without a vote, keys are wrapped only as entry 0 says: those that it generates, to the tokens that it designates.
func TestGenesisBacksUpOnlyWhatItLists(t *testing.T) {
	for what, c := range map[string]struct{ key, recipient, serial, reason string }{
		"its key to its token": {"root", "far", "5e71", ""},
		"a later key":          {"later", "far", "5e71", "is for something else"},
		"a later token":        {"root", "other", "07e4", "a token that leaf 0 does not name"},
		"a namesake":           {"root", "far", "07e4", "a token that leaf 0 does not name"},
	} {
		t.Run(what, func(t *testing.T) {
			var zero audit.Fields
			zero.List(audit.TagActs, []byte("generate-key root issuer P-384"), []byte("backup-recipient far 5e71"))
			a := newApprovals()
			a.genesis(audit.Leaf{Kind: audit.KindGenesis, Fields: zero})

			var f audit.Fields
			f.Hash(audit.TagKey, [32]byte{1})
			f.Text(audit.TagKeyName, c.key)
			f.Text(audit.TagRecipient, c.recipient)
			f.Text(audit.TagSerialNumber, c.serial)
			f.Hash(audit.TagGrant, a.genesisGrant)

			err := a.event(5, audit.Leaf{Kind: audit.KindEvent, Op: audit.OpBackup, Fields: f.Sorted()})
			expect.Outcome(t, "the entry of the backup", err, c.reason)
		})
	}
}

func TestGrantCoversEveryFieldOfItsAct(t *testing.T) {
	const hash = " ee00000000000000000000000000000000000000000000000000000000000000"
	key := tags{audit.TagKeyName: "k", audit.TagPurpose: audit.PurposeCode}
	hsm := tags{audit.TagMember: "m", audit.TagSerialNumber: "1"}
	backup := tags{audit.TagRecipient: "r", audit.TagSerialNumber: "1"}
	issuer := tags{audit.TagIssuerName: "ca", audit.TagIssuer: otherHash, audit.TagArtefact: otherHash}
	policy := tags{audit.TagPolicyKind: "signing", audit.TagPolicyName: "k", audit.TagState: "active", audit.TagSubject: otherHash}
	export := tags{audit.TagKeyName: "k", audit.TagKey: otherHash, audit.TagRecipient: "r"}

	for act, c := range map[string]struct {
		op         audit.Op
		fields     tags
		repeatable bool
	}{
		"adopt-key k code":                     {audit.OpKeyAdopt, key, false},
		"import-key k code":                    {audit.OpKeyImport, key, false},
		"repair-key k m":                       {audit.OpKeyReplicate, key.with(hsm), true},
		"export-key k" + hash + " r":           {audit.OpKeyExport, export, false},
		"add-member m 1 offline":               {audit.OpHSMAdd, hsm.with(tags{audit.TagRole: "offline"}), false},
		"remove-member m 1":                    {audit.OpHSMState, hsm.with(tags{audit.TagState: "removed"}), true},
		"backup r 1":                           {audit.OpBackup, backup.with(tags{audit.TagKey: otherHash}), true},
		"remove-backup-recipient r 1":          {audit.OpBackup, backup.with(tags{audit.TagState: "removed"}), false},
		"policy signing k active" + hash:       {audit.OpPolicy, policy, false},
		"adopt-issuer ca" + hash + hash + " 7": {audit.OpIssuerAdopt, issuer.with(tags{audit.TagCRLNumber: 7}), false},
		"renew-issuer ca" + hash + hash:        {audit.OpIssuerRenew, issuer, false},
		"renew-machine":                        {audit.OpServiceAccount, nil, false},
		"revoke-issuer":                        {audit.OpRevoke, nil, false},
		"recover-ledger":                       {audit.OpRevoke, tags{audit.TagState: stateLost}, true},
	} {
		entry := audit.Leaf{Op: c.op, Fields: c.fields.encode()}
		grant := newApproval(listOf(act))
		expect.Equal(t, act, grant.allows(entry), true)
		expect.Equal(t, act+", again", grant.allows(entry), c.repeatable)

		for i := range strings.Fields(act) {
			words := strings.Fields(act)
			words[i] += "0"
			other := strings.Join(words, " ")
			expect.Equal(t, other, newApproval(listOf(other)).allows(entry), false)
		}
	}
}

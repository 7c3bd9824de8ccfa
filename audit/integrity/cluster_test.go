package integrity

import (
	"slices"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// backedUpKey generates a key on the HSM a, copies it to b, and backs it up.
func backedUpKey(l *testLog) {
	l.begin("add-member a a", "add-member a a offline", "add-member a a checkpoint", "add-member b b", "add-member b b offline",
		"generate-key k issuer", "backup-recipient safe 3", "remove-member b b", "retire-cluster")
	for _, name := range []string{"a", "b"} {
		l.granted(name, audit.OpHSMAdd, tags{audit.TagMember: name, audit.TagSerialNumber: name})
		l.hsms = append(l.hsms, HSMRow{Name: name, Serial: name, Standing: "active"})
	}

	key := tags{audit.TagKey: hashOf("k"), audit.TagKeyName: "k"}
	l.granted("key", audit.OpKeyGenerate, key.with(tags{audit.TagPurpose: audit.PurposeIssuer, audit.TagSerialNumber: "a"}))
	l.granted("", audit.OpKeyReplicate, key.with(tags{audit.TagSource: "a", audit.TagSerialNumber: "b"}))
	l.keys = []KeyRow{{Name: "k", Purpose: audit.PurposeIssuer, SPKI: []byte("k"), State: "usable"}}

	safe := tags{audit.TagRecipient: "safe", audit.TagSerialNumber: "3"}
	index := l.granted("", audit.OpBackup, safe.with(tags{audit.TagState: "designated"}))
	l.recipients = []RecipientRow{{Name: "safe", Serial: "3", Leaf: index}}
	index = l.granted("", audit.OpBackup, safe.with(key).with(tags{audit.TagSubject: hashOf("blob")}))
	l.backups = []BackupRow{{Key: hashOf("k"), Recipient: "safe", Blob: hashOf("blob"), Leaf: index}}

	l.intent("use", audit.OpCertificate, key.with(tags{audit.TagPurpose: audit.PurposeIssuer}))
}

// keyBecomes writes changes of the key's state, and leaves its row usable.
func keyBecomes(states ...string) func(*testLog) {
	return func(l *testLog) {
		for _, state := range states {
			l.event("", audit.OpKeyState, tags{audit.TagKey: hashOf("k"), audit.TagState: state})
		}
	}
}

func TestMisusedKeysAndHSMsAreReported(t *testing.T) {
	checkTampering(t, byBoth, backedUpKey, map[string]tampering{
		"other purpose":       field("use", audit.TagPurpose, audit.PurposeCode, "generated for issuer, is used for code"),
		"unknown role":        field("a", audit.TagRole, "other", `joins with role "other"`),
		"on a checkpoint HSM": field("a", audit.TagRole, "checkpoint", "has the role checkpoint and gets another key"),
		"from an offline HSM": field("a", audit.TagRole, "offline", "a key leaves the offline HSM a"),
		"to an offline HSM":   field("b", audit.TagRole, "offline", "has the role offline and gets another key"),
		"role after keys":     extra(audit.OpHSMAdd, tags{audit.TagSerialNumber: "a", audit.TagRole: "offline"}, "joins with role"),
		"enabled again":       then("", keyBecomes("disabled", "usable")),
		"never disabled":      then(`"" becomes "usable"`, keyBecomes("usable")),
		"leaves quarantine":   then(`"quarantined" becomes "disabled"`, keyBecomes("quarantined", "disabled")),
		"after destruction":   then(`"destroyed" becomes "disabled"`, keyBecomes("destroyed", "disabled")),
		"removed HSM returns": then("was removed is active again", func(l *testLog) {
			l.granted("", audit.OpHSMState, tags{audit.TagMember: "b", audit.TagSerialNumber: "b", audit.TagState: "removed"})
			l.event("", audit.OpHSMState, tags{audit.TagMember: "b", audit.TagState: "active"})
		}),
		"retired cluster signs": then("after the cluster was retired", func(l *testLog) {
			l.granted("", audit.OpHSMState, tags{audit.TagMember: "b", audit.TagState: "retired"})
			l.intent("", audit.OpCertificate, nil)
		}),
	})
}

func TestChangedClusterRowsAreReported(t *testing.T) {
	checkTampering(t, byBoth, backedUpKey, map[string]tampering{
		"public key":    then("the origin of key", func(l *testLog) { l.keys[0].SPKI = testSPKI }),
		"key name":      then("the origin of key", func(l *testLog) { l.keys[0].Name = "other" }),
		"key purpose":   then("the origin of key", func(l *testLog) { l.keys[0].Purpose = audit.PurposeCheckpoint }),
		"key state":     then(`key "k" is "usable" in the database`, keyBecomes("disabled")),
		"no key":        then(`key "k" is not in the database`, func(l *testLog) { l.keys = nil }),
		"HSM serial":    then(`joined with token "c"`, func(l *testLog) { l.hsms[1].Serial = "c" }),
		"HSM role":      then(`has role "offline" in the database`, func(l *testLog) { l.hsms[1].Role = "offline" }),
		"HSM state":     extra(audit.OpHSMState, tags{audit.TagMember: "b", audit.TagState: "fenced"}, `"b" is "active"`),
		"no HSM":        then(`"b" is not in the database`, func(l *testLog) { l.hsms = l.hsms[:1] }),
		"backup HSM":    then(`with token "4" is in the database`, func(l *testLog) { l.recipients[0].Serial = "4" }),
		"no backup HSM": then("it designates backup recipient", func(l *testLog) { l.recipients = nil }),
		"backup":        then("a key of backup recipient", func(l *testLog) { l.backups[0].Blob = otherHash }),
		"no backup":     then("it wraps a key to backup recipient", func(l *testLog) { l.backups = nil }),
	})
}

func TestOnlyADisabledKeyBecomesUsableAgain(t *testing.T) {
	states := []string{"usable", "disabled", "quarantined", "destroyed"}
	for from, allowed := range map[string][]string{"usable": states[1:], "disabled": states, "quarantined": states[2:], "destroyed": nil} {
		for _, to := range states {
			expect.Equal(t, from+" to "+to, validKeyTransition(from, to), slices.Contains(allowed, to))
		}
	}
}

func TestNameOfARemovedHSMCanBeGivenToAnotherToken(t *testing.T) {
	l := newLog(t)
	l.begin("add-member b b", "remove-member b b", "add-member b c")
	l.granted("", audit.OpHSMAdd, tags{audit.TagMember: "b", audit.TagSerialNumber: "b"})
	l.granted("", audit.OpHSMState, tags{audit.TagMember: "b", audit.TagSerialNumber: "b", audit.TagState: "removed"})
	l.granted("", audit.OpHSMAdd, tags{audit.TagMember: "b", audit.TagSerialNumber: "c"})
	l.hsms = []HSMRow{{Name: "b", Serial: "c", Standing: "active"}}

	expect.Outcome(t, "Ledger", verifyOffline(l), "")
}

func TestOfflineKeyGoesOnlyToAnotherOfflineHSM(t *testing.T) {
	key := tags{audit.TagKey: hashOf("k"), audit.TagKeyName: "k"}
	offline := tags{audit.TagRole: "offline"}
	takenOver := func(l *testLog) {
		l.begin("add-member a a offline", "add-member b b offline", "add-member c c", "generate-key k issuer")
		for name, role := range map[string]string{"a": "offline", "b": "offline", "c": ""} {
			l.granted(name, audit.OpHSMAdd, tags{audit.TagMember: name, audit.TagSerialNumber: name, audit.TagRole: role})
			l.hsms = append(l.hsms, HSMRow{Name: name, Serial: name, Role: role, Standing: "active"})
		}

		l.granted("", audit.OpKeyGenerate, key.with(tags{audit.TagPurpose: audit.PurposeIssuer, audit.TagSerialNumber: "a"}))
		l.granted("copy", audit.OpKeyReplicate, key.with(offline).with(tags{audit.TagMember: "b", audit.TagSerialNumber: "b"}))
		l.keys = []KeyRow{{Name: "k", Purpose: audit.PurposeIssuer, SPKI: []byte("k"), State: "usable"}}
	}

	checkTampering(t, byBoth, takenOver, map[string]tampering{
		"to an online HSM": field("copy", audit.TagSerialNumber, "c", "a key of an offline HSM is copied"),
		"another key":      field("copy", audit.TagKey, hashOf("other"), "has the role offline and gets another key"),
	})
}

package keybackup_test

import (
	"testing"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/keybackup"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/test/kit/expect"
)

func TestKeyOfAManifestMustBeComplete(t *testing.T) {
	const unusable = "a method"

	for name, c := range map[string]struct {
		change func(*keybackup.Key)
		reason string
	}{
		"unchanged":        {func(*keybackup.Key) {}, ""},
		"bad name":         {func(k *keybackup.Key) { k.Name = "a b" }, "key name"},
		"probe key":        {func(k *keybackup.Key) { k.Purpose = audit.PurposeProbe }, "are not restored"},
		"other algorithm":  {func(k *keybackup.Key) { k.Algorithm = "P-384" }, "is not of algorithm"},
		"negative way":     {func(k *keybackup.Key) { k.Way = -1 }, unusable},
		"way of one hop":   {func(k *keybackup.Key) { k.Way = len(protocol.Ways) - 1 }, unusable},
		"way of no method": {func(k *keybackup.Key) { k.Way = len(protocol.Ways) }, unusable},
		"no blob":          {func(k *keybackup.Key) { k.Blob = nil }, unusable},
		"no KEK":           {func(k *keybackup.Key) { k.KEK.CKAID = nil }, unusable},
	} {
		k := keybackup.Key{
			KeyRecord: record.KeyRecord{Name: "issuing", Purpose: audit.PurposeIssuer, Algorithm: "P-256", SPKI: storetest.NewKey("P-256")},
			KEK:       protocol.BackupKEK{CKAID: []byte{1}},
			Blob:      []byte{1},
		}
		c.change(&k)
		expect.Outcome(t, name, k.Check(), c.reason)
	}
}

func TestRehearsalNeedsAValidConfiguration(t *testing.T) {
	_, err := keybackup.Rehearse(t.Context(), hsmconfig.HSM{Name: "far"}, record.RecipientRecord{}, audit.LedgerID{}, nil)
	expect.Error(t, "Rehearse", err, "module is missing")
}

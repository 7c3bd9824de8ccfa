package main_test

import (
	"testing"

	"chancery/audit"
)

// underGenesis writes an entry about a backup token under the grant of genesis: the backup of a key, or else the designation.
func (l *made) underGenesis(recipient, serial, key string) uint64 {
	return l.event(audit.OpBackup, func(f *audit.Fields) {
		f.Text(audit.TagRecipient, recipient)
		f.Text(audit.TagSerialNumber, serial)
		f.Hash(audit.TagGrant, genesisGrant())
		if key == "" {
			f.Text(audit.TagState, "designated")
			return
		}
		f.Hash(audit.TagKey, [32]byte{1})
		f.Text(audit.TagKeyName, key)
	})
}

// Each ledger begins with the designation and the backup that entry 0 allows, and then goes beyond them.
func TestGenesisBacksUpOnlyWhatItLists(t *testing.T) {
	t.Parallel()

	for what, c := range map[string]struct{ recipient, serial, key, says string }{
		"a second designation": {"far", "5e71", "", "is used up"},
		"another designation":  {"other", "07e4", "", "is for something else"},
		"a later key":          {"far", "5e71", "later", "is for something else"},
		"a later token":        {"other", "07e4", "root", "a token that leaf 0 does not name"},
		"a namesake":           {"far", "07e4", "root", "a token that leaf 0 does not name"},
	} {
		t.Run(what, func(t *testing.T) {
			l := newMade(t, nil)
			l.underGenesis("far", "5e71", "")
			l.underGenesis("far", "5e71", "root")

			index := l.underGenesis(c.recipient, c.serial, c.key)
			broken(t, index, c.says, l.finish())
		})
	}
}

package spentapprovals_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/test/kit/expect"
)

// A record that cannot be read must not pass for an approval that is unused, and a use that cannot be recorded must not happen.
func TestUnusableRecordsFailEachOperation(t *testing.T) {
	use := approvalterms.Use{Request: [32]byte{1}, Message: [32]byte{2}}
	spent := "hsm-signer.warrants/spent-" + quorum.HexHash(use.Request)

	for name, obstruct := range map[string]func(journals string) error{
		"a folder in place of the record": func(journals string) error { return os.MkdirAll(filepath.Join(journals, spent), 0o750) },
		"a file in place of their folder": func(journals string) error {
			return os.WriteFile(filepath.Join(journals, filepath.Dir(spent)), nil, 0o600)
		},
	} {
		folder := protocol.SignerFolder(t.TempDir())
		expect.ErrorIs(t, "creating the signer's folder", folder.Create(), nil)
		expect.ErrorIs(t, name, obstruct(folder.Journals()), nil)
		records := spentapprovals.Of(folder)

		for operation, err := range map[string]error{
			"CheckUnspent": records.CheckUnspent(use), "Spend": records.Spend(use), "SpendElsewhere": records.SpendElsewhere(use),
		} {
			if err == nil {
				t.Errorf("%s with %s = nil, want an error", operation, name)
			}
		}
	}
}

func TestNothingIsRecordedWithoutTheLock(t *testing.T) {
	records := spentapprovals.Of(protocol.SignerFolder(filepath.Join(t.TempDir(), "missing")))

	expect.ErrorIs(t, "Spend", records.Spend(approvalterms.Use{}), os.ErrNotExist)
	expect.ErrorIs(t, "SetRequest", records.SetRequest([32]byte{1}, spentapprovals.Request{State: spentapprovals.Done}), os.ErrNotExist)
	expect.ErrorIs(t, "RecordOwnKey", records.RecordOwnKey([32]byte{1}, signlimit.OwnKey{Purpose: logformat.PurposeCode}), os.ErrNotExist)
}

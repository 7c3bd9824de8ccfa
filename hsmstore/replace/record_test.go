package replace

import (
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/expect"
)

func TestReplacementNeedsTheApprovedTree(t *testing.T) {
	ledger, err := audit.Open(t.Context(), storetest.Empty(t.TempDir()).DB, audit.Options{})
	if err != nil {
		t.Fatal(err)
	}
	root := quorum.HexHash(ledger.Head().Root())

	// The unknown algorithm stops an accepted replacement before it writes anything.
	key := ownKey{
		Algorithm: "made-up"}

	const changed = "the audit log has changed since the request"
	for name, c := range map[string]struct {
		approved admin.ReplaceParameters
		reason   string
	}{
		"unchanged":   {admin.ReplaceParameters{Root: root}, key.Algorithm},
		"other root":  {admin.ReplaceParameters{Root: "00"}, changed},
		"other size":  {admin.ReplaceParameters{Root: root, Size: 1}, changed},
		"no recovery": {admin.ReplaceParameters{Root: root, WithRecovery: true}, changed},
	} {
		u := &Unwrapped{decided: Decision{Parameters: c.approved}, own: []ownKey{key}}
		err := ledger.Rehearse(t.Context(), func(tx *audit.Replay) error { return u.Append(tx, ledger.ID(), tx.Head()) })
		expect.Error(t, name, err, c.reason)
	}
}

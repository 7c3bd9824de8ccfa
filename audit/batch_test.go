package audit_test

import (
	"crypto/sha256"
	"testing"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/test/kit/expect"
)

// The root of a batch as in docs/reference/encodings.md, step by step.
func TestBatchRoot(t *testing.T) {
	h := func(parts ...[]byte) []byte {
		d := sha256.New()
		for _, p := range parts {
			d.Write(p)
		}
		return d.Sum(nil)
	}

	const ctx = "chancery/batch-item/v1"
	leaf := func(item string) []byte { return h([]byte{0}, h([]byte{byte(len(ctx))}, []byte(ctx), []byte(item))) }
	want := h([]byte{1}, h([]byte{1}, leaf("a"), leaf("b")), leaf("c"))
	if got := audit.BatchRoot([][]byte{[]byte("a"), []byte("b"), []byte("c")}); string(got[:]) != string(want) {
		t.Errorf("%x, want %x", got, want)
	}
	if one := audit.BatchRoot([][]byte{[]byte("a")}); string(one[:]) != string(leaf("a")) {
		t.Errorf("one item: %x", one)
	}
}

// A batch of anything but OCSP responses, or one that says that fewer signatures were made than it has messages, breaks P1:
// the ledger would bound nothing.
func TestBatchesAreBounded(t *testing.T) {
	onlySQLite(t)
	for name, tc := range map[string]struct {
		op     audit.Op
		n      uint64
		tries  uint32
		reason string // "": it verifies
	}{
		"good":        {audit.OpOCSP, 3, 3, ""},
		"tried again": {audit.OpOCSP, 3, 9, ""},
		"fewer":       {audit.OpOCSP, 3, 2, "2 attempts for a batch of 3 messages"},
		"more":        {audit.OpOCSP, 3, 10, "10 attempts for a batch of 3 messages"},
		"documents":   {audit.OpCMS, 3, 3, "only OCSP responses are signed in batches"},
		"endless":     {audit.OpOCSP, 1 << 40, 3, "a batch of 1099511627776 messages"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newLedger(t)
			in := intent(0)
			in.Op, in.MaxAttempts, in.Batch, in.Issuer, in.Serial = tc.op, 3, tc.n, [32]byte{}, nil

			o, err := b.ledger.Begin(t.Context(), in)
			if err == nil {
				_, err = b.ledger.Done(t.Context(), o,
					audit.Done{Signature: [32]byte{1}, Artefact: [32]byte{1}, Attempts: []audit.Attempt{{HSM: "m1", Count: tc.tries}}})
			}
			if err != nil {
				t.Fatal(err)
			}

			_, err = integrity.Ledger(t.Context(), b.db.VerifySource(), nil)
			if tc.reason != "" {
				expect.Error(t, "verifying the ledger", err, tc.reason)
			} else if err != nil {
				t.Errorf("verifying the ledger: %v", err)
			}
		})
	}
}

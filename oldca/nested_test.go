package oldca_test

import (
	"testing"

	"chancery/oldca"
)

// The serial number in a subject or an issuer does not replace the certificate's own.
func TestOuterMemberWins(t *testing.T) {
	path := fileOf(t, `{"serial_number": "10ab", "revoked_at": "2026-01-02", "subject": {"serial_number": "77"}}`)
	for range 100 { // maps have no order
		if got, want := said(t, oldca.CSV, path), "x, record 1: 10ab revoked 2026-01-02 for 0\n"; got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

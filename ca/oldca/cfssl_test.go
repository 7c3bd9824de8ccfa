package oldca_test

import (
	"testing"

	"chancery/ca/oldca"
)

// An export of some columns of cfssl's table keeps its revocations.
func TestCFSSLWithoutStatus(t *testing.T) {
	path := fileOf(t, "serial_number,revoked_at,reason\n4097,2026-01-02 00:00:00,4\n4098,0001-01-01 00:00:00+00:00,0\n")
	if got, want := said(t, oldca.CFSSL, path), "x:2: 1001 revoked 2026-01-02 for 4\nx:3: 1002\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

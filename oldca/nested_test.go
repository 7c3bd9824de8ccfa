package oldca_test

import (
	"strings"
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

// Where two parts of a record disagree, it is revoked or refused, never valid; a placeholder for "none" disagrees with nothing.
func TestRecordsThatDisagree(t *testing.T) {
	const refused, valid, revoked = "mistake", "10ab", "10ab revoked 2026-01-02 for 1"
	for text, want := range map[string]string{
		`{"serial": "10ab", "status": "issued", "revocation": {"status": "revoked", "date": "2026-01-02"}}`:       refused,
		`{"serial": "10ab", "status": "issued", "revocation": {"reason": "keyCompromise", "time": "2026-01-02"}}`: refused,
		`{"serial": "10ab", "reason": 1, "revocation": {"reason": 1, "revoked_at": "2026-01-02"}}`:                revoked,
		"serial,status,revoked\n10ab,1,0\n":                                                                    refused,
		"serial,revoked,status,is_revoked\n10ab,no,pending,true\n":                                             refused,
		"serial,status,state,revoked_at,reason\n10ab,issued,revoked,2026-01-02,1\n":                            revoked,
		"serial,status,revocation status,revoked_at,reason\n10ab,revoked,suspended,2026-01-02,keyCompromise\n": revoked,
		"serial,revoked_at,reason\n10ab,2026-01-02,0x1 -- Reason: Key Compromise\n":                            revoked,
		"serial,revoked_by\n10ab,-\n":                                                                          valid,
		"serial,revoked_by\n10ab,\\N\n":                                                                        valid,
		"serial,status,revocation status\n10ab,Issued,N/A\n":                                                   valid,
		"serial,status,reason\n10ab,good,unspecified\n":                                                        valid,
	} {
		if got := said(t, oldca.CSV, fileOf(t, text)); !strings.HasSuffix(got, ": "+want+"\n") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	nullTime := `{"serial_number": "4267", "status": "good", "revoked_at": {"Time": "0001-01-01T00:00:00Z", "Valid": false}}`
	if got := said(t, oldca.CFSSL, fileOf(t, nullTime)); got != "x, record 1: 10ab\n" {
		t.Error(got)
	}
}

package oldca_test

import (
	"strings"
	"testing"

	"chancery/ca/oldca"
	"chancery/test/kit/expect"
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
	for want, records := range map[string][]string{
		refused: {
			`{"serial": "10ab", "status": "issued", "revocation": {"status": "revoked", "date": "2026-01-02"}}`,
			`{"serial": "10ab", "status": "issued", "revocation": {"reason": "keyCompromise", "time": "2026-01-02"}}`,
			`{"serial": "10ab", "state": "active", "revocation": {"state": "revoked"}}`,
			`{"serial": "10ab", "revoked": false, "status": "issued", "revocation": {"status": "revoked"}}`,
			`{"serial": "10ab", "status": "ok", "reason": "unspecified", "revocation": {"reason": "keyCompromise"}}`,
			`{"serial": "10ab", "revoked_at": "-", "data": {"revoked_at": "2026-01-02"}}`,
			"serial,status,revoked\n10ab,1,0\n",
			"serial,revoked,status,is_revoked\n10ab,no,pending,true\n",
		},
		revoked: {
			`{"serial": "10ab", "reason": 1, "revocation": {"reason": 1, "revoked_at": "2026-01-02"}}`,
			`{"serial": "10ab", "status": "revoked", "revoked_at": "2026-01-02", "reason": 1, "issuer": {"status": "active"}}`,
			`{"serial": "10ab", "reason": 1, "revocation": {"reason": "keyCompromise", "revoked_at": "2026-01-02"}}`,
			`{"serial": "10ab", "reason": 1, "revoked_at": {"Time": "2026-01-02T00:00:00Z", "Valid": true}}`,
			"serial,status,state,revoked_at,reason\n10ab,issued,revoked,2026-01-02,1\n",
			"serial,status,revocation status,revoked_at,reason\n10ab,revoked,suspended,2026-01-02,keyCompromise\n",
			"serial,revoked_at,reason\n10ab,2026-01-02,0x1 -- Reason: Key Compromise\n",
		},
		valid: {
			`{"serial": "10ab", "status": "issued", "organization": {"status": "active"}}`,
			"serial,revoked_by\n10ab,-\n",
			"serial,revoked_by\n10ab,\\N\n",
			"serial,status,revocation status\n10ab,Issued,N/A\n",
			"serial,status,reason\n10ab,good,unspecified\n",
		},
	} {
		for _, text := range records {
			if got := said(t, oldca.CSV, fileOf(t, text)); !strings.HasSuffix(got, ": "+want+"\n") {
				t.Errorf("%q: got %q, want %q", text, got, want)
			}
		}
	}

	nullTime := `{"serial_number": "4267", "status": "good", "revoked_at": {"Time": "0001-01-01T00:00:00Z", "Valid": false}}`
	expect.Equal(t, "a record with a null time", said(t, oldca.CFSSL, fileOf(t, nullTime)), "x, record 1: 10ab\n")
}

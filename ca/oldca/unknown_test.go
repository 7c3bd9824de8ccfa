package oldca_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/ca/oldca"
	"chancery/test/kit/expect"
)

func fileOf(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// A column that may hold the revocations is not skipped, whatever its language and whether the table is CSV or JSON.
func TestUnknownColumns(t *testing.T) {
	const unknown = "may say which certificates are revoked"
	reasons := map[string]string{ // "": it is read
		`{"serial": "10ab", "revocation_timestamp": "2026-12-01"}`:                         unknown,
		`[{"serial": "10aa"}, {"serial": "10ab", "RevokedWhen": 1796083200}]`:              unknown,
		`{"serial": "10ab", "revocation": {"time": "2026-12-01"}}`:                         unknown,
		`{"serial": "10ab", "revoked": {"at": "2026-12-01"}}`:                              "revocation time: ",
		`{"serial": "10ab", "revocation": {"revoked_at": "2026-12-01"}}`:                   "",
		`{"serial": "10ab", "revocation": {}, "revoked_by": "", "subject": {"cn": "a.b"}}`: "",
		"serial,valid from,holder\n10ab,2026-12-01,x\n":                                    "",
		"serial,valid\n10ab,no\n":                                                          unknown,
		"serial,is_active\n10ab,false\n":                                                   unknown,
	}

	for _, name := range []string{"Date de révocation", "cancelled_at", "Withdrawn", "Ingetrokken op", "吊销时间", "Дата отзыва"} {
		reasons["serial,"+name+"\n10ab,2026-12-01\n"] = unknown
	}

	for text, reason := range reasons {
		err := oldca.Read(oldca.CSV, fileOf(t, text), func(_ *oldca.Certificate, m *oldca.Mistake) error {
			if m != nil {
				return m
			}
			return nil
		})
		if reason != "" {
			expect.Error(t, "reading "+strings.TrimSpace(text), err, reason)
		} else if err != nil {
			t.Errorf("reading %s: %v", strings.TrimSpace(text), err)
		}
	}
}

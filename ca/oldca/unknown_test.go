package oldca_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/ca/oldca"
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
	refused := map[string]bool{
		`{"serial": "10ab", "revocation_timestamp": "2026-12-01"}`:                         true,
		`[{"serial": "10aa"}, {"serial": "10ab", "RevokedWhen": 1796083200}]`:              true,
		`{"serial": "10ab", "revocation": {"time": "2026-12-01"}}`:                         true,
		`{"serial": "10ab", "revoked": {"at": "2026-12-01"}}`:                              true,
		`{"serial": "10ab", "revocation": {"revoked_at": "2026-12-01"}}`:                   false,
		`{"serial": "10ab", "revocation": {}, "revoked_by": "", "subject": {"cn": "a.b"}}`: false,
		"serial,valid from,holder\n10ab,2026-12-01,x\n":                                    false,
		"serial,valid\n10ab,no\n":                                                          true,
		"serial,is_active\n10ab,false\n":                                                   true,
	}

	for _, name := range []string{"Date de révocation", "cancelled_at", "Withdrawn", "Ingetrokken op", "吊销时间", "Дата отзыва"} {
		refused["serial,"+name+"\n10ab,2026-12-01\n"] = true
	}

	for text, want := range refused {
		err := oldca.Read(oldca.CSV, fileOf(t, text), func(_ *oldca.Certificate, m *oldca.Mistake) error {
			if m != nil {
				return m
			}
			return nil
		})
		if (err != nil) != want {
			t.Errorf("%s: %v", strings.TrimSpace(text), err)
		}
	}
}

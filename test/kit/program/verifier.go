package program

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// Verdict is the report of chancery-verify --json.
type Verdict struct {
	OK        bool
	Error     string
	Violation *struct {
		Index      uint64
		What, File string
	}
	Origin, Ledger, Root, Succeeds                             string
	Size, From, Intents, Done, Certificates, CRLs, Revocations uint64
	Grants, Checkpoints, Evidence, Openings                    uint64
	Files                                                      []struct{ Index uint64 }
	Notes                                                      []string
	Exported                                                   []struct {
		Entry uint64
		Key   string
	}
	Recoveries []struct{ Entry, Known uint64 }
}

// Lenient are the flags of chancery-verify for a test that has not kept the audit log ID, and whose server may sign a CRL at any time.
var Lenient = []string{"--any-ledger", "--allow-missing-crls"}

// VerifyExport runs chancery-verify and expects an exit code.
func VerifyExport(t testing.TB, want int, args ...string) (v Verdict) {
	t.Helper()
	bin := Verifier(t)
	out, code := Run(t, []string{"PATH=/nonexistent"}, bin, slices.Concat([]string{"--json"}, Lenient, args)...)
	if err := json.Unmarshal([]byte(out), &v); err != nil {
		t.Fatalf("chancery-verify: exit code %d, %v\n%s", code, err, out)
	}
	if code != want || v.OK != (want == 0) || (v.Violation != nil) != (want == 7) {
		t.Errorf("chancery-verify %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return v
}

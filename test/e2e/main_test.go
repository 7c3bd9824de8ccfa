package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/fake/oracle"
	"chancery/test/kit/await"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// must1 is for what only fails when the test is wrong.
func must1[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type members = map[string]any

// broken expects chancery-verify to name an entry and to say something.
func broken(t testing.TB, index uint64, says string, args ...string) {
	t.Helper()
	v := program.VerifyExport(t, 7, args...)
	if v.Violation != nil && (v.Violation.Index != index || !strings.Contains(v.Violation.What, says)) {
		t.Errorf("entry %d: %s; want entry %d and %q", v.Violation.Index, v.Violation.What, index, says)
	}
}

func write(t testing.TB, dir, name string, b []byte) {
	t.Helper()
	path := filepath.Join(dir, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, b, 0o644); err != nil {
		t.Fatal(err)
	}
}

func newECDSA(t testing.TB) *ecdsa.PrivateKey {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// tilePath returns the path of a tile or bundle (C2SP tlog-tiles).
func tilePath(kind string, n, w uint64) string {
	s := fmt.Sprintf("%03d", n%1000)
	if n >= 1000 {
		s = fmt.Sprintf("x%03d/%s", n/1000, s)
	}
	if w < 256 {
		s += fmt.Sprintf(".p/%d", w)
	}
	return "tile/" + kind + "/" + s
}

func port(addr string) string { _, p, _ := strings.Cut(addr, ":"); return ":" + p }

// next waits for what comes.
func next[T any](t testing.TB, from <-chan T) T {
	t.Helper()
	return await.Receive(t, "a notice", from)
}

func TestMain(m *testing.M) {
	oracle.RunIfProcess()
	site.Main(m)
}

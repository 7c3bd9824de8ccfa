package bench

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func port(addr string) string { _, p, _ := strings.Cut(addr, ":"); return ":" + p }

func TestMain(m *testing.M) {
	if addr := os.Getenv(bareAddr); addr != "" {
		serveBare(addr)
	}
	site.Main(m)
}

package site

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// must1 is for what only fails when the test is wrong.
func must1[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type members = map[string]any

var tested = regexp.MustCompile("(?ms)^```[a-z]+ ([a-z0-9-]+)\n(.*?)^```$")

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

func port(addr string) string { _, p, _ := strings.Cut(addr, ":"); return ":" + p }

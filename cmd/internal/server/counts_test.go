package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/test/kit/await"
)

// A server neither blocks on a pipe nor reads an endless file in place of counts: its sweeper would check nothing meanwhile.
func TestCountsServing(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	if err := unix.Mkfifo(path("pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path("large"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	if err := os.Truncate(path("large"), 1<<40); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path("good"),
		[]byte("token_serial,key_spki_sha256,count,from,to\nT1,"+strings.Repeat("ab", 32)+",7,,2026-07-01T00:00:00Z\n"),
		0o600); err != nil {
		t.Fatal(err)
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, name := range []string{"pipe", "large", "missing", "good"} {
			if _, err := readCountsServing(path(name)); (err == nil) != (name == "good") {
				t.Errorf("%s: %v", name, err)
			}
		}
	}()

	await.Receive(t, "all files to be read or refused", done)
}

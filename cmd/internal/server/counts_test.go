package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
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
		for name, reason := range map[string]string{
			"pipe": "is not a file", "large": "has more than", "missing": "no such file", "good": "",
		} {
			_, err := readCountsServing(path(name))
			expect.Outcome(t, "reading the counts from "+name, err, reason)
		}
	}()

	await.Receive(t, "all files to be read or refused", done)
}

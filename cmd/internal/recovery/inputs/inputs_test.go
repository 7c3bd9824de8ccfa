package inputs

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/ops/backup/sets"
	"chancery/test/kit/expect"
)

func TestFilesAreKnownByTheirContent(t *testing.T) {
	hash := strings.Repeat("4f", 32)
	for content, c := range map[string]struct {
		found  func(*Set) int
		reason string
	}{
		"SQLite format 3\x00…":     {found: func(r *Set) int { return len(r.Copies) }},
		"SSHKRL\n\x00…":            {found: func(r *Set) int { return len(r.KRLs) }},
		"0 0 " + hash + " - -\n":   {found: func(r *Set) int { return len(r.Journals) }},
		"PGDMP\x01":                {reason: "pg_restore"},
		"# key\nAGE-SECRET-KEY-1X": {reason: "give it as --key"},
		"\x1f\x8b\x08":             {reason: "unpack it first"},
		"":                         {reason: "is not a backup"},
	} {
		file := filepath.Join(t.TempDir(), "any name")
		expect.Outcome(t, "writing", os.WriteFile(file, []byte(content), 0o600), "")

		r, err := Gather(t.Context(), Search{Paths: []string{file}})
		expect.Outcome(t, "Gather of "+content, err, c.reason)
		if err == nil {
			expect.Equal(t, "things found in "+content, c.found(r), 1)
			expect.Outcome(t, "Remove", r.Remove(), "")
		}
	}
}

// Root copies what it finds for the server's user, who may own the folder.
func TestLinksAreNotFollowed(t *testing.T) {
	folder := t.TempDir()
	secret := filepath.Join(t.TempDir(), "so-pin")
	expect.Outcome(t, "writing", os.WriteFile(secret, []byte("4711"), 0o600), "")
	expect.Outcome(t, "linking", os.Symlink(secret, filepath.Join(folder, "far-20260102T030405Z-00.manifest.json")), "")

	_, err := Gather(t.Context(), Search{Paths: []string{folder}})
	expect.Error(t, "Gather", err, "is a symbolic link")
}

func TestNewestSetComesFirst(t *testing.T) {
	set := func(name, in string, recoveries, day int) candidate {
		label := sets.Label{Recoveries: recoveries, Made: time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC)}
		return candidate{Name: name, Label: label, in: in}
	}

	var order []string
	for _, c := range newestFirst([]candidate{
		set("a2", "a", 0, 5), set("a1 of a wrong clock", "a", 0, 30), set("b2 after a recovery", "b", 1, 3), set("b1", "b", 0, 2),
	}) {
		order = append(order, c.Name)
	}
	expect.Equal(t, "the order", order, []string{"b2 after a recovery", "a2", "a1 of a wrong clock", "b1"})
}

func FuzzRecognize(f *testing.F) {
	f.Add([]byte("SQLite format 3\x00"))
	f.Add([]byte("-----BEGIN X509 CRL-----\nMAA=\n-----END X509 CRL-----\n"))
	f.Fuzz(func(t *testing.T, content []byte) {
		dir := t.TempDir()
		file := filepath.Join(dir, "file")
		expect.Outcome(t, "writing", os.WriteFile(file, content, 0o600), "")

		r := &Set{Dir: dir}
		err := r.recognizeFile(file)
		if found := len(r.Copies) + len(r.Journals) + len(r.CRLs) + len(r.KRLs); (err == nil) != (found > 0) {
			t.Errorf("recognizeFile = %v, and has found %d things: a file is either used or refused", err, found)
		}
	})
}

func TestOnlyAbandonedWorkFoldersAreRemoved(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	running, err := Gather(t.Context(), Search{})
	expect.Outcome(t, "the first Gather", err, "")
	killed, err := Gather(t.Context(), Search{})
	expect.Outcome(t, "the second Gather", err, "")
	expect.Outcome(t, "ending the second command", killed.lock.Close(), "")

	next, err := Gather(t.Context(), Search{})
	expect.Outcome(t, "the third Gather", err, "")
	left, err := filepath.Glob(filepath.Join(os.TempDir(), "*"))
	expect.Outcome(t, "listing", err, "")
	expect.Equal(t, "the folders", left, slices.Sorted(slices.Values([]string{running.Dir, next.Dir})))
	expect.Outcome(t, "Remove", errors.Join(running.Remove(), next.Remove()), "")
}

func TestEmptiedWorkFolderInAFolderOfRootIsNoError(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act as two users")
	}

	const nobody = 65534
	t.Chdir(t.TempDir()) // the other user may not be able to pass through the folders above it
	t.Setenv("TMPDIR", ".")
	set, err := Gather(t.Context(), Search{})
	expect.Outcome(t, "Gather", err, "")
	secret := filepath.Join(set.Dir, "secret")
	expect.Outcome(t, "preparing", errors.Join(os.Chmod(".", 0o755), os.Chown(set.Dir, nobody, 0), os.WriteFile(secret, nil, 0o600)), "")

	// setfsuid(2) affects one thread, which ends with its goroutine because it stays locked.
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		_ = syscall.Setfsuid(nobody) // it reports no errors
		result <- set.Remove()
	}()
	expect.Outcome(t, "Remove", <-result, "")

	_, err = os.Stat(secret)
	expect.ErrorIs(t, "Stat of a file in it", err, os.ErrNotExist)
}

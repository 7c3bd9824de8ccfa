//go:build unix

package safefile_test

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"chancery/internal/safefile"
	"chancery/test/kit/expect"
)

const threeLines = "first line\n\nthird line\n"

func newPath(t *testing.T) string { return filepath.Join(t.TempDir(), "file") }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}

// inOwnProcess reports whether this process runs only the current test. If not, it runs the test in such a process. A size limit applies
// to all files of a process, and go test has the first process write a log file.
func inOwnProcess(t *testing.T) bool {
	const marker = "SAFEFILE_TEST_PROCESS"
	if os.Getenv(marker) != "" {
		return true
	}

	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), marker+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

// withSizeLimit calls write while no file can grow beyond a size, so that a write stops at that byte as on a full disk.
func withSizeLimit(t *testing.T, size int, write func() error) error {
	var before syscall.Rlimit
	check(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before))
	check(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: uint64(size), Max: before.Max}))

	err := write()
	check(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before))
	return err
}

func TestLogContinuesAfterACrashAtEveryByte(t *testing.T) {
	for cut := range len(threeLines) + 1 {
		path := newPath(t)
		survived := threeLines[:cut]
		check(t, os.WriteFile(path, []byte(survived), 0o600))

		log := must(safefile.OpenLog(path))
		check(t, log.Append([]byte("next\n")))
		check(t, log.Sync())

		want := survived + "next\n"
		if survived != "" && !strings.HasSuffix(survived, "\n") {
			want = survived + "\nnext\n"
		}
		wantOnly(t, path, want, 0o600)
		expect.Equal(t, "the size", log.Size(), int64(len(want)))
		expect.Equal(t, "the content after the cut", string(must(io.ReadAll(log.From(int64(cut))))), want[cut:])
		check(t, log.Close())
	}
}

func TestLogUndoesAWriteThatStopsAtEveryByte(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}

	for room := range len(threeLines) {
		path := newPath(t)
		log := must(safefile.OpenLog(path))
		check(t, log.Append([]byte("old\n")))

		err := withSizeLimit(t, len("old\n")+room, func() error { return log.Append([]byte(threeLines)) })
		wantError(t, "Append on a full disk", err, syscall.EFBIG)
		wantOnly(t, path, "old\n", 0o600)

		check(t, log.Append([]byte(threeLines)))
		wantOnly(t, path, "old\n"+threeLines, 0o600)
		check(t, log.Close())
	}
}

func TestFailedSyncIsFinal(t *testing.T) {
	r, w, err := os.Pipe() // a pipe can be written, but not synced
	check(t, err)
	defer r.Close()

	log := must(safefile.NewLog(w))
	check(t, log.Append([]byte("line\n")))
	wantError(t, "Sync", log.Sync(), safefile.ErrBroken)
	wantError(t, "a second Sync", log.Sync(), safefile.ErrBroken)
	wantError(t, "Append", log.Append([]byte("line\n")), os.ErrClosed)
	check(t, log.Close())
}

func TestWriteThatCannotBeUndoneIsFinal(t *testing.T) {
	path := newPath(t)
	check(t, os.WriteFile(path, nil, 0o600))

	log := must(safefile.NewLog(must(os.Open(path))))
	wantError(t, "Append to a read-only file", log.Append([]byte("line\n")), safefile.ErrBroken)
	expect.Equal(t, "IsClosed", log.IsClosed(), true)
}

func TestSharedFileLosesOnlyALineTornAtEveryByte(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}

	for room := range len(threeLines) {
		path := newPath(t)
		err := withSizeLimit(t, room, func() error { return safefile.AppendShared(path, []byte(threeLines)) })
		wantError(t, "AppendShared on a full disk", err, syscall.EFBIG)

		complete := threeLines[:strings.LastIndex(threeLines[:room], "\n")+1]
		expect.Equal(t, "ReadShared", string(must(safefile.ReadShared(path))), complete)

		check(t, safefile.AppendShared(path, []byte("next\n")))
		wantOnly(t, path, complete+"next\n", 0o600)
	}
}

func TestReadSharedKeepsALineThatIsBeingWritten(t *testing.T) {
	path := newPath(t)
	writer := must(safefile.OpenAppend(path))
	check(t, safefile.TryLock(writer))
	must(writer.WriteString("half"))

	var reader sync.WaitGroup
	reader.Go(func() {
		content, err := safefile.ReadShared(path)
		if string(content) != "half and half\n" || err != nil {
			t.Errorf("ReadShared = %q, %v; want the whole line", content, err)
		}
	})

	time.Sleep(20 * time.Millisecond) // the result must be the same whether or not the reader has started
	must(writer.WriteString(" and half\n"))
	check(t, writer.Close())
	reader.Wait()
}

func TestReplacementThatStopsAtEveryByteKeepsTheOldFile(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}

	path := newPath(t)
	check(t, safefile.Write(path, []byte("old"), 0o600))

	for room := range len(threeLines) {
		err := withSizeLimit(t, room, func() error { return safefile.Write(path, []byte(threeLines), 0o600) })
		wantError(t, "Write on a full disk", err, syscall.EFBIG)
		wantOnly(t, path, "old", 0o600)
	}
}

func TestWriteInPlaceKeepsTheFile(t *testing.T) {
	path := newPath(t)
	check(t, safefile.WriteInPlace(path, []byte("one")))
	first := must(os.Open(path))
	defer first.Close()

	check(t, safefile.WriteInPlace(path, []byte("two")))
	check(t, safefile.Overwrite(path, []byte("o"), 1))
	wantOnly(t, path, "too", 0o600)
	expect.Equal(t, "it is the same file", safefile.IsAt(first, path), true)
}

package program

import (
	"io"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/test/kit/await"
)

func Tail(s string, n int) string {
	if len(s) > n {
		return "…" + s[len(s)-n:]
	}
	return s
}

// Output can be read while a process writes to it.
type Output struct {
	mu   sync.Mutex
	f    *os.File
	read strings.Builder
}

// File is what a process should get as its output: a line is in the buffer as soon as it is written, before anything that
// the process does next. With any other writer, os/exec puts a pipe and a goroutine in between.
func (l *Output) File() *os.File {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.f == nil {
		l.f = os.NewFile(uintptr(must(unix.MemfdCreate("output", unix.MFD_CLOEXEC))), "output")
		must(unix.FcntlInt(l.f.Fd(), unix.F_SETFL, unix.O_APPEND))
	}
	return l.f
}

func (l *Output) Write(p []byte) (int, error) { return l.File().Write(p) }

func (l *Output) String() string {
	f := l.File()
	l.mu.Lock()
	defer l.mu.Unlock()
	must(io.Copy(&l.read, io.NewSectionReader(f, int64(l.read.Len()), 1<<40)))
	return l.read.String()
}

// Await waits until a text has been written.
func (l *Output) Await(t testing.TB, text string) {
	t.Helper()
	await.Until(t, "the log says "+text, func() bool { return strings.Contains(l.String(), text) })
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Package probe is linked into the test binaries that test/mutants builds. The product calls it wherever a mutation would make a
// difference: before a call, at a condition that holds, and at a comparison of equal values.
//
// It is controlled by files beside the binary. Environment variables would not reach the HSM workers, which are the same binary
// started with an empty environment.
package probe

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// The files beside the binary.
const (
	MutationFile = "mutation" // holds the ID of the one mutation that is switched on
	ScopeFile    = "scope"    // holds the beginning of the IDs to trace while there is no such mutation
	TraceFile    = "trace"    // receives a line for each mutation that a test reaches
)

// Reached begins such a line. The ID of the mutation follows.
const Reached = "=== MUTATION "

var (
	mutation  = read(MutationFile)
	scope     = read(ScopeFile)
	traceFile = besideBinary(TraceFile)
)

func besideBinary(name string) string {
	binary, err := os.Executable()
	if err != nil {
		panic(err)
	}
	return filepath.Join(filepath.Dir(binary), name)
}

func read(name string) string {
	text, _ := os.ReadFile(besideBinary(name)) // a missing file counts as empty
	return string(text)
}

// Intact reports whether a mutation is switched off.
func Intact(id string) bool {
	if mutation != "" {
		return id != mutation
	}

	if strings.HasPrefix(id, scope) {
		record(id)
	}
	return true
}

// Holds returns a condition, or false if its mutation is switched on.
func Holds(id string, condition bool) bool { return condition && Intact(id) }

// Less is a < b. Its mutation is a <= b.
func Less[T cmp.Ordered](id string, a, b T) bool { return a < b || a == b && !Intact(id) }

// AtMost is a <= b. Its mutation is a < b.
func AtMost[T cmp.Ordered](id string, a, b T) bool { return a < b || a == b && Intact(id) }

// Greater is a > b. Its mutation is a >= b.
func Greater[T cmp.Ordered](id string, a, b T) bool { return Less(id, b, a) }

// AtLeast is a >= b. Its mutation is a > b.
func AtLeast[T cmp.Ordered](id string, a, b T) bool { return AtMost(id, b, a) }

// recorded has the IDs that this process has written since the running test began.
var recorded struct {
	sync.Mutex
	ids  map[string]bool
	size int64 // how much of the trace this process has seen
}

// record appends an ID to the trace, once for each test. A lost line shows as a mutation that no test reaches.
func record(id string) {
	recorded.Lock()
	defer recorded.Unlock()

	info, err := os.Stat(traceFile)
	if err != nil {
		return
	}
	if recorded.ids[id] && info.Size() == recorded.size {
		return
	}

	// The file is not kept open, because some tests count the descriptors of a worker.
	f, err := os.OpenFile(traceFile, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		return
	}
	defer f.Close()

	if recorded.ids == nil || testBegins(f, recorded.size, info.Size()) {
		recorded.ids = map[string]bool{}
	}
	recorded.size = info.Size()

	if !recorded.ids[id] {
		recorded.ids[id] = true
		_, _ = f.WriteString("\n" + Reached + id + "\n")
	}
}

// testBegins reports whether a part of the trace has a line with which go test announces a test.
func testBegins(trace *os.File, from, to int64) bool {
	part := make([]byte, to-from)
	_, err := trace.ReadAt(part, from)
	return err != nil || bytes.Contains(part, []byte("=== RUN")) || bytes.Contains(part, []byte("=== CONT"))
}

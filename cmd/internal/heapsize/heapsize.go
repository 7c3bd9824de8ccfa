// Package heapsize makes the garbage collector run less often while the heap is small, unless the operator has set GOGC. GOMEMLIMIT
// applies in any case.
package heapsize

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// garbageRoom is how much garbage may accumulate between two collections. Go's default is as much as the live heap, which is so small here
// that a busy server would collect dozens of times a second. A fixed memory limit would instead collect without pause whenever a large CRL
// exceeds it.
const garbageRoom = 24 << 20

// Package initializers and the tree of commands allocate about 10 MB, and collecting that would be a quarter of the CPU time of a short
// command. This package imports little, so it is initialized before most of them.
func init() { adjust() }

// KeepAdjusting adjusts the collector again after each collection.
func KeepAdjusting() {
	adjust()
	runtime.AddCleanup(new(*byte), func(struct{}) { KeepAdjusting() }, struct{}{})
}

func adjust() {
	if os.Getenv("GOGC") != "" {
		return
	}

	// What the percentage refers to, and the smallest heap: "A Guide to the Go Garbage Collector", GOGC.
	const smallest = 4 << 20
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	var live uint64
	for _, s := range samples {
		live += s.Value.Uint64()
	}
	debug.SetGCPercent(max(100, int(100*garbageRoom/max(live, smallest))))
}

package server

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// garbageRoom is how much garbage may gather between two collections. Go's default is as much as the live heap, which is so
// small here that a busy server would collect dozens of times a second. A fixed memory limit would instead collect without
// pause whenever a large CRL exceeds it.
const garbageRoom = 24 << 20

// widenHeap adjusts the collector after each collection, unless the operator has set GOGC. GOMEMLIMIT applies in any case.
var widenHeap = sync.OnceFunc(func() {
	if os.Getenv("GOGC") == "" {
		adjustHeap(struct{}{})
	}
})

func adjustHeap(struct{}) {
	// What the percentage refers to, and the smallest heap: "A Guide to the Go Garbage Collector", GOGC.
	const smallest = 4 << 20
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	var live uint64
	for _, s := range samples {
		live += s.Value.Uint64()
	}
	debug.SetGCPercent(max(100, int(100*garbageRoom/max(live, smallest))))
	runtime.AddCleanup(new(*byte), adjustHeap, struct{}{})
}

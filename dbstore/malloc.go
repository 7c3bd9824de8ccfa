package dbstore

/*
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif

static void keep_memory(void) {
#ifdef __GLIBC__
	mallopt(M_MMAP_THRESHOLD, 4 << 20);
	mallopt(M_TRIM_THRESHOLD, 32 << 20);
	mallopt(M_TOP_PAD, 1 << 20);
#endif
}
*/
import "C"

import "sync"

// keepMemory tells the C library not to hand back to the kernel what SQLite frees, up to 32 MiB. SQLite allocates about 90 kB
// for every statement that needs a temporary table, and frees it at the end. Returning and refaulting those pages took a
// third of the time of an ACME order.
var keepMemory = sync.OnceFunc(func() { C.keep_memory() })

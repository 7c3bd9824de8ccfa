// This file joins a program in its build with a movable clock. It adds the two numbers of seconds in the file
// PROGRAM.clock to the wall clock and the monotonic clock of every process of that program: server, workers, ceremonies and commands.
// Go reads the time through a pointer to the vDSO's clock_gettime, so libfaketime has no effect, and the pointer is replaced instead.
package main

/*
#include <stdint.h>
#include <time.h>

static int (*kernel_gettime)(clockid_t, struct timespec *);
static volatile int64_t *seconds;

static int moved_gettime(clockid_t clock, struct timespec *now) {
	int failed = kernel_gettime(clock, now);
	if (!failed && clock == CLOCK_REALTIME)
		now->tv_sec += seconds[0];
	if (!failed && clock == CLOCK_MONOTONIC)
		now->tv_sec += seconds[1];
	return failed;
}

static uintptr_t interpose(uintptr_t original, void *offset) {
	kernel_gettime = original ? (void *)original : (void *)clock_gettime;
	seconds = offset;
	return (uintptr_t)moved_gettime;
}
*/
import "C"

import (
	"os"
	"syscall"
	"unsafe"
)

//go:linkname vdsoClockGettime runtime.vdsoClockgettimeSym
var vdsoClockGettime uintptr

func init() {
	self, err := os.Executable()
	if err != nil {
		panic(err)
	}
	f, err := os.Open(self + ".clock")
	if err != nil {
		panic(err)
	}
	defer f.Close()
	offset, err := syscall.Mmap(int(f.Fd()), 0, 16, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	vdsoClockGettime = uintptr(C.interpose(C.uintptr_t(vdsoClockGettime), unsafe.Pointer(&offset[0])))
}

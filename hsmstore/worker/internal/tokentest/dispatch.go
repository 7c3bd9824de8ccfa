package tokentest

// A file that exports a function to C must define nothing in C, so this one is apart from call.go.

// #include <stdint.h>
import "C"

import "unsafe"

//export tokentestDispatch
func tokentestDispatch(index C.int, arguments *C.uintptr_t) C.uintptr_t {
	return C.uintptr_t(quirks.dispatch(Call{Function(index), *(*[8]uintptr)(unsafe.Pointer(arguments))}))
}

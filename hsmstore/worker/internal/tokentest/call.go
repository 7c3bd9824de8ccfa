package tokentest

/*
#include <stdint.h>

// In the calling conventions of 64-bit Linux, every function of PKCS#11 can be passed on as one with eight integer arguments.
typedef uintptr_t word;
typedef word (*function)(word, word, word, word, word, word, word, word);

struct function_list {
	unsigned char version[2];
	function functions[68];
};

extern word tokentestDispatch(int index, word *arguments);

static struct function_list original;

static word pass(int i, word *a) { return original.functions[i](a[0], a[1], a[2], a[3], a[4], a[5], a[6], a[7]); }

// These are the constants of the type Function.
#define EACH(X) X(0) X(1) X(2) X(4) X(6) X(7) X(8) X(12) X(14) X(18) X(19) X(20) X(21) X(22) X(24) X(25) X(26) X(30) X(42) X(43) \
	X(58) X(59) X(60) X(61) X(64)

#define DEFINE(i) \
	static word intercepted_##i(word a, word b, word c, word d, word e, word f, word g, word h) \
	{ word arguments[] = { a, b, c, d, e, f, g, h }; return tokentestDispatch(i, arguments); }
EACH(DEFINE)

#define REPLACE(i) list->functions[i] = intercepted_##i;
static void replace(struct function_list *list)
{
	original = *list;
	EACH(REPLACE)
}

static void restore(struct function_list *list) { *list = original; }
*/
import "C"

import (
	"unsafe"

	"github.com/miekg/pkcs11"
)

func replaceFunctions(functionList unsafe.Pointer) (restore func()) {
	list := (*C.struct_function_list)(functionList)
	C.replace(list)
	return func() { C.restore(list) }
}

// Call is an intercepted call of a function.
type Call struct {
	function  Function
	arguments [8]uintptr
}

// Pass lets the real module answer the call.
func (c Call) Pass() pkcs11.Error {
	return pkcs11.Error(C.pass(C.int(c.function), (*C.word)(unsafe.Pointer(&c.arguments))))
}

// Bytes returns the buffer that an argument points to. The next argument is its length.
func (c Call) Bytes(argument int) []byte {
	return unsafe.Slice((*byte)(c.pointer(argument)), c.arguments[argument+1])
}

// Template returns the values of the attributes that an argument points to. The next argument is their number.
func (c Call) Template(argument int) map[uint]string {
	values := map[uint]string{}
	for _, a := range unsafe.Slice((*attribute)(c.pointer(argument)), c.arguments[argument+1]) {
		values[a.kind] = string(unsafe.Slice((*byte)(a.value), a.length))
	}
	return values
}

func (c Call) pointer(argument int) unsafe.Pointer {
	return *(*unsafe.Pointer)(unsafe.Pointer(&c.arguments[argument]))
}

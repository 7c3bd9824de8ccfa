// Package pkcs11faults makes the calls of a PKCS#11 module in this process points of package inject. For the workers of a running
// server, see test/fake/hsmfault.
package pkcs11faults

/*
// In the calling conventions of 64-bit Linux, every function of PKCS#11 can be passed on as one with eight integer arguments.
typedef unsigned long word;
typedef word (*function)(word, word, word, word, word, word, word, word);

struct function_list {
	unsigned char version[2];
	function functions[68];
};

extern int pkcs11CallFails(int index, word fourth);

static struct function_list original;

#define CKR_DEVICE_REMOVED 0x32

// The functions that can fail, by their place in CK_FUNCTION_LIST: C_GetTokenInfo, C_GetMechanismList, C_CreateObject,
// C_GetAttributeValue, C_FindObjectsInit, C_FindObjects, C_SignInit, C_GenerateKey, C_GenerateKeyPair, C_WrapKey and C_UnwrapKey.
// Those that end or destroy something must work, or the next attempt would find the token in another state.
#define EACH(X) X(6) X(7) X(20) X(24) X(26) X(27) X(42) X(58) X(59) X(60) X(61)

#define DEFINE(i) \
	static word faulty_##i(word a, word b, word c, word d, word e, word f, word g, word h) \
	{ return pkcs11CallFails(i, d) ? CKR_DEVICE_REMOVED : original.functions[i](a, b, c, d, e, f, g, h); }
EACH(DEFINE)

#define REPLACE(i) list->functions[i] = faulty_##i;
static void intercept(struct function_list *list)
{
	original = *list;
	EACH(REPLACE)
}

static void restore(struct function_list *list) { *list = original; }
*/
import "C"

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// Enable makes the calls of a module points of package inject, until the test ends. It takes the module's CK_FUNCTION_LIST.
func Enable(t *testing.T, functionList unsafe.Pointer) {
	list := (*C.struct_function_list)(functionList)
	C.intercept(list)
	t.Cleanup(func() { C.restore(list) })
}

// EachFault fails the test unless an operation reports each of its faults, and then succeeds.
func EachFault(t *testing.T, what string, operation func() error, spared ...string) {
	t.Helper()

	err := inject.EachFault(t, what, func() error {
		failsAgain = false
		err := operation()
		if err != nil && strings.Contains(err.Error(), "CKR_DEVICE_REMOVED") {
			return fmt.Errorf("%w: %w", inject.ErrInjected, err)
		}
		return err
	}, spared...)
	expect.ErrorIs(t, what, err, nil)
}

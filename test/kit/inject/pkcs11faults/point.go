package pkcs11faults

// A file that exports a function to C must define nothing in C, so this one is apart from pkcs11faults.go.

import "C"

import (
	"strconv"

	"chancery/test/kit/inject"
)

const getAttributeValue = 24

// failsAgain is set while the next read of an attribute must fail too. The worker repeats a failed read of several attributes one by one.
var failsAgain bool

// pkcs11CallFails reports whether a call fails. fourth is its fourth argument, which for C_GetAttributeValue is the number of attributes.
//
//export pkcs11CallFails
func pkcs11CallFails(index C.int, fourth C.ulong) C.int {
	if failsAgain {
		failsAgain = false
		if index == getAttributeValue {
			return 1
		}
	}

	if inject.Point("function "+strconv.Itoa(int(index))+" of PKCS#11") == nil {
		return 0
	}
	failsAgain = index == getAttributeValue && fourth > 1
	return 1
}

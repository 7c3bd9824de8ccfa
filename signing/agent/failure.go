package agent

import (
	"errors"
	"fmt"
)

// ckr is the return value of a PKCS #11 function (PKCS #11 v2.40 §5.1).
type ckr uint64

const (
	ckrOK                      ckr = 0
	ckrSlotIDInvalid           ckr = 0x03
	ckrArgumentsBad            ckr = 0x07
	ckrAttributeReadOnly       ckr = 0x10
	ckrAttributeSensitive      ckr = 0x11
	ckrAttributeTypeInvalid    ckr = 0x12
	ckrAttributeValueInvalid   ckr = 0x13
	ckrActionProhibited        ckr = 0x1B
	ckrDataInvalid             ckr = 0x20
	ckrDataLenRange            ckr = 0x21
	ckrDeviceError             ckr = 0x30
	ckrDeviceMemory            ckr = 0x31
	ckrEncryptedDataInvalid    ckr = 0x40
	ckrEncryptedDataLenRange   ckr = 0x41
	ckrFunctionNotSupported    ckr = 0x54
	ckrKeyInvalid              ckr = 0x60
	ckrKeyTypeInconsistent     ckr = 0x63
	ckrKeyFunctionNotPermitted ckr = 0x68
	ckrMechanismInvalid        ckr = 0x70
	ckrMechanismParamInvalid   ckr = 0x71
	ckrObjectInvalid           ckr = 0x82
	ckrOperationActive         ckr = 0x90
	ckrNotInitialized          ckr = 0x91
	ckrSessionCount            ckr = 0xB1
	ckrSessionInvalid          ckr = 0xB3
	ckrSessionParallel         ckr = 0xB4
	ckrSessionReadOnly         ckr = 0xB5
	ckrSignatureInvalid        ckr = 0xC0
	ckrTemplateIncomplete      ckr = 0xD0
	ckrTemplateInconsistent    ckr = 0xD1
	ckrUserNotLoggedIn         ckr = 0x101
	ckrRandomSeedNotSupported  ckr = 0x120
	ckrBufferTooSmall          ckr = 0x150
)

func (c ckr) Error() string { return fmt.Sprintf("return code %#x", uint64(c)) }

// failure is an error that the program at the other end gets as a code.
type failure struct {
	code ckr
	err  error
}

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// errBegunInParts is for a call like C_Encrypt after C_EncryptUpdate (PKCS #11 v2.40 §5.8). Like any error, it ends the operation.
var errBegunInParts = &failure{ckrOperationActive, errors.New("an operation that was begun in parts ends with its Final call")}

// codeOf returns the code that a program gets for an error; known is false if the error is not meant for the program.
func codeOf(err error) (code ckr, known bool) {
	if f, is := errors.AsType[*failure](err); is {
		return f.code, true
	}
	return errors.AsType[ckr](err)
}

// serverFailure maps a server error to the most informative return code.
func serverFailure(err error) error {
	if _, known := codeOf(err); known {
		return err
	}
	if errors.Is(err, ErrCiphertext) {
		return &failure{ckrEncryptedDataInvalid, err}
	}
	if errors.Is(err, ErrRefused) {
		// The OpenSSL engine retries after CKR_KEY_FUNCTION_NOT_PERMITTED, and reports the error of the retry.
		return &failure{ckrUserNotLoggedIn, err}
	}

	return &failure{ckrDeviceError, err}
}

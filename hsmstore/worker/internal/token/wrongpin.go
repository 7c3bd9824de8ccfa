package token

import (
	"errors"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
)

// BlamePIN returns the failure of a login as a rejected PIN if it may have used up an attempt, and otherwise unchanged. before is
// what the token had counted until then.
func (t *Token) BlamePIN(user uint, before protocol.PINCount, failure error) error {
	unexplained := failure != nil && !errors.Is(failure, protocol.ErrPIN)
	if unexplained && t.countedAsWrong(user, before, failure) {
		return protocol.Faultf(protocol.ExitPIN, "%w: %w", protocol.ErrPIN, failure)
	}
	return failure
}

// countedAsWrong reports whether a failure that does not blame the PIN may have used up an attempt: vendors have codes of their own for a
// wrong PIN. The flags do not show a further wrong PIN, so once they are set, a code that names no other cause is enough. That holds for a
// PIN that was accepted before too: it may have been changed, and a fenced HSM is easier to fix than a locked HSM.
func (t *Token) countedAsWrong(user uint, before protocol.PINCount, failure error) bool {
	info, err := t.Module.GetTokenInfo(t.Slot)
	if err != nil {
		return false
	}
	after := CountWrongPINs(info, user)
	if after == (protocol.PINCount{}) {
		return false
	}

	rv, _ := ReturnCode(failure)
	flagsChanged := after != before
	vendorCode := rv >= pkcs11.CKR_VENDOR_DEFINED
	vagueCode := rv == pkcs11.CKR_GENERAL_ERROR || rv == pkcs11.CKR_FUNCTION_FAILED
	return flagsChanged || vendorCode || vagueCode
}

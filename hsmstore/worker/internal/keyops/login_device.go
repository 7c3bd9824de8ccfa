package keyops

import (
	"slices"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/token"
)

/*
#include <stddef.h>

// The beginning of CK_FUNCTION_LIST (PKCS#11 v2.40 §3.6), up to what is called.
struct function_list {
	unsigned char version[2];
	void *before[18]; // C_Initialize to C_SetOperationState
	unsigned long (*C_Login)(unsigned long session, unsigned long user, unsigned char *pin, unsigned long length);
};

static unsigned long login_without_pin(struct function_list *list, unsigned long session, unsigned long user)
{
	return list->C_Login(session, user, NULL, 0);
}
*/
import "C"

// LoginAtDevice logs the SO in without a PIN: C_Login with NULL lets the token ask officers at the device itself (PKCS#11 v2.40 §5.6.7),
// and blocks until they have met the vendor's quorum, or refused. miekg/pkcs11 cannot pass NULL.
func LoginAtDevice(t *Token) error {
	if t.User != token.NoUser {
		if err := t.Module.Logout(t.Session); err != nil {
			return token.Classify("C_Logout", err)
		}
		t.User = token.NoUser
	}

	list := (*C.struct_function_list)(token.FunctionList(t.Module))
	rv := pkcs11.Error(C.login_without_pin(list, C.ulong(t.Session), C.ulong(pkcs11.CKU_SO)))
	switch {
	case slices.Contains(quorumRefused, rv):
		return protocol.Faultf(protocol.ExitPIN, "%w: the vendor's quorum was refused or aborted at the device (C_Login: %s)",
			protocol.ErrPIN, token.Explain(rv).Name)
	case rv != pkcs11.CKR_OK:
		return token.Classify("C_Login of the SO at the device", rv)
	}

	t.User = pkcs11.CKU_SO
	return nil
}

// quorumRefused are the codes that modules return when officers decline or do not respond.
var quorumRefused = []pkcs11.Error{pkcs11.CKR_CANCEL, pkcs11.CKR_FUNCTION_CANCELED, pkcs11.CKR_FUNCTION_REJECTED}

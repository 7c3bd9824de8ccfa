package ceremony

import (
	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/token"
)

// pinCount returns what the token's flags say about wrong PINs, without trying a PIN.
func (c *ceremony) pinCount(a protocol.Account) (protocol.PINCount, error) {
	t, err := c.openToken()
	if err != nil {
		return protocol.PINCount{}, err
	}

	info, err := t.Module.GetTokenInfo(t.Slot)
	if err != nil {
		return protocol.PINCount{}, token.Classify("C_GetTokenInfo", err)
	}
	if a.SO {
		return token.CountWrongPINs(info, pkcs11.CKU_SO), nil
	}

	return token.CountWrongPINs(info, pkcs11.CKU_USER), nil
}

// tryLogin logs in with the one PIN that this process has, as the user or as the SO. The server decides from pinCount whether to
// spare the last attempt, and only a guarded process does not rely on that.
func (c *ceremony) tryLogin(a protocol.Account) (struct{}, error) {
	user := uint(pkcs11.CKU_USER)
	if a.SO {
		user = pkcs11.CKU_SO
	}

	_, err := c.login(user, c.setup.Guarded())
	return struct{}{}, err
}

package signer

import (
	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/hsmstore/worker/internal/token"
)

// login logs the user in, unless that risks locking the token. The first attempt with a PIN is on disk before the token sees it, so no
// crash can hide it. soleNodeInService is false during init, a restore and the joining of a new HSM, and where other servers log in on the
// token too.
func (w *worker) login(soleNodeInService bool) error {
	setup := w.child.Setup
	unlock, err := w.child.LockLogins()
	if err != nil {
		return err
	}
	defer unlock()

	info, err := w.token.Module.GetTokenInfo(w.token.Slot)
	if err != nil {
		return token.Classify("C_GetTokenInfo", err)
	}

	// The enrolled serial number of a replacement is the server's claim, and each new claim would get a clean record.
	serial := w.serial
	if setup.Guarded() {
		serial = token.SerialOf(info)
	}
	record, err := pintries.Read(setup.Journal, serial, setup.UserPIN)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	count := token.CountWrongPINs(info, pkcs11.CKU_USER)
	if err := record.Withheld(setup.HSM, setup.UserPIN, count); err != nil {
		return err
	}

	// A CA in service must be able to start with its right PIN, whatever others have typed, so it may use the token's last attempt. That is
	// too risky with several nodes: each has its own tries, and sees the tries of the other nodes only in the token's count.
	mayUseLastAttempt := soleNodeInService && record.Clean()
	if !mayUseLastAttempt {
		if err := token.SpareLastAttempt(info, pkcs11.CKU_USER); err != nil {
			return err
		}
	}

	return record.Try(setup.Journal, setup.UserPIN, func() error {
		failure := w.token.Login(pkcs11.CKU_USER, w.child.UserPIN)
		return w.token.BlamePIN(pkcs11.CKU_USER, count, failure)
	})
}

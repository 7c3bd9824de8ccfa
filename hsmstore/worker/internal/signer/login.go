package signer

import (
	"errors"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/hsmstore/worker/internal/token"
)

// login logs the user in, unless that risks locking the token. The attempt is on disk before the token sees the PIN, so no crash
// can hide it. inService is false during init, a restore and the joining of a new member.
func login(t *token.Token, info pkcs11.TokenInfo, load protocol.LoadRequest, pin string, inService bool) error {
	record, err := pintries.Read(load.Journal, t.Serial, load.PIN)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	count := token.CountWrongPINs(info, pkcs11.CKU_USER)
	if err := record.Withheld(load.Member, load.PIN, count); err != nil {
		return err
	}

	// A CA in service must start with its right PIN, whatever others have typed. But several nodes have one try each, and the
	// token's count is all that they know of each other's.
	if !inService || load.SeveralNodes || !record.Clean() {
		if err := token.SpareLastAttempt(info, pkcs11.CKU_USER); err != nil {
			return err
		}
	}

	if load.PIN.Name == "" {
		return t.Login(pkcs11.CKU_USER, pin)
	}

	if !load.PINAccepted { // otherwise a login that hangs is an outage, which may last for any number of tries
		begun := record
		begun.Unanswered++
		if err := writeRecord(begun, load); err != nil {
			return err
		}
	}

	failure := t.Login(pkcs11.CKU_USER, pin)
	if failure != nil && !errors.Is(failure, protocol.ErrPIN) && countedAsWrong(t, count, failure) {
		failure = protocol.Faultf(protocol.ExitPIN, "%w: %w", protocol.ErrPIN, failure)
	}

	switch {
	case failure == nil:
		record = pintries.Record{Serial: record.Serial, Source: record.Source}
	case errors.Is(failure, protocol.ErrPIN):
		record.Rejected++
		record.Written = load.PIN.Written
	}

	err = writeRecord(record, load)
	if failure != nil { // it outranks an error of the disk, after which the worker would be started again
		return failure
	}

	return err
}

// countedAsWrong reports whether a failure that does not blame the PIN may have used up an attempt: vendors have codes of their own
// for a wrong PIN. The flags do not show a further wrong PIN, so once they are set, a code that names no other cause is enough.
// That holds for a PIN that was accepted before too: it may have been changed, and a fenced HSM is easier to mend than a locked one.
func countedAsWrong(t *token.Token, before protocol.PINCount, failure error) bool {
	info, err := t.Module.GetTokenInfo(t.Slot)
	if err != nil {
		return false
	}
	after := token.CountWrongPINs(info, pkcs11.CKU_USER)
	if after == (protocol.PINCount{}) {
		return false
	}
	rv, _ := token.ReturnCode(failure)
	return after != before || rv >= pkcs11.CKR_VENDOR_DEFINED || rv == pkcs11.CKR_GENERAL_ERROR || rv == pkcs11.CKR_FUNCTION_FAILED
}

func writeRecord(r pintries.Record, load protocol.LoadRequest) error {
	if err := r.Write(load.Journal); err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: fmt.Errorf("writing the record of logins: %w", err)}
	}
	return nil
}

package signer

import (
	"errors"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/hsmstore/worker/internal/token"
)

// login logs the user in, unless that risks locking the token. The first attempt with a PIN is on disk before the token sees it,
// so no crash can hide it. inService is false during init, a restore and the joining of a new member.
func login(t *token.Token, info pkcs11.TokenInfo, load protocol.LoadRequest, pin string, inService bool) error {
	record, err := pintries.Read(load.Journal, t.Serial, load.PIN)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	count := token.CountWrongPINs(info, pkcs11.CKU_USER)
	if err := record.Withheld(load.Member, load.PIN, count); err != nil {
		return err
	}

	// A CA in service must be able to start with its right PIN, whatever others have typed, so it may use the token's last
	// attempt. That is too risky with several nodes: each has its own tries, and sees those of the others only in the token's count.
	soleNodeInService := inService && !load.SeveralNodes
	mayUseLastAttempt := soleNodeInService && record.Clean()
	if !mayUseLastAttempt {
		if err := token.SpareLastAttempt(info, pkcs11.CKU_USER); err != nil {
			return err
		}
	}

	// A PIN that people give is gone after a restart of the server, so it needs no record.
	if load.PIN.Name == "" {
		return t.Login(pkcs11.CKU_USER, pin)
	}

	// This is a write-ahead record: if the process dies in the login, the attempt counts as unanswered. A PIN that the token has
	// already accepted gets none. A login that hangs is then an outage, which may last for any number of tries.
	if !load.PINAccepted {
		begun := record
		begun.Unanswered++
		if err := writeRecord(begun, load); err != nil {
			return err
		}
	}

	failure := t.Login(pkcs11.CKU_USER, pin)
	unexplained := failure != nil && !errors.Is(failure, protocol.ErrPIN)
	if unexplained && countedAsWrong(t, count, failure) {
		failure = protocol.Faultf(protocol.ExitPIN, "%w: %w", protocol.ErrPIN, failure)
	}

	// Success clears the counts. A failure that was not about the PIN restores them as they were before the attempt.
	switch {
	case failure == nil:
		record = pintries.Record{Serial: record.Serial, Source: record.Source}
	case errors.Is(failure, protocol.ErrPIN):
		record.Rejected++
		record.Written = load.PIN.Written
	}

	// The login's failure outranks an error of the disk, after which the worker would be started again with the same PIN.
	err = writeRecord(record, load)
	if failure != nil {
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
	flagsChanged := after != before
	vendorCode := rv >= pkcs11.CKR_VENDOR_DEFINED
	vagueCode := rv == pkcs11.CKR_GENERAL_ERROR || rv == pkcs11.CKR_FUNCTION_FAILED
	return flagsChanged || vendorCode || vagueCode
}

func writeRecord(r pintries.Record, load protocol.LoadRequest) error {
	if err := r.Write(load.Journal); err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: fmt.Errorf("writing the record of logins: %w", err)}
	}
	return nil
}

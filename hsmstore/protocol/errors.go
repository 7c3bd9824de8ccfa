package protocol

import (
	"errors"
	"fmt"

	"chancery/admin/quorum"
	"chancery/internal/phrase"
)

// ErrUnavailable means that no HSM that holds the key can sign now, and that the caller may try later. If hsmstore.Key.Begin returns it, no
// intent was written.
var ErrUnavailable = errors.New("no HSM is available")

// ErrRefused means that the key may not be used for this. A retry will be refused as well.
var ErrRefused = errors.New("refused by the key's purpose")

// ErrPIN means that the token did not accept the PIN. It is never retried automatically, because tokens lock after a few
// wrong PINs.
var ErrPIN = errors.New("PIN was not accepted")

// ErrModule means that the PKCS#11 module is missing, fails [CheckModule], or does not load.
var ErrModule = errors.New("PKCS#11 module is unusable")

// Limitf returns an error about something that a device cannot do, although it works. Like a module that does not load, that needs
// a person and not a retry, so the error wraps [ErrModule]. But it does not call the module unusable.
func Limitf(format string, args ...any) error { return limitError(fmt.Sprintf(format, args...)) }

type limitError string

func (e limitError) Error() string { return string(e) }
func (limitError) Unwrap() error   { return ErrModule }

// ErrToken means that the token is missing, or is not the enrolled one.
var ErrToken = errors.New("HSM token is missing or foreign")

// ErrForeign means that the token is not the enrolled one, or was reinitialized. It wraps ErrToken.
var ErrForeign = fmt.Errorf("%w", ErrToken)

// ErrUnreadable means that a key cannot be read or used now, and that its module reports a problem which may be the cause.
var ErrUnreadable = errors.New("the key is unavailable, and the module warns")

// ErrRandom means that the token's random source is broken.
var ErrRandom = errors.New("random source of the HSM is broken")

// ErrDied means that a child process exited for a reason that has no error of its own.
var ErrDied = errors.New("worker ended")

// Forbidden marks an error as the refusal of something that an honest server does not ask for, so that a signer reports it. The
// result has the same text, and also wraps quorum.ErrNotGranted.
func Forbidden(err error) error { return forbidden{err} }

type forbidden struct{ error }

func (f forbidden) Unwrap() []error { return []error{f.error, quorum.ErrNotGranted} }

// ErrUnreadPIN means that the signer is running, and lacks a PIN.
var ErrUnreadPIN = errors.New("the signer has not been given it")

// ErrSigner means that the signer's service does not answer, or cannot start a process now.
var ErrSigner = errors.New("the signer is not available")

// ErrNoKeeper means that the process which kept an offline HSM's PIN has exited.
var ErrNoKeeper = errors.New("the process that kept its PIN has exited")

// ErrStanding means that the request is not allowed in the current state of the HSM or key.
var ErrStanding = errors.New("not allowed in the current state")

// ErrRetired means that the keys have moved to another cluster.
var ErrRetired = phrase.Errorf(
	"%w: the officers retired this cluster: its keys have moved to another one, and nothing is signed here any more", ErrUnavailable)

// ErrAbsent means that the token holds no such object.
var ErrAbsent = errors.New("the token has no such object")

// DeviceSOError refuses to change or split the SO PIN of an HSM whose SO logs in at the device, and so has no PIN.
func DeviceSOError(hsm string) error {
	return phrase.Errorf(
		"%w: HSM %s: its SO logs in through the vendor's quorum at the device (so_pin: device), so there is no SO PIN to change or "+
			"split; change who belongs to the quorum with the vendor's tools", ErrStanding, hsm)
}

package protocol

import (
	"fmt"
	"strings"

	"chancery/admin/quorum"
	"chancery/audit/base"
	"chancery/hsmstore/journal"
)

// Names of the processes that this binary can be executed as.
const (
	WorkerCommand   = "hsm-worker"
	CeremonyCommand = "hsm-ceremony"
)

// DoctorCommand is the name of the diagnosis process.
const DoctorCommand = "hsm-doctor"

// Descriptors that a child finds open.
const (
	ChildSocket  = 3 // frames, both ways
	ChildSecrets = 4 // u16 length ‖ secret, until EOF
)

// Exit codes of the children. The parent uses them to decide what to do next.
const (
	ExitOK       = 0
	ExitProtocol = 70 // what came over the socket makes no sense
	ExitModule   = 71 // ErrModule
	ExitToken    = 72 // token not there (yet)
	ExitForeign  = 73 // a token other than the enrolled one
	ExitPIN      = 74 // ErrPIN
	ExitJournal  = 75 // the worker's journal cannot be written
	ExitDevice   = 76 // the HSM or its module failed
	ExitRandom   = 77 // ErrRandom
	ExitGrant    = 78 // quorum.ErrNotGranted
	ExitDamaged  = 79 // journal.ErrDamaged
	ExitDiskFull = 80 // ExitJournal, for lack of room
)

// ExitError returns the sentinel error that a child's exit code stands for.
func ExitError(code int) error {
	switch code {
	case ExitModule:
		return ErrModule
	case ExitToken:
		return ErrToken
	case ExitForeign:
		return ErrForeign
	case ExitPIN:
		return ErrPIN
	case ExitRandom:
		return ErrRandom
	case ExitDamaged:
		return journal.ErrDamaged
	case ExitGrant:
		return quorum.ErrNotGranted
	case ExitDiskFull:
		return fmt.Errorf("%w: %w", ErrDied, base.ErrDiskFull)
	}

	return ErrDied
}

// Fault is an error that ends a child process, with the exit code that it ends with.
type Fault struct {
	Code int
	Err  error
}

func (f *Fault) Error() string { return f.Err.Error() }
func (f *Fault) Unwrap() error { return f.Err }

// Faultf formats an error that ends a child process with an exit code.
func Faultf(code int, format string, args ...any) *Fault {
	return &Fault{code, fmt.Errorf(format, args...)}
}

// FatalError decodes the payload of a child's [StatusFatal] frame. The error wraps the sentinel of its exit code again, which did
// not survive as text.
func FatalError(payload []byte) error {
	if len(payload) == 0 {
		return ErrDied
	}

	code := int(payload[0])
	sentinel := ExitError(code)
	detail := strings.TrimPrefix(string(payload[1:]), sentinel.Error()+": ")
	return &Fault{code, fmt.Errorf("%w: %s", sentinel, detail)}
}

package protocol

import (
	"fmt"
	"strings"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/journal"
)

// Names of the processes that chancery-hsm, or chancery in its place, can be executed as.
const (
	WorkerCommand   = "hsm-worker"
	CeremonyCommand = "hsm-ceremony"
	SignerCommand   = "hsm-signer" // the signer's service as the server's child; its arguments are the configuration files
)

// DoctorCommand is the name of the diagnosis process.
const DoctorCommand = "hsm-doctor"

// Descriptors that a child finds open.
const (
	ChildSocket  = 3 // frames, both ways
	ChildSecrets = 4 // a list of three items until EOF: the JSON of a [Setup], the SO PIN and the user PIN
	ChildLending = 5 // of a ceremony: a socket to the process that started it, which asks the keeper of a PIN for it there
	ChildProgram = 6 // the program's own file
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
	ExitDiskFull = 80 // ExitJournal, for lack of disk space
	ExitSigner   = 81 // ErrSigner; no process was started
	ExitKeeper   = 82 // ErrNoKeeper; no process was started
	ExitUnread   = 83 // ErrUnreadPIN; no process was started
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
	case ExitSigner:
		return ErrSigner
	case ExitUnread:
		return ErrUnreadPIN
	case ExitKeeper:
		return ErrNoKeeper
	case ExitDiskFull:
		return fmt.Errorf("%w: %w", ErrDied, logformat.ErrDiskFull)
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

// FatalFrame returns the last frame of a process or a connection that ends with an error. No request has the id 0, so it cannot be
// taken for a reply.
func FatalFrame(code int, err error) []byte {
	b := append(NewFrame(0, StatusFatal, 0), byte(code))
	return FinishFrame(append(b, err.Error()...))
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

package protocol

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Build is the version of this program, which the Makefile sets. Frames may change between any two versions, so the server talks
// only to a signer and to child processes of its own.
var Build string

// Requests to the signer's service. The server opens a connection for each, and sends one frame with a [ServiceRequest]. The reply
// is [StatusOK] with JSON, or [StatusFatal] with a [Fault].
const (
	// OpLaunch starts a child process, and is answered with [Launched]. The server then sends one byte, and receives its end of the child's
	// socket (unix(7), SCM_RIGHTS). When the child has exited, a last frame has its [Exit]. The child is killed if the server sends another
	// byte, and is asked to exit if the connection closes.
	OpLaunch   byte = 100
	OpNamePIN  byte = 101 // -> the [PINSource.Value] of one PIN, if the signer can read it
	OpFollow   byte = 102 // -> whether the signer has read the [Entries]; if not, their round is over
	OpDropPart byte = 103 // -> whether a closed part of a journal was old enough to be deleted
	OpPing     byte = 104 // -> nothing
	OpStart    byte = 105 // -> nothing: a signer of release 0.4.0 begins to follow the audit log; see [Start]
	OpReport   byte = 106 // -> the signer's report, for the audit log
)

// maxSocketPath is the longest path in the address of a Unix socket (unix(7)).
const maxSocketPath = 107

// AtSocket calls use with the address of a socket. A path that is too long for an address is reached through its open folder.
func AtSocket[T any](path string, use func(*net.UnixAddr) (T, error)) (result T, err error) {
	if len(path) <= maxSocketPath {
		return use(&net.UnixAddr{Name: path, Net: "unix"})
	}

	folder, err := os.Open(filepath.Dir(path))
	if err != nil {
		return result, err
	}
	defer folder.Close()
	return use(&net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", folder.Fd(), filepath.Base(path)), Net: "unix"})
}

// Dial connects to the signer's service.
func Dial(socket string) (*net.UnixConn, error) {
	return AtSocket(socket, func(at *net.UnixAddr) (*net.UnixConn, error) { return net.DialUnix("unix", nil, at) })
}

// Ping returns nil if the signer at a socket answers within ten seconds. The error is a [*Fault] if it answers, but is of another version.
func Ping(socket string) error {
	conn, err := Dial(socket)
	if err != nil {
		return err
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	if err := WriteJSON(conn, 1, OpPing, ServiceRequest{Build: Build}); err != nil {
		return err
	}

	f, err := ReadFrame(bufio.NewReader(conn))
	if err == nil && f.Op == StatusFatal {
		return FatalError(f.Payload)
	}
	return err
}

// ServiceRequest is all that the server can say to the service. It names a token, and never describes one.
type ServiceRequest struct {
	Build  string `json:"build"`
	HSM    string `json:"member,omitempty"`
	Backup bool   `json:"backup,omitempty"` // the token is a backup HSM, and not in the cluster

	Command string   `json:"command,omitempty"` // of OpLaunch: WorkerCommand or CeremonyCommand
	PINs    PINs     `json:"pins,omitzero"`     // of OpLaunch and OpNamePIN
	Keeper  int      `json:"keeper,omitzero"`   // of OpLaunch: the ID of the process that lends the user PIN
	Entries *Entries `json:"entries,omitempty"` // of OpFollow
	Start   *Start   `json:"start,omitempty"`   // of OpStart
	Part    string   `json:"part,omitempty"`    // of OpDropPart: the file's name
}

// Launched answers [OpLaunch].
type Launched struct {
	Pid int `json:"pid"`
}

// Exit says how a child process has exited.
type Exit struct {
	Code int    `json:"code"` // -1 if a signal ended it, or if it is not known
	How  string `json:"how"`  // in words
}

// PINs selects the PINs from the configuration file that a new process gets.
type PINs struct {
	User bool `json:"user,omitzero"`
	SO   bool `json:"so,omitzero"`
}

// SocketOf returns the connection of a Unix socket's descriptor, and closes that.
func SocketOf(file *os.File) (*net.UnixConn, error) {
	defer file.Close()

	conn, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		conn.Close()
		return nil, errors.New("the descriptor is not a Unix socket")
	}
	return socket, nil
}

package scripttest

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"chancery/hsmstore/protocol"
)

const (
	scriptVariable = "SCRIPT"
	folderVariable = "SCRIPT_FOLDER"
	markPrefix     = "running-" // of a file in that folder, which exists while a process plays
)

// replies are those to one command.
type replies[T any] struct {
	Each []T
	Ends bool // otherwise the only element is repeated
}

// Main is the TestMain of a package that uses scripts. In a child process, it plays the script in its environment.
func Main(m *testing.M) {
	if os.Getenv(scriptVariable) == "" {
		os.Exit(m.Run())
	}

	socket := os.NewFile(protocol.ChildSocket, "socket")
	mark := filepath.Join(os.Getenv(folderVariable), markPrefix+strconv.Itoa(os.Getpid()))
	err := os.WriteFile(mark, nil, 0o600)
	if err == nil {
		err = play(socket)
	}

	// The test may have left, and removed the folder.
	_ = os.Remove(mark)
	_, _ = socket.Write(protocol.FatalFrame(protocol.ExitGrant, err))
	os.Exit(protocol.ExitGrant)
}

func play(socket *os.File) error {
	var script map[byte]replies[json.RawMessage]
	if err := json.Unmarshal([]byte(os.Getenv(scriptVariable)), &script); err != nil {
		return err
	}

	for commands := bufio.NewReader(socket); ; {
		command, err := protocol.ReadFrame(commands)
		if err != nil {
			return err
		}

		r := script[command.Op]
		if len(r.Each) == 0 {
			return errors.New(FailureOf(command.Op))
		}
		if r.Ends {
			script[command.Op] = replies[json.RawMessage]{r.Each[1:], true}
		}

		if command.Op == protocol.OpExamine {
			return diagnose(socket, r.Each[0])
		}
		if err := protocol.WriteJSON(socket, command.ID, protocol.StatusOK, r.Each[0]); err != nil {
			return err
		}
	}
}

// diagnose sends the messages, and then waits until the socket is closed.
func diagnose(socket *os.File, text []byte) error {
	var messages []struct {
		Op    byte
		Value json.RawMessage
	}
	if err := json.Unmarshal(text, &messages); err != nil {
		return err
	}

	for _, m := range messages {
		if code, err := strconv.Atoi(string(m.Value)); err == nil && m.Op == Exit {
			fmt.Fprintln(os.Stderr, LastWords)
			syscall.Exit(code) // os.Exit(0) can panic in a test binary
		}
		if err := protocol.WriteJSON(socket, 0, m.Op, m.Value); err != nil {
			return err
		}
	}

	_, err := io.Copy(io.Discard, socket)
	fmt.Fprintln(os.Stderr, LastWords)
	return cmp.Or(err, io.EOF)
}

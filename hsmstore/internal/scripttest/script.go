// Package scripttest plays a ceremony process from a script, for the tests of the packages that talk to one.
package scripttest

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// Script has the reply of a ceremony process to each command. Any other command ends the process.
type Script map[byte]any

// Main is the TestMain of a package that uses scripts. As a child process, it plays the script in its environment.
func Main(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != protocol.CeremonyCommand {
		os.Exit(m.Run())
	}

	socket := os.NewFile(protocol.ChildSocket, "socket")
	_, _ = socket.Write(protocol.FatalFrame(protocol.ExitGrant, play(socket))) // the test may have left
	os.Exit(protocol.ExitGrant)
}

func play(socket *os.File) error {
	var replies map[byte]json.RawMessage
	if err := json.Unmarshal([]byte(os.Getenv("SCRIPT")), &replies); err != nil {
		return err
	}

	for commands := bufio.NewReader(socket); ; {
		command, err := protocol.ReadFrame(commands)
		if err != nil {
			return err
		}
		reply, known := replies[command.Op]
		if !known {
			return errors.New(FailureOf(command.Op))
		}
		if err := protocol.WriteJSON(socket, command.ID, protocol.StatusOK, reply); err != nil {
			return err
		}
	}
}

// FailureOf is the message with which a command ends a process that has no reply to it.
func FailureOf(command byte) string { return fmt.Sprintf("command %d has failed", command) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// With returns the script with another reply to a command, or with none for nil.
func (s Script) With(command byte, reply any) Script {
	changed := maps.Clone(s)
	changed[command] = reply
	if reply == nil {
		delete(changed, command)
	}
	return changed
}

// Launcher starts processes that play the script, as the HSM alpha.
func (s Script) Launcher(t *testing.T) process.Launcher {
	text, err := json.Marshal(s)
	check(t, err)
	module := filepath.Join(t.TempDir(), "module.so")
	check(t, os.WriteFile(module, nil, 0o600))

	return process.Launcher{HSM: hsmconfig.HSM{Name: "alpha", Module: module, DeviceSO: true, Env: []string{"SCRIPT=" + string(text)}}}
}

// Start starts such a process, which ends with the test.
func (s Script) Start(t *testing.T) *process.Ceremony {
	c, err := process.StartCeremony(t.Context(), s.Launcher(t), "", protocol.Approval{}, false)
	check(t, err)
	t.Cleanup(c.End)
	return c
}

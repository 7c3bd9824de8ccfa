package transfer_test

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

// script has the reply of a ceremony process to each command. Any other command ends the process.
type script map[byte]any

// TestMain plays a ceremony process, whose script is in its environment.
func TestMain(m *testing.M) {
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
			return errors.New(failureOf(command.Op))
		}
		if err := protocol.WriteJSON(socket, command.ID, protocol.StatusOK, reply); err != nil {
			return err
		}
	}
}

func failureOf(command byte) string { return fmt.Sprintf("command %d has failed", command) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// with returns the script with another reply to a command, or with none for nil.
func (s script) with(command byte, reply any) script {
	changed := maps.Clone(s)
	changed[command] = reply
	if reply == nil {
		delete(changed, command)
	}
	return changed
}

func (s script) launcher(t *testing.T) process.Launcher {
	text, err := json.Marshal(s)
	check(t, err)
	module := filepath.Join(t.TempDir(), "module.so")
	check(t, os.WriteFile(module, nil, 0o600))

	return process.Launcher{HSM: hsmconfig.HSM{Name: "alpha", Module: module, DeviceSO: true, Env: []string{"SCRIPT=" + string(text)}}}
}

func (s script) start(t *testing.T) *process.Ceremony {
	c, err := process.StartCeremony(t.Context(), s.launcher(t), "", protocol.Approval{}, false)
	check(t, err)
	t.Cleanup(c.End)
	return c
}

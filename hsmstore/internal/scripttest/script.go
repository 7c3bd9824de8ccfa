// Package scripttest plays ceremony and diagnosis processes from a script, for the tests of the packages that talk to them.
package scripttest

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// Script has the reply of a process to each command. Any other command ends the process.
type Script map[byte]any

// Sequence is a reply that differs each time. After its last element, the command ends the process.
type Sequence []any

// Message is a frame of a diagnosis. The reply to [protocol.OpExamine] is a slice of them.
type Message struct {
	Op    byte
	Value any
}

// Exit is the Op of a [Message] that ends the process instead. Its value is the exit code.
const Exit = 255

// LastWords is what a diagnosis process writes to standard error when its socket is closed, or at an [Exit].
const LastWords = "the module's last words"

// Diagnosis returns the messages of a diagnosis that ends normally.
func Diagnosis(facts protocol.Facts, steps ...protocol.Step) (messages []Message) {
	for _, s := range steps {
		messages = append(messages, Message{protocol.OpBegin, protocol.Announcement{Step: s.Name, Call: s.Call}})
		messages = append(messages, Message{protocol.OpStep, s})
	}
	return append(messages, Message{protocol.OpFacts, facts}, Message{Op: protocol.OpEnd})
}

// FailureOf is the message with which a command ends a process that has no reply to it.
func FailureOf(command byte) string { return fmt.Sprintf("command %d has failed", command) }

// With returns the script with another reply to a command, or with none for nil.
func (s Script) With(command byte, reply any) Script {
	changed := maps.Clone(s)
	changed[command] = reply
	if reply == nil {
		delete(changed, command)
	}
	return changed
}

// HSM returns the HSM alpha, whose processes play the script.
func (s Script) HSM(t *testing.T) hsmconfig.HSM {
	all := map[byte]replies[any]{}
	for command, reply := range s {
		var r replies[any]
		if r.Each, r.Ends = reply.(Sequence); !r.Ends {
			r.Each = []any{reply}
		}
		all[command] = r
	}
	text, err := json.Marshal(all)
	check(t, err)

	dir := t.TempDir()
	module := filepath.Join(dir, "module.so")
	check(t, os.WriteFile(module, nil, 0o600))

	return hsmconfig.HSM{
		Name: "alpha", Module: module, TokenLabel: "alpha", JournalPath: filepath.Join(dir, "journal"), DeviceSO: true,
		PIN: func() (string, error) { return "1234", nil },
		Env: []string{scriptVariable + "=" + string(text), folderVariable + "=" + dir},
	}
}

// Running returns how many processes of such an HSM have answered a command, and have not been ended since.
func Running(t *testing.T, m hsmconfig.HSM) int {
	marks, err := filepath.Glob(filepath.Join(filepath.Dir(m.Module), markPrefix+"*"))
	check(t, err)
	return len(marks)
}

// Launcher starts the processes of [Script.HSM].
func (s Script) Launcher(t *testing.T) process.Launcher { return process.Launcher{HSM: s.HSM(t)} }

// Start starts a ceremony process, which ends with the test.
func (s Script) Start(t *testing.T) *process.Ceremony {
	c, err := process.StartCeremony(t.Context(), s.Launcher(t), "", protocol.Approval{}, false)
	check(t, err)
	t.Cleanup(c.End)
	return c
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

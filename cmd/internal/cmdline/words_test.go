package cmdline_test

import (
	"io"
	"testing"

	"chancery/cmd/internal/cmdline"
	"chancery/test/kit/expect"
)

type terminal struct{ io.Writer }

func (terminal) TerminalWidth() int { return 100 }

func TestRequestersAreInWordsOnlyOnATerminal(t *testing.T) {
	const pod, account = "login:k8s/web/shop/api", "machine:shop/officer:ada"
	screen := cmdline.NewTable(terminal{io.Discard})
	pipe := cmdline.NewTable(io.Discard)

	expect.Equal(t, "a pod on a terminal", cmdline.Requester(screen, pod), "pod api in shop (login k8s)")
	expect.Equal(t, "a pod with its notation", cmdline.RequesterWithNotation(screen, pod), "pod api in shop (login k8s) ["+pod+"]")
	expect.Equal(t, "an escape sequence", cmdline.Requester(screen, "officer:\x1b[2J"), `"\x1b[2J"`)

	expect.Equal(t, "a pod in a pipe", cmdline.Requester(pipe, pod), pod)
	expect.Equal(t, "the released words", cmdline.Requester(pipe, account), "shop (created by ada)")
	expect.Equal(t, "the released notation", cmdline.RequesterOrNotation(pipe, account), account)
	expect.Equal(t, "the released notation alone", cmdline.RequesterWithNotation(pipe, account), account)
}

func TestStatesAreReadInBothWordings(t *testing.T) {
	states := cmdline.States{"invalid": "failed"}

	expect.Equal(t, "on a terminal", states.Shown(terminal{}, "invalid"), "failed")
	expect.Equal(t, "in a pipe", states.Shown(io.Discard, "invalid"), "invalid")
	for typed, want := range map[string]string{"Failed": "invalid", "invalid": "invalid", "Pending": "pending", "": ""} {
		expect.Equal(t, "the state "+typed, states.Released(typed), want)
	}
}

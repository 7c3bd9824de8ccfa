package cmdline_test

import (
	"io"
	"testing"

	"chancery/cmd/internal/cmdline"
	"chancery/test/kit/expect"
)

func TestRequestersAreInWords(t *testing.T) {
	const pod = "login:k8s/web/shop/api"

	expect.Equal(t, "a pod", cmdline.Requester(pod), "pod api in shop (login k8s)")
	expect.Equal(t, "a pod with its notation", cmdline.RequesterWithNotation(pod), "pod api in shop (login k8s) ["+pod+"]")
	expect.Equal(t, "an unknown notation", cmdline.RequesterWithNotation("new:one"), "new:one")
	expect.Equal(t, "an escape sequence", cmdline.Requester("officer:\x1b[2J"), `"\x1b[2J"`)
}

func TestStatesAreReadByLabelAndByStoredName(t *testing.T) {
	states := cmdline.States{"invalid": "failed"}

	expect.Equal(t, "on a terminal", states.Shown(&screen{width: 80}, "invalid"), "failed")
	expect.Equal(t, "in a pipe", states.Shown(io.Discard, "invalid"), "invalid")
	for typed, want := range map[string]string{"Failed": "invalid", "invalid": "invalid", "Pending": "pending", "": ""} {
		expect.Equal(t, "the state "+typed, states.Stored(typed), want)
	}
}

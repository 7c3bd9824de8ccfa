package status

import (
	"strings"
	"testing"

	"chancery/api"
	"chancery/test/kit/expect"
)

type terminal struct{ strings.Builder }

func (*terminal) TerminalWidth() int { return 120 }

func TestOnlyATerminalGetsTheHelpLine(t *testing.T) {
	status := api.Status{Findings: []api.Finding{{Check: "no-backup", Remedy: "see docs/operating/backup.md"}}}

	var screen terminal
	show(&screen, status)
	expect.Contains(t, "the screen", screen.String(),
		"  fix: see \"chancery docs operating/backup\"\n  help: chancery docs reference/health-checks#no-backup\n")

	var pipe strings.Builder
	show(&pipe, status)
	expect.Contains(t, "the pipe", pipe.String(), "  cure: see ")
	expect.Lacks(t, "the pipe", pipe.String(), "help:")
}

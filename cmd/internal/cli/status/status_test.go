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
	show(&screen, status, false)
	expect.Contains(t, "the screen", screen.String(),
		"  fix: see \"chancery docs operating/backup\"\n  help: chancery docs reference/health-checks#no-backup\n")

	var pipe strings.Builder
	show(&pipe, status, false)
	expect.Contains(t, "the pipe", pipe.String(), "  cure: see ")
	expect.Lacks(t, "the pipe", pipe.String(), "help:")
}

func TestConsequencesAreFoldedIntoTheirCause(t *testing.T) {
	status := api.Status{Findings: []api.Finding{
		{Check: "no-hsm", Text: "no signer"},
		{Check: "hsm-down", Text: "alpha is down", Cause: "no-hsm"},
		{Check: "hsm-down", Text: "beta is down", Cause: "no-hsm"},
	}}

	var folded strings.Builder
	show(&folded, status, false)
	expect.Contains(t, "the status", folded.String(), "no signer\n  consequences: hsm-down (--all lists them)\n")
	expect.Lacks(t, "the status", folded.String(), "is down")

	var all strings.Builder
	show(&all, status, true)
	expect.Contains(t, "the status with --all", all.String(), "beta is down")
}

package status

import (
	"strings"
	"testing"

	"chancery/api"
	"chancery/test/kit/expect"
)

func TestFindingHasItsFixAndItsHelp(t *testing.T) {
	status := api.Status{Findings: []api.Finding{{Check: "no-backup", Remedy: "see docs/operating/backup.md"}}}

	var out strings.Builder
	show(&out, status, false)
	expect.Contains(t, "the status", out.String(),
		"  fix: see \"chancery docs operating/backup\"\n  help: chancery docs reference/health-checks#no-backup\n")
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

package health

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"chancery/feature/healthcheck"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// RecoveryLosses reports what a recovery could not bring back, until an administrator deletes the list. See docs/operating/recovery.md.
var RecoveryLosses = &healthcheck.Kind{Name: "recovery-losses", Job: healthcheck.Restore}

// Losses are what the recoveries on this node could not bring back.
type Losses struct {
	File  string
	Lines []string
}

// readLosses reads the file that `chancery recover` leaves. Its indented lines are details.
func readLosses(file string) Losses {
	losses := Losses{File: file}
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		losses.Lines = []string{err.Error()}
	}

	for line := range strings.Lines(string(text)) {
		isDetail := strings.HasPrefix(line, " ")
		line = strings.TrimSpace(line)
		if isDetail || line == "" {
			continue
		}

		// A repeated line counts for the later recovery.
		losses.Lines = slices.DeleteFunc(losses.Lines, func(earlier string) bool { return earlier == line })
		losses.Lines = append(losses.Lines, line)
	}
	return losses
}

// byUrgency returns the warnings and then the other lines, each beginning with the last recovery.
func (l Losses) byUrgency() []string {
	var warnings, others []string
	for _, line := range slices.Backward(l.Lines) {
		if strings.HasPrefix(line, "WARNING") {
			warnings = append(warnings, line)
		} else {
			others = append(others, line)
		}
	}
	return append(warnings, others...)
}

func (e backupChecks) recoveryLosses() {
	const shown = 5
	lines := e.Losses.byUrgency()
	if len(lines) == 0 {
		return
	}

	if len(lines) > shown {
		lines = append(lines[:shown], "… ("+e.Losses.File+")")
	}

	remove := "sudo rm " + plaintext.ShellQuote(e.Losses.File)
	e.add(healthcheck.Finding{
		Kind: RecoveryLosses, Severity: healthcheck.Warning, Subject: "recovery",
		Text:   phrase.Of("Lost in a recovery: %s", strings.Join(lines, "; ")),
		Remedy: phrase.Of("Deal with each loss in this list, then delete the list: %s", remove),
	})
}

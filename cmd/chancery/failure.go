package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/docs"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// failure is an error as --json prints it.
type failure struct {
	Message  string `json:"error"`
	ExitCode int    `json:"exit_code"`
	Type     string `json:"type,omitempty"` // of the server's problem document
}

// wantsJSON reports whether a command line has --json. It may be one that cannot be parsed.
func wantsJSON(args []string) bool {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	return slices.Contains(args, "--json") || slices.Contains(args, "--json=true")
}

// watchedOutput is standard output, and remembers whether anything was written to it.
type watchedOutput struct{ used atomic.Bool }

func (o *watchedOutput) Write(b []byte) (int, error) {
	o.used.Store(true)
	return os.Stdout.Write(b)
}

// Sync is for audit list --follow.
func (*watchedOutput) Sync() error { return os.Stdout.Sync() }

// printError writes the error with which the program ends, on one line.
func printError(w io.Writer, err error, asJSON bool) {
	// Several parts of a server may have stopped with the same error.
	lines := slices.Compact(strings.Split(docs.WithCommands(err.Error()), "\n"))
	message := strings.Join(lines, "; ")
	if !asJSON {
		fmt.Fprintln(w, "chancery: "+plaintext.ShowControls(message))
		return
	}

	f := failure{Message: message, ExitCode: exitCode(err)}
	if refusal, ok := errors.AsType[client.StatusError](err); ok && refusal.IsProblem() {
		f.Type = string(refusal.Kind)
	}
	_ = plaintext.NewJSONEncoder(w).Encode(f) // there is nowhere left to report an error
}

func exitCode(err error) int {
	var e *exit.Error
	switch {
	case errors.As(err, &e):
		return e.Code
	case integrity.IsViolation(err), errors.Is(err, audit.ErrCorrupt):
		return exit.Verify
	case hsmstore.NeedsPerson(err):
		return exit.HSM
	case errors.Is(err, hsmstore.ErrToken), errors.Is(err, hsmstore.ErrUnavailable):
		return exit.Unavailable
	}

	return exit.Code(err)
}

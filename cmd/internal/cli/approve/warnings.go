package approve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/plaintext"
)

// PlanPolicies has the server check changes as it would for a request, and prints whom they affect.
func PlanPolicies(ctx context.Context, w io.Writer, r *client.Remote, changes []policy.Change) error {
	plan, err := r.Post(ctx, adminapi.PlanPolicies, adminapi.PlanRequest{Changes: changes})
	if answer, ok := errors.AsType[client.StatusError](err); ok && answer.Status == http.StatusForbidden { // the caller may only read
		return plaintext.Printf(w, "The server has not checked these changes: %s\n", err)
	}
	if err != nil {
		return err
	}

	for _, warning := range plan.Warnings {
		plaintext.Printf(w, "warning    %s\n", warning)
	}

	return nil
}

// warn prints the notes of a request that was just made, with the server's warnings. Failing to get those does not fail the command.
func (a *Proposal) warn(ctx context.Context, w io.Writer, r *client.Remote) {
	if a.State != admin.Pending {
		return
	}

	assessed, _, err := fetchToRead(ctx, r, a.ID)
	if err != nil {
		printLine(w, "warning", "the server did not say whom this affects")
	} else {
		a.Brief = assessed.Brief
	}

	d := a.describe()
	printTable(w, d.Heading.String(), facts(d.Notes))
	a.printPendingWarnings(w)
}

// waitNote says what the request lacks besides votes or why it can no longer work, or returns "".
func (a *Proposal) waitNote() string {
	if a.Obsolete != "" {
		return fmt.Sprintf("It can no longer work: %s.\nReject it, or cancel it: %s approve cancel %s\n",
			plaintext.Visible(a.Obsolete), command.Program(), plaintext.Visible(a.ID))
	}
	if a.WaitsFor == "" {
		return ""
	}
	return fmt.Sprintf("It cannot run yet: %s.\nVotes are kept: once approved, it runs as soon as that is fixed, unless it has expired.\n",
		plaintext.Visible(withID(a.WaitsFor, a.ID)))
}

// withID completes the command in what a request waits for. The HSMs, which word it, do not know the request.
func withID(waitsFor, id string) string {
	return strings.Replace(waitsFor, "supply-so-pins REQUEST ", "supply-so-pins "+id+" ", 1)
}

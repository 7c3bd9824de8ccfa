package approve

import (
	"context"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"cmp"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/cmd/internal/cli/client"
	"chancery/internal/jsondiff"
	"chancery/internal/plaintext"
)

// printPolicyChanges lists the fields in which a pending request differs from the policies in force. Those are only the server's word,
// so the rows that follow still have each document in full.
func (a *Proposal) printPolicyChanges(ctx context.Context, w io.Writer, r *client.Remote) {
	changes := a.describe().Policies
	if len(changes) == 0 || a.State != admin.Pending {
		return
	}

	inForce, err := r.PoliciesInForce(ctx)
	if err != nil {
		plaintext.Printf(w, "It was not compared with the policies in force: %s\n\n", err)
		return
	}

	for _, change := range changes {
		var before []byte
		if at := slices.IndexFunc(inForce,
			func(p adminapi.Policy) bool { return p.Kind == change.Kind && p.Name == change.Name }); at >= 0 {
			before = inForce[at].Document
		}

		var fields []admin.Difference
		for _, c := range jsondiff.Changes(before, change.Document) {
			fields = append(fields, admin.Difference{What: c.Path, Before: jsondiff.InWords(c.Before), After: jsondiff.InWords(c.After)})
		}

		policy := change.Kind + " " + change.Name
		if change.Name == change.Kind {
			policy = "the " + change.Kind + " policy"
		}
		printFields(w, "Changes of "+policy+", compared with what the server has in force", fields)
	}
}

// printUserChanges lists what a request changes about users, if it is based on the user list in force.
func (a *Proposal) printUserChanges(w io.Writer) {
	next, err := admin.DecodeParameters[admin.UserListParameters](a.Parameters)
	if err != nil || !a.changesUserListInForce(next) {
		return
	}

	fields := admin.Differences(*a.inForce, next.UserList)
	for i, d := range fields {
		fields[i] = inUserWords(d)
	}

	printFields(w, "Changes of users and approval rules", fields)
}

// inUserWords rewords a difference so that only those who vote are called officers.
func inUserWords(d admin.Difference) admin.Difference {
	name, isPresence := strings.CutPrefix(d.What, "officer ")
	if !isPresence {
		d.What = strings.Replace(d.What, " of officer ", " of ", 1)
		return d
	}
	if d.After == "" {
		return admin.Difference{What: name + " has access", Before: "yes", After: "no"}
	}
	return admin.Difference{What: name + " has access", Before: "no", After: "yes"}
}

// printFields prints each value before and after. It shortens nothing, since officers decide on it.
func printFields(w io.Writer, title string, fields []admin.Difference) {
	plaintext.Printf(w, "%s:\n", title)
	if len(fields) == 0 {
		plaintext.Printf(w, "  no field differs\n")
	}

	columns := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, f := range fields {
		plaintext.Printf(columns, "  %s\t%s → %s\n", f.What, orNotSet(f.Before), orNotSet(f.After))
	}
	columns.Flush()
	plaintext.Printf(w, "\n")
}

// orNotSet does not say "none", because a limit that is not set admits everything.
func orNotSet(value string) string { return cmp.Or(value, "(not set)") }

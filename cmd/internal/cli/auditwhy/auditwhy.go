// Package auditwhy is the client's part of chancery audit why. It finds out what a file is, asks for the records of that, checks them,
// and puts them into words. It does the same whether the records come from the database or through the API.
//
// Files stay on this machine. A question has a certificate, a signature without its content, or the ID of a ciphertext.
//
// The checks find damage, but are no proof against the server, because the checkpoint keys come from the same source as the answer. The
// names of keys, approvers and profiles, a certificate's names and revocation, and the findings that there is no entry, that a value
// was erased or which policy was in force all come from the database without a proof.
//
// Only the header of a ciphertext is read, and anybody can make one up. A ciphertext without an entry is therefore no violation until
// this CA has decrypted it. Likewise, a detached signature without its file is found only in the form in which the server returned it.
// The evidence of an SSH certificate is kept for 400 days after it expires; later, only its file finds it, and not its serial number.
package auditwhy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Source has the records: a database, or a server.
type Source interface {
	Find(ctx context.Context, q whyapi.Question) (whyapi.Answer, error)
	Keys(ctx context.Context) (whyapi.KeyList, error)
}

// Report explains one item. Its JSON is what --json prints.
type Report interface {
	rows(t *table)
}

// Subject is what somebody asks about. [Read] makes one.
type Subject struct {
	questions []whyapi.Question // for certificates and ciphertexts
	signed    *signedFile
}

// Result is the outcome for the items in a subject. A file can have several signatures or ciphertexts.
type Result struct {
	Reports []Report
	// Notes are about items that are not this CA's, and stand beside others that are.
	Notes []string
	// Err is the most serious finding. Its exit code is [exit.Verify] if a key of this CA made something that no entry records, or if the
	// records contradict each other.
	Err error
}

// Explain asks for the records of each item in a subject, and checks them.
func Explain(ctx context.Context, from Source, s Subject) Result {
	var all []outcome
	if s.signed != nil {
		all = s.signed.explain(ctx, from)
	}
	for _, q := range s.questions {
		report, err := explainQuestion(ctx, from, q)
		all = append(all, outcome{report, err})
	}

	return resultOf(all)
}

// outcome is the result for one item. A signature that no longer fits its file has both a report and an error.
type outcome struct {
	report Report
	err    error
}

// unknownError means that no entry records an item, and that nothing shows it to be this CA's.
type unknownError string

func (e unknownError) Error() string { return string(e) }

func resultOf(all []outcome) Result {
	var r Result
	for _, o := range all {
		if o.report != nil {
			r.Reports = append(r.Reports, o.report)
		}

		if unknown, ok := errors.AsType[unknownError](o.err); ok {
			r.Notes = append(r.Notes, string(unknown))
			continue
		}

		isWorse := r.Err == nil || exit.Code(o.err) == exit.Verify && exit.Code(r.Err) != exit.Verify
		if o.err != nil && isWorse {
			r.Err = o.err
		}
	}

	if len(r.Reports) == 0 && r.Err == nil {
		return Result{Err: errors.New(strings.Join(r.Notes, "; "))}
	}
	return r
}

func explainQuestion(ctx context.Context, from Source, q whyapi.Question) (Report, error) {
	answer, use, err := ask(ctx, from, q)
	switch {
	case err != nil:
		return nil, err
	case answer.Certificate != nil:
		return explainCertificate(q, *answer.Certificate, use)
	case answer.SSHCertificate != nil:
		return explainSSH(q, *answer.SSHCertificate, use)
	}
	return explainCiphertext(q, use)
}

// ask returns an answer with its checked use. Any verdict but [whyapi.Recorded] becomes an error.
func ask(ctx context.Context, from Source, q whyapi.Question) (whyapi.Answer, *provedUse, error) {
	answer, err := from.Find(ctx, q)
	if err != nil {
		return answer, nil, err
	}

	detail := plaintext.Visible(answer.Detail)
	switch answer.Verdict {
	case whyapi.Recorded:
		use, err := prove(ctx, answer)
		return answer, use, err
	case whyapi.Unknown:
		return answer, nil, unknownError(detail)
	case whyapi.Unrecorded, whyapi.Damaged:
		return answer, nil, exit.Errorf(exit.Verify, "%s", detail)
	}

	return answer, nil, fmt.Errorf("the server's verdict %.40q is unknown to this version of the program; upgrade it", answer.Verdict)
}

// tampered is the finding that records contradict each other, or the item that they are about.
func tampered(format string, args ...any) error {
	return exit.Errorf(exit.Verify, "%w: %s", audit.ErrTampered, fmt.Sprintf(format, args...))
}

// Print writes reports for people, with an empty line between them.
func Print(w io.Writer, reports []Report) error {
	t := table{out: w}
	for i, r := range reports {
		if i > 0 {
			t.WriteByte('\n')
		}
		r.rows(&t)
	}

	_, err := io.WriteString(w, t.String())
	return err
}

// table has a name and a text in each row.
type table struct {
	strings.Builder
	out io.Writer // where it will be written; a terminal gets the console's words
}

func (t *table) row(name, format string, args ...any) {
	plaintext.Printf(t, "%-12s %s\n", name, fmt.Sprintf(format, args...))
}

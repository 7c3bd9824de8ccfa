package trace

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/ca"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/feature/lineage"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/opsapi"
)

// maxRounds bounds how often the search is repeated. A thief can renew a certificate between the search and its revocation, but each
// line of certificates renews only so often.
const maxRounds = 10

// certificateBatch is how many serials one request takes.
const certificateBatch = 1000

// maxReason is the length in bytes that every kind of revocation accepts.
const maxReason = 256

// revocation is the progress of --revoke.
type revocation struct {
	api     *client.Remote
	reason  string
	endings []lineage.Ending // of the features

	tried    map[lineage.Kind]map[string]bool
	revoked  int
	failures []error

	cancelled []adminapi.Approval // as the server reports them
}

// revokeAll revokes what was found, and searches again until nothing new turns up.
func (t *tracer) revokeAll(c *cobra.Command, search api.Query[opsapi.Descendants], found opsapi.Descendants) error {
	if err := t.confirm(c, len(found.Descendants)); err != nil {
		return err
	}

	r := revocation{api: &t.view.API, reason: plaintext.Normalize(t.reason, maxReason), tried: map[lineage.Kind]map[string]bool{}}
	if len(t.reason) > maxReason {
		plaintext.Printf(c.ErrOrStderr(), "warning: only the first %d bytes of the reason are recorded\n", maxReason)
	}
	for _, d := range features.All() {
		r.endings = append(r.endings, d.Endings...)
	}
	err := r.untilNoneIsLeft(c.Context(), search, found)

	for _, failure := range r.failures {
		plaintext.Printf(c.ErrOrStderr(), "%s\n", failure.Error())
	}

	// The proofs come last, so that waiting for one delays no revocation.
	for _, request := range r.cancelled {
		if unproved := approve.VerifyEnd(c, r.api, request.ID, request.Proposal, request.State); unproved != nil {
			return errors.Join(unproved, err)
		}
	}

	plaintext.Printf(c.OutOrStdout(), "%d revoked, %d could not be\n", r.revoked, len(r.failures)+found.HiddenAccounts)

	if err != nil {
		return fmt.Errorf("%w; completed revocations remain in effect, and the command may be repeated", err)
	}
	if len(r.failures) > 0 || found.HiddenAccounts > 0 {
		return errors.New("not everything is revoked; somebody with the missing roles can repeat the command")
	}
	if len(found.Untraced) > 0 {
		return fmt.Errorf("%d more are not revoked; decide on each of those that are listed apart", len(found.Untraced))
	}
	return nil
}

func (t *tracer) confirm(c *cobra.Command, count int) error {
	if t.yes || count == 0 {
		return nil
	}
	if !command.AtTerminal(c.InOrStdin()) {
		return exit.Errorf(exit.Usage, "nothing was revoked; to revoke these %d without a terminal, add --yes", count)
	}
	if !command.Confirm(c, fmt.Sprintf("Revoke these %d for good?", count)) {
		return errors.New("nothing was revoked")
	}
	return nil
}

func (r *revocation) untilNoneIsLeft(ctx context.Context, search api.Query[opsapi.Descendants], found opsapi.Descendants) error {
	for range maxRounds {
		fresh := r.untried(found.Descendants)
		if len(fresh) == 0 {
			return nil
		}
		if err := r.revoke(ctx, fresh); err != nil {
			return err
		}

		var err error
		found, err = r.api.Get(ctx, search)
		if err != nil {
			return fmt.Errorf("looking for what was obtained meanwhile: %w", err)
		}
	}

	if len(r.untried(found.Descendants)) == 0 {
		return nil
	}
	return errors.New("new descendants keep appearing, so the credential or one of them is in use; revoke its access first")
}

// untried returns the descendants that no earlier round has had, and remembers them.
func (r *revocation) untried(all []lineage.Descendant) (fresh []lineage.Descendant) {
	for _, d := range all {
		if r.tried[d.Kind] == nil {
			r.tried[d.Kind] = map[string]bool{}
		}
		if !r.tried[d.Kind][d.ID] {
			r.tried[d.Kind][d.ID] = true
			fresh = append(fresh, d)
		}
	}
	return fresh
}

// revoke goes on after a refusal, so that a missing role for one kind does not leave the others working. Other errors stop it.
func (r *revocation) revoke(ctx context.Context, all []lineage.Descendant) error {
	var serials []string
	for _, d := range all {
		if d.Kind == lineage.CertificateKind {
			serials = append(serials, "0x"+d.ID)
			continue
		}

		err := r.revokeOne(ctx, d)
		if err != nil && !isRefusal(err) {
			return err
		}
		r.count(string(d.Kind)+" "+d.ID, err)
	}

	for batch := range slices.Chunk(serials, certificateBatch) {
		if err := r.revokeCertificates(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

func isRefusal(err error) bool {
	answer, answered := errors.AsType[client.StatusError](err)
	return answered && answer.Status < 500
}

func (r *revocation) count(what string, refused error) {
	if refused != nil {
		r.failures = append(r.failures, fmt.Errorf("%s: %w", what, refused))
		return
	}
	r.revoked++
}

func (r *revocation) revokeOne(ctx context.Context, d lineage.Descendant) error {
	required := command.OrNoReason(r.reason)
	switch d.Kind {
	case lineage.ServiceAccountKind:
		_, err := r.api.Post(ctx, adminapi.RevokeServiceAccount.For(d.ID), adminapi.ServiceAccountRevocation{Reason: required})
		return err
	case lineage.RequestKind:
		return r.cancel(ctx, d.ID)
	}

	for _, ending := range r.endings {
		if ending.Kind != d.Kind {
			continue
		}

		op := api.Action[any, api.Empty]{Operation: ending.Operation}
		if ending.Body != nil {
			_, err := r.api.Post(ctx, op, ending.Body(d.ID, required))
			return err
		}
		_, err := r.api.Post(ctx, op.For(d.ID), any(api.ReasonRequest{Reason: r.reason}))
		return err
	}
	return fmt.Errorf("this version of the command cannot revoke a %s", plaintext.Visible(string(d.Kind)))
}

// cancel cancels a request, unless the revocation of its service account has just done so.
func (r *revocation) cancel(ctx context.Context, id string) error {
	request, err := r.api.Post(ctx, adminapi.CancelApproval.For(id), api.ReasonRequest{Reason: r.reason})
	if isRefusal(err) {
		request, _ = r.api.Get(ctx, adminapi.ShowApproval.For(id)) // if that fails too, the refusal is reported
	}
	if err != nil && request.State != admin.Cancelled {
		return err
	}

	request.ID = id
	r.cancelled = append(r.cancelled, request)
	return nil
}

func (r *revocation) revokeCertificates(ctx context.Context, serials []string) error {
	// The trace has found the renewal chains itself, and has set apart the members whose revocation could stop somebody else.
	body := api.BulkRequest{Serials: serials, Reason: ca.PrivilegeWithdrawn.String(), Comment: r.reason, Only: true}
	result, err := r.api.Post(ctx, api.RevokeCertificates, body)
	if isRefusal(err) {
		for _, serial := range serials {
			r.count("certificate "+serial, err)
		}
		return nil
	}
	if err != nil {
		return err
	}

	r.revoked += result.Revoked + result.Already
	for _, failed := range result.Failed {
		r.count("certificate "+failed.Serial, errors.New(failed.Detail))
	}
	for _, why := range result.Unpublished {
		r.failures = append(r.failures, errors.New(why))
	}
	return nil
}

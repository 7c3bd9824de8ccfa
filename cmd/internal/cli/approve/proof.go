package approve

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/client"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// proofTime bounds the wait for a proof, which normally exists at once. Tests shorten it.
var proofTime = 15 * time.Second

// verifyState is [VerifyEnd] for a request in any state. Only an open request needs no proof.
func (a *Proposal) verifyState(c *cobra.Command, r *client.Remote, id string, proposal []byte) error {
	if a.open() {
		return nil
	}

	// A request often fails because no HSM answers, and then no checkpoint can be signed either. Its reason must still be readable.
	err := VerifyEnd(c, r, id, proposal, a.State)
	if err != nil && a.State == admin.Failed {
		return fmt.Errorf("%w; the reason that it gives: %s", err, plaintext.Visible(a.Reason))
	}
	return err
}

// VerifyEnd has the server prove that a signed checkpoint covers the end of a request. A command calls it before it reports that state,
// because a compromised server could otherwise claim a removal or a cancellation that no signer has seen. proposal is the text that
// officers sign.
func VerifyEnd(c *cobra.Command, r *client.Remote, id string, proposal []byte, state admin.State) error {
	claim := "the server reports request " + plaintext.Visible(id+" as "+string(state))
	if quorum.ProposalID(quorum.ProposalHash(proposal)) != id {
		return exit.Errorf(exit.Verify, "%s, but sent a different request; %s", claim, distrust)
	}

	bundle, err := awaitProof(c.Context(), r, id)
	if err != nil {
		return exit.Errorf(exit.Unavailable, "%s, but has not proved it: %w; do not rely on it yet: check chancery status, "+
			"then run chancery approve show %s, and tell the other officers if that fails too", claim, err, id)
	}

	usesLaterKeys, err := admin.VerifyEnd(bundle, proposal, state)
	if err != nil {
		return exit.Errorf(exit.Verify, "%s, but its proof does not verify: %w; %s", claim, err, distrust)
	}
	if usesLaterKeys {
		return plaintext.Printf(c.ErrOrStderr(), "Warning: only HSMs that were added later have signed the proof for request %s. "+
			"Unless the original HSMs are unavailable, %s.\n", id, distrust)
	}

	return nil
}

const distrust = "do not rely on it, and tell the other officers that the server may be compromised"

// awaitProof asks until the server sends a proof.
func awaitProof(ctx context.Context, r *client.Remote, id string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, proofTime)
	defer cancel()

	reason := errors.New("it did not answer in time")
	for {
		bundle, err := r.GetBytes(ctx, adminapi.ProveApproval.For(id))
		if err == nil {
			return bundle, nil
		}
		if ctx.Err() == nil {
			reason = err
		}

		select {
		case <-ctx.Done():
			return nil, reason
		case <-time.After(PollEvery):
		}
	}
}

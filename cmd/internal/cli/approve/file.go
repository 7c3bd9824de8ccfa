package approve

import (
	"bytes"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// signApprovalFile adds an officer's vote to a request in a file. There is no audit log that would count the votes: their position in the
// file stands for the entry index. A recovery may come with a replacement of the HSMs; the officer then reads both, and confirms once.
func signApprovalFile(c *cobra.Command, args []string, file, officer, key string, yes bool) error {
	if len(args) > 0 || officer == "" || key == "" {
		return exit.Errorf(exit.Usage, "with --file give --officer NAME and --officer-key FILE, and no ID")
	}

	k, err := admin.LoadOfficerKey(officer, key)
	if err != nil {
		return exit.With(exit.Auth, err)
	}
	signer, err := k.Officer()
	if err != nil {
		return err
	}
	w, err := requests.ReadSignedApprovalFile(file)
	if err != nil {
		return err
	}

	var shown bytes.Buffer
	for _, part := range w.Parts() {
		if shown.Len() > 0 {
			shown.WriteString("\nand with the same vote:\n\n")
		}
		if err := showPart(&shown, file, part, signer); err != nil {
			return err
		}
	}
	if _, err := shown.WriteTo(c.ErrOrStderr()); err != nil {
		return err
	}
	if !yes && !confirmed(c, quorum.Approve, true) { // no action in a file can be undone
		return errors.New("nothing was signed")
	}

	for _, part := range w.Parts() {
		signature, err := k.SignVote(quorum.Approve, part.SignedApproval.Proposal)
		if err != nil {
			return err
		}
		part.SignedApproval.Votes = append(part.SignedApproval.Votes, quorum.VoteRecord{
			Officer: officer, SPKI: signer.SPKI, Decision: quorum.Approve, Signature: signature,
			Leaf: uint64(len(part.SignedApproval.Votes)),
		})
	}
	if err := w.Save(file); err != nil {
		return err
	}

	return plaintext.Printf(c.OutOrStdout(), "%s: %d of %d approvals\n", file, len(w.SignedApproval.Votes),
		w.SignedApproval.UserList.Quorum)
}

// showPart checks one request of a file, and that the officer may sign it, and describes it.
func showPart(shown *bytes.Buffer, file string, w *requests.SignedApprovalFile, signer quorum.Officer) error {
	p, err := quorum.DecodeProposal(w.SignedApproval.Proposal)
	if err != nil {
		return exit.With(exit.Verify, err)
	}
	if !slices.Contains(signedInFiles, p.Action) {
		return exit.Errorf(exit.Verify, "%s asks for %q; only a restore, a recovery or a replacement of HSMs is signed from a file",
			file, audit.Text(p.Action, 64))
	}

	a := Proposal{
		ID:         quorum.ProposalID(quorum.ProposalHash(w.SignedApproval.Proposal)),
		State:      admin.Pending,
		Action:     p.Action,
		Acts:       p.Acts,
		Requester:  p.Requester,
		Parameters: w.Parameters,
		Proposal:   w.SignedApproval.Proposal,
		Expires:    p.Expires,
		Quorum:     w.SignedApproval.UserList.Quorum,
	}
	if _, err := a.check(a.ID); err != nil {
		return err
	}

	userList := w.SignedApproval.UserList
	listed, known := userList.Officer(signer.Name)
	switch {
	case !known || !bytes.Equal(listed.SPKI, signer.SPKI) || userList.Digest() != p.UserList:
		return exit.Errorf(exit.Auth, "officer %s with this key is not one of the CA's users", plaintext.Visible(signer.Name))
	case slices.ContainsFunc(w.SignedApproval.Votes, func(v quorum.VoteRecord) bool { return v.Officer == signer.Name }):
		return exit.Errorf(exit.Auth, "officer %s has already signed", plaintext.Visible(signer.Name))
	}

	a.printDescription(shown)
	return a.print(shown, p)
}

package admin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
)

// Ask is a request for a sensitive operation.
type Ask struct {
	Action     string
	Parameters []byte        // JSON
	Lifetime   time.Duration // 0: [quorum.DefaultLifetime]; not with Proposal

	// A requesting officer created the proposal and signed it, with decision Request, so that nobody can ask in that name. If
	// these are unset, the admin token is the requester.
	Officer   string
	Passkey   []byte // ID of the credential that signed; nil: the officer's CLI key
	Proposal  []byte
	Signature []byte

	Requester string // with Officer "": the requester, see [Principal.Requester]; "": the admin token
	Vouched   bool   // the server wrote the parameters, from what it knows of the requester
	// PanelPolicy is the policy in force that names the [quorum.Panel] of the request, if it has one. The audit log records it, so that
	// verifiers can see that the officers appointed these approvers.
	PanelPolicy []byte
}

// serverWrittenActions lists the actions whose parameters name the requester and the claims of their token. Policies and officers rely on
// those values, so only the server may write them.
var serverWrittenActions = []string{IssueCertificate, SignFile, SignRelease}

// maxPending limits the number of pending proposals.
const maxPending = 100

// maxPendingOfRequester limits the pending proposals (for certificates, say) of one service account or non-voting person, so that none of
// them can crowd out the officers' own requests.
const maxPendingOfRequester = 10

// countRequestsOf counts the proposals of a requester.
func countRequestsOf(waiting []Record, requester string) (n int) {
	for _, rec := range waiting {
		if p, err := quorum.DecodeProposal(rec.Proposal); err == nil && p.Requester == requester {
			n++
		}
	}
	return n
}

// maxSkew is how far the clock of an officer's machine may be ahead of ours.
const maxSkew = 5 * time.Minute

// Propose checks a request and records it as pending. It returns a *refusal.Error for a request that cannot be made, and otherwise the
// errors of the audit log.
func (b *Approvals) Propose(ctx context.Context, a Ask) (*Approval, error) {
	f, err := b.refresh(ctx)
	if err != nil {
		return nil, err
	}
	parameters, acts, err := b.checkAsk(ctx, f, a)
	if err != nil {
		return nil, err
	}

	// The limit for one requester does not apply to officers who sign their requests.
	limited := a.Requester
	if a.Officer != "" {
		limited = ""
	}
	if err := b.Room(ctx, limited); err != nil {
		return nil, err
	}

	p, raw, key, err := b.proposalOf(f, a, parameters, acts)
	if err != nil {
		return nil, err
	}

	rec := Record{
		Hash:       quorum.ProposalHash(raw),
		Proposal:   raw,
		Parameters: parameters,
		Signature:  a.Signature,
		Expires:    p.Expires,
		State:      Pending,
	}

	var fields audit.Fields
	fields.Bytes(audit.TagProposal, raw)
	fields.Hash(audit.TagProposalHash, rec.Hash)
	fields.Bytes(audit.TagApprovers, a.PanelPolicy)
	if key != nil {
		fields.Hash(audit.TagOfficer, sha256.Sum256(key))
		fields.Bytes(audit.TagVote, a.Signature)
	}

	// The entry and the row commit together. The row is unique by the proposal's hash, so a signed request cannot be replayed.
	leaf, err := b.cfg.Ledger.Append(ctx, audit.Event(audit.OpProposal, fields), PutProposal{rec})
	if errors.Is(err, audit.ErrExists) {
		return nil, refusal.New(refusal.Closed, "proposal", "this exact request was already submitted; make a new one")
	}
	if err != nil {
		return nil, fmt.Errorf("recording the proposal: %w", err)
	}

	rec.Leaf = leaf.Index
	if b.cfg.Proposed != nil {
		b.cfg.Proposed(ctx, quorum.ProposalID(rec.Hash))
		return b.Show(ctx, quorum.ProposalID(rec.Hash))
	}

	// The answer says what the operation still lacks. To find out, Probe may log in to HSMs with the configured PINs, so a requester can
	// cause a login before any officer has voted. The process that logs in has no signed approval, and ends after the login.
	return b.approval(ctx, Probe, rec, nil)
}

// Room returns an error if too many proposals are pending, in total or from one requester who does not sign them. For an officer
// who signs, requester is "". Call it before storing anything that a proposal needs.
func (b *Approvals) Room(ctx context.Context, requester string) error {
	if requester == organisation {
		return refusal.New(refusal.NotAllowed, "",
			"an account of the organisation cannot request approval, because any officer might hold its token; use an account that has "+
				"an owner")
	}

	waiting, err := b.cfg.Storage.Proposals(ctx, Pending, maxPending)
	if err != nil {
		return fmt.Errorf("listing proposals: %w", err)
	}
	if len(waiting) == maxPending {
		return refusal.New(refusal.Closed, "", "%d requests are already waiting for the officers; decide or cancel some", maxPending)
	}

	hasOwnLimit := requester != "" && requester != quorum.AdminToken
	if hasOwnLimit && countRequestsOf(waiting, requester) >= maxPendingOfRequester {
		return refusal.New(refusal.Closed, "", "%d requests from %s are already waiting for the officers; let them decide first",
			maxPendingOfRequester, requester)
	}

	return nil
}

// proposalOf returns the proposal of a request, with its encoding. If an officer has signed it, key is the public key that signed.
func (b *Approvals) proposalOf(f inForce, a Ask, parameters []byte, acts []string) (p quorum.Proposal, raw, key []byte, err error) {
	if a.Officer != "" {
		return b.verifySignedProposal(f, a, parameters, acts)
	}

	p, raw, err = b.draftUnsignedProposal(f, a, parameters, acts)
	return p, raw, nil, err
}

// draftUnsignedProposal writes the proposal of a requester who has no key to sign with, such as a service account.
func (b *Approvals) draftUnsignedProposal(f inForce, a Ask, parameters []byte, acts []string) (p quorum.Proposal, raw []byte, err error) {
	if len(a.Proposal)+len(a.Signature) > 0 {
		return p, nil, refusal.New(refusal.BadProposal, "officer", "a signed request must name its officer")
	}

	// Voters trust a request for the officer whom it names, so only that officer's signature may put the name there.
	if a.Requester == "" {
		a.Requester = quorum.AdminToken
	}
	if strings.HasPrefix(a.Requester, quorum.OfficerRequester("")) {
		return p, nil, refusal.New(refusal.VoteRefused, "proposal", "an officer must sign their own request")
	}

	p = f.terms(b.cfg.Ledger.ID()).Draft(a.Action, acts, parameters, a.Requester, b.cfg.Now(), a.Lifetime)
	if raw, err = p.Encode(); err != nil {
		return p, nil, refusal.New(refusal.BadProposal, "", "%v", err)
	}

	panel := conditionsOf(a.Action, parameters).Panel
	if !f.userList.Deciding(panel).CanStillApprove(p.Requester, nil) {
		if panel != nil {
			return p, nil, errTooFew(panel, p.Requester)
		}
		return p, nil, refusal.New(refusal.VoteRefused, "", "too few officers are left who may approve a request from %s", p.Requester)
	}

	return p, raw, nil
}

// verifySignedProposal checks a proposal that an officer wrote and signed on their own machine.
func (b *Approvals) verifySignedProposal(
	f inForce, a Ask, parameters []byte, acts []string,
) (p quorum.Proposal, raw, key []byte, err error) {
	o, ok := f.userList.Officer(a.Officer)
	if !ok {
		return p, nil, nil, refusal.New(refusal.VoteRefused, "officer", "%q is not an officer of this CA", audit.Text(a.Officer, 64))
	}
	if p, err = quorum.DecodeProposal(a.Proposal); err != nil {
		return p, nil, nil, refusal.New(refusal.BadProposal, "proposal", "%v", err)
	}

	// The officer chooses only the nonce and the times. The server drafts everything else from what it knows, and requires the same
	// bytes, so that no field goes unchecked.
	terms := f.terms(b.cfg.Ledger.ID())
	want := terms.Draft(a.Action, acts, parameters, quorum.OfficerRequester(o.Name), p.NotBefore, p.Expires.Sub(p.NotBefore))
	want.Nonce = p.Nonce
	expected, err := want.Encode()
	now := b.cfg.Now()
	switch {
	case err != nil:
		return p, nil, nil, refusal.New(refusal.BadProposal, "", "%v", err)
	case !bytes.Equal(expected, a.Proposal):
		return p, nil, nil, refusal.New(refusal.BadProposal, "proposal",
			"it is not for this audit log, these parameters, these officers and this policy")
	case p.NotBefore.After(now.Add(maxSkew)) || !p.Expires.After(now):
		return p, nil, nil, refusal.New(refusal.BadProposal, "proposal",
			"it is valid from %s to %s, but the server's time is %s; set the clock",
			p.NotBefore.Format(time.RFC3339), p.Expires.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case !f.userList.CanStillApprove(p.Requester, nil):
		return p, nil, nil, refusal.New(refusal.VoteRefused, "officer",
			"officer %s cannot approve a request from officer %s, and without that vote %d approvals are not possible; "+
				"an administrator who does not vote, or the admin token, must submit it", o.Name, o.Name, f.userList.Quorum)
	}

	if key, err = f.userList.VerifyBallot(o, a.Passkey, quorum.Request, a.Proposal, a.Signature); err != nil {
		return p, nil, nil, refusal.New(refusal.VoteRefused, "signature", "%v", err)
	}

	return p, a.Proposal, key, nil
}

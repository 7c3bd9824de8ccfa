package ceremony

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"

	"golang.org/x/mod/sumdb/note"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/ops/cas"
)

// fetchTranscript collects the server's records of a completed ceremony.
func fetchTranscript(ctx context.Context, r *client.Remote, c *cas.Ceremony) (*cas.Transcript, error) {
	t := &cas.Transcript{Title: c.Title, File: string(c.Text), SHA256: c.Digest()}
	var err error
	if t.Genesis, err = fetchProof(ctx, r, 0); err != nil {
		return nil, err
	}

	type genesisBundle struct {
		Replacement *admin.Replacement `json:"replacement"`
	}
	bundle, err := r.Get(ctx, api.Query[genesisBundle](api.BundleEntry.For("0")))
	if err != nil {
		return nil, err
	}
	t.Replacement = bundle.Replacement

	officers, err := r.Get(ctx, adminapi.ListOfficers)
	if err != nil {
		return nil, err
	}
	t.Officers = officers.UserList

	if officers.Entry > 0 {
		if t.Since, err = fetchProof(ctx, r, officers.Entry); err != nil {
			return nil, err
		}
	}

	list, err := r.Get(ctx, adminapi.ListApprovals.Where(url.Values{"state": {"done"}}))
	if err != nil {
		return nil, err
	}

	h, err := fetchFor(ctx, r, c)
	if err != nil {
		return nil, err
	}

	for i, s := range c.Steps {
		step := cas.TranscriptStep{What: s.What}
		for _, a := range list.Approvals {
			var why admin.Why
			if json.Unmarshal(a.Parameters, &why) != nil || why.Reason != c.Reason(i) {
				continue
			}
			step.ID, step.Parameters, step.SignedApproval = a.ID, a.Parameters, signedApprovalOf(&a, officers.UserList)
			if step.Asked, err = fetchProof(ctx, r, a.Leaf); err != nil {
				return nil, err
			}
			break
		}

		if step.SignedApproval == nil {
			step.What += " (existed before this ceremony)"
		}
		if err := addCertificate(ctx, r, s, h, &step); err != nil {
			return nil, err
		}
		t.Steps = append(t.Steps, step)
	}

	if _, unsigned := errors.AsType[*note.UnverifiedNoteError](t.Verify(io.Discard, "")); unsigned {
		return nil, errors.New("it needs a checkpoint signed by a key from entry 0 or a replacement, and no HSM with one is up " +
			"(chancery audit keys)")
	}

	return t, nil
}

// addCertificate adds what a step made, with its entry.
func addCertificate(
	ctx context.Context, r *client.Remote, s cas.Step, h *cas.Snapshot, t *cas.TranscriptStep,
) (err error) {
	var entry uint64
	switch p := s.Parameters.(type) {
	case admin.IssuerParameters:
		i, _ := h.Issuer(p.Name)
		t.Certificate, entry = i.Certificate, i.Entry

	case admin.CrossParameters:
		i, _ := h.Issuer(p.Of)
		for _, x := range i.Cross {
			if x.By == p.By {
				t.Certificate = x.Certificate
			}
		}

		cert, err := cas.ParseCertificate(t.Certificate)
		if err != nil {
			return err
		}

		c, err := r.Get(ctx, api.ShowCertificate.For(hex.EncodeToString(cert.SerialNumber.Bytes())))
		if err != nil {
			return err
		}
		entry = c.Receipt.Index
	}

	if entry > 0 {
		t.Issued, err = fetchProof(ctx, r, entry)
	}

	return err
}

// signedApprovalOf joins a proposal with the signatures that approved it.
func signedApprovalOf(a *adminapi.Approval, userList quorum.UserList) *quorum.SignedApproval {
	w := &quorum.SignedApproval{Proposal: a.Proposal, UserList: userList}
	for _, v := range a.Votes {
		o, ok := userList.Officer(v.Officer)
		if v.Decision != quorum.Approve.String() || !ok {
			continue
		}

		for _, spki := range o.Keys() { // the vote does not say which key signed it
			if userList.VerifyVote(o, spki, quorum.Approve, a.Proposal, v.Signature) == nil {
				w.Votes = append(w.Votes,
					quorum.VoteRecord{Officer: v.Officer, SPKI: spki, Decision: quorum.Approve, Signature: v.Signature, Leaf: v.Leaf})
				break
			}
		}
	}

	return w
}

// proofTime bounds the wait for a checkpoint that covers the last step.
const proofTime = 10 * time.Second

// fetchProof asks for the proof of an entry, which is available within seconds.
func fetchProof(ctx context.Context, r *client.Remote, index uint64) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, proofTime)
	defer cancel()

	for {
		text, err := r.GetBytes(ctx, api.ProveEntry.For(fmt.Sprint(index)))
		if err == nil || ctx.Err() != nil {
			return string(text), err
		}
		select {
		case <-ctx.Done():
			return "", err
		case <-time.After(approve.PollEvery):
		}
	}
}

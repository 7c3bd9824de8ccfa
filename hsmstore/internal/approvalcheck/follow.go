package approvalcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/logentry"
	"chancery/hsmstore/protocol/statelog"
)

// One request to the signer has at most this many entries, and ends with the entry that brings it to this many bytes.
const (
	maxEntries = 8192
	maxBytes   = 8 << 20
)

// readTimeout bounds the reads for one request, which may be from the archive.
const readTimeout = time.Minute

// Follow shows the signer the audit log up to its end. checkpoint may be nil, and is a tree that the workers are to sign. The error wraps
// [audit.ErrTampered] if the signer has read another history. In an operator's command, Follow does nothing.
func (s *Source) Follow(ctx context.Context, checkpoint *audit.Checkpoint) error {
	if !s.Signer.IsRemote() || s.Ledger.Head().Size == 0 {
		return nil
	}

	s.followOnce.Do(func() { s.following = make(chan struct{}, 1) })
	select {
	case s.following <- struct{}{}:
		defer func() { <-s.following }()
	case <-ctx.Done():
		return fmt.Errorf("waiting to show the signer the audit log: %w", ctx.Err())
	}

	size := s.Ledger.Head().Size
	for complete := false; !complete; {
		p, err := follower.Read(s.Signer.Folder)
		if errors.Is(err, follower.ErrNotStarted) {
			err = s.start(ctx)
		} else if err == nil {
			complete, err = s.showNext(ctx, p, checkpoint)
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return fmt.Errorf("showing the signer the audit log: %w", err)
		}
	}

	s.followed.Store(new(time.Now()))
	s.shown.Store(size)
	return nil
}

// IsOutage reports whether an error of [Source.Follow] means only that the signer's service is down. Follow has then compared the audit log
// with the signer's position, which it reads from a file.
func (s *Source) IsOutage(err error) bool {
	if !errors.Is(err, protocol.ErrSigner) || !s.Signer.IsRemote() {
		return false
	}
	_, unread := follower.Read(s.Signer.Folder)
	return unread == nil
}

// HasUnreadDecision reports whether the audit log has a grant or a user list that the signer may not have read yet.
func (s *Source) HasUnreadDecision() bool { return s.Ledger.DecidedUpTo() > s.shown.Load() }

// FollowedWithin reports whether the signer has had the whole audit log at some time within a period before now.
func (s *Source) FollowedWithin(period time.Duration) bool {
	at := s.followed.Load()
	return at != nil && time.Since(*at) < period
}

// start lets a signer of an earlier release begin to follow the audit log.
func (s *Source) start(ctx context.Context) error {
	if err := s.checkServes(); err != nil {
		return err
	}

	genesis, err := s.Ledger.Leaf(ctx, 0)
	if err != nil {
		return fmt.Errorf("reading entry 0: %w", err)
	}
	start, err := s.Start(ctx)
	if err != nil {
		return err
	}
	if start.Delivery, err = s.delivery(ctx, s.Ledger.ID(), genesis); err != nil {
		return err
	}
	return process.AskService(s.Signer, protocol.OpStart, protocol.ServiceRequest{Start: &start}, &struct{}{})
}

func (s *Source) checkServes() error {
	a, err := statelog.Read(s.Signer.Folder.Authority())
	if err != nil {
		return err
	}
	return a.CheckLedger(quorum.HexHash(s.Ledger.ID()))
}

// showNext shows the signer the entries after its position, and reports whether it has all of them now.
func (s *Source) showNext(ctx context.Context, p *follower.Position, checkpoint *audit.Checkpoint) (complete bool, err error) {
	// A database that hangs must not hold up the entries that are in memory.
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	leaves, head, err := s.Ledger.Next(ctx, p.Tree, maxEntries)
	if errors.Is(err, audit.ErrOtherHistory) {
		return false, s.showOtherHistory(p, head, err)
	}
	if err != nil {
		return false, err
	}

	shown := protocol.Entries{Round: p.Round, Grants: map[uint64]quorum.Resolution{}, UserLists: map[uint64]protocol.UserListChain{}}
	var unread error // why the entries end early
	size := 0
	for i, leaf := range leaves {
		index := p.Tree.Size + uint64(i)
		err := s.addDecision(ctx, &shown, index, leaf)

		// The signer has the decisions below Known from its start, so it can do without one that no retry would find.
		if isDispensable := index < p.Known && errors.Is(err, audit.ErrNotFound); err != nil && !isDispensable {
			unread = fmt.Errorf("entry %d: %w", index, err)
			leaves = leaves[:i]
			break
		}
		if size += len(leaf) + len(shown.Grants[index].Parameters); size >= maxBytes {
			leaves = leaves[:i+1]
			break
		}
	}
	shown.Leaves = protocol.JoinItems(leaves)
	shown.Complete = p.Tree.Size+uint64(len(leaves)) == head.Size

	if checkpoint != nil && shown.Complete && p.Checkpoint != (tlog.Tree{N: int64(checkpoint.Size), Hash: checkpoint.Root}) {
		shown.Checkpoint = &protocol.Continuation{Size: checkpoint.Size}
		if shown.Checkpoint.Root, shown.Checkpoint.Proof, err = s.proveCheckpoint(ctx, checkpoint, head); err != nil {
			return false, err
		}
	}
	if len(leaves) == 0 && shown.Checkpoint == nil {
		// A slow HSM may have signed since the last round.
		hasUses := false
		err := p.Unconfirmed(s.Signer.Folder, func(uint64, journal.Use) { hasUses = true })
		if err != nil || unread != nil || !hasUses {
			return shown.Complete, cmp.Or(unread, err)
		}
	}

	var read bool
	err = process.AskService(s.Signer, protocol.OpFollow, protocol.ServiceRequest{Entries: &shown}, &read)
	return read && shown.Complete, cmp.Or(err, unread)
}

// proveCheckpoint checks its own proof, because tiles that somebody has changed must not look like a fork to the signer.
func (s *Source) proveCheckpoint(ctx context.Context, c *audit.Checkpoint, head audit.Head) (tlog.Hash, tlog.TreeProof, error) {
	root, proof, err := s.Ledger.ProveContinuation(ctx, c.Size, head.Size)
	if err == nil {
		err = tlog.CheckTree(proof, int64(head.Size), head.Root(), int64(c.Size), c.Root)
	}
	if err != nil {
		return root, nil, fmt.Errorf("proving checkpoint %d: %v", c.Size, err)
	}
	return root, proof, nil
}

// showOtherHistory shows the signer a head that does not continue its tree, so that its refusal raises the alarm there too.
func (s *Source) showOtherHistory(p *follower.Position, head audit.Head, cause error) error {
	if err := s.checkServes(); err != nil {
		return err
	}

	shown := protocol.Entries{Round: p.Round, Checkpoint: &protocol.Continuation{Size: head.Size, Root: head.Root()}}
	if head.Size != s.forkShown {
		s.forkShown = head.Size
		_ = process.AskService(s.Signer, protocol.OpFollow, protocol.ServiceRequest{Entries: &shown}, new(bool))
	}
	return fmt.Errorf("%w. Restore the newer database; if it is lost, see chancery recover --help", cause)
}

// addDecision adds the request or the user list of which an entry has only the hash.
func (s *Source) addDecision(ctx context.Context, shown *protocol.Entries, index uint64, leaf []byte) (err error) {
	e, err := logentry.Read(leaf)
	switch {
	case err != nil || e.Kind != logentry.Event:
	case e.Op == logentry.OpGrant:
		shown.Grants[index], err = s.grantOf(ctx, e.Hash(logentry.TagProposalHash))
	case e.Op == logentry.OpUserList:
		shown.UserLists[index], err = s.chainTo(ctx, e.Hash(logentry.TagUserList))
	}
	return err
}

// grantOf returns as much of an approved request as a signer needs.
func (s *Source) grantOf(ctx context.Context, hash [32]byte) (shown quorum.Resolution, err error) {
	rec, err := s.Request(ctx, quorum.ProposalID(hash))
	if err != nil {
		return shown, fmt.Errorf("reading request %s: %w", quorum.ProposalID(hash), err)
	}
	p, err := quorum.DecodeProposal(rec.Proposal)
	if err != nil || quorum.ProposalHash(rec.Proposal) != hash || quorum.ParametersDigest(rec.Parameters) != p.Parameters {
		return shown, fmt.Errorf("request %s, as the audit log has it: %w", quorum.ProposalID(hash), audit.ErrNotFound)
	}

	if !approvalterms.IsResolution(p.Action, rec.Parameters) {
		return quorum.Resolution{SignedApproval: quorum.SignedApproval{Proposal: rec.Proposal}, Parameters: rec.Parameters}, nil
	}

	all, err := s.AllResolutions(ctx)
	if err != nil {
		return shown, err
	}
	at := slices.IndexFunc(all, func(r quorum.Resolution) bool { return quorum.ProposalHash(r.SignedApproval.Proposal) == hash })
	if at < 0 {
		return shown, fmt.Errorf("the votes on request %s: %w", quorum.ProposalID(hash), audit.ErrNotFound)
	}
	return all[at], nil
}

// chainTo returns the user lists up to the list with a digest.
func (s *Source) chainTo(ctx context.Context, digest [32]byte) (protocol.UserListChain, error) {
	chain, err := s.UserListChain(ctx)
	if err != nil {
		return chain, err
	}

	at := slices.IndexFunc(chain.Changes, func(c quorum.UserListChange) bool { return c.UserList.Digest() == digest })
	if at < 0 {
		return chain, fmt.Errorf("the list of users: %w", audit.ErrNotFound)
	}
	chain.Changes = chain.Changes[:at+1]
	return chain, nil
}

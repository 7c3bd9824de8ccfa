package admin

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
)

// History holds every user list that was ever in force: the first, and each that followed.
type History struct {
	Base    quorum.UserList         `json:"base"`
	Changes []quorum.UserListChange `json:"changes,omitempty"`
}

// Current returns the user list in force.
func (h History) Current() quorum.UserList {
	if n := len(h.Changes); n > 0 {
		return h.Changes[n-1].UserList
	}
	return h.Base
}

// Tenure returns the user lists whose requests still count. It does not verify the changes.
func (h History) Tenure() quorum.Tenure {
	tenure := quorum.TenureOf(h.Base.Digest())
	for _, c := range h.Changes {
		tenure = tenure.Then(c)
	}
	return tenure
}

// Rows returns the user lists for the verifier of the audit log.
func (h History) Rows() ([]audit.UserListRow, error) {
	tenure := quorum.TenureOf(h.Base.Digest())
	rows := []audit.UserListRow{{Electorate: h.Base, Version: h.Base.Version, InTenure: tenure.Includes}}
	for _, c := range h.Changes {
		p, err := quorum.DecodeProposal(c.SignedApproval.Proposal)
		if err != nil {
			return nil, fmt.Errorf("%w: the signed approval of version %d of the list of users: %w",
				audit.ErrTampered, c.UserList.Version, err)
		}

		before := tenure
		tenure = tenure.Then(c)
		rows = append(rows, audit.UserListRow{
			Electorate: c.UserList,
			Version:    c.UserList.Version,
			Leaf:       c.Leaf,
			Ledger:     p.Ledger,
			Grant:      c.SignedApproval.Grant(),
			Verify:     func() error { return before.Verify(c) },
			InTenure:   tenure.Includes,
		})
	}
	return rows, nil
}

// CheckChain checks that each user list was approved by the previous one, and that one of them is the user list of entry 0, whose digest is
// first. It returns the changes after that one. Every error wraps audit.ErrTampered.
func (h History) CheckChain(first [32]byte) (after []quorum.UserListChange, err error) {
	tenure := quorum.TenureOf(h.Base.Digest())
	begun := tenure.InForce() == first
	after = h.Changes
	for i, c := range h.Changes {
		if err := tenure.Verify(c); err != nil {
			return nil, fmt.Errorf("%w: %w", audit.ErrTampered, err)
		}

		// A restored CA begins its audit log with a later user list, and keeps the earlier lists from its predecessor.
		tenure = tenure.Then(c)
		if tenure.InForce() == first {
			begun = true
			after = h.Changes[i+1:]
		}
	}

	if !begun {
		return nil, fmt.Errorf(
			"%w: the officers or the quorum in the database are not those that entry 0 names; restore the database from a backup",
			audit.ErrTampered)
	}
	if err := h.Base.Check(); err != nil {
		return nil, fmt.Errorf("%w: the officers: %w", audit.ErrTampered, err)
	}

	return after, nil
}

// Check checks a stored history against entry 0 and the entries of its changes: a user list that the officers did not approve, or the audit
// log does not record, has no authority. Errors wrap audit.ErrTampered, or come from reading entries.
func (h History) Check(ctx context.Context, leaf func(ctx context.Context, index uint64) (audit.Leaf, error)) error {
	zero, err := leaf(ctx, 0)
	if err != nil {
		return fmt.Errorf("reading entry 0: %w", err)
	}

	first, _ := zero.Hash(audit.TagRoster)
	after, err := h.CheckChain(first)
	if err != nil {
		return err
	}

	for _, c := range after {
		if err := checkRecorded(ctx, c, leaf); err != nil {
			return err
		}
	}

	return nil
}

// checkRecorded checks a change against its entry.
func checkRecorded(ctx context.Context, c quorum.UserListChange, leaf func(ctx context.Context, index uint64) (audit.Leaf, error)) error {
	l, err := leaf(ctx, c.Leaf)
	if err != nil {
		return fmt.Errorf("reading the entry of version %d of the list of users: %w", c.UserList.Version, err)
	}
	digest, _ := l.Hash(audit.TagRoster)
	grant, _ := l.Hash(audit.TagGrant)
	isUserListEntry := c.Leaf != 0 && l.Op == audit.OpUserList
	namesThisChange := digest == c.UserList.Digest() && grant == c.SignedApproval.Grant()
	if !isUserListEntry || !namesThisChange {
		return fmt.Errorf("%w: entry %d does not record version %d of the list of users", audit.ErrTampered, c.Leaf, c.UserList.Version)
	}
	return nil
}

// inForce is the user list in force, with values derived from it.
type inForce struct {
	history  History
	userList quorum.UserList
	digest   [32]byte
	tenure   quorum.Tenure

	reusedNames map[string]time.Time // see [History.reusedNames]
}

func inForceOf(h History) inForce {
	r := h.Current()
	return inForce{history: h, userList: r, digest: r.Digest(), tenure: h.Tenure(), reusedNames: h.reusedNames()}
}

// userListOf returns the user list whose users decide a proposal. It reports false if a change has cancelled the requests of that user
// list.
func (f inForce) userListOf(p quorum.Proposal) (quorum.UserList, bool) {
	if p.UserList == f.digest {
		return f.userList, true
	}
	if !f.tenure.Includes(p.UserList) {
		return quorum.UserList{}, false
	}
	return f.history.WithDigest(p.UserList)
}

// reusedNames lists the names that were put on the user list again after their holder had left, each with the time at which that was last
// requested. No request outlasts a removal, so that time lies after the removal and before anything that the new holder has done.
func (h History) reusedNames() map[string]time.Time {
	returned := map[string]time.Time{}
	known := map[string]bool{}

	previous := h.Base
	for _, change := range h.Changes {
		for _, o := range previous.Officers {
			known[o.Name] = true
		}

		for _, o := range change.UserList.Officers {
			if _, stayed := previous.Officer(o.Name); known[o.Name] && !stayed {
				request, _ := quorum.DecodeProposal(change.SignedApproval.Proposal) // [quorum.UserListChange.Follows] has read it
				returned[o.Name] = request.NotBefore
			}
		}

		previous = change.UserList
	}
	return returned
}

// ReturnedAt returns when a name was last given again after its holder had left; zero if it never was.
func (h History) ReturnedAt(name string) time.Time { return h.reusedNames()[name] }

// returnedAt returns when a name of the user list that was read last was given again; zero if it never was.
func (b *Approvals) returnedAt(name string) time.Time {
	return b.verified().reusedNames[name]
}

// currentUserList returns the user list in force cheaply, for the paths that every API call takes. The user list in memory was verified, so
// the stored lists are read only if the stored version differs from it.
func (b *Approvals) currentUserList(ctx context.Context) (quorum.UserList, error) {
	version, err := b.cfg.Storage.UserListVersion(ctx)
	if err != nil {
		return quorum.UserList{}, fmt.Errorf("reading the list of users: %w", err)
	}

	now := b.verified()
	if version != now.userList.Version {
		now, err = b.refresh(ctx)
	}

	return now.userList, err
}

func (f inForce) terms(ledger audit.LedgerID) Terms {
	return Terms{Ledger: ledger, UserList: f.userList, UserListDigest: f.digest, PolicyDigest: f.userList.PolicyDigest()}
}

// UserListSource returns all user lists up to the list in force. [Approvals] and its storage implement it.
type UserListSource interface {
	UserLists(ctx context.Context) (History, error)
}

// UserLists returns all user lists up to the list in force. Errors: any from the storage, and audit.ErrTampered for a user list that the
// officers did not approve.
func (b *Approvals) UserLists(ctx context.Context) (History, error) {
	f, err := b.refresh(ctx)
	return f.history, err
}

// refresh returns the user list in force, after verifying any changes that this process has not seen yet. A stored history that was rolled
// back, or that the audit log does not record, is audit.ErrTampered, and nothing can be decided while that lasts.
func (b *Approvals) refresh(ctx context.Context) (inForce, error) {
	// Memory is read before the database, so that an honest database cannot look older than memory.
	now := b.verified()

	stored, err := b.cfg.Storage.UserLists(ctx)
	if err != nil {
		return inForce{}, fmt.Errorf("reading the list of users: %w", err)
	}

	// A rollback of the database could bring back officers who were removed.
	if len(stored.Changes) < len(now.history.Changes) {
		return inForce{}, fmt.Errorf("%w: the database lost version %d of the list of users; restore it from a backup",
			audit.ErrTampered, now.userList.Version)
	}

	// Each new user list must be approved by the one before it, and be recorded in the audit log.
	next := now
	for _, c := range stored.Changes[len(now.history.Changes):] {
		if err := next.tenure.Verify(c); err != nil {
			return inForce{}, fmt.Errorf("%w: %w", audit.ErrTampered, err)
		}
		if err := checkRecorded(ctx, c, b.cfg.Ledger.Leaf); err != nil {
			return inForce{}, err
		}
		h := next.history
		h.Changes = append(h.Changes[:len(h.Changes):len(h.Changes)], c)
		next = inForceOf(h)
	}

	if got := stored.Current().Digest(); got != next.digest {
		return inForce{}, fmt.Errorf("%w: the list of users in the database differs from the one this server knows", audit.ErrTampered)
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	// Another caller may have verified a newer user list in the meantime.
	if len(next.history.Changes) > len(b.userList.history.Changes) {
		b.userList = next
	}

	return next, nil
}

// verified returns the newest user list that this process has verified.
func (b *Approvals) verified() inForce {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.userList
}

// WithDigest finds one of the user lists.
func (h History) WithDigest(digest [32]byte) (quorum.UserList, bool) {
	if h.Base.Digest() == digest {
		return h.Base, true
	}
	for _, c := range h.Changes {
		if c.UserList.Digest() == digest {
			return c.UserList, true
		}
	}
	return quorum.UserList{}, false
}

// UserListActs derives the act of [quorum.ChangeUserList] from its parameters (canonical JSON).
func UserListActs(parameters []byte) ([]string, error) {
	p, err := userListParameters(parameters)
	if err != nil {
		return nil, err
	}

	before, ok := quorum.ParseHash(p.Before)
	if !ok {
		return nil, errors.New("before must be the digest of the current list of users, 64 hex digits")
	}
	if err := p.UserList.Check(); err != nil {
		return nil, err
	}
	if p.UserList.Version == 0 {
		return nil, errors.New("roster.version must be one more than the current version")
	}

	return []string{quorum.ChangeUserListAct(p.UserList.Version, before, p.UserList.Digest())}, nil
}

func userListParameters(parameters []byte) (p UserListParameters, err error) {
	if err := json.Unmarshal(parameters, &p, json.RejectUnknownMembers(true)); err != nil {
		return p, fmt.Errorf("the list of users: %w", err)
	}
	return p, nil
}

// mayChange refuses a change of the user list that does not begin at the list in force, or that locks everybody out.
func (b *Approvals) mayChange(ctx context.Context, f inForce, action string, parameters []byte) error {
	if action != quorum.ChangeUserList {
		return nil
	}

	p, err := userListParameters(parameters)
	if err != nil {
		return refusal.New(refusal.BadProposal, "parameters", "%v", err)
	}
	if p.Before != hex.EncodeToString(f.digest[:]) || p.UserList.Version != f.userList.Version+1 {
		return refusal.New(refusal.BadProposal, "parameters",
			"the current list of users has version %d and digest %x; the next list must have version %d and name that digest",
			f.userList.Version, f.digest, f.userList.Version+1)
	}

	return b.checkNoLockout(ctx, f.userList, p.UserList)
}

// checkNoLockout refuses a user list under which no request could be approved any more, not even one that repairs the list. It also
// asks Config.CheckUserList.
func (b *Approvals) checkNoLockout(ctx context.Context, now, next quorum.UserList) error {
	if b.cfg.CheckUserList != nil {
		if err := b.cfg.CheckUserList(ctx, now, next); err != nil {
			return err
		}
	}

	if b.cfg.TokenOver == nil || SelfSufficient(next) {
		return nil
	}

	over, err := b.cfg.TokenOver(ctx)
	if err != nil {
		return err
	}
	if over {
		return refusal.New(refusal.BadProposal, "parameters", "no request could be approved afterwards, because officers cannot vote on "+
			"their own requests; first add an administrator who does not vote, or another officer")
	}
	return nil
}

// Successor returns the user list that an approved change would put into force now. It keeps the users who were added since the change was
// asked for, and fails if anything else has changed.
func (h History) Successor(p UserListParameters) (quorum.UserList, error) {
	before, _ := quorum.ParseHash(p.Before)
	asked, known := h.WithDigest(before)
	if !known || !h.Tenure().Includes(before) {
		return quorum.UserList{}, errors.New("the users or approval rules changed")
	}

	if before == h.Current().Digest() {
		return p.UserList, nil
	}
	return quorum.Merge(asked, p.UserList, h.Current())
}

// changeUserList is the [Executor] of [quorum.ChangeUserList]. It verifies the officers' signatures once more, and then commits the new
// user list together with its entry.
func (b *Approvals) changeUserList(ctx context.Context, g *Grant, parameters []byte) (any, error) {
	f, err := b.refresh(ctx)
	if err != nil {
		return nil, err
	}

	p, err := userListParameters(parameters)
	if err != nil {
		return nil, err
	}

	w, ok := g.SignedApproval()
	if !ok {
		return nil, fmt.Errorf("%w: only the officers can change the list of users", quorum.ErrNotGranted)
	}

	// Another change may have come into force since this one was requested.
	next, err := f.history.Successor(p)
	if err != nil {
		return nil, err
	}

	// The admin token may have stopped since then too.
	if err := b.checkNoLockout(ctx, f.userList, next); err != nil {
		return nil, err
	}

	c := quorum.UserListChange{UserList: next, SignedApproval: *w}
	if err := f.tenure.Verify(c); err != nil {
		return nil, err
	}

	asked := w.UserList.Digest()
	if err := g.Spend(quorum.ChangeUserListAct(p.UserList.Version, asked, p.UserList.Digest())); err != nil {
		return nil, err
	}

	digest := c.UserList.Digest()
	var fields audit.Fields
	fields.Hash(audit.TagGrant, g.Hash())
	fields.Hash(audit.TagRoster, digest)
	fields.Uint64(audit.TagVersion, c.UserList.Version)
	if asked != f.digest {
		fields.Hash(audit.TagEarlierRoster, asked)
	}

	// Rows are unique by version, so of two nodes that change the user list at once only one succeeds.
	leaf, err := b.cfg.Ledger.Append(ctx, audit.Event(audit.OpUserList, fields), PutUserListChange{c})
	if errors.Is(err, audit.ErrExists) {
		return nil, errors.New("another change to the users came first; review it, then submit a new request")
	}
	if err != nil {
		return nil, fmt.Errorf("recording the list of users: %w", err)
	}

	result := map[string]any{"version": c.UserList.Version, "roster": hex.EncodeToString(digest[:]), "entry": leaf.Index}
	if f, err = b.refresh(ctx); err != nil {
		return nil, err
	}

	// The new user list is in force already, so a failure to announce it does not fail the operation.
	if b.cfg.UserListChanged != nil {
		if err := b.cfg.UserListChanged(ctx, f.history); err != nil {
			b.cfg.Log.Warn("the new list of users is in force; components that could not be notified will load it at the next operation",
				"version", c.UserList.Version, "err", err)
			result["note"] = audit.Text(err.Error(), 500)
		}
	}

	// This cancels the pending requests that do not outlast the change.
	b.sweep(ctx)
	return result, nil
}

package replay

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/recoverypolicy"
)

// request is a proposal with its votes, from the database or restored.
type request struct {
	admin.Record
	asked quorum.Proposal
	votes []quorum.VoteRecord
	from  *entry // the lost entry that proposed the request; nil: the database has the request
}

// errUngranted refuses what claims a decision that nobody can show.
var errUngranted = errors.New("the officers' signatures for it are missing")

// request finds a proposal; recoverypolicy.ErrNothing if there is none.
func (r *run) request(hash [32]byte) (*request, error) {
	if q := r.requests[hash]; q != nil {
		return q, nil
	}
	return r.storedRequest(quorum.ProposalID(hash))
}

func (r *run) storedRequest(id string) (*request, error) {
	rec, err := r.db.Admin.Proposal(r.ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, recoverypolicy.ErrNothing
	}
	if err != nil {
		return nil, errors.Join(audit.ErrUnavailable, err)
	}
	if q := r.requests[rec.Hash]; q != nil {
		return q, nil
	}

	q := &request{Record: rec}
	if q.asked, err = quorum.DecodeProposal(rec.Proposal); err != nil {
		return nil, err
	}
	if q.votes, err = r.db.Admin.Votes(r.ctx, rec.Hash); err != nil {
		return nil, errors.Join(audit.ErrUnavailable, err)
	}

	r.requests[rec.Hash] = q
	return q, nil
}

// granted returns the request under which an entry was written. It must be approved and not have ended, so neither the grant of
// genesis nor an old decision covers anything.
func (r *run) granted(e *entry) (*request, error) {
	grant := e.Digest(audit.TagGrant)
	var q *request
	id, err := r.db.Admin.ProposalOfGrant(r.ctx, grant)
	switch {
	case err == nil:
		q, err = r.storedRequest(id)
	case errors.Is(err, audit.ErrNotFound):
		q, err = r.request(r.grants[grant])
	default:
		return nil, errors.Join(audit.ErrUnavailable, err)
	}
	if errors.Is(err, recoverypolicy.ErrNothing) || err == nil && q.State != admin.Approved {
		return nil, errUngranted
	}

	return q, err
}

// allows reports whether the officers signed an act.
func (q *request) allows(act string) bool { return slices.Contains(q.asked.Acts, act) }

func (q *request) signedApproval(h admin.History) *quorum.SignedApproval {
	userList, _ := h.WithDigest(q.asked.UserList) // a check refuses a signed approval without a user list
	approvals := slices.DeleteFunc(slices.Clone(q.votes), func(v quorum.VoteRecord) bool { return v.Decision != quorum.Approve })
	return &quorum.SignedApproval{Proposal: q.Proposal, Votes: approvals, UserList: userList}
}

// signer returns the officer who signed a decision about a proposal, of the user list that it names.
func (r *run) signer(e *entry, q *request, d quorum.Decision) (string, error) {
	userList, known := r.UserLists.WithDigest(q.asked.UserList)
	if !known {
		return "", errUngranted
	}

	signature, _ := e.Get(audit.TagVote)
	name, _, err := userList.Signer(e.Digest(audit.TagOfficer), uint8(d), q.Proposal, signature)
	if err != nil {
		return "", fmt.Errorf("no officer signed it: %v", err)
	}
	if userList.Asked(q.asked.Requester, name) != (d == quorum.Request) {
		return "", recoverypolicy.ErrMismatch
	}

	return name, nil
}

func (r *run) proposal(e *entry) (recoverypolicy.Change, error) {
	row, _ := recoverypolicy.First[admin.PutProposal](e.Rows)
	raw, _ := e.Get(audit.TagProposal)
	asked, err := quorum.DecodeProposal(raw)
	if err != nil || asked.Ledger != r.id || asked.Parameters != quorum.ParametersDigest(row.Parameters) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	q := &request{asked: asked, from: e}
	q.Record = admin.Record{Hash: quorum.ProposalHash(raw), Proposal: raw, Parameters: row.Parameters, Expires: asked.Expires}
	q.State = admin.Pending

	if e.Has(audit.TagOfficer) {
		if _, err := r.signer(e, q, quorum.Request); err != nil {
			return recoverypolicy.Change{}, err
		}
		q.Signature, _ = e.Get(audit.TagVote)
	}

	return recoverypolicy.Change{Rows: rows{admin.PutProposal{Record: q.Record}}, Then: func(uint64) { r.requests[q.Hash] = q }}, nil
}

func (r *run) vote(e *entry) (recoverypolicy.Change, error) {
	q, err := r.request(e.Digest(audit.TagProposalHash))
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	row, _ := recoverypolicy.First[admin.PutVote](e.Rows)
	decision, _ := e.Uint(audit.TagDecision)
	v := quorum.VoteRecord{SPKI: row.SPKI, Decision: quorum.Decision(decision)}
	v.Signature, _ = e.Get(audit.TagVote)
	if v.Officer, err = r.signer(e, q, v.Decision); err != nil {
		return recoverypolicy.Change{}, err
	}
	if sha256.Sum256(v.SPKI) != e.Digest(audit.TagOfficer) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	put := admin.PutVote{Proposal: q.Hash, Officer: v.Officer, SPKI: v.SPKI, Decision: v.Decision, Signature: v.Signature, At: row.At}
	return recoverypolicy.Change{Rows: rows{put}, Then: func(index uint64) {
		v.Leaf = index
		q.votes = append(q.votes, v)
	}}, nil
}

// grant verifies the decision again. Its hash changes, because it covers the indexes of the votes.
func (r *run) grant(e *entry) (recoverypolicy.Change, error) {
	q, err := r.request(e.Digest(audit.TagProposalHash))
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	userList := r.UserLists.Current()
	w := q.signedApproval(r.UserLists)
	if _, _, err := w.Check(r.id, r.UserLists.Tenure().Trusted(w), q.asked.NotBefore); err != nil { // the rules check the entry's time
		return recoverypolicy.Change{}, err
	}
	if quorum.ParametersDigest(q.Parameters) != q.asked.Parameters {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	row, _ := recoverypolicy.First[admin.SpendProposal](e.Rows)
	spend := admin.SpendProposal{Proposal: q.Hash, Grant: w.Grant(), Roster: userList.Version, Node: row.Node, At: row.At}
	var indexes []byte
	for _, v := range w.Votes {
		spend.Votes = append(spend.Votes, v.Leaf)
		indexes = binary.BigEndian.AppendUint64(indexes, v.Leaf)
	}

	e.Set(audit.TagGrant, spend.Grant[:])
	e.Set(audit.TagVotes, indexes)
	return recoverypolicy.Change{Rows: rows{spend}, Then: func(uint64) { q.State, q.Grant = admin.Approved, spend.Grant }}, nil
}

func (r *run) end(e *entry) (recoverypolicy.Change, error) {
	q, err := r.request(e.Digest(audit.TagProposalHash))
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	row, _ := recoverypolicy.First[admin.EndProposal](e.Rows)
	if row.Result != nil && audit.Digest("result", row.Result) != e.Digest(audit.TagSubject) {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	end := admin.EndProposal{Proposal: q.Hash, From: q.State, To: admin.State(e.Text(audit.TagOutcome)), Result: row.Result}
	end.Reason = e.Text(audit.TagReason)
	return recoverypolicy.Change{Rows: rows{end}, Then: func(uint64) { q.State = end.To }}, nil
}

// skipUngranted leaves out the lost requests that were never approved. Nothing shows who made them, and officers would trust
// what they say about their requester.
func (r *run) skipUngranted() {
	for q := range maps.Values(r.requests) {
		switch {
		case q.from == nil || q.Grant != [32]byte{}:
		case q.State == admin.Pending:
			r.lost.skip(q.from.hash, fmt.Sprintf("request %s (%s), which was waiting for votes: ask again", quorum.ProposalID(q.Hash),
				q.asked.Action))
		default:
			r.lost.skip(q.from.hash, "")
		}
	}
}

func (r *run) userList(e *entry) (recoverypolicy.Change, error) {
	q, err := r.granted(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	p, err := admin.DecodeParameters[admin.UserListParameters](q.Parameters)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	next, err := r.UserLists.Successor(p)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	// The entry is appended as it is. If an addition before it was not restored, it names another user list.
	if version, _ := e.Uint(audit.TagVersion); version != next.Version || e.Digest(audit.TagRoster) != next.Digest() {
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}

	before := r.UserLists.Current()
	c := quorum.UserListChange{UserList: next, SignedApproval: *q.signedApproval(r.UserLists)}
	if err := r.UserLists.Tenure().Verify(c); err != nil {
		return recoverypolicy.Change{}, err
	}
	c.SignedApproval.Votes = r.countedVotes(q, c.SignedApproval.Votes)

	var differences []string
	for _, d := range admin.Differences(before, c.UserList) {
		differences = append(differences, d.What)
	}

	return recoverypolicy.Change{
		Rows: rows{admin.PutUserListChange{UserListChange: c}},
		Says: fmt.Sprintf("version %d of the users and approval rules, which changes: %s", c.UserList.Version,
			strings.Join(differences, ", ")),
		Then: func(index uint64) {
			c.Leaf = index
			r.UserLists.Changes = append(r.UserLists.Changes, c)
		},
	}, nil
}

// countedVotes returns the approvals that a grant is derived from. A grant in the database may rely on fewer approvals than there are.
func (r *run) countedVotes(q *request, approvals []quorum.VoteRecord) []quorum.VoteRecord {
	if q.GrantLeaf == 0 {
		return approvals
	}

	i := slices.IndexFunc(r.events, func(e *entry) bool { return e.index == q.GrantLeaf })
	if i < 0 {
		return approvals
	}

	list, _ := r.events[i].Get(audit.TagVotes)
	counted := map[uint64]bool{}
	for index := range slices.Chunk(list, 8) { // the rules have checked its length
		counted[binary.BigEndian.Uint64(index)] = true
	}

	return slices.DeleteFunc(approvals, func(v quorum.VoteRecord) bool { return !counted[v.Leaf] })
}

func (r *run) policy(e *entry) (recoverypolicy.Change, error) {
	q, err := r.granted(e)
	if err != nil {
		return recoverypolicy.Change{}, err
	}

	d := policy.Document{Kind: e.Text(audit.TagPolicyKind), Name: e.Text(audit.TagPolicyName), Author: q.asked.Requester, Made: e.Time}
	if row, ok := recoverypolicy.First[policy.Enforce](e.Rows); ok {
		d.JSON, d.Version = row.JSON, row.Version
	} else if row, ok := recoverypolicy.First[policy.Reinstate](e.Rows); ok {
		d.JSON, d.Version = row.JSON, row.Version
	}

	if d.Digest() != e.Digest(audit.TagSubject) || d.Version > 1<<31 { // the rules compare the entry with the acts
		return recoverypolicy.Change{}, recoverypolicy.ErrMismatch
	}
	if r.changed[[2]string{d.Kind, d.Name}] {
		return recoverypolicy.Change{}, fmt.Errorf("%s %s was decided again after the loss", d.Kind, d.Name)
	}
	if e.Text(audit.TagState) == string(policy.Retired) {
		end := policy.Enforce{Kind: d.Kind, Name: d.Name}
		return recoverypolicy.Change{Rows: rows{end}, Says: fmt.Sprintf("the end of %s %s", d.Kind, d.Name)}, nil
	}

	return recoverypolicy.Change{Rows: rows{policy.Reinstate{Document: d}}, Says: fmt.Sprintf("%s %s, as approved", d.Kind, d.Name)}, nil
}

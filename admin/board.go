package admin

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
)

// Executor carries out the acts of a grant, spending each as it does so. result becomes JSON of at most 4 KiB that everyone
// with the admin token may read, and the text of err is stored: neither may contain a secret.
type Executor func(ctx context.Context, g *Grant, parameters []byte) (result any, err error)

// Action is one kind of operation that officers must approve.
type Action struct {
	// Acts derives from the parameters (canonical JSON) what the grant has to list, and refuses parameters that could not be
	// carried out; the error is for the requester.
	Acts    func(ctx context.Context, parameters []byte) ([]string, error)
	Execute Executor
	// MayAsk refuses a requester for whom the parameters were not written; it may be nil.
	MayAsk func(requester string, parameters []byte) error
	// Obstacle reports what the act lacks now and an operator can supply, such as an SO PIN; it may be nil. Meanwhile the request
	// stays pending with its votes, until it expires or is cancelled.
	Obstacle func(ctx context.Context, effort Effort, parameters []byte) error
	// Recheck reports why a pending request would be refused if it were made now, as when its twin has run; it may be nil. It
	// touches no HSM token, and only informs the officers.
	Recheck func(ctx context.Context, parameters []byte) error
	// Overtaken reports that a request would undo what was decided after its ledger entry, made; it may be nil. With
	// [ErrOvertaken] the request is shown as obsolete. With any error it fails if it is approved.
	Overtaken func(ctx context.Context, made uint64, parameters []byte) error
}

// ErrUnchecked is the obstacle of a request that needs a PIN which no probe has seen. The next sweep probes it.
var ErrUnchecked = errors.New("it is checked within ten seconds")

// ErrOvertaken is wrapped by the finding of an [Action.Overtaken].
var ErrOvertaken = errors.New("this request would undo a later change, so make a new one")

// Effort is how far an [Action.Obstacle] may go to find out.
type Effort int

// The efforts.
const (
	// Recall touches no HSM token and repeats what the last probe found. It serves anyone who may read a request.
	Recall Effort = iota
	// Probe may try PINs on HSM tokens. It is for a request that was just made, has its votes, or has met [ErrUnchecked].
	Probe
)

// Config configures a [Board]. Every field without a comment must be set.
type Config struct {
	Ledger  Ledger
	Storage Storage
	Rosters History           // up to the one in force; the caller checked it against the ledger, see [History.Check]
	Actions map[string]Action // by Proposal.Action; the board adds [ChangeRoster]
	// RosterChanged notifies others of a roster that came into force; it may be nil. What it returns appears in the result of
	// the act.
	RosterChanged func(ctx context.Context, h History) error
	// Ended returns projections to commit when a proposal ends, such as notices; it may be nil.
	Ended func(rec Record, to State, reason string) []audit.Projection
	// Proposed may vote on a new proposal before its requester is answered; it may be nil.
	Proposed func(ctx context.Context, id string)
	// RequesterWithdrawn reports whether a proposal was made by a service account that has since been revoked, or stopped by
	// the revocation of its key; it may be nil.
	RequesterWithdrawn func(ctx context.Context, p Proposal) (bool, error)
	// AwaitOtherNodes returns when this node knows what others have carried out; it may be nil.
	AwaitOtherNodes func(ctx context.Context)
	Log             *slog.Logger     // nil: slog.Default
	Now             func() time.Time // nil: time.Now
}

// Board is where proposals are made, voted on and carried out. [Board.Run] must run.
type Board struct {
	cfg     Config
	awaited atomic.Uint64 // the end of a request of another node whose effects are known here

	mu     sync.Mutex
	now    inForce
	queue  []job
	made   map[[32]byte]bool // proposals whose grant this process made, or tried to
	queued chan struct{}
}

// NewBoard checks cfg.
func NewBoard(cfg Config) (*Board, error) {
	if cfg.Ledger == nil || cfg.Storage == nil {
		return nil, errors.New("admin: Ledger and Storage must be set")
	}
	if err := cfg.Rosters.Current().Check(); err != nil {
		return nil, fmt.Errorf("officers: %w", err)
	}

	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.AwaitOtherNodes == nil {
		cfg.AwaitOtherNodes = func(context.Context) {}
	}

	b := &Board{cfg: cfg, now: inForceOf(cfg.Rosters), made: map[[32]byte]bool{}, queued: make(chan struct{}, 1)}
	b.cfg.Actions = map[string]Action{}
	maps.Copy(b.cfg.Actions, cfg.Actions)
	rosterActs := func(_ context.Context, parameters []byte) ([]string, error) { return RosterActs(parameters) }
	b.cfg.Actions[ChangeRoster] = Action{Acts: rosterActs, Execute: b.changeRoster}
	return b, nil
}

// Terms is the information needed to make a proposal.
type Terms struct {
	Ledger       audit.LedgerID
	Roster       Roster
	RosterDigest [32]byte
	PolicyDigest [32]byte
}

// Terms returns the current terms for proposals. Errors: those of the storage, and audit.ErrTampered for a roster that the
// officers did not approve.
func (b *Board) Terms(ctx context.Context) (Terms, error) {
	f, err := b.refresh(ctx)
	return f.terms(b.cfg.Ledger.ID()), err
}

// Draft makes an unsigned proposal: what [Board.Propose] makes for the admin token,
// and an officer signs. parameters are canonical; lifetime 0 is [DefaultLifetime].
func (t Terms) Draft(action string, acts []string, parameters []byte, requester string, now time.Time, lifetime time.Duration) Proposal {
	if lifetime == 0 {
		lifetime = DefaultLifetime
	}

	p := Proposal{
		Ledger:     t.Ledger,
		Action:     action,
		Parameters: ParametersDigest(parameters),
		Acts:       acts,
		Policy:     t.PolicyDigest,
		Roster:     t.RosterDigest,
		Requester:  requester,
		NotBefore:  now.UTC().Truncate(time.Second),
	}

	p.Expires = p.NotBefore.Add(lifetime.Truncate(time.Second))
	rand.Read(p.Nonce[:])
	return p
}

// Ask is a request for a sensitive act.
type Ask struct {
	Action     string
	Parameters []byte        // JSON
	Lifetime   time.Duration // 0: [DefaultLifetime]; not with Proposal

	// A requesting officer created the proposal and signed it, with decision Request, so that nobody can ask in that name. If
	// these are unset, the admin token is the requester.
	Officer   string
	Passkey   []byte // ID of the credential that signed; nil: the officer's CLI key
	Proposal  []byte
	Signature []byte

	Requester string // with Officer "": the requester, see [Principal.Requester]; "": the admin token
	Vouched   bool   // the server wrote the parameters, from what it knows of the requester
}

// vouched are the actions whose parameters identify the requester and their token's claims. Policies and officers rely on
// these.
var vouched = []string{IssueCertificate, SignFile}

// maxPending limits the number of pending proposals.
const maxPending = 100

// maxAsked limits the pending proposals (for certificates, say) of one machine or non-voting person, so that none of them can
// crowd out the officers' own requests.
const maxAsked = 10

// askedBy counts the proposals of a requester.
func askedBy(waiting []Record, requester string) (n int) {
	for _, rec := range waiting {
		if p, err := DecodeProposal(rec.Proposal); err == nil && p.Requester == requester {
			n++
		}
	}
	return n
}

// maxSkew is how far the clock of an officer's machine may be ahead of ours.
const maxSkew = 5 * time.Minute

// Propose records a request. Errors: *refusal.Error and ledger errors.
func (b *Board) Propose(ctx context.Context, a Ask) (*Approval, error) {
	f, err := b.refresh(ctx)
	if err != nil {
		return nil, err
	}
	parameters, acts, err := b.checkAsk(ctx, f, a)
	if err != nil {
		return nil, err
	}

	unsigned := a.Requester
	if a.Officer != "" {
		unsigned = ""
	}
	if err := b.Room(ctx, unsigned); err != nil {
		return nil, err
	}

	p, raw, key, err := b.proposal(f, a, parameters, acts)
	if err != nil {
		return nil, err
	}

	rec := Record{
		Hash:       ProposalHash(raw),
		Proposal:   raw,
		Parameters: parameters,
		Signature:  a.Signature,
		Expires:    p.Expires,
		State:      Pending,
	}

	var fields audit.Fields
	fields.Bytes(audit.TagProposal, raw)
	fields.Hash(audit.TagProposalHash, rec.Hash)
	if key != nil {
		fields.Hash(audit.TagOfficer, sha256.Sum256(key))
		fields.Bytes(audit.TagVote, a.Signature)
	}

	leaf, err := b.cfg.Ledger.Append(ctx, audit.Event(audit.OpProposal, fields), PutProposal{rec})
	if errors.Is(err, audit.ErrExists) {
		return nil, refusal.New(refusal.Closed, "proposal", "this exact request was already submitted; make a new one")
	}
	if err != nil {
		return nil, fmt.Errorf("recording the proposal: %w", err)
	}

	rec.Leaf = leaf.Index
	if b.cfg.Proposed != nil {
		b.cfg.Proposed(ctx, ProposalID(rec.Hash))
		return b.Show(ctx, ProposalID(rec.Hash))
	}

	return b.approval(ctx, Probe, rec, nil)
}

// Room returns an error if too many proposals are pending, in total or from a requester who does not sign them ("": an
// officer). Call it before storing what a proposal needs.
func (b *Board) Room(ctx context.Context, requester string) error {
	if requester == organisation {
		return refusal.New(refusal.NotAllowed, "",
			"an account of the organisation cannot ask the officers, as any of them might hold its token; use an account that has an owner")
	}

	waiting, err := b.cfg.Storage.Proposals(ctx, Pending, maxPending)
	if err != nil {
		return fmt.Errorf("listing proposals: %w", err)
	}
	if len(waiting) == maxPending {
		return refusal.New(refusal.Closed, "", "%d requests are already waiting for the officers; decide or cancel some", maxPending)
	}
	if requester != "" && requester != AdminToken && askedBy(waiting, requester) >= maxAsked {
		return refusal.New(refusal.Closed, "", "%d requests from %s are already waiting for the officers; let them decide first",
			maxAsked, requester)
	}

	return nil
}

// proposal returns the requested proposal. It is built here for a non-officer; one that an officer signed, with key, is
// checked against everything this server knows.
func (b *Board) proposal(f inForce, a Ask, parameters []byte, acts []string) (p Proposal, raw, key []byte, err error) {
	terms := f.terms(b.cfg.Ledger.ID())
	if a.Officer == "" {
		if len(a.Proposal)+len(a.Signature) > 0 {
			return p, nil, nil, refusal.New(refusal.BadProposal, "officer", "a signed request must name its officer")
		}

		if a.Requester == "" {
			a.Requester = AdminToken
		}
		if strings.HasPrefix(a.Requester, OfficerRequester("")) {
			return p, nil, nil, refusal.New(refusal.VoteRefused, "proposal", "an officer must sign their own request")
		}

		p = terms.Draft(a.Action, acts, parameters, a.Requester, b.cfg.Now(), a.Lifetime)
		if raw, err = p.Encode(); err != nil {
			return p, nil, nil, refusal.New(refusal.BadProposal, "", "%v", err)
		}
		if !f.roster.canStillApprove(p.Requester, nil) {
			return p, nil, nil, refusal.New(refusal.VoteRefused, "", "too few officers are left who may approve a request from %s",
				p.Requester)
		}

		return p, raw, nil, nil
	}

	o, ok := f.roster.Officer(a.Officer)
	if !ok {
		return p, nil, nil, refusal.New(refusal.VoteRefused, "officer", "%q is not an officer of this CA", audit.Text(a.Officer, 64))
	}
	if p, err = DecodeProposal(a.Proposal); err != nil {
		return p, nil, nil, refusal.New(refusal.BadProposal, "proposal", "%v", err)
	}

	want := terms.Draft(a.Action, acts, parameters, OfficerRequester(o.Name), p.NotBefore, p.Expires.Sub(p.NotBefore))
	want.Nonce = p.Nonce
	expected, err := want.Encode()
	now := b.cfg.Now()
	switch {
	case err != nil:
		return p, nil, nil, refusal.New(refusal.BadProposal, "", "%v", err)
	case !bytes.Equal(expected, a.Proposal):
		return p, nil, nil, refusal.New(refusal.BadProposal, "proposal",
			"it is not for this ledger, these parameters, these officers and this policy")
	case p.NotBefore.After(now.Add(maxSkew)) || !p.Expires.After(now):
		return p, nil, nil, refusal.New(refusal.BadProposal, "proposal",
			"it is valid from %s to %s, but the server's time is %s; set the clock",
			p.NotBefore.Format(time.RFC3339), p.Expires.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case !f.roster.canStillApprove(p.Requester, nil):
		return p, nil, nil, refusal.New(refusal.VoteRefused, "officer",
			"officer %s cannot approve a request from officer %s, and without that vote %d approvals are not possible; "+
				"an administrator who does not vote, or the admin token, must submit it", o.Name, o.Name, f.roster.Quorum)
	}

	if key, err = f.roster.verifyBallot(o, a.Passkey, Request, a.Proposal, a.Signature); err != nil {
		return p, nil, nil, refusal.New(refusal.VoteRefused, "signature", "%v", err)
	}

	return p, a.Proposal, key, nil
}

// Ballot is an officer's vote as submitted.
type Ballot struct {
	Officer   string
	Passkey   []byte // ID of the credential that signed; nil: the officer's CLI key
	Decision  Decision
	Signature []byte // of the CLI key, see [VoteText], or an encoded [Assertion]
	Reason    string // of a rejection. The ledger records it with the vote, but the signature does not cover it.
}

// Vote records an officer's vote, which is final, and creates the grant once the quorum is reached; [Board.Run] carries it
// out. Errors: *refusal.Error, and those of the ledger.
func (b *Board) Vote(ctx context.Context, id string, v Ballot) (*Approval, error) {
	f, err := b.refresh(ctx)
	if err != nil {
		return nil, err
	}

	rec, err := b.record(ctx, id)
	if err != nil {
		return nil, err
	}
	o, key, err := b.mayVote(f, rec, v)
	if err != nil {
		return nil, err
	}

	var fields audit.Fields
	fields.Hash(audit.TagProposalHash, rec.Hash)
	fields.Hash(audit.TagOfficer, sha256.Sum256(key))
	fields.Uint8(audit.TagDecision, uint8(v.Decision))
	fields.Bytes(audit.TagVote, v.Signature)
	fields.Text(audit.TagReason, v.Reason)

	_, err = b.cfg.Ledger.Append(ctx, audit.Event(audit.OpVote, fields),
		PutVote{Proposal: rec.Hash, Officer: o.Name, SPKI: key, Decision: v.Decision, Signature: v.Signature, At: b.cfg.Now()})
	switch {
	case errors.Is(err, audit.ErrExists):
		return nil, refusal.New(refusal.VoteRefused, "officer", "officer %s has already voted on this request; a vote is final", o.Name)
	case errors.Is(err, audit.ErrConflict):
		return nil, refusal.New(refusal.Closed, "", "the request was decided in the meantime")
	case err != nil:
		return nil, fmt.Errorf("recording the vote: %w", err)
	}

	if err := b.settle(ctx, rec); err != nil {
		return nil, err
	}

	return b.Show(ctx, id)
}

// mayVote checks a vote against the rules; key is what signed it.
func (b *Board) mayVote(f inForce, rec Record, v Ballot) (o Officer, key []byte, err error) {
	p, err := DecodeProposal(rec.Proposal)
	if err != nil {
		return o, nil, fmt.Errorf("%w: proposal %s: %v", audit.ErrTampered, ProposalID(rec.Hash), err)
	}

	now := b.cfg.Now()
	o, ok := f.roster.Officer(v.Officer)
	switch {
	case v.Decision != Approve && v.Decision != Reject:
		return o, nil, refusal.New(refusal.BadProposal, "decision", "a vote must be approve or reject")
	case v.Reason != "" && v.Decision != Reject:
		return o, nil, refusal.New(refusal.BadProposal, "reason", "only a rejection has a reason")
	case audit.Text(v.Reason, maxReason) != v.Reason:
		return o, nil, refusal.New(refusal.BadProposal, "reason", "reason must be plain text of at most %d bytes", maxReason)
	case rec.State != Pending:
		return o, nil, refusal.New(refusal.Closed, "", "the request is %s; voting is closed", rec.State)
	case p.Ledger != b.cfg.Ledger.ID():
		return o, nil, refusal.New(refusal.VoteRefused, "", "the request belongs to another ledger")
	case p.Roster != f.digest:
		return o, nil, refusal.New(refusal.VoteRefused, "",
			"the officers or the quorum have changed since the request was made; make a new one")
	case p.Policy != f.roster.PolicyDigest():
		return o, nil, refusal.New(refusal.VoteRefused, "", "the policy has changed since the request was made; make a new one")
	case now.Before(p.NotBefore):
		return o, nil, refusal.New(refusal.VoteRefused, "", "the request is valid from %s; the server's time is %s",
			p.NotBefore.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case !now.Before(p.Expires):
		return o, nil, refusal.New(refusal.Closed, "", "the request expired at %s; make a new one", p.Expires.Format(time.RFC3339))
	case !ok || !f.roster.Votes(o):
		return o, nil, refusal.New(refusal.VoteRefused, "officer", "%q is not a voting officer of this CA", audit.Text(v.Officer, 64))
	case asksAs(p.Requester, o.Name):
		return o, nil, refusal.New(refusal.VoteRefused, "officer", "officer %s is the requester; others must decide", o.Name)
	}

	if key, err = f.roster.verifyBallot(o, v.Passkey, v.Decision, rec.Proposal, v.Signature); err != nil {
		return o, nil, refusal.New(refusal.VoteRefused, "signature", "%v", err)
	}

	return o, key, nil
}

// settle advances a pending proposal if its votes, its age or a change of the roster allow it. Losing a race to do so is not
// an error.
func (b *Board) settle(ctx context.Context, rec Record) error {
	f, err := b.refresh(ctx)
	if err != nil {
		return err
	}
	p, err := DecodeProposal(rec.Proposal)
	if err != nil {
		return fmt.Errorf("%w: proposal %s: %v", audit.ErrTampered, ProposalID(rec.Hash), err)
	}
	votes, err := b.cfg.Storage.Votes(ctx, rec.Hash)
	if err != nil {
		return fmt.Errorf("reading votes: %w", err)
	}
	var rejected []string
	var approvals []VoteRecord
	for _, v := range votes {
		if v.Decision == Approve {
			approvals = append(approvals, v)
		} else {
			rejected = append(rejected, v.Officer)
		}
	}

	// Officers trust a request for who made it, and an account or its key is revoked when that trust has ended.
	requesterWithdrawn := false
	if b.cfg.RequesterWithdrawn != nil {
		if requesterWithdrawn, err = b.cfg.RequesterWithdrawn(ctx, p); err != nil {
			return err
		}
	}

	enough, ok := f.roster.decidingVotes(approvals)
	switch {
	case !b.cfg.Now().Before(p.Expires):
		err = b.end(ctx, rec, Pending, Expired, nil, "")
	case p.Roster != f.digest:
		err = b.end(ctx, rec, Pending, Cancelled, nil, "the roster of the officers changed")
	case requesterWithdrawn:
		err = b.end(ctx, rec, Pending, Cancelled, nil, "the service account that made the request was revoked or stopped")
	case ok && b.waitsFor(ctx, Probe, p, rec) != "": // the sweep comes back to it, on every node
	case ok:
		return b.grant(ctx, f, rec, p, enough)
	case !f.roster.canStillApprove(p.Requester, rejected):
		err = b.end(ctx, rec, Pending, Rejected, nil, "")
	}
	if errors.Is(err, audit.ErrConflict) {
		return nil
	}
	return err
}

// waitsFor returns the text of a pending proposal's [Action.Obstacle], or "".
func (b *Board) waitsFor(ctx context.Context, effort Effort, p Proposal, rec Record) string {
	obstacle := b.cfg.Actions[p.Action].Obstacle
	if obstacle == nil || rec.State != Pending {
		return ""
	}
	if err := obstacle(ctx, effort, rec.Parameters); err != nil {
		return audit.Text(strings.ReplaceAll(err.Error(), "\n", "; "), 1000)
	}
	return ""
}

// grant spends a proposal. If several callers race, the database lets exactly one succeed.
func (b *Board) grant(ctx context.Context, f inForce, rec Record, p Proposal, votes []VoteRecord) error {
	w := &Warrant{Proposal: rec.Proposal, Votes: votes, Roster: f.roster}
	now := b.cfg.Now()
	acts, _, err := w.Check(b.cfg.Ledger.ID(), f.digest, now)
	if err != nil {
		return fmt.Errorf("%w: proposal %s: %w", audit.ErrTampered, ProposalID(rec.Hash), err)
	}
	if ParametersDigest(rec.Parameters) != p.Parameters {
		return fmt.Errorf("%w: proposal %s: the stored parameters are not those that were signed", audit.ErrTampered, ProposalID(rec.Hash))
	}

	spend := SpendProposal{Proposal: rec.Hash, Grant: w.Grant(), Roster: f.roster.Version, Node: b.cfg.Ledger.Node(), At: now}
	for _, v := range votes {
		spend.Votes = append(spend.Votes, v.Leaf)
	}

	var fields audit.Fields
	fields.Hash(audit.TagGrant, spend.Grant)
	fields.Hash(audit.TagProposalHash, rec.Hash)
	fields.Bytes(audit.TagVotes, voteIndexes(spend.Votes))

	b.mu.Lock()
	b.made[rec.Hash] = true // before it can be found in the database
	b.mu.Unlock()

	_, err = b.cfg.Ledger.Append(ctx, audit.Event(audit.OpGrant, fields), spend)
	if errors.Is(err, audit.ErrConflict) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("recording the grant: %w", err)
	}

	rec.Grant, rec.State = spend.Grant, Approved
	b.enqueue(job{rec: rec, p: p, grant: officersGrant(w, acts)})
	return nil
}

// officersGrant makes the grant of a warrant that was checked and spent.
func officersGrant(w *Warrant, acts []string) *Grant {
	g := &Grant{hash: w.Grant(), warrant: w, left: make(map[string]int)}
	for _, a := range acts {
		g.left[a]++
	}
	return g
}

// end records the final state of a proposal.
func (b *Board) end(ctx context.Context, rec Record, from, to State, result []byte, reason string) error {
	op := audit.OpProposalEnd
	var f audit.Fields
	f.Hash(audit.TagProposalHash, rec.Hash)
	f.Text(audit.TagOutcome, string(to))
	f.Text(audit.TagReason, reason)

	if from == Approved {
		op = audit.OpGrantResult
		f.Hash(audit.TagGrant, rec.Grant)
	}
	if result != nil {
		f.Hash(audit.TagSubject, audit.Digest("result", result))
	}

	commit := []audit.Projection{EndProposal{Proposal: rec.Hash, From: from, To: to, Result: result, Reason: reason}}
	if b.cfg.Ended != nil {
		commit = append(commit, b.cfg.Ended(rec, to, reason)...)
	}

	_, err := b.cfg.Ledger.Append(ctx, audit.Event(op, f), commit...)
	if err != nil {
		return fmt.Errorf("recording that proposal %s is %s: %w", ProposalID(rec.Hash), to, err)
	}

	return nil
}

// Cancel ends a pending proposal: the admin token may cancel anyone's proposal. Errors: *refusal.Error, and those of the
// ledger.
func (b *Board) Cancel(ctx context.Context, id string) (*Approval, error) {
	rec, err := b.record(ctx, id)
	if err != nil {
		return nil, err
	}

	err = b.end(ctx, rec, Pending, Cancelled, nil, "")
	if errors.Is(err, audit.ErrConflict) {
		return nil, refusal.New(refusal.Closed, "", "the request is no longer pending; only pending requests can be cancelled")
	}
	if err != nil {
		return nil, err
	}

	return b.Show(ctx, id)
}

func (b *Board) record(ctx context.Context, id string) (Record, error) {
	rec, err := b.cfg.Storage.Proposal(ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return rec, refusal.New(refusal.NoSuchItem, "id", "there is no request with this id")
	}
	if err == nil && ProposalHash(rec.Proposal) != rec.Hash {
		err = fmt.Errorf("%w: proposal %s does not match its hash", audit.ErrTampered, id)
	}
	return rec, err
}

// Approval is a proposal with its votes and its outcome.
type Approval struct {
	Record
	ID     string
	Asked  Proposal // Record.Proposal, decoded
	Votes  []VoteRecord
	Quorum int // of the roster that the proposal was made under; 0 if it is not known
	// WaitsFor is what a pending proposal lacks on this node besides votes, or "".
	WaitsFor string
	// Obsolete is why a pending proposal can no longer work, or "". Only [Board.Show] sets it.
	Obsolete string
	// Objections are the reasons of rejections, by officer. Only [Board.Show] sets them.
	Objections map[string]string
}

func (b *Board) approval(ctx context.Context, effort Effort, rec Record, votes []VoteRecord) (*Approval, error) {
	p, err := DecodeProposal(rec.Proposal)
	if err != nil {
		return nil, fmt.Errorf("%w: proposal %s: %v", audit.ErrTampered, ProposalID(rec.Hash), err)
	}
	return &Approval{
		Record: rec, ID: ProposalID(rec.Hash), Asked: p, Votes: votes, Quorum: b.quorumOf(p), WaitsFor: b.waitsFor(ctx, effort, p, rec),
	}, nil
}

// Show returns one proposal. Errors: *refusal.Error, and those of the storage.
func (b *Board) Show(ctx context.Context, id string) (*Approval, error) {
	rec, err := b.record(ctx, id)
	if err != nil {
		return nil, err
	}
	votes, err := b.cfg.Storage.Votes(ctx, rec.Hash)
	if err != nil {
		return nil, fmt.Errorf("reading votes: %w", err)
	}

	a, err := b.approval(ctx, Recall, rec, votes)
	if err != nil {
		return nil, err
	}
	if a.Objections, err = b.objections(ctx, votes); err != nil {
		return nil, err
	}

	if rec.State == Done && rec.Node != b.cfg.Ledger.Node() && rec.EndLeaf > b.awaited.Load() { // the reader's next step relies on it
		b.cfg.AwaitOtherNodes(ctx)
		if ctx.Err() == nil {
			b.awaited.Store(rec.EndLeaf)
		}
	}

	if rec.State != Pending {
		return a, nil
	}

	why := b.cfg.Actions[a.Asked.Action].obsolete(ctx, rec)
	if why == nil {
		return a, nil
	}
	if rec, err = b.record(ctx, id); err != nil {
		return nil, err
	}

	if rec.State == Pending { // otherwise the recheck may have met the request's own result
		a.Obsolete = audit.Text(why.Error(), 1000)
	}

	return a, nil
}

// obsolete returns why a pending request can no longer work, or nil.
func (a Action) obsolete(ctx context.Context, rec Record) error {
	if a.Overtaken != nil {
		if err := a.Overtaken(ctx, rec.Leaf, rec.Parameters); errors.Is(err, ErrOvertaken) {
			return err
		}
	}
	if a.Recheck == nil {
		return nil
	}
	return a.Recheck(ctx, rec.Parameters)
}

// listed is the maximum number of proposals in a list.
const listed = 200

// List returns the newest proposals in a state, or in all ("").
func (b *Board) List(ctx context.Context, state State) ([]*Approval, error) {
	if state != "" && !slices.Contains(States, state) {
		return nil, refusal.New(refusal.BadProposal, "state", "there is no such state; allowed: %v", States)
	}

	recs, err := b.cfg.Storage.Proposals(ctx, state, listed)
	if err != nil {
		return nil, fmt.Errorf("listing proposals: %w", err)
	}

	out := make([]*Approval, len(recs))
	for i, rec := range recs {
		votes, err := b.cfg.Storage.Votes(ctx, rec.Hash)
		if err != nil {
			return nil, fmt.Errorf("reading votes: %w", err)
		}
		if out[i], err = b.approval(ctx, Recall, rec, votes); err != nil {
			return nil, err
		}
	}

	return out, nil
}

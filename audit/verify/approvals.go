package verify

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/audit"
)

// approvals is what the leaves say about officers' decisions (P7).
type approvals struct {
	proposals map[[32]byte]*proposalSeen
	votes     map[uint64]voteSeen
	grants    map[[32]byte]*mandate // of genesis and of the officers
	zero      [32]byte              // grant of genesis
	roster    [32]byte              // digest in leaf 0
	inForce   [32]byte              // digest of the roster in force
	changes   []rosterSeen          // audit.OpRoster leaves
	made      uint64                // grants of the officers
	exported  []Export
	ledger    audit.LedgerID
	restoring restoring
	policies  map[[2]string]PolicyRow // in force, by kind and name
	mounted   bool                    // a PKI mount has been in force; a request may be under way when it is retired

	recoveries   map[uint64]*audit.Warrant // by index of their leaf
	replacements []*audit.Warrant
	root         [32]byte // of the entries before the current recovery or replacement

	succeeds string // hex of the predecessor's id, once its warrant is verified
}

type proposalSeen struct {
	leaf, grantLeaf, endLeaf uint64
	state                    string
	raw                      []byte
	votes                    []uint64 // leaf indexes
	counted                  []uint64 // those of the grant
	grant                    [32]byte
	result                   [32]byte
}

type rosterSeen struct {
	leaf, version uint64
	digest        [32]byte
}

type voteSeen struct {
	proposal, officer [32]byte // officer: SHA-256 of the SPKI of the key that signed
	decision          uint8
	signature         []byte
}

func newApprovals() approvals {
	return approvals{
		proposals:  map[[32]byte]*proposalSeen{},
		votes:      map[uint64]voteSeen{},
		grants:     map[[32]byte]*mandate{},
		recoveries: map[uint64]*audit.Warrant{},
		policies:   map[[2]string]PolicyRow{},
	}
}

// genesis notes the grant of leaf 0: a proposal, its list of acts, without votes.
func (a *approvals) genesis(l audit.Leaf) {
	a.roster, _ = l.Hash(audit.TagRoster)
	a.inForce = a.roster
	a.restoring.genesis(l)
	acts, _ := l.Get(audit.TagActs)
	a.zero = audit.GenesisGrant(acts)
	a.grants[a.zero] = newMandate(acts)
	a.ledger = l.Ledger
}

// event follows proposals, votes and grants, and requires a grant for every act that needs one.
func (a *approvals) event(index uint64, l audit.Leaf) error {
	hash, named := l.Hash(audit.TagProposalHash)
	p := a.proposals[hash]
	switch l.Op {
	case audit.OpProposal, audit.OpVote, audit.OpGrant, audit.OpGrantResult, audit.OpProposalEnd:
		if !named || (p == nil) != (l.Op == audit.OpProposal) {
			return violate(index, "its proposal is unknown or a duplicate")
		}

	case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpKeyReplicate, audit.OpMemberAdd, audit.OpKeyDestroy,
		audit.OpPolicy, audit.OpIssuerAdopt, audit.OpIssuerRenew, audit.OpKeyExport:
		if _, ok := l.Hash(audit.TagGrant); !ok {
			return violate(index, "it was done without a grant")
		}
		if l.Op == audit.OpPolicy {
			a.policy(index, l)
		}
		if l.Op == audit.OpKeyExport {
			name, _ := l.Get(audit.TagKeyName)
			a.exported = append(a.exported, Export{Entry: index, Key: string(name)})
		}
		return a.granted(index, l)

	case audit.OpMemberState, audit.OpMachine:
		state, _ := l.Get(audit.TagState)
		if _, ok := l.Hash(audit.TagGrant); !ok && slices.Contains(grantedStates[l.Op], string(state)) {
			return violate(index, "it was done without a grant")
		}
		return a.granted(index, l)

	case audit.OpRoster:
		return a.change(index, l)

	case audit.OpRestore:
		if _, ok := l.Hash(audit.TagGrant); !ok {
			return violate(index, "it was done without a grant")
		}
		if err := a.restoring.event(index, l); err != nil {
			return err
		}
		if _, ok := l.Get(audit.TagPolicyKind); ok {
			a.policy(index, l)
		}
		return a.granted(index, l)

	case audit.OpRecovery:
		if _, ok := l.Get(audit.TagWarrant); ok {
			if err := a.recovery(index, l); err != nil {
				return err
			}
		}
		if _, ok := l.Hash(audit.TagGrant); !ok {
			return violate(index, "it was done without a grant")
		}
		return a.granted(index, l)

	case audit.OpReplace:
		return a.replacement(index, l)

	case audit.OpBackup: // a manifest alone gives nothing away
		_, key := l.Get(audit.TagKey)
		_, state := l.Get(audit.TagState)
		if _, ok := l.Hash(audit.TagGrant); !ok && (key || state) {
			return violate(index, "it was done without a grant")
		}
		return a.granted(index, l)

	default:
		return a.granted(index, l)
	}

	switch l.Op {
	case audit.OpProposal:
		return a.propose(index, l, hash)
	case audit.OpVote:
		return a.vote(index, l, p, hash)
	case audit.OpGrant:
		return a.grant(index, l, p, hash)
	}

	return a.end(index, l, p)
}

// grantedStates need a grant. The other changes of a member are protective, and those of a machine are made by one person.
var grantedStates = map[audit.Op][]string{audit.OpMemberState: {"removed", "retired"}, audit.OpMachine: {"renewed"}}

// change follows a change of the roster: the officers of the one in force must have approved exactly this successor.
func (a *approvals) change(index uint64, l audit.Leaf) error {
	g, ok := l.Hash(audit.TagGrant)
	digest, named := l.Hash(audit.TagRoster)
	version, counted := l.Uint(audit.TagVersion)
	if !ok || !named || !counted {
		return violate(index, "it changes the roster without a grant, or without saying to what")
	}

	m := a.grants[g]
	if m == nil || m.ended || !m.spend(fmt.Sprintf("change-roster %d %x %x", version, a.inForce, digest)) {
		return violate(index, "no officers approved this roster as the successor of the one in force")
	}

	a.inForce = digest
	a.changes = append(a.changes, rosterSeen{index, version, digest})
	return nil
}

// granted requires that the named grant already exists.
func (a *approvals) granted(index uint64, l audit.Leaf) error {
	g, ok := l.Hash(audit.TagGrant)
	if !ok {
		return nil
	}

	m := a.grants[g]
	if m == nil {
		return violate(index, "the grant %x that it names was never made", g[:8])
	}
	if l.Kind == audit.KindEvent && !m.allows(l) {
		return violate(index, "the grant %x that it names is for something else, or is used up", g[:8])
	}

	return nil
}

func (a *approvals) propose(index uint64, l audit.Leaf, hash [32]byte) error {
	raw, _ := l.Get(audit.TagProposal)
	if audit.Digest("proposal", raw) != hash {
		return violate(index, "the proposal has a different hash")
	}

	officer, asked := l.Hash(audit.TagOfficer)
	if !asked && bytes.HasPrefix(audit.ProposalField(raw, 7), []byte("officer:")) {
		return violate(index, "an officer's request has no signature")
	}

	if asked {
		sig, _ := l.Get(audit.TagVote)
		a.votes[index] = voteSeen{hash, officer, audit.DecisionRequest, sig}
	}
	a.proposals[hash] = &proposalSeen{leaf: index, state: "pending", raw: raw}
	return nil
}

func (a *approvals) vote(index uint64, l audit.Leaf, p *proposalSeen, hash [32]byte) error {
	v := voteSeen{proposal: hash}
	v.officer, _ = l.Hash(audit.TagOfficer)
	v.signature, _ = l.Get(audit.TagVote)

	d, _ := l.Uint(audit.TagDecision)
	if v.decision = uint8(d); p.state != "pending" || v.decision != audit.DecisionApprove && v.decision != audit.DecisionReject {
		return violate(index, "a vote on a proposal that is %s", p.state)
	}
	if !p.inForce(l.Time) {
		return violate(index, "a vote on a proposal that is not in force")
	}

	for _, other := range p.votes {
		if a.votes[other].officer == v.officer {
			return violate(index, "the officer of entry %d votes again", other)
		}
	}

	a.votes[index] = v
	p.votes = append(p.votes, index)
	return nil
}

// decisionSlack is how much the deciding node's clock and the time of the entry, which may have waited for the database, may
// differ.
const decisionSlack = time.Minute

// inForce reports whether the proposal was valid at the given time.
func (p *proposalSeen) inForce(at time.Time) bool {
	from, until := audit.ProposalField(p.raw, 9), audit.ProposalField(p.raw, 10)
	t, slack := at.Unix(), int64(decisionSlack/time.Second)
	return len(from) == 8 && len(until) == 8 && t >= int64(binary.BigEndian.Uint64(from))-slack &&
		t <= int64(binary.BigEndian.Uint64(until))+slack
}

func (a *approvals) grant(index uint64, l audit.Leaf, p *proposalSeen, hash [32]byte) error {
	if !bytes.Equal(audit.ProposalField(p.raw, 1), a.ledger[:]) || !bytes.Equal(audit.ProposalField(p.raw, 6), a.inForce[:]) ||
		!p.inForce(l.Time) {
		return violate(index, "the proposal is for another ledger or other officers, or was granted outside its validity period")
	}

	list, _ := l.Get(audit.TagVotes)
	grant, _ := l.Hash(audit.TagGrant)
	if p.state != "pending" || len(list)%8 != 0 || audit.Digest("grant", append(hash[:], list...)) != grant {
		return violate(index, "a grant of a proposal that is %s, or with another hash", p.state)
	}

	var counted []uint64
	for b := list; len(b) > 0; b = b[8:] {
		leaf := binary.BigEndian.Uint64(b)
		if n := len(counted); !slices.Contains(p.votes, leaf) || a.votes[leaf].decision != audit.DecisionApprove ||
			n > 0 && counted[n-1] >= leaf {
			return violate(index, "the grant relies on entry %d, which is not an approval of it", leaf)
		}
		counted = append(counted, leaf)
	}

	p.grant, p.counted = grant, counted
	p.state, p.grantLeaf = "approved", index
	a.grants[p.grant] = newMandate(audit.ProposalField(p.raw, 4))
	a.made++
	return nil
}

func (a *approvals) end(index uint64, l audit.Leaf, p *proposalSeen) error {
	outcome, _ := l.Get(audit.TagOutcome)
	from, allowed := "pending", []string{"rejected", "expired", "cancelled"}
	if l.Op == audit.OpGrantResult {
		from, allowed = "approved", []string{"done", "failed"}
	}

	if g, _ := l.Hash(audit.TagGrant); p.state != from || !slices.Contains(allowed, string(outcome)) || g != p.grant {
		return violate(index, "a proposal that is %s ends as %q", p.state, outcome)
	}
	if m := a.grants[p.grant]; m != nil && l.Op == audit.OpGrantResult {
		m.ended = true
	}

	p.result, _ = l.Hash(audit.TagSubject)
	p.state, p.endLeaf = string(outcome), index
	return nil
}

// finish checks the rows against the leaves, and the signatures against the rosters.
func (a *approvals) finish(ctx context.Context, src Source) error {
	e, err := audit.ReadElectorates(ctx, src.Approvals, a.roster)
	if err != nil {
		return err
	}
	if len(e.Rows) == 0 && (len(a.proposals) > 0 || len(a.recoveries) > 0 || a.restoring.previous != "") {
		return violate(0, "the officers or the quorum in the database are not those that it names")
	}
	if err := a.rosters(e); err != nil {
		return err
	}

	names := map[uint64]string{} // voters' names, by the index of the vote
	cli := map[uint64]bool{}
	for index, v := range a.votes {
		p := a.proposals[v.proposal]
		electorate, known := e.WithDigest(audit.ProposalField(p.raw, 6))
		if !known {
			return violate(p.leaf, "its proposal names officers that the database does not contain")
		}

		var err error
		if names[index], cli[index], err = electorate.Signer(v.officer, v.decision, p.raw, v.signature); err != nil {
			return violate(index, "no officer signed this: %v", err)
		}

		requester := string(audit.ProposalField(p.raw, 7))
		if v.decision == audit.DecisionRequest && requester != "officer:"+names[index] {
			return violate(index, "the officer who signed is not the requester")
		}
		if asked := electorate.Asked(requester, names[index]); asked != (v.decision == audit.DecisionRequest) {
			return violate(index, "the requester has no vote")
		}
	}

	for _, p := range a.proposals {
		if err := p.decided(e, names, cli); err != nil {
			return err
		}
	}

	if a.succeeds, err = a.restoring.finish(e); err != nil {
		return err
	}

	for _, w := range slices.AppendSeq(slices.Clone(a.replacements), maps.Values(a.recoveries)) {
		electorate, ok := e.WithDigest(audit.ProposalField(w.Proposal, 6))
		if !ok {
			return violate(w.Leaf, "its warrant is from officers that the database does not contain")
		}
		if err := w.CheckVotes(electorate); err != nil {
			return err
		}
	}

	return a.rows(ctx, src, names)
}

// decided checks that each officer voted once, with whatever key, and the grant relies on enough of them.
func (p *proposalSeen) decided(e audit.Electorates, names map[uint64]string, cli map[uint64]bool) error {
	seen := map[string]bool{}
	for _, v := range p.votes {
		if seen[names[v]] {
			return violate(v, "officer %s votes again", audit.Text(names[v], 64))
		}
		seen[names[v]] = true
	}

	if p.grantLeaf == 0 {
		return nil
	}

	electorate, _ := e.WithDigest(audit.ProposalField(p.raw, 6))
	var approved []string
	n := 0
	for _, v := range p.counted {
		approved = append(approved, names[v])
		if cli[v] {
			n++
		}
	}

	if electorate == nil {
		return violate(p.grantLeaf, "the grant is from officers that the database does not contain")
	}
	if err := electorate.Enough(approved, n); err != nil {
		return violate(p.grantLeaf, "the grant has too few approvals: %v", err)
	}

	return nil
}

// rosters checks the stored rosters against the leaves that put them into force.
func (a *approvals) rosters(e audit.Electorates) error {
	stored := e.Changes()
	for _, r := range e.Inherited() {
		if r.Leaf != 0 {
			return violate(r.Leaf, "the database says that it put a roster into force that was already in force before this ledger")
		}
	}

	for i, c := range a.changes {
		if i >= len(stored) || stored[i].Leaf != c.leaf || stored[i].Version != c.version || stored[i].Digest() != c.digest {
			return violate(c.leaf, "the database does not contain the roster that it put into force")
		}
	}

	if len(stored) > len(a.changes) {
		return violate(stored[len(a.changes)].Leaf, "the database contains a roster that no entry put into force")
	}

	return nil
}

// checkRostersKept checks, more often than [approvals.finish], whether the database still holds every roster that entries put
// into force: if one were deleted, former officers could vote again. It may hold newer ones.
func (a *approvals) checkRostersKept(ctx context.Context, src Source) error {
	if len(a.changes) == 0 {
		return nil
	}

	rows, err := src.Approvals.RosterRows(ctx)
	if err != nil && !errors.Is(err, audit.ErrTampered) {
		return err
	}

	for _, c := range a.changes {
		if !slices.ContainsFunc(rows, func(r audit.RosterRow) bool {
			return r.Leaf == c.leaf && r.Version == c.version && r.Digest() == c.digest
		}) {
			return withPromise("P7", violate(c.leaf, "the database does not contain the roster that it put into force"))
		}
	}

	return nil
}

func (a *approvals) rows(ctx context.Context, src Source, names map[uint64]string) error {
	stored := 0
	err := src.Approvals.ProposalRows(ctx, func(r ProposalRow) error {
		stored++
		p := a.proposals[r.Hash]
		if p == nil || r.Leaf != p.leaf || !bytes.Equal(r.Proposal, p.raw) {
			return violate(r.Leaf, "the database contains a proposal that it does not record")
		}

		parameters := audit.Digest("parameters", r.Parameters)
		switch {
		case r.State != p.state || r.Votes != len(p.votes) || r.GrantLeaf != p.grantLeaf || r.EndLeaf != p.endLeaf || r.Grant != p.grant:
			return violate(p.leaf, "the row of its proposal is %s with %d votes, the entries say %s with %d",
				r.State, r.Votes, p.state, len(p.votes))
		case !bytes.Equal(audit.ProposalField(p.raw, 3), parameters[:]):
			return violate(p.leaf, "the stored parameters are not those of the proposal")
		case r.Result != nil && audit.Digest("result", r.Result) != p.result:
			return violate(p.endLeaf, "the stored result is not the one that was recorded")
		}

		return nil
	})
	if err != nil {
		return err
	}
	if stored != len(a.proposals) {
		return violate(0, "%d proposals are stored, the entries record %d", stored, len(a.proposals))
	}

	votes := 0
	err = src.Approvals.VoteRows(ctx, func(r VoteRow) error {
		votes++
		v, ok := a.votes[r.Leaf]
		if !ok || v.decision == audit.DecisionRequest || r.Proposal != v.proposal || r.Officer != names[r.Leaf] ||
			sha256.Sum256(r.SPKI) != v.officer || r.Decision != v.decision || !bytes.Equal(r.Signature, v.signature) {
			return violate(r.Leaf, "the row of its vote does not match")
		}
		return nil
	})
	if err != nil {
		return err
	}

	recorded := 0
	for _, p := range a.proposals {
		recorded += len(p.votes)
	}
	if votes != recorded {
		return violate(0, "%d votes are stored, the entries record %d", votes, recorded)
	}

	return nil
}

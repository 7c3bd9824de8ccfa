package integrity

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

// approvals follows the officers' decisions through the entries (P7: sensitive operations need several officers).
//
// A proposal lists acts. Each vote is an entry with an officer's signature over the proposal. A grant entry names the approving votes, and
// every entry that carries out an act names that grant. A result entry ends the grant. The order of these entries is checked as the entries
// are read. The signatures and the quorum are checked at the end, by finish, when the stored user lists have been verified.
type approvals struct {
	proposals    map[[32]byte]*proposalSeen // by hash
	votes        map[uint64]voteSeen        // by index; an officer's signed request counts as one
	grants       map[[32]byte]*approval     // of genesis and of the officers
	genesisGrant [32]byte                   // the grant of genesis
	userList     [32]byte                   // digest of the user list in entry 0
	inForce      [32]byte                   // digest of the user list in force
	changes      []userListSeen             // the audit.OpUserList entries
	outlasted    []outlasted                // the grants of requests that were made under an earlier user list
	grantCount   uint64                     // number of grants by the officers
	exported     []Export
	ledger       audit.LedgerID
	restoring    restoring
	policies     map[[2]string]PolicyRow // in force, by kind and name
	replaced     map[[32]byte]time.Time  // by digest: when a policy of a signing key left force
	// mounted is set once a PKI mount has been in force. It is never cleared, because a request may be in progress when the mount
	// is retired.
	mounted bool

	recoveries    map[uint64]*audit.SignedApproval // by the index of their entry
	replacements  []*audit.SignedApproval
	root          [32]byte // of the entries before the current recovery or replacement
	recoveredRoot [32]byte // of the entries before the last recovery

	succeeds string // hex of the predecessor's ID, once its signed approval is verified
}

// proposalSeen is what the entries so far say about a proposal.
type proposalSeen struct {
	leaf, grantLeaf, endLeaf uint64 // indexes of its entries; 0 if there is none yet
	state                    string
	raw                      []byte   // the encoded proposal, which the officers sign
	votes                    []uint64 // indexes of all its votes
	counted                  []uint64 // the votes that its grant relies on
	grant                    [32]byte
	result                   [32]byte // digest of the stored result
	panel                    *panel   // who decides in place of the officers' quorum, or nil
}

// outlasted is a grant that claims that users were only added since its request was made.
type outlasted struct {
	leaf           uint64
	asked, inForce [32]byte // digests of the user lists
}

// userListSeen is an entry that put a user list into force.
type userListSeen struct {
	leaf, version uint64
	digest        [32]byte
	mergedGrant   [32]byte // its grant, if users were added between the request and the change; otherwise zero
}

// matches reports whether a stored user list is the user list that the entry put into force.
func (c userListSeen) matches(r audit.UserListRow) bool {
	sameEntry := r.Leaf == c.leaf && r.Version == c.version
	sameGrant := c.mergedGrant == [32]byte{} || c.mergedGrant == r.Grant
	return sameEntry && sameGrant && r.Digest() == c.digest
}

// voteSeen is a vote whose signature has yet to be verified.
type voteSeen struct {
	proposal, officer [32]byte // officer is the SHA-256 of the SPKI of the key that signed
	decision          uint8
	signature         []byte
}

func newApprovals() approvals {
	return approvals{
		proposals:  map[[32]byte]*proposalSeen{},
		votes:      map[uint64]voteSeen{},
		grants:     map[[32]byte]*approval{},
		recoveries: map[uint64]*audit.SignedApproval{},
		policies:   map[[2]string]PolicyRow{},
		replaced:   map[[32]byte]time.Time{},
	}
}

// genesis notes the first user list, and the grant of entry 0. That grant allows the acts that entry 0 lists, without any votes.
func (a *approvals) genesis(l audit.Leaf) {
	a.userList, _ = l.Hash(audit.TagRoster)
	a.inForce = a.userList
	a.restoring.genesis(l)
	acts, _ := l.Get(audit.TagActs)
	a.genesisGrant = audit.GenesisGrant(acts)
	a.grants[a.genesisGrant] = newApproval(acts)
	a.ledger = l.Ledger
}

// event follows proposals, votes and grants, and requires a grant for every act that needs a grant.
func (a *approvals) event(index uint64, l audit.Leaf) error {
	hash, named := l.Hash(audit.TagProposalHash)
	p := a.proposals[hash]
	switch l.Op {
	case audit.OpProposal, audit.OpVote, audit.OpGrant, audit.OpGrantResult, audit.OpProposalEnd:
		// A proposal must be new, and every other step must be about a known one. The steps themselves follow this switch.
		if !named || (p == nil) != (l.Op == audit.OpProposal) {
			return violate(index, "its proposal is unknown or a duplicate")
		}

	case audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpKeyReplicate, audit.OpHSMAdd, audit.OpKeyDestroy,
		audit.OpPolicy, audit.OpIssuerAdopt, audit.OpIssuerRenew, audit.OpKeyExport:
		if _, ok := l.Hash(audit.TagGrant); !ok {
			return violate(index, "it was done without a grant")
		}
		if l.Op == audit.OpPolicy {
			a.notePolicy(index, l)
		}
		if l.Op == audit.OpKeyExport {
			name, _ := l.Get(audit.TagKeyName)
			a.exported = append(a.exported, Export{Entry: index, Key: string(name)})
		}
		return a.checkNamedGrant(index, l)

	case audit.OpHSMState, audit.OpServiceAccount:
		state, _ := l.Get(audit.TagState)
		if _, ok := l.Hash(audit.TagGrant); !ok && slices.Contains(grantedStates[l.Op], string(state)) {
			return violate(index, "it was done without a grant")
		}
		return a.checkNamedGrant(index, l)

	case audit.OpUserList:
		return a.changeUserList(index, l)

	case audit.OpRestore:
		if _, ok := l.Hash(audit.TagGrant); !ok {
			return violate(index, "it was done without a grant")
		}
		if err := a.restoring.event(index, l); err != nil {
			return err
		}
		if _, ok := l.Get(audit.TagPolicyKind); ok {
			a.notePolicy(index, l)
		}
		return a.checkNamedGrant(index, l)

	case audit.OpRecovery:
		if _, ok := l.Get(audit.TagWarrant); ok {
			if err := a.recovery(index, l); err != nil {
				return err
			}
		}
		if _, ok := l.Hash(audit.TagGrant); !ok {
			return violate(index, "it was done without a grant")
		}
		return a.checkNamedGrant(index, l)

	case audit.OpReplace:
		return a.replacement(index, l)

	case audit.OpBackup:
		// Wrapping a key and changing the recipients need a grant. A manifest alone reveals nothing.
		_, wrapsKey := l.Get(audit.TagKey)
		_, changesRecipient := l.Get(audit.TagState)
		needsGrant := wrapsKey || changesRecipient
		if _, ok := l.Hash(audit.TagGrant); needsGrant && !ok {
			return violate(index, "it was done without a grant")
		}
		if wrapsKey && a.exceedsGenesis(l) {
			return violate(index, "without a vote, it wraps a key to a token that leaf 0 does not name")
		}
		return a.checkNamedGrant(index, l)

	default:
		return a.checkNamedGrant(index, l)
	}

	switch l.Op {
	case audit.OpProposal:
		return a.propose(index, l, hash)
	case audit.OpVote:
		return a.vote(index, l, p, hash)
	case audit.OpGrant:
		return a.grant(index, l, p, hash)
	}

	return a.endProposal(index, l, p)
}

// exceedsGenesis reports whether an entry wraps a key under the grant of genesis, to a token that entry 0 does not designate. That grant
// never expires and no officer signed it, so it must not reach the recipients of later years.
func (a *approvals) exceedsGenesis(l audit.Leaf) bool {
	if grant, _ := l.Hash(audit.TagGrant); grant != a.genesisGrant {
		return false
	}

	recipient, _ := l.Get(audit.TagRecipient)
	serial, _ := l.Get(audit.TagSerialNumber)
	return !a.grants[a.genesisGrant].find(actMatch{}, []string{"backup-recipient", string(recipient), string(serial)})
}

// grantedStates are the changes of state that need a grant. The other changes of an HSM only protect, and the changes of a service account
// are made by one person.
var grantedStates = map[audit.Op][]string{audit.OpHSMState: {"removed", "retired"}, audit.OpServiceAccount: {"renewed"}}

// changeUserList applies a change of the user list. The officers in force must have approved exactly this successor.
func (a *approvals) changeUserList(index uint64, l audit.Leaf) error {
	g, hasGrant := l.Hash(audit.TagGrant)
	digest, hasDigest := l.Hash(audit.TagRoster)
	version, hasVersion := l.Uint(audit.TagVersion)
	namesSuccessor := hasDigest && hasVersion
	if !hasGrant || !namesSuccessor {
		return violate(index, "it changes the list of users without a grant, or without naming the new list")
	}

	// The act names both user lists, so an approval cannot be applied on top of any other user list. If users were added since, it names
	// neither the user list in force nor the result. checkUserLists then finds this grant's signed approval beside the stored user list,
	// which is verified by it.
	m := a.grants[g]
	grantIsOpen := m != nil && !m.ended
	act := fmt.Sprintf("change-roster %d %x %x", version, a.inForce, digest)
	seen := userListSeen{leaf: index, version: version, digest: digest}
	if asked, merged := l.Hash(audit.TagEarlierRoster); merged && grantIsOpen {
		act = m.userListChangeFrom(asked)
		seen.mergedGrant = g
	}
	if !grantIsOpen || !m.spend(act) {
		return violate(index, "no officers approved this list of users as the successor of the current list")
	}

	a.inForce = digest
	a.changes = append(a.changes, seen)
	return nil
}

// checkNamedGrant checks the grant that an entry names, if it names any. The grant must exist, and for an event it must allow that act.
// Whether the entry needs a grant is for the caller to check.
func (a *approvals) checkNamedGrant(index uint64, l audit.Leaf) error {
	g, ok := l.Hash(audit.TagGrant)
	m := a.grants[g]
	if ok && m == nil {
		return violate(index, "the grant %x that it names was never made", g[:8])
	}
	if err := checkRelease(index, l, m); err != nil {
		return err
	}
	if ok && l.Kind == audit.KindEvent && !m.allows(l) {
		return violate(index, "the grant %x that it names is for something else, or is used up", g[:8])
	}

	return nil
}

// propose notes a new proposal. If an officer made the request, the signature on it is verified with the votes.
func (a *approvals) propose(index uint64, l audit.Leaf, hash [32]byte) error {
	raw, _ := l.Get(audit.TagProposal)
	if audit.Digest("proposal", raw) != hash {
		return violate(index, "the proposal has a different hash")
	}

	officer, signed := l.Hash(audit.TagOfficer)
	if !signed && bytes.HasPrefix(audit.ProposalField(raw, audit.ProposalRequester), []byte("officer:")) {
		return violate(index, "an officer's request has no signature")
	}

	if signed {
		sig, _ := l.Get(audit.TagVote)
		a.votes[index] = voteSeen{hash, officer, audit.DecisionRequest, sig}
	}

	panel, err := a.panelOf(index, l, raw)
	if err != nil {
		return err
	}
	a.proposals[hash] = &proposalSeen{leaf: index, state: "pending", raw: raw, panel: panel}
	return nil
}

// vote notes a vote on a pending proposal.
func (a *approvals) vote(index uint64, l audit.Leaf, p *proposalSeen, hash [32]byte) error {
	v := voteSeen{proposal: hash}
	v.officer, _ = l.Hash(audit.TagOfficer)
	v.signature, _ = l.Get(audit.TagVote)

	d, _ := l.Uint(audit.TagDecision)
	v.decision = uint8(d)
	validDecision := v.decision == audit.DecisionApprove || v.decision == audit.DecisionReject
	if p.state != "pending" || !validDecision {
		return violate(index, "a vote on a proposal that is %s", p.state)
	}
	if !p.inForce(l.Time) {
		return violate(index, "a vote on a proposal that is not in force")
	}

	// This finds a key that votes twice. An officer who uses two keys is found by checkQuorum, once the names are known.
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
	from := audit.ProposalField(p.raw, audit.ProposalNotBefore)
	until := audit.ProposalField(p.raw, audit.ProposalExpires)
	if len(from) != 8 || len(until) != 8 {
		return false
	}

	slack := int64(decisionSlack / time.Second)
	begun := at.Unix() >= int64(binary.BigEndian.Uint64(from))-slack
	expired := at.Unix() > int64(binary.BigEndian.Uint64(until))+slack
	return begun && !expired
}

// grant checks the entry that turns a proposal into a grant, and makes its acts available to later entries.
func (a *approvals) grant(index uint64, l audit.Leaf, p *proposalSeen, hash [32]byte) error {
	// The proposal must name the user list that is in force now, so that former officers decide nothing. If the entry claims that users
	// were only added since, checkUserLists checks that.
	asked, isEarlier := l.Hash(audit.TagEarlierRoster)
	if isEarlier {
		a.outlasted = append(a.outlasted, outlasted{leaf: index, asked: asked, inForce: a.inForce})
	} else {
		asked = a.inForce
	}

	sameLedger := bytes.Equal(audit.ProposalField(p.raw, audit.ProposalLedger), a.ledger[:])
	sameUserList := bytes.Equal(audit.ProposalField(p.raw, audit.ProposalUserList), asked[:])
	decidedHere := sameLedger && sameUserList
	if !decidedHere || !p.inForce(l.Time) {
		return violate(index, "the proposal is for another audit log or other officers, or was granted outside its validity period")
	}

	// A grant is the hash over its proposal and the indexes of its votes. A proposal gives at most one.
	list, _ := l.Get(audit.TagVotes)
	grant, _ := l.Hash(audit.TagGrant)
	hashMatches := len(list)%8 == 0 && audit.Digest("grant", append(hash[:], list...)) == grant
	if p.state != "pending" || !hashMatches {
		return violate(index, "a grant of a proposal that is %s, or with another hash", p.state)
	}

	// The indexes must ascend, so that no vote is counted twice.
	var counted []uint64
	for b := list; len(b) > 0; b = b[8:] {
		leaf := binary.BigEndian.Uint64(b)
		isApproval := slices.Contains(p.votes, leaf) && a.votes[leaf].decision == audit.DecisionApprove
		ascending := len(counted) == 0 || counted[len(counted)-1] < leaf
		if !isApproval || !ascending {
			return violate(index, "the grant relies on entry %d, which is not an approval of it", leaf)
		}
		counted = append(counted, leaf)
	}

	p.state = "approved"
	p.grant = grant
	p.grantLeaf = index
	p.counted = counted

	a.grants[p.grant] = newApproval(audit.ProposalField(p.raw, audit.ProposalActs))
	a.grantCount++
	return nil
}

// endProposal checks the last entry of a proposal: the result of its grant, or its end without one. A grant allows nothing after
// its result.
func (a *approvals) endProposal(index uint64, l audit.Leaf, p *proposalSeen) error {
	outcome, _ := l.Get(audit.TagOutcome)
	from := "pending"
	allowed := []string{"rejected", "expired", "cancelled"}
	if l.Op == audit.OpGrantResult {
		from = "approved"
		allowed = []string{"done", "failed"}
	}

	validTransition := p.state == from && slices.Contains(allowed, string(outcome))
	if g, _ := l.Hash(audit.TagGrant); !validTransition || g != p.grant {
		return violate(index, "a proposal that is %s ends as %q", p.state, outcome)
	}
	if m := a.grants[p.grant]; m != nil && l.Op == audit.OpGrantResult {
		m.ended = true
	}

	p.result, _ = l.Hash(audit.TagSubject)
	p.state = string(outcome)
	p.endLeaf = index
	return nil
}

// finish verifies the stored user lists, then every signature and quorum against them, and last the rows of proposals and votes.
func (a *approvals) finish(ctx context.Context, src Source) error {
	e, err := audit.ReadElectorates(ctx, src.Approvals, a.userList)
	if err != nil {
		return err
	}

	// An audit log may have no officers, but then nothing in it can have been decided by them.
	hasDecisions := len(a.proposals) > 0 || len(a.recoveries) > 0
	needsOfficers := hasDecisions || a.restoring.previous != ""
	if needsOfficers && len(e.Rows) == 0 {
		return violate(0, "the officers or the quorum in the database are not those that it names")
	}
	if err := a.checkUserLists(e); err != nil {
		return err
	}

	// Verify each vote against the user list that its proposal names.
	names := map[uint64]string{} // voters' names, by the index of the vote
	cli := map[uint64]bool{}
	for index, v := range a.votes {
		p := a.proposals[v.proposal]
		electorate, known := p.electorate(e)
		if !known {
			return violate(p.leaf, "its proposal names officers that the database does not contain")
		}

		var err error
		if names[index], cli[index], err = electorate.Signer(v.officer, v.decision, p.raw, v.signature); err != nil {
			return violate(index, "no officer signed this: %v", err)
		}

		// The requester signs the request, and nobody else does. The requester cannot also vote on it.
		requester := string(audit.ProposalField(p.raw, audit.ProposalRequester))
		if v.decision == audit.DecisionRequest && requester != "officer:"+names[index] {
			return violate(index, "the officer who signed is not the requester")
		}
		if asked := electorate.Asked(requester, names[index]); asked != (v.decision == audit.DecisionRequest) {
			return violate(index, "the requester has no vote")
		}
	}

	for _, p := range a.proposals {
		if err := p.checkQuorum(e, names, cli); err != nil {
			return err
		}
	}

	if a.succeeds, err = a.restoring.finish(e); err != nil {
		return err
	}

	// Recoveries and replacements have no vote entries. Their signatures are in their signed approvals.
	for _, w := range slices.AppendSeq(slices.Clone(a.replacements), maps.Values(a.recoveries)) {
		electorate, ok := e.WithDigest(audit.ProposalField(w.Proposal, audit.ProposalUserList))
		if !ok {
			return violate(w.Leaf, "its signed approval is from officers that the database does not contain")
		}
		if err := w.CheckVotes(electorate); err != nil {
			return err
		}
	}

	return a.checkRows(ctx, src, names)
}

// checkQuorum checks that no officer voted twice, even with different keys, and that a grant relies on enough approvals.
func (p *proposalSeen) checkQuorum(e audit.Electorates, names map[uint64]string, cli map[uint64]bool) error {
	seen := map[string]bool{}
	for _, v := range p.votes {
		if seen[names[v]] {
			return violate(v, "officer %s votes again", audit.Text(names[v], 64))
		}
		seen[names[v]] = true
	}

	// Only a proposal that was granted needs a quorum.
	if p.grantLeaf == 0 {
		return nil
	}

	electorate, _ := p.electorate(e)
	var approved []string
	cliVotes := 0
	for _, v := range p.counted {
		approved = append(approved, names[v])
		if cli[v] {
			cliVotes++
		}
	}

	if electorate == nil {
		return violate(p.grantLeaf, "the grant is from officers that the database does not contain")
	}
	if err := electorate.Enough(approved, cliVotes); err != nil {
		return violate(p.grantLeaf, "the grant has too few approvals: %v", err)
	}

	return nil
}

// checkUserLists checks the stored user lists against the entries that put them into force.
func (a *approvals) checkUserLists(e audit.Electorates) error {
	stored := e.Changes()
	for _, r := range e.Inherited() {
		if r.Leaf != 0 {
			return violate(r.Leaf,
				"the database says that it put a list of users into force that was already in force before this audit log")
		}
	}

	for i, c := range a.changes {
		if i >= len(stored) || !c.matches(stored[i]) {
			return violate(c.leaf, "the database does not contain the list of users that it put into force")
		}
	}

	if len(stored) > len(a.changes) {
		return violate(stored[len(a.changes)].Leaf, "the database contains a list of users that no entry put into force")
	}

	for _, grant := range a.outlasted {
		if !e.InTenure(grant.asked, grant.inForce) {
			return violate(grant.leaf, "the request was made before a change of the list of users that did more than add users")
		}
	}

	return nil
}

// checkUserListsKept checks that the database still has every user list that an entry put into force. If the newest were deleted, former
// officers could vote again, so the sweeper calls this far more often than [approvals.finish]. The database may have newer user lists than
// the pass has read.
func (a *approvals) checkUserListsKept(ctx context.Context, src Source) error {
	if len(a.changes) == 0 {
		return nil
	}

	rows, err := src.Approvals.UserListRows(ctx)
	if err != nil && !errors.Is(err, audit.ErrTampered) {
		return err
	}

	for _, c := range a.changes {
		if !slices.ContainsFunc(rows, c.matches) {
			return withPromise("P7", violate(c.leaf, "the database does not contain the list of users that it put into force"))
		}
	}

	return nil
}

// matches reports whether the state in a proposal's row is what the entries say.
func (p *proposalSeen) matches(r ProposalRow) bool {
	sameProgress := r.State == p.state && r.Votes == len(p.votes)
	sameEntries := r.GrantLeaf == p.grantLeaf && r.EndLeaf == p.endLeaf
	return sameProgress && sameEntries && r.Grant == p.grant
}

// matches reports whether a row stores this vote, which the named officer signed. A request has no such row.
func (v voteSeen) matches(r VoteRow, officer string) bool {
	if v.decision == audit.DecisionRequest {
		return false
	}

	sameVoter := r.Officer == officer && sha256.Sum256(r.SPKI) == v.officer
	sameDecision := r.Proposal == v.proposal && r.Decision == v.decision
	return sameVoter && sameDecision && bytes.Equal(r.Signature, v.signature)
}

// checkRows checks that the stored proposals and votes are exactly the proposals and votes of the entries. names are the voters, by the
// index of their vote.
func (a *approvals) checkRows(ctx context.Context, src Source, names map[uint64]string) error {
	stored := 0
	err := src.Approvals.ProposalRows(ctx, func(r ProposalRow) error {
		stored++
		p := a.proposals[r.Hash]
		hasEntry := p != nil && r.Leaf == p.leaf
		if !hasEntry || !bytes.Equal(r.Proposal, p.raw) {
			return violate(r.Leaf, "the database contains a proposal that it does not record")
		}

		// The entries have only digests of the parameters and of the result. The texts themselves are in the row.
		parameters := audit.Digest("parameters", r.Parameters)
		switch {
		case !p.matches(r):
			return violate(p.leaf, "the row of its proposal is %s with %d votes, the entries say %s with %d",
				r.State, r.Votes, p.state, len(p.votes))
		case !bytes.Equal(audit.ProposalField(p.raw, audit.ProposalParameters), parameters[:]):
			return violate(p.leaf, "the stored parameters are not those of the proposal")
		case r.Result != nil && audit.Digest("result", r.Result) != p.result:
			return violate(p.endLeaf, "the stored result is not the one that was recorded")
		}

		return nil
	})
	if err != nil {
		return err
	}

	// Every row has its entry, so equal numbers show that no row is missing either.
	if stored != len(a.proposals) {
		return violate(0, "%d proposals are stored, the entries record %d", stored, len(a.proposals))
	}

	votes := 0
	err = src.Approvals.VoteRows(ctx, func(r VoteRow) error {
		votes++
		v, ok := a.votes[r.Leaf]
		if !ok || !v.matches(r, names[r.Leaf]) {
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

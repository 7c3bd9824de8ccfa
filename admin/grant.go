package admin

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
)

// Grant is a capability: it allows a list of acts, each of them once. Only this package can make a grant, and the zero value and nil allow
// nothing. It is never stored, so it is lost with the process. It is safe for concurrent use.
type Grant struct {
	hash           [32]byte
	signedApproval *quorum.SignedApproval // nil at genesis
	storage        Storage                // of its request; nil at genesis

	forSigner *approvalterms.SignedApproval // nil unless its request has terms

	mu      sync.Mutex
	left    map[string]int // how often an act may still be spent
	session string         // see [Grant.Session]
}

// Genesis makes the only grant that needs no officers, for the creation of a CA. It fails unless the audit log with that head is empty. The
// caller records the acts unchanged in entry 0 (audit.Genesis.Acts).
func Genesis(head audit.Head, acts []string) (*Grant, error) {
	if head.Size != 0 {
		return nil, fmt.Errorf("%w: the audit log has %d entries; the genesis grant exists only while it is empty, ask the officers",
			quorum.ErrNotGranted, head.Size)
	}
	return genesis(acts, nil)
}

// ResumeGenesis recreates the grant of a genesis that was interrupted. leaf0 is entry 0 of the audit log, and done reports whether the
// audit log shows that an act was carried out. Such acts are not granted a second time.
func ResumeGenesis(leaf0 audit.Leaf, done func(act string) bool) (*Grant, error) {
	if leaf0.Kind != audit.KindGenesis {
		return nil, fmt.Errorf("%w: an entry of the kind %s is not a genesis", quorum.ErrNotGranted, leaf0.Kind)
	}

	list, ok := leaf0.Get(audit.TagActs)
	if !ok {
		return nil, fmt.Errorf("%w: the genesis entry lists no acts", quorum.ErrNotGranted)
	}

	items, err := audit.ParseList(list)
	if err != nil {
		return nil, fmt.Errorf("reading the acts of genesis: %w", err)
	}

	acts := make([]string, len(items))
	for i, it := range items {
		acts[i] = string(it)
	}

	return genesis(acts, done)
}

func genesis(acts []string, done func(string) bool) (*Grant, error) {
	if len(acts) == 0 {
		return nil, fmt.Errorf("%w: a grant needs at least one act", quorum.ErrNotGranted)
	}

	g := &Grant{left: make(map[string]int), hash: genesisHash(acts)}
	for _, a := range acts {
		if a == "" || audit.Text(a, 1024) != a {
			return nil, fmt.Errorf("%w: act %q is not plain text of at most 1,024 bytes", quorum.ErrNotGranted, a)
		}

		// The hash covers all acts, as entry 0 lists them, but only the outstanding ones can be spent.
		if done == nil || !done(a) {
			g.left[a]++
		}
	}

	return g, nil
}

// genesisHash returns H("grant", H("proposal", acts)): a grant with no votes, whose proposal is the list of acts exactly as
// entry 0 encodes it (docs/reference/encodings.md, grant).
func genesisHash(acts []string) [32]byte {
	items := make([][]byte, len(acts))
	for i, a := range acts {
		items[i] = []byte(a)
	}
	var f audit.Fields
	f.List(audit.TagActs, items...)
	proposal := audit.Digest("proposal", f[0].Value)
	return audit.Digest("grant", proposal[:])
}

// Spend uses up one act. Call it before carrying the act out, so that a failure halfway cannot be retried without a new vote. The
// error for an act that was not granted, or was spent before, wraps [quorum.ErrNotGranted].
func (g *Grant) Spend(act string) error {
	if g == nil {
		return fmt.Errorf("%w: %q: there is no grant", quorum.ErrNotGranted, act)
	}

	g.mu.Lock()
	defer g.mu.Unlock()

	// A spent act stays in the map with a count of zero, so that the error can say which mistake was made.
	n, listed := g.left[act]
	switch {
	case !listed:
		return fmt.Errorf("%w: %q is not in the grant", quorum.ErrNotGranted, act)
	case n == 0:
		return fmt.Errorf("%w: %q was already spent", quorum.ErrNotGranted, act)
	}

	g.left[act] = n - 1
	return nil
}

// errEndedElsewhere means that another node took this node for dead.
var errEndedElsewhere = fmt.Errorf("%w: another node has ended the request", quorum.ErrNotGranted)

// CheckStanding refuses a grant whose request has ended while this node was unavailable. The audit log would refuse its entries too, but
// some acts cannot be undone and come before their entry, as the erasure of a key does.
func (g *Grant) CheckStanding(ctx context.Context) error {
	if g == nil || g.storage == nil {
		return nil
	}

	rec, err := g.storage.Proposal(ctx, quorum.ProposalID(quorum.ProposalHash(g.signedApproval.Proposal)))
	if err != nil {
		return fmt.Errorf("reading the request again: %w", err)
	}
	if rec.State != Approved {
		return errEndedElsewhere
	}
	return nil
}

// Session returns the random name under which HSM ceremonies use the signed approval. Another grant with the same votes has another name.
func (g *Grant) Session() string {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.session == "" {
		g.session = rand.Text()
	}
	return g.session
}

// SignedApproval returns the officers' evidence for the grant; a grant of genesis has none.
func (g *Grant) SignedApproval() (*quorum.SignedApproval, bool) {
	if g == nil || g.signedApproval == nil {
		return nil, false
	}
	return g.signedApproval, true
}

// ForSigner returns the signed approval that goes with each certificate or signature of the grant. It is nil unless the request has terms.
func (g *Grant) ForSigner() *approvalterms.SignedApproval {
	if g == nil {
		return nil
	}
	return g.forSigner
}

// Hash names the grant in the entries of its acts (TagGrant). It is zero for nil.
func (g *Grant) Hash() [32]byte {
	if g == nil {
		return [32]byte{}
	}
	return g.hash
}

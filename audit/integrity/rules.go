package integrity

import "chancery/audit"

// Rules applies what [Ledger] demands of grants, keys and HSMs to one entry at a time. A recovery uses it so that it replays nothing that a
// verifier would refuse. It checks no signatures.
type Rules struct {
	approvals approvals
	cluster   cluster
}

// NewRules returns the rules of an audit log that has only its entry 0.
func NewRules(genesis audit.Leaf) *Rules {
	r := &Rules{approvals: newApprovals(), cluster: newCluster()}
	r.approvals.genesis(genesis)
	return r
}

// Admit applies the next entry, or returns an [*audit.Violation]. Revocations and recoveries are not evaluated, and may be left out. A
// replacement is not evaluated either, but must be given, because the entries after it need its grant.
func (r *Rules) Admit(index uint64, l audit.Leaf) error {
	switch {
	case l.Kind == audit.KindIntent:
		if err := r.approvals.checkNamedGrant(index, l); err != nil {
			return err
		}
		return r.cluster.intent(index, l)
	case l.Kind != audit.KindEvent, l.Op == audit.OpRevoke, l.Op == audit.OpRecovery, l.Op == audit.OpRestore && !hasKey(l):
		return nil
	case l.Op == audit.OpReplace:
		r.approvals.grantBySignedApproval(l)
		return nil
	case l.Op == audit.OpRestore:
		return r.cluster.event(index, l)
	}

	if err := r.approvals.event(index, l); err != nil {
		return err
	}

	return r.cluster.event(index, l)
}

func hasKey(l audit.Leaf) bool {
	_, ok := l.Get(audit.TagKey)
	return ok
}

package auditlog

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// names resolves the hashes in entries, each when a page first needs it. What cannot be resolved is shown as a hash, so that the audit log
// stays readable when other tables are damaged.
type names struct {
	keys       map[[32]byte]string
	officers   func() map[[32]byte]string
	enrolments func() map[[32]byte]string
	accounts   func() map[[32]byte]string
	request    func(l audit.Leaf) *admin.Approval // the request that the entry belongs to; nil: none
	// certificate returns the names of the certificate with a serial. It is nil where serials are shown as they are.
	certificate func(tag audit.Tag, serial []byte) []string
}

func (rd *Reader) names(ctx context.Context, v *kit.View) names {
	warn := func(err error) {
		if err != nil && !errors.Is(err, audit.ErrNotFound) && !refusal.Is(err, refusal.NoSuchItem) {
			v.Site.Log.Warn("a hash in the audit log could not be resolved to a name", "err", err)
		}
	}

	n := names{keys: map[[32]byte]string{}}
	for _, k := range rd.Cluster.Keys() {
		n.keys[kit.SPKIHash(k.SPKI)] = k.Name
	}

	n.officers = sync.OnceValue(func() map[[32]byte]string {
		h, err := rd.Approvals.UserLists(ctx)
		warn(err)
		return h.KeyOwners()
	})

	n.enrolments = sync.OnceValue(func() map[[32]byte]string {
		all, err := rd.Enrolments.List(ctx)
		warn(err)
		out := map[[32]byte]string{}
		for _, e := range all {
			out[e.Subject()] = e.Name
		}
		return out
	})

	n.accounts = sync.OnceValue(func() map[[32]byte]string {
		all, err := rd.ServiceAccounts.List(ctx)
		warn(err)
		out := map[[32]byte]string{}
		for _, account := range all {
			out[account.Subject()] = account.Name
		}
		return out
	})

	requests := map[[32]byte]*admin.Approval{}
	n.request = func(l audit.Leaf) *admin.Approval {
		hash, direct := l.Hash(audit.TagProposalHash)
		if !direct {
			hash, _ = l.Hash(audit.TagGrant)
		}
		if a, seen := requests[hash]; seen || hash == [32]byte{} || !v.MayOn(rbac.ReadApprovals, rbac.Resource{}) {
			return a
		}

		var a *admin.Approval
		id, err := quorum.ProposalID(hash), error(nil)
		if !direct {
			id, err = rd.RequestIndex.ProposalOfGrant(ctx, hash)
		}
		if err == nil {
			a, err = rd.Approvals.Show(ctx, id)
		}

		warn(err)
		requests[hash] = a
		return a
	}

	return n
}

// officer returns the name of the officer who signed an entry. The vote itself knows best: a key may have changed hands.
func (n names) officer(l audit.Leaf) string {
	key, _ := l.Hash(audit.TagOfficer)
	if a := n.request(l); a != nil {
		for _, vote := range a.Votes {
			if kit.SPKIHash(vote.SPKI) == key {
				return vote.Officer
			}
		}
	}
	return cmp.Or(n.officers()[key], hex.EncodeToString(key[:8]))
}

// approvers lists the officers whose votes a grant entry counts.
func (n names) approvers(l audit.Leaf) string {
	value, _ := l.Get(audit.TagVotes)
	indexes, _ := audit.Field{Tag: audit.TagVotes, Value: value}.Show().([]uint64)
	out := make([]string, len(indexes))
	for i, index := range indexes {
		out[i] = fmt.Sprint("#", index)
	}

	if a := n.request(l); a != nil {
		for _, vote := range a.Votes {
			if i := slices.Index(indexes, vote.Leaf); i >= 0 {
				out[i] = vote.Officer
			}
		}
	}

	return strings.Join(out, ", ")
}

// accountFacts names the service account that an entry changes, while the database still has that credential.
func (n names) accountFacts(v *kit.View, l audit.Leaf) []kit.Fact {
	if l.Op != audit.OpServiceAccount {
		return nil
	}

	credential, _ := l.Hash(audit.TagSubject)
	name, known := n.accounts()[credential]
	if !known {
		return nil
	}
	return []kit.Fact{{Label: v.Lang.Text("col.name"), Text: kit.Untrusted(name)}}
}

// requestFact links to the request that an entry belongs to.
func (n names) requestFact(v *kit.View, l audit.Leaf) kit.Fact {
	a := n.request(l)
	if a == nil {
		return kit.Fact{}
	}
	return kit.Fact{
		Label: tagName(v, audit.TagProposalHash), To: urls.Approvals.Show(a.ID),
		Text: kit.Untrusted(v.ListedTitle(a)),
	}
}

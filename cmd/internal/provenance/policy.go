package provenance

import (
	"context"
	"fmt"
	"time"

	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
)

// approvals names the officers behind the grant of an entry, if it has one.
func (r *Records) approvals(ctx context.Context, l audit.Leaf) ([]string, error) {
	grant, ok := l.Hash(audit.TagGrant)
	if !ok {
		return nil, nil
	}

	var request *integrity.ProposalRow
	err := r.db.Users().ProposalRows(ctx, func(p integrity.ProposalRow) error {
		if p.Grant == grant {
			request = &p
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if request == nil {
		return []string{"genesis, entry 0"}, nil
	}

	votes, err := r.db.Users().Votes(ctx, request.Hash)
	if err != nil {
		return nil, err
	}

	lines := []string{fmt.Sprintf("request of entry %d, granted by entry %d", request.Leaf, request.GrantLeaf)}
	for _, v := range votes {
		if v.Decision == quorum.Approve {
			lines = append(lines, fmt.Sprintf("%s by entry %d", v.Officer, v.Leaf))
		}
	}

	return lines, nil
}

// policyOfKey returns the policy of a kind that was in force for a key when an intent was written, or nil.
func (r *Records) policyOfKey(ctx context.Context, intent uint64, kind string, key hsmstore.KeyRecord) (*whyapi.Policy, error) {
	name, err := r.nameOfAllVersions(ctx, key)
	if err != nil {
		return nil, err
	}

	// Many keys never had a policy, and the search would go through all events to find that out.
	documents, err := r.db.Policies().PolicyVersions(ctx, kind, name)
	if err != nil || len(documents) == 0 {
		return nil, err
	}

	return r.lastPolicy(ctx, intent, func(l audit.Leaf) bool {
		return text(l, audit.TagPolicyKind) == kind && text(l, audit.TagPolicyName) == name
	})
}

// nameOfAllVersions returns the name that a key shares with its other versions, and that its policy has.
func (r *Records) nameOfAllVersions(ctx context.Context, key hsmstore.KeyRecord) (string, error) {
	name, _ := versions.Split(key.Name)
	isForEncryption := key.Purpose == audit.PurposeEncryption || key.Purpose == audit.PurposeDecrypt
	if name == key.Name || isForEncryption {
		return name, nil
	}

	// Any other key that is named like a version is one only if a schedule says so.
	schedules, err := r.db.Policies().PolicyVersions(ctx, versions.PolicyKind, name)
	if err != nil || len(schedules) == 0 {
		return key.Name, err
	}
	return name, nil
}

// policyWithDigest returns the policy that an intent names, or nil.
func (r *Records) policyWithDigest(ctx context.Context, intent uint64, digest [32]byte) (*whyapi.Policy, error) {
	return r.lastPolicy(ctx, intent, func(l audit.Leaf) bool {
		subject, _ := l.Hash(audit.TagSubject)
		return subject == digest
	})
}

// lastPolicy returns what the newest wanted change of a policy below an entry has put into force. It is nil if there is no such
// change, or if that has retired the policy. Rows would not do, because they know only when a version came into force the last time.
func (r *Records) lastPolicy(ctx context.Context, below uint64, wanted func(audit.Leaf) bool) (*whyapi.Policy, error) {
	decided, err := r.lastEvent(ctx, 0, below, audit.OpPolicy, wanted)
	if err != nil {
		return nil, err
	}
	restored, err := r.lastEvent(ctx, decided.Index, below, audit.OpRestore, wanted)
	if err != nil {
		return nil, err
	}

	if restored.Index > decided.Index {
		return r.policyOf(ctx, restored, []string{"restored from a backup by the officers"})
	}
	if text(decided.Leaf, audit.TagState) != string(policy.Active) {
		return nil, nil
	}

	approvals, err := r.approvals(ctx, decided.Leaf)
	if err != nil {
		return nil, err
	}
	return r.policyOf(ctx, decided, approvals)
}

// lastEvent returns the newest wanted entry of an operation below an entry, or else the zero value. It need not search
// further back than from.
func (r *Records) lastEvent(ctx context.Context, from, below uint64, op audit.Op, wanted func(audit.Leaf) bool) (audit.Found, error) {
	const perPage = 100
	for below > from {
		page, err := audit.Find(ctx, r.db.Searched(), below, below, audit.Filter{Op: op}, perPage, time.Second)
		if err != nil {
			return audit.Found{}, fmt.Errorf("looking for the policy: %w", err)
		}

		for _, event := range page.Found {
			if wanted(event.Leaf) {
				return event, nil
			}
		}
		below = page.Next
	}

	return audit.Found{}, nil
}

func (r *Records) policyOf(ctx context.Context, change audit.Found, approvals []string) (*whyapi.Policy, error) {
	documents, err := r.db.Policies().PolicyVersions(ctx, text(change.Leaf, audit.TagPolicyKind), text(change.Leaf, audit.TagPolicyName))
	if err != nil {
		return nil, err
	}

	found := &whyapi.Policy{Entry: whyapi.Entry{Index: change.Index, Leaf: change.Raw}, Approvals: approvals}
	digest, _ := change.Leaf.Hash(audit.TagSubject)
	for _, d := range documents {
		if d.Digest() == digest {
			found.Document = d.JSON
		}
	}

	return found, nil
}

func text(l audit.Leaf, tag audit.Tag) string {
	value, _ := l.Get(tag)
	return string(value)
}

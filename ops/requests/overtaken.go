package requests

import (
	"bytes"
	"context"
	"slices"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/internal/phrase"
)

// overtaken refuses a request to change policies of which one has changed since the audit log entry made. A request carries whole
// documents, so it would undo that change.
func (a Policies) overtaken(ctx context.Context, made uint64, p policy.Parameters) error {
	set, err := a.Book.InForce(ctx)
	if err != nil {
		return err
	}

	for _, c := range p.Changes {
		now, active := set.Find(c.Kind, c.Name)
		if bytes.Equal(now.JSON, c.Document) { // the change has no effect, as after an identical request
			continue
		}

		changed := now.Leaf > made
		if !active {
			if changed, err = a.retiredSince(ctx, made, c); err != nil {
				return err
			}
		}

		if changed {
			return phrase.Errorf("the policy of %s was changed in the meantime: %w", c.Name, admin.ErrOvertaken)
		}
	}

	return nil
}

// requestsSearched bounds the search for the request that retired a policy.
const requestsSearched = 1000

// retiredSince reports whether a policy that is not in force was retired after an audit log entry. Its versions do not record when.
func (a Policies) retiredSince(ctx context.Context, entry uint64, c policy.Change) (bool, error) {
	all, err := a.Book.Versions(ctx, c.Kind, c.Name)
	if err != nil {
		return false, err
	}
	if !slices.ContainsFunc(all, func(d policy.Document) bool { return d.State == policy.Retired }) {
		return false, nil
	}

	done, err := a.Requests(ctx, admin.Done, requestsSearched)
	if err != nil {
		return false, err
	}

	failed, err := a.Requests(ctx, admin.Failed, requestsSearched) // the request may have made some of its changes
	if err != nil {
		return false, err
	}

	retires := func(other policy.Change) bool {
		return other.Kind == c.Kind && other.Name == c.Name && other.Document == nil
	}
	return slices.ContainsFunc(slices.Concat(done, failed), func(rec admin.Record) bool {
		p, err := policy.ReadParameters(rec.Parameters) // fails for other actions
		return err == nil && rec.EndLeaf > entry && slices.ContainsFunc(p.Changes, retires)
	}), nil
}

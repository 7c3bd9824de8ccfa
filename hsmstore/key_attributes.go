package hsmstore

import (
	"context"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// MemberAttributes holds a key's current attributes on one HSM.
type MemberAttributes struct {
	Member  string        `json:"member"`
	Objects []TokenObject `json:"objects,omitempty"`  // one object, if all is well
	Err     string        `json:"error,omitempty"`    // why the HSM could not be asked
	GivenUp []string      `json:"given_up,omitempty"` // protections that the device refused when the key was created
}

// Attributes asks every HSM that should hold a key for its attributes. An HSM that cannot be asked is in the result with the reason.
// Errors: ErrNoKey.
func (lc *Lifecycle) Attributes(ctx context.Context, name string) ([]MemberAttributes, error) {
	k, err := lc.keys.require(name)
	if err != nil {
		return nil, err
	}

	var out []MemberAttributes
	for _, member := range k.Members() {
		a := MemberAttributes{Member: member}
		if member == k.origin {
			// A missing entry is not an error here, because the drift check reports it.
			if l, err := lc.ledger.Leaf(ctx, k.creationEntry); err == nil {
				list, _ := l.Get(audit.TagAttributes)
				attributes, _ := audit.ParseList(list) // an entry without a list gave up nothing
				a.GivenUp = protocol.GivenUp(attributes)
			}
		}

		if a.Objects, err = lc.cluster.objectsOn(ctx, member, k.objectsRequest()); err != nil {
			a.Err = err.Error()
		}
		out = append(out, a)
	}

	return out, nil
}

// objectsRequest returns the query for the key's private or secret object on a token.
func (k *Key) objectsRequest() protocol.ObjectsRequest {
	if k.adopted != nil {
		return protocol.ObjectsRequest{CKAID: k.adopted.CKAID, Label: k.adopted.Label, Secret: k.alg.Symmetric()}
	}
	return protocol.ObjectsRequest{CKAID: k.id[:], Secret: k.alg.Symmetric()}
}

// objectsOn asks the worker of an HSM for the objects on its token that match a query.
func (cl *cluster) objectsOn(ctx context.Context, member string, q protocol.ObjectsRequest) ([]TokenObject, error) {
	m := cl.member(member)
	if m == nil {
		return nil, fmt.Errorf("%w: %q is not an HSM of the cluster; its HSMs are %v", ErrUnavailable, member, cl.names())
	}

	l := m.worker()
	if l == nil {
		return nil, fmt.Errorf("%w: HSM %s is %s", ErrUnavailable, member, m.status().State)
	}

	ctx, cancel := context.WithTimeout(ctx, process.StartTimeout)
	defer cancel()

	var out []TokenObject
	if err := l.Control(ctx, protocol.OpObjects, q, &out); err != nil {
		return nil, fmt.Errorf("%w: asking HSM %s for its objects: %w", ErrUnavailable, member, err)
	}

	return out, nil
}

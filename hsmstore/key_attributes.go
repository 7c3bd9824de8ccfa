package hsmstore

import (
	"context"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// HSMAttributes holds a key's current attributes on one HSM.
type HSMAttributes struct {
	HSM     string        `json:"member"`
	Objects []TokenObject `json:"objects,omitempty"`  // one object, if all is well
	Err     string        `json:"error,omitempty"`    // why the HSM could not be asked
	GivenUp []string      `json:"given_up,omitempty"` // protections that the device refused when the key was created
}

// Attributes asks every HSM that should hold a key for its attributes. An HSM that cannot be asked is in the result with the reason.
// Errors: ErrNoKey.
func (lc *Lifecycle) Attributes(ctx context.Context, name string) ([]HSMAttributes, error) {
	k, err := lc.keys.require(name)
	if err != nil {
		return nil, err
	}

	var out []HSMAttributes
	for _, hsm := range k.HSMs() {
		a := HSMAttributes{HSM: hsm}
		if hsm == k.origin {
			// A missing entry is not an error here, because the drift check reports it.
			if l, err := lc.ledger.Leaf(ctx, k.creationEntry); err == nil {
				list, _ := l.Get(audit.TagAttributes)
				attributes, _ := audit.ParseList(list) // an entry without a list gave up nothing
				a.GivenUp = protocol.GivenUp(attributes)
			}
		}

		if a.Objects, err = lc.cluster.objectsOn(ctx, hsm, k.objectsRequest()); err != nil {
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
func (cl *cluster) objectsOn(ctx context.Context, hsm string, q protocol.ObjectsRequest) ([]TokenObject, error) {
	m := cl.hsm(hsm)
	if m == nil {
		return nil, fmt.Errorf("%w: %q is not an HSM of the cluster; its HSMs are %v", ErrUnavailable, hsm, cl.names())
	}

	l := m.worker()
	if l == nil {
		return nil, fmt.Errorf("%w: HSM %s is %s", ErrUnavailable, hsm, m.status().State)
	}

	ctx, cancel := context.WithTimeout(ctx, process.StartTimeout)
	defer cancel()

	var out []TokenObject
	if err := l.Control(ctx, protocol.OpObjects, q, &out); err != nil {
		return nil, fmt.Errorf("%w: asking HSM %s for its objects: %w", ErrUnavailable, hsm, err)
	}

	return out, nil
}

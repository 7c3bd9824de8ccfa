package admin

import (
	"context"
	"fmt"

	"chancery/internal/refusal"
)

// Nodes knows which versions the running nodes have. The database implements it.
type Nodes interface {
	// OlderNodes counts the running nodes of an older version than this node's.
	OlderNodes(ctx context.Context) (int, error)
}

// CheckOneVersion refuses while a node of an older version runs; nodes may be nil. Such a node takes any request that has its votes, even
// one that it cannot carry out, and it might not load what a newer node puts into force. So no request is made, approved or carried out
// meanwhile.
func CheckOneVersion(ctx context.Context, nodes Nodes) error {
	if nodes == nil {
		return nil
	}

	older, err := nodes.OlderNodes(ctx)
	if err != nil {
		return fmt.Errorf("looking for nodes of an older version: %w", err)
	}
	if older > 0 {
		return refusal.New(refusal.WrongState, "", "an older version of Chancery runs on %d of the nodes; upgrade or stop them", older)
	}
	return nil
}

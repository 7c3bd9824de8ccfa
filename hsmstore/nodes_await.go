package hsmstore

import (
	"context"
	"slices"
	"time"

	"chancery/internal/pause"
)

// A node follows the others within a second, unless its last sync still waits for the workers.
const (
	awaitNodesTimeout  = 5 * time.Second
	awaitNodesInterval = 100 * time.Millisecond
)

// AwaitOtherNodes waits until every key has the state on this node that it has in the database. It is for callers that are about to
// evaluate or report on a key which another node may just have changed. It gives up silently after five seconds, because the sync logs its
// own errors.
func (s *Store) AwaitOtherNodes(ctx context.Context) {
	co := s.coordinator
	if co.nodes == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, awaitNodesTimeout)
	defer cancel()

	for {
		keys, _, err := co.nodes.Rows(ctx)
		if err != nil {
			return
		}
		if !slices.ContainsFunc(keys, co.isBehind) {
			return
		}
		co.cluster.requestSync()
		if pause.For(ctx, awaitNodesInterval) != nil {
			return
		}
	}
}

// isBehind reports whether a sync would add a finished key or change a key's state. An unknown key that is still unproved does
// not count, because this node may be generating it right now.
func (co *coordinator) isBehind(r KeyRecord) bool {
	k := co.keys.lookup(r.Name)
	if k == nil {
		_, unloadable := newKey(co.signingPath, r)
		return r.State != KeyUnproved && unloadable == nil
	}
	state := k.State()
	return state != r.State && state != KeyQuarantined
}

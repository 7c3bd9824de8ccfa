package hsmstore

import (
	"context"
	"slices"
	"time"
)

// A node follows the others within a second, unless its last sync still waits for the workers.
const (
	awaitNodesTimeout  = 5 * time.Second
	awaitNodesInterval = 100 * time.Millisecond
)

// AwaitOtherNodes returns when every key has the state here that the database gives it. It is for callers that are about to judge or
// report on a key which another node may just have changed. It gives up after some seconds: the following itself logs its errors.
func (s *Store) AwaitOtherNodes(ctx context.Context) {
	co := s.coordinator
	if co.nodes == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, awaitNodesTimeout)
	defer cancel()

	for {
		keys, _, err := co.nodes.Rows(ctx)
		if err != nil || !slices.ContainsFunc(keys, co.isBehind) {
			return
		}
		co.cluster.requestSync()
		if sleep(ctx, awaitNodesInterval) != nil {
			return
		}
	}
}

// isBehind reports whether a sync would add a finished key or change a key's state. An unproved one may be this node's own, at work.
func (co *coordinator) isBehind(r KeyRecord) bool {
	k := co.keys.lookup(r.Name)
	if k == nil {
		_, unloadable := newKey(co.door, r)
		return r.State != KeyUnproved && unloadable == nil
	}
	state := k.State()
	return state != r.State && state != KeyQuarantined
}

package selfcheck

import (
	"context"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore/protocol/follower"
)

// CompareWithSigner returns an error that wraps [audit.ErrOtherHistory] if the database lacks entries that this node's signer has read.
// That reveals a rollback even if the server's own journals were rolled back too.
func (n Node) CompareWithSigner(ctx context.Context) error {
	// The position comes first, so that a running server cannot take the signer beyond the snapshot.
	position, unread := follower.Read(n.Config.SignerFolder())
	if unread != nil {
		return nil //nolint:nilerr // the signer has not started, or this user may not read its files
	}

	db, err := n.Open(ctx)
	if err != nil {
		return err
	}
	defer db.Close()
	head, err := db.Head(ctx)
	if err != nil {
		return fmt.Errorf("reading the head: %w", err)
	}

	read := position.Tree
	differs := read.Size > head.Size
	if !differs && read.Size > 0 {
		root, err := audit.RootAt(ctx, db, head.Size, read.Size)
		differs = err == nil && root != read.Root() // an error means an old part, which is archived
	}
	if differs {
		return fmt.Errorf("%w: it lacks some of the %d entries that the signer has read: %w. Restore the newer database; "+
			"if it is lost, see chancery recover --help", audit.ErrTampered, read.Size, audit.ErrOtherHistory)
	}
	return nil
}

package audit

import (
	"context"
	"os"

	"chancery/internal/safefile"

	"golang.org/x/mod/sumdb/tlog"
)

// This file gives the package's external tests access to its internals. It is not an export_test.go, because Go would then compile
// every package between this one and dbstore again for the test binary. Only tests may use it (TestHooksAreForTestsOnly).

// ReplaceFileForTest makes a journal write to another file, such as a pipe, which cannot be synced.
func ReplaceFileForTest(j *Journal, f *os.File) (err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.log.Close()
	j.log, err = safefile.NewLog(f)
	return err
}

// RootOfTilesForTest computes the root from the tiles of an edge, and not from its compact range.
func RootOfTilesForTest(e *Edge) (tlog.Hash, error) { return e.rootOfTiles() }

// LoadEdgeForTest reads the rightmost tiles and verifies them against a head.
func LoadEdgeForTest(ctx context.Context, r Reader, head Head) (*Edge, error) {
	return loadEdge(ctx, r, head)
}

// FlushRefusalsForTest ends the current window of counted refusals.
func FlushRefusalsForTest(ctx context.Context, l *Ledger) error { return l.flushRefusals(ctx) }

// ReconcileForTest brings a decision journal up to an audit log of the given size, as a start does, and reads it back.
func ReconcileForTest(ctx context.Context, j *Journal, d *Decisions, size uint64) (Decided, error) {
	if err := d.reconcile(ctx, &Ledger{head: Head{Size: size}}); err != nil {
		return Decided{}, err
	}
	return readDecisionsOf(j)
}

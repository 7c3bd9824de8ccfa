package hsmstore_test

import (
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
)

// grow appends entries, and returns the body of the ledger's checkpoint.
func (c *cluster) grow(t *testing.T, entries int) []byte {
	t.Helper()

	for range entries {
		c.Store.HourlyCounts(t.Context())
	}
	return c.Ledger.Head().Body(c.Ledger.Origin())
}

// expectSigned expects that a checkpoint is signed.
func expectSigned(t *testing.T, signer audit.CheckpointSigner, body []byte) {
	t.Helper()

	_, err := signer.SignCheckpoint(t.Context(), body)
	expect.ErrorIs(t, "SignCheckpoint", err, nil)
}

func TestCheckpointsAreProvedAcrossTilesAndRestarts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, patient, func(cfg *hsmstore.Config) { cfg.HSMs = cfg.HSMs[:1] })
	signer := c.Store.CheckpointSigner()

	toFullTile := audit.TileWidth - int(c.Ledger.Head().Size)%audit.TileWidth
	for _, entries := range []int{0, 0, toFullTile - 1, 1, 1, 2*audit.TileWidth + 3} {
		expectSigned(t, signer, c.grow(t, entries))
	}

	c.kill(t, "m1")
	expectSigned(t, signer, c.grow(t, 1))

	// What the first signer remembers is now out of date, as after a request whose answer came too late.
	expectSigned(t, c.Store.CheckpointSigner(), c.grow(t, 1))
	expectSigned(t, signer, c.grow(t, 1))
}

// The database was rolled back, and has since grown past the worker's last checkpoint.
func TestWorkerNoticesForkThatHasGrown(t *testing.T) {
	t.Parallel()
	c := newCluster(t, func(cfg *hsmstore.Config) { cfg.HSMs = cfg.HSMs[:1] })
	signer := c.Store.CheckpointSigner()
	expectSigned(t, signer, checkpoint(c.Ledger.Origin(), c.Ledger.Head().Size+1, 1))

	_, err := signer.SignCheckpoint(t.Context(), c.grow(t, 3))
	expect.ErrorIs(t, "the checkpoint of another tree", err, audit.ErrTampered)
	expect.Error(t, "the checkpoint of another tree", err, "the audit log has forked")
}

// The proof for an HSM that was unavailable for long needs a tile from the archive. Without the tile, only its own signature is missing.
func TestHSMThatWasAwayWaitsForItsTile(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	setTilesErr := func(err error) {
		c.DB.Mu.Lock()
		defer c.DB.Mu.Unlock()
		c.DB.TilesErr = err
	}

	expect.Equal(t, "the signers at first", c.signNextCheckpoint(t), []string{"checkpoint-m1", "checkpoint-m2"})
	must(c.Store.Membership.Drain(t.Context(), "m2", "test", false))
	c.grow(t, audit.TileWidth)
	expect.Equal(t, "the signers while m2 is drained", c.signNextCheckpoint(t), []string{"checkpoint-m1"})
	must(c.Store.Membership.Admit(t.Context(), "m2", "back"))

	setTilesErr(audit.ErrTampered)
	expect.Equal(t, "the signers without the tile", c.signNextCheckpoint(t), []string{"checkpoint-m1"})
	setTilesErr(nil)
	expect.Equal(t, "the signers with the tile", c.signNextCheckpoint(t), []string{"checkpoint-m1", "checkpoint-m2"})
}

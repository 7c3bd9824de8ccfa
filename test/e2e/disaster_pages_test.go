package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

func TestDamagedFileIsFoundAndItsRemedyWorks(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	folder := t.TempDir()
	b := newBackedUp(t, "", 1, toFolder(folder))
	b.happen(b.responder, b.listedAndGood)
	b.Command(0, "backup")
	repair := []string{"audit", "repair", "--config", b.OverlayFile}

	t.Step("a damaged index stops issuance and snapshots, until a repair", func() {
		b.Stop()
		rawdb.ZeroPage(t, b.DatabaseFile(), "certificate_spki")
		expect.Contains(t, "audit verify", b.Command(7, "audit", "verify"), "chancery audit repair")
		expect.Contains(t, "doctor", b.Command(1, "doctor"), "chancery audit repair")
		sets := must1(filepath.Glob(filepath.Join(folder, "0*")))

		b.Start()
		status := b.statusComes(1, func(out string) bool { return strings.Contains(out, "#database-damaged") })
		expect.Contains(t, "status", status, "Check the disk. Then stop this node, and run chancery audit repair")
		expect.Lacks(t, "status", status, "who can write")
		expect.Contains(t, "backup", b.Command(1, "backup"), "the database file is damaged")
		expect.Equal(t, "the backups", must1(filepath.Glob(filepath.Join(folder, "0*"))), sets)

		b.Stop()
		expect.Contains(t, "the repair", b.Command(0, repair...), "had damaged indexes")
		b.Start()
		b.holds(b.KMS)
		b.Command(0, "backup")
	})

	t.Step("damaged rows come back from the backup, and both reports date the loss", func() {
		b.Stop()
		ends := "any change after " + b.lastEntry().Time.UTC().Format(time.RFC3339)
		rawdb.ZeroPage(t, b.DatabaseFile(), "certificate")
		expect.Contains(t, "the repair", b.Command(7, repair...), "chancery recover")

		plan := b.plan()
		expect.Contains(t, "the plan", plan, "the configured database is damaged")
		expect.Contains(t, "the plan", plan, ends)
		b.signFile(b.request)
		expect.Contains(t, "the result", b.carryOut(0), ends)
		b.Start()
		b.holds(b.KMS)
	})

	t.Step("the server stops when its file is deleted", func() {
		b.Check(os.Remove(b.DatabaseFile()))
		_, err := b.Issue(b.Client(), b.Token(), "lost.localhost")
		expect.Equal(t, "whether the request failed", err != nil, true)
		expect.Equal(t, "the server's exit code", b.Ended(), 1)
		expect.Contains(t, "its log", b.Log.String(), "was deleted or replaced")
	})
}

func (b *backedUp) lastEntry() (last audit.Leaf) {
	db := b.Database()
	defer db.Close()

	size := must1(db.Head(b.T.Context())).Size
	b.Check(db.Leaves(b.T.Context(), size-1, size, func(_ uint64, encoded []byte) (err error) {
		last, err = audit.DecodeLeaf(encoded)
		return err
	}))
	return last
}

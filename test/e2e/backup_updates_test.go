package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/dbstore"
	"chancery/internal/redolog"
	"chancery/ops/backup/sets"
	"chancery/test/kit/await"
	"chancery/test/kit/dbdiff"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// Every statement of the server must be recorded in a form that SQLite can replay, whichever database ran it.
func TestUpdatesReproduceTheDatabase(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { updatesReproduce(t, "", 1) })
	t.Run("postgres", func(t *testing.T) { updatesReproduce(t, pgcluster.New(t).Database(), 2) })
}

func updatesReproduce(t *testing.T, database string, nodes int) {
	folder := t.TempDir()
	archive := t.TempDir()
	b := newBackedUp(t, database, nodes, toFolder(folder), "ledger:\n  sweep: 200ms\n"+fmt.Sprintf(archiveSettings, archive))

	// Each node continues its own set, and only the first node, which stops last, sees every transaction.
	written := b.Command(0, "backup")
	all := must2(sets.Find(t.Context(), sets.InFolder(folder)))
	set := all[slices.IndexFunc(all, func(s sets.Set) bool { return strings.Contains(written, s.Name) })]

	b.happen(append(b.incidents(), b.listedAndGood, b.ordersAgain)...)
	(&archiving{KMS: b.KMS, folder: archive}).archiveAll(b.app)
	for _, n := range slices.Backward(b.nodes) {
		n.Stop()
	}

	keys := must1(sets.ParseKeys(b.ReadFile(b.key)))
	options := sets.UnpackOptions{Keys: keys, Folder: t.TempDir(), Redo: redolog.Spool(t.TempDir())}
	must1(set.Unpack(t.Context(), options))
	restored := filepath.Join(options.Folder, sets.Database)
	must1(dbstore.Replay(t.Context(), restored, options.Redo.All()))

	live := filepath.Join(t.TempDir(), "live.db")
	b.Check(dbstore.Copy(t.Context(), cmp.Or(database, "sqlite:"+filepath.Join(b.Dir, "chancery.db")), live))
	expect.Equal(t, "the tables that differ", dbdiff.Tables(t, restored, live), nil)
}

func must2[A, B any](a A, _ B, err error) A { return must1(a, err) }

func TestP12RecoveryCombinesDamagedBackups(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	folder := t.TempDir()
	b := newBackedUp(t, "", 1, toFolder(folder), "ledger:\n  sweep: 200ms\n")

	backUp := func() string {
		b.Command(0, "backup")
		return slices.Max(must1(filepath.Glob(filepath.Join(folder, "0*"))))
	}
	flipByte := func(file string) {
		content := must1(os.ReadFile(file))
		content[len(content)/2]++
		b.Check(os.WriteFile(file, content, 0o600))
	}

	sound := backUp()
	serial := must1(b.Issue(b.Client(), b.Token(), "first.localhost")).Serial
	b.happen(b.machineRevoked())

	t.Step("a backup of a damaged database is written, and does not count", func() {
		b.Alarms = true
		b.SQL("DELETE FROM certificate WHERE names LIKE '%first.localhost%'")
		await.Until(t, "the server has noticed", func() bool {
			return len(b.FindingsOf("database-rows")) > 0
		})
		expect.Contains(t, "backup", b.Command(1, "backup"), "cannot be restored without an older one")
		expect.Contains(t, "a rehearsal", b.verify(7), "is damaged")
	})

	t.Step("a repair takes the row from the older backup's updates", func() {
		b.Stop()
		expect.Contains(t, "the repair", b.Command(0, "audit", "repair", "--config", b.OverlayFile, "--key", b.key), "certificate")
	})

	t.Step("the machine is lost before the next backup, and a bad byte is in an update", func() {
		b.remove(b.KMS, "chancery.db*", "journal")
		flipByte(must1(filepath.Glob(filepath.Join(sound, "update-*")))[0])
	})

	t.Step("naming the older backup loses nothing", func() {
		plan := b.plan(sound)
		expect.Contains(t, "the plan", plan, "the journals record no others")
		b.signFile(b.request)
		b.carryOut(0, sound)

		b.Start()
		b.holds(b.KMS)
		expect.Contains(t, "the certificate", b.Command(0, "cert", "show", serial), "first.localhost")
		expect.Equal(t, "its revocations", strings.Contains(b.Command(0, "cert", "list", "state:revoked"), serial), false)
	})
}

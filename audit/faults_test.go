package audit_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/audit/integrity"
	"chancery/dbstore/tables"
	"chancery/test/kit/entryforms"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
	"chancery/test/kit/tier"
)

// A verifier that ignores an error vouches for what it has not read. In these tests each operation meets each of its faults once: a failed
// statement, an unreadable file of the archive, or a failed write. It must fail each time, and then succeed.

// faultyFolder is an archive whose reads are points of package inject.
type faultyFolder struct{ archive.Folder }

func (f faultyFolder) Get(ctx context.Context, name string) ([]byte, error) {
	if err := inject.Point("reading a file of the archive"); err != nil {
		return nil, err
	}
	return f.Folder.Get(ctx, name)
}

// newFaultyBench returns the audit log of a CA, whose older half is in the archive.
func newFaultyBench(t *testing.T) *bench {
	tier.WithoutRace(t)
	dbfaults.Enable()

	b := newLedger(t)
	b.files = archive.New(faultyFolder{archive.Folder(t.TempDir())})
	b.db.SetArchive(b.files)
	house := newHouse(b)
	b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.7"})
	b.fill(130)
	b.archiveAll()

	house.certificate("late.example", nil)
	b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.7"})
	b.checkpoint()
	return b
}

// eachFault gives each attempt an archive that has nothing in memory.
func (b *bench) eachFault(what string, operation func(context.Context) error, spared ...string) {
	b.Helper()

	err := inject.EachFault(b, what, func() error {
		if b.files != nil {
			b.db.SetArchive(b.files.Fresh())
		}
		return operation(inject.Ledger(b.Context()))
	}, spared...)
	expect.ErrorIs(b, what, err, nil)
}

func errorOf[T any](_ T, err error) error { return err }

func TestVerifiersReportEachFault(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	b := newFaultyBench(t)
	open := func(name string) io.Reader {
		f := must(os.Open(b.path(name)))
		t.Cleanup(func() { f.Close() })
		return f
	}

	b.eachFault("Ledger", func(ctx context.Context) error {
		return errorOf(integrity.Ledger(ctx, b.db.VerifySource(), open("journal"), open("anchor")))
	})
	b.eachFault("Servable", func(ctx context.Context) error { return errorOf(integrity.Servable(ctx, b.db.VerifySource())) },
		"archive.(*Archive).fetch") // it does without lost history
	b.eachFault("ReadTally", func(ctx context.Context) error { return errorOf(integrity.ReadTally(ctx, b.db, b.ledger.Head().Size)) })
	b.eachFault("FindLoss", func(ctx context.Context) error {
		return errorOf(audit.FindLoss(ctx, b.db, b.journal, audit.AnchorFile{Path: b.path("anchor")}, 0, nil))
	})
}

// The sweeper logs a failed read and tries again. It must neither overlook the failure nor take it for tampering.
func TestSweeperLogsEachFault(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	dbfaults.Enable()
	b := newLedger(t)
	newHouse(b)
	b.checkpoint()

	sweep := func(run func(*integrity.Sweeper, context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error {
			ctx, stop := context.WithCancel(ctx)
			defer stop()

			var log strings.Builder
			var checks int
			sweeper := integrity.NewSweeper(b.ledger, b.db, integrity.SweepOptions{
				Every: time.Millisecond,
				Log:   slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
				Counts: func(map[uint64]bool) (integrity.CountsReading, error) {
					if checks++; checks == 2 {
						stop()
					}
					return integrity.CountsReading{}, nil
				},
			})
			if err := errors.Join(run(sweeper, ctx), b.ledger.Broken()); err != nil {
				t.Fatalf("the sweeper has closed the audit log: %v", err)
			}
			if strings.Contains(log.String(), inject.ErrInjected.Error()) {
				return inject.ErrInjected
			}
			return nil
		}
	}

	// What the sweeper shares with the other verifiers is tested above.
	shared := []string{"(*verifier).checkPage", "(*verifier).checkRows"}
	b.eachFault("RunRound", sweep((*integrity.Sweeper).RunRound), shared...)
	b.eachFault("Run", sweep((*integrity.Sweeper).Run), append(shared, "(*Sweeper).advanceRound")...)
}

func TestProofsAndSearchesReportEachFault(t *testing.T) {
	t.Parallel()
	b := newFaultyBench(t)
	head := b.ledger.Head()
	note := b.checkpoint()
	checkpoints := func() *audit.Checkpointer { return audit.NewCheckpointer(b.ledger, b.db, b.signer, b.path("anchor")) }

	for _, index := range []uint64{5, head.Size - 1} { // one is archived
		hash := audit.LeafHash(must(must(b.ledger.Leaf(t.Context(), index)).Encode()))

		b.eachFault("Leaf", func(ctx context.Context) error { return errorOf(b.ledger.Leaf(ctx, inject.Input(index, head.Size))) })
		b.eachFault("Includes", func(ctx context.Context) error { return errorOf(audit.Includes(ctx, b.db, head, index, hash)) })
		b.eachFault("Proof", func(ctx context.Context) error { return errorOf(audit.Proof(ctx, b.db, index, head.Size)) })
		b.eachFault("TreeProof", func(ctx context.Context) error { return errorOf(audit.TreeProof(ctx, b.db, index, head.Size)) })
		b.eachFault("RootAt", func(ctx context.Context) error { return errorOf(audit.RootAt(ctx, b.db, head.Size, index)) })
		b.eachFault("TreeAt", func(ctx context.Context) error { return errorOf(audit.TreeAt(ctx, b.db, head.Size, index)) })
		b.eachFault("ProofText", func(ctx context.Context) error { return errorOf(checkpoints().ProofText(ctx, index)) })
		b.eachFault("ProveContinuation", func(ctx context.Context) error {
			_, _, err := b.ledger.ProveContinuation(ctx, index, head.Size)
			return err
		})
		b.eachFault("Next", func(ctx context.Context) error {
			tree, err := audit.TreeAt(ctx, b.db, head.Size, index)
			if err != nil {
				return err
			}
			_, _, err = b.ledger.Next(ctx, tree, 9)
			return err
		})
	}

	b.eachFault("CheckHeadStored", func(ctx context.Context) error { return audit.CheckHeadStored(ctx, b.db, head) })
	b.eachFault("CheckContinues", func(ctx context.Context) error { return b.ledger.CheckContinues(ctx, note) })
	b.eachFault("Newest", func(ctx context.Context) error { return errorOf(checkpoints().Newest(ctx)) })
	b.eachFault("PublishedTile", func(ctx context.Context) error {
		return errorOf(checkpoints().PublishedTile(ctx, 0, 0, audit.TileWidth))
	})
	b.eachFault("PublishedEntries", func(ctx context.Context) error {
		return errorOf(checkpoints().PublishedEntries(ctx, 0, audit.TileWidth))
	})

	searched := b.db.Searched()
	b.eachFault("IndexAfter", func(ctx context.Context) error {
		return errorOf(audit.IndexAfter(ctx, searched, time.Now(), head.Size))
	})
	for _, filter := range []audit.Filter{{}, {Events: true}, {Op: audit.OpCertificate, Until: time.Now().Add(time.Hour)}} {
		b.eachFault("Find", func(ctx context.Context) error {
			return errorOf(audit.Find(ctx, searched, head.Size, head.Size, filter, 1000, time.Minute))
		})
	}
}

func TestWritesReportEachFault(t *testing.T) {
	t.Parallel()
	b := newFaultyBench(t)

	// The sequencer must fail its transaction, whichever statement fails.
	b.wrap = func(store *tables.Store) audit.Storage { return dbfaults.NewStorage(t, store) }
	b.restart()

	var opened audit.Opened
	b.eachFault("Begin", func(ctx context.Context) (err error) {
		opened, err = b.ledger.Begin(ctx, intent(1))
		return err
	})
	b.eachFault("OpenIntents", func(ctx context.Context) error { return errorOf(b.ledger.OpenIntents(ctx)) })
	b.eachFault("Failed", func(ctx context.Context) error { return errorOf(b.ledger.Failed(ctx, opened, "a test", nil)) })
	b.eachFault("Session", func(ctx context.Context) error { return b.ledger.Session(ctx, audit.Session{Requester: "test"}) })
	b.eachFault("Sign", func(ctx context.Context) error {
		b.appended()
		return audit.NewCheckpointer(b.ledger, b.db, b.signer, b.path("anchor")).Sign(ctx)
	}, "dbstore.(*Tx).commitPostgres") // an optimistic commit is tried again
	b.eachFault("Erase", func(ctx context.Context) error {
		return errorOf(b.ledger.Erase(ctx, audit.OpeningsOf("192.0.2.7"), "asked", "test", ""))
	}, "dbstore.(*Store).Scrub")

	entryforms.Expect(t, b.db)
}

func TestOpenReportsEachFault(t *testing.T) {
	t.Parallel()
	b := newFaultyBench(t)
	must(b.ledger.Begin(t.Context(), intent(1)))
	archived := must(b.db.History().Size(t.Context()))
	b.stop()

	b.db = must(tables.Open(t.Context(), b.url))
	defer b.db.Close()
	b.eachFault("Open", func(ctx context.Context) error {
		journal := must(audit.OpenJournal(b.path("journal")))
		defer journal.Close()

		options := audit.Options{Node: "n", Journal: journal, Anchor: b.path("anchor"), Log: b.logger(), Archived: archived}
		return errorOf(audit.Open(ctx, b.db, options))
	})
}

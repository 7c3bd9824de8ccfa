package dbstore_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/ops/archiver"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/dbfaults"
	"chancery/test/kit/tier"
)

// checkpointKey signs checkpoints in software.
type checkpointKey struct{ *ecdsa.PrivateKey }

func (k checkpointKey) spki() []byte { return read(x509.MarshalPKIXPublicKey(k.Public())) }

func (k checkpointKey) SignCheckpoint(_ context.Context, body []byte) ([]audit.CheckpointLine, error) {
	signature, err := crypto.SignMessage(k.PrivateKey, rand.Reader, body, crypto.SHA256)
	return []audit.CheckpointLine{{Key: "soft", SPKI: k.spki(), Signature: signature}}, err
}

// archivingNode is a node with an archive and a clock that the test moves. Its transactions meet each of their faults.
type archivingNode struct {
	*protectedNode
	key   checkpointKey
	ahead atomic.Int64
}

func newArchivingNode(t *testing.T) *archivingNode {
	dbfaults.Enable()
	url := ready(t)
	n := &archivingNode{
		protectedNode: (&protectedNode{t: t, url: url, outsider: behind(t, url)}).another("first", nodeSecret),
		key:           checkpointKey{read(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))},
	}

	n.files = archive.New(archive.Folder(t.TempDir()))
	n.store = read(tables.Open(t.Context(), url))
	n.must(n.store.Protect(t.Context(), n.with))
	n.store.SetArchive(n.files)
	journal := read(audit.OpenJournal(filepath.Join(t.TempDir(), "journal")))
	storage := dbfaults.NewStorage(t, n.store, "(*Tx).eraseOpenings") // an erasure fails alone, and its batch commits
	n.ledger = read(audit.Open(t.Context(), storage, audit.Options{
		Journal: journal, Recall: n.store.Recall, Log: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return time.Now().Add(time.Duration(n.ahead.Load())) },
	}))

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = n.ledger.Run(ctx) })
	n.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		journal.Close()
		n.store.Close()
	})
	t.Cleanup(n.stop)

	genesis := audit.Genesis{Dev: true, Domain: "d.example", Acts: []string{"x"}, CheckpointKeys: [][]byte{n.key.spki()}}
	n.must(n.ledger.Genesis(t.Context(), genesis))
	return n
}

// archiveAll fills a tile, lets some time pass, and runs the archiver.
func (n *archivingNode) archiveAll(after time.Duration) {
	ctx := n.t.Context()
	for range audit.TileWidth {
		n.commit()
	}
	checkpoints := audit.NewCheckpointer(n.ledger, n.store, n.key, "")
	n.must(checkpoints.Sign(ctx))

	n.ahead.Add(int64(after))
	n.must(archiver.New(archiver.Config{
		After: time.Hour, Files: n.files, Storage: n.store.History(), Tree: n.store, Ledger: n.ledger, Checkpoints: checkpoints,
		Swept: func() uint64 { return n.ledger.Head().Size }, Checked: filepath.Join(n.t.TempDir(), "checked"),
		Log: slog.New(slog.DiscardHandler),
	}).Pass(ctx))
}

func TestArchivingReportsEachFailedStatement(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	ctx := t.Context()

	n := newArchivingNode(t)
	session := audit.Event(audit.OpSession, nil)
	session.Private = []audit.Private{{Tag: audit.TagAddress, Value: "192.0.2.7"}}
	read(n.ledger.Append(ctx, session))
	read(n.ledger.Append(ctx, session))
	writeSampleUses(n.protectedNode)
	for _, opened := range read(n.ledger.OpenIntents(ctx)) {
		read(n.ledger.Done(ctx, opened, audit.Done{}))
	}

	n.archiveAll(2 * time.Hour)
	expect.Equal(t, "the archived entries", read(n.store.History().Size(ctx)), audit.TileWidth)

	n.eachFault("Damaged", func() error { return errorOf(n.store.Damaged(ctx)) }, "scanning a row in dbstore.(*Store).damagedTagged")
	n.eachFault("HasLockedArchive", func() error { return errorOf(n.store.HasLockedArchive(ctx)) })
	checkReaders(n.protectedNode, []any{n.store.History(), n.store.Uses(), n.store.DB().Ledger(), n.store.DB().Ledger().Searched()},
		[]any{
			ctx, uint64(0), uint64(1), n.ledger.Head().Size, n.ledger.Head(), 9, audit.OpeningQuery{To: audit.TileWidth},
			&archive.Contents{},
		})

	expect.Equal(t, "the erased addresses", read(n.ledger.Erase(ctx, audit.OpeningsOf("192.0.2.7"), "asked", "test", "")), 2)

	n.stop()
	n.with = dbstore.Protection{Secret: []byte("the next secret"), AsItIs: true}
	n.salvage = func(store *tables.Store) error { return store.SalvageStrictly(ctx, nodeSecret, protection.Position{}) }
	n.wrap = func(store *tables.Store) audit.Storage { return dbfaults.NewStorage(t, store) }
	n.must(n.start())
	n.must(n.store.Adopt(ctx, n.ledger, "a new secret"))
	n.expectDamaged()
}

package audit_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// plainStorage is an audit log in memory that a test can damage. It supports reading, and dry runs of writes.
type plainStorage struct {
	audit.Storage
	id         audit.LedgerID
	signer     softSigner
	edge       audit.Edge
	head       audit.Head
	leaves     [][]byte
	tile       []byte // the first one, once it is full
	open       []audit.StoredLeaf
	recoveries []uint64
	userLists  []audit.UserListRow
	notes      string // the opening of every batch
	checkpoint string
}

var storageTime = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func newPlainStorage(size uint64) *plainStorage {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	spki := must(x509.MarshalPKIXPublicKey(key.Public()))
	genesis := must(audit.Genesis{Domain: "ca.example", CheckpointKeys: [][]byte{spki}, UserList: [32]byte{1}}.Leaf(storageTime))

	s := &plainStorage{id: genesis.Ledger, signer: softSigner{key}}
	s.add(must(genesis.Encode()))
	for s.head.Size < size {
		s.add(s.entry(audit.KindEvent, audit.OpCounts, nil))
	}
	return s
}

func (s *plainStorage) entry(kind audit.Kind, op audit.Op, f audit.Fields) []byte {
	return must(audit.Leaf{Kind: kind, Op: op, Ledger: s.id, Time: storageTime, Closes: audit.NoIndex, Fields: f.Sorted()}.Encode())
}

func (s *plainStorage) intentOf(node string) []byte {
	return s.entry(audit.KindIntent, audit.OpCMS, audit.Fields{{Tag: audit.TagNode, Value: []byte(node)}})
}

func (s *plainStorage) add(leaf []byte) {
	s.leaves = append(s.leaves, leaf)
	for _, tile := range s.edge.Add(audit.LeafHash(leaf)) {
		s.tile = tile.Data
	}
	s.head = s.edge.Head()
}

// rewrite replaces all entries, and gives them a valid tree.
func (s *plainStorage) rewrite(leaves ...[]byte) {
	s.edge = audit.Edge{}
	s.head = audit.Head{}
	s.leaves = nil
	for _, leaf := range leaves {
		s.add(leaf)
	}
}

// asNode opens the log as one of several nodes.
func (s *plainStorage) asNode(t *testing.T) *audit.Ledger {
	return must(audit.Open(t.Context(), s, audit.Options{Node: "this", Shared: true, Log: slog.New(slog.DiscardHandler)}))
}

func (s *plainStorage) checkpointer(t *testing.T) *audit.Checkpointer {
	return audit.NewCheckpointer(s.asNode(t), s, s.signer, "")
}

func (s *plainStorage) Head(context.Context) (audit.Head, error)     { return s.head, nil }
func (s *plainStorage) Recoveries(context.Context) ([]uint64, error) { return s.recoveries, nil }
func (s *plainStorage) UserListRows(context.Context) ([]audit.UserListRow, error) {
	return s.userLists, nil
}

func (s *plainStorage) OpenIntents(context.Context, string) ([]audit.StoredLeaf, error) {
	return s.open, nil
}

func (s *plainStorage) KeptHashes(context.Context, uint64) (map[uint64]tlog.Hash, error) {
	return nil, audit.ErrNotFound
}

func (s *plainStorage) Leaves(_ context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	for i := from; i < to; i++ {
		if err := fn(i, s.leaves[i]); err != nil {
			return err
		}
	}
	return nil
}

func (s *plainStorage) Tile(_ context.Context, level int, n uint64) ([]byte, error) {
	if level > 0 || n > 0 || s.tile == nil {
		return nil, audit.ErrNotFound
	}
	return s.tile, nil
}

func (s *plainStorage) Openings(_ context.Context, _ audit.OpeningQuery, fn func(audit.StoredOpenings) error) error {
	return fn(audit.StoredOpenings{Openings: []audit.Opening{{Tag: audit.TagNotes, Value: []byte(s.notes)}}})
}

func (s *plainStorage) PutCheckpoint(_ context.Context, _ uint64, _, note string) error {
	s.checkpoint = note
	return nil
}

func (s *plainStorage) LastCheckpoint(context.Context) (string, error) {
	if s.checkpoint == "" {
		return "", audit.ErrNotFound
	}
	return s.checkpoint, nil
}

func (s *plainStorage) Update(_ context.Context, fn func(audit.Tx) error) error {
	return fn(dryTx{storage: s})
}

type dryTx struct {
	audit.Tx
	storage *plainStorage
}

func (tx dryTx) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	return tx.storage.Leaves(ctx, from, to, fn)
}

func (tx dryTx) Head() (audit.Head, error)  { return tx.storage.head, nil }
func (dryTx) Optimistic(audit.Head)         {}
func (dryTx) Apart()                        {}
func (dryTx) SetHead(audit.Head) error      { return nil }
func (dryTx) Item(fn func() error) error    { return fn() }
func (dryTx) Append(audit.StoredLeaf) error { return nil }

type storageDamage struct {
	change func(*plainStorage)
	reason string
}

// checkDamage prepares an operation on a log with one full tile. It checks that the operation succeeds on the intact log, and
// reports tampering after each damage.
func checkDamage(t *testing.T, prepare func(*plainStorage) func() error, cases map[string]storageDamage) {
	t.Helper()
	expect.Outcome(t, "the intact log", prepare(newPlainStorage(audit.TileWidth+2))(), "")

	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := newPlainStorage(audit.TileWidth + 2)
			operation := prepare(s)
			c.change(s)

			err := operation()
			expect.ErrorIs(t, "the damaged log", err, audit.ErrTampered)
			expect.Error(t, "the damaged log", err, c.reason)
		})
	}
}

func deleteTile(s *plainStorage)    { s.tile = nil }
func truncateTile(s *plainStorage)  { s.tile = s.tile[:32] }
func changeTile(s *plainStorage)    { s.tile[40] ^= 1 }
func deleteAll(s *plainStorage)     { s.rewrite() }
func deleteGenesis(s *plainStorage) { s.rewrite(s.leaves[1:]...) }
func rollBack(s *plainStorage)      { s.rewrite(s.leaves[:len(s.leaves)-1]...) }

func forkLastEntry(s *plainStorage) {
	rollBack(s)
	s.add(s.intentOf("fork"))
}

func TestOpenRefusesADamagedTree(t *testing.T) {
	open := func(s *plainStorage) func() error {
		return func() error {
			_, err := audit.Open(t.Context(), s, audit.Options{})
			return err
		}
	}

	checkDamage(t, open, map[string]storageDamage{
		"short head":      {func(s *plainStorage) { s.head.Range = s.head.Range[:1] }, "holds 1 hashes"},
		"no tile":         {deleteTile, "tile 0/0 in the table ledger_tile: not found"},
		"short tile":      {truncateTile, "tile has 32 bytes"},
		"changed tile":    {changeTile, "do not produce the root"},
		"changed entry":   {func(s *plainStorage) { s.leaves[0] = s.leaves[1] }, "not the one that the head commits to"},
		"no genesis":      {deleteGenesis, "not the genesis of this audit log"},
		"changed genesis": {func(s *plainStorage) { s.rewrite(s.entry(audit.KindGenesis, audit.OpGenesis, nil)) }, "not the genesis"},
		"event with the ID of a genesis": {func(s *plainStorage) {
			s.id = audit.LedgerID{}
			s.id = audit.Digest("ledger", s.entry(audit.KindEvent, audit.OpCounts, nil))
			s.rewrite(s.entry(audit.KindEvent, audit.OpCounts, nil))
		}, "not the genesis"},
		"malformed keys": {func(s *plainStorage) {
			keys := audit.Fields{{Tag: audit.TagCheckpointKeys, Value: []byte{1}}}
			s.id = audit.LedgerID{}
			s.id = audit.Digest("ledger", s.entry(audit.KindGenesis, audit.OpGenesis, keys))
			s.rewrite(s.entry(audit.KindGenesis, audit.OpGenesis, keys))
		}, "list is truncated"},
	})
}

func TestOpenRefusesALogThatContradictsItsAnchor(t *testing.T) {
	var anchor string
	open := func(s *plainStorage) func() error {
		anchor = filepath.Join(t.TempDir(), "anchor")
		must(0, audit.NewCheckpointer(s.asNode(t), s, s.signer, anchor).Sign(t.Context()))
		return func() error {
			_, err := audit.Open(t.Context(), s, audit.Options{Anchor: anchor})
			return err
		}
	}
	recoversWith := func(userLists ...audit.UserListRow) func(*plainStorage) {
		return func(s *plainStorage) {
			var f audit.Fields
			f.Uint64(audit.TagCommon, 1)
			f.Uint64(audit.TagKnown, 999)
			s.recoveries = []uint64{s.head.Size}
			s.userLists = userLists
			s.add(s.entry(audit.KindEvent, audit.OpRecovery, f))
		}
	}

	checkDamage(t, open, map[string]storageDamage{
		"empty":                        {deleteAll, "the database was lost"},
		"rolled back":                  {rollBack, "it was rolled back"},
		"forked":                       {forkLastEntry, "not those of the checkpoint anchored"},
		"false recovery":               {func(s *plainStorage) { s.recoveries = []uint64{1} }, "listed as a recovery, which it is not"},
		"recovery without officers":    {recoversWith(), "there are no officers"},
		"recovery with other officers": {recoversWith(plainUserList(2)), "not those that it names"},
		"recovery without approval":    {recoversWith(plainUserList(1)), "its signed approval cannot be read"},
		"forged anchor": {func(s *plainStorage) {
			forged := strings.Replace(s.checkpoint, "\n258\n", "\n257\n", 1)
			must(0, os.WriteFile(anchor, []byte(forged+"\n"), 0o600))
		}, "invalid signature"},
	})
}

func TestOpenRefusesALogThatContradictsItsJournal(t *testing.T) {
	var journal *audit.Journal
	open := func(s *plainStorage) func() error {
		path := filepath.Join(t.TempDir(), "journal")
		last := audit.LeafHash(s.leaves[257])
		must(0, os.WriteFile(path, fmt.Appendf(nil, "257 257 %x - -\n258 - - - -\n", last[:]), 0o600))
		journal = must(audit.OpenJournal(path))

		return func() error {
			_, err := audit.Open(t.Context(), s, audit.Options{Journal: journal})
			return errors.Join(err, journal.Close())
		}
	}

	checkDamage(t, open, map[string]storageDamage{
		"rolled back":         {rollBack, "it was rolled back"},
		"forked":              {forkLastEntry, "is not the one that the intent journal"},
		"unfinished recovery": {func(*plainStorage) { must(0, journal.BeginRecovery(1, [32]byte{})) }, "started and not finished"},
	})
}

func TestFindLossRefusesADamagedLog(t *testing.T) {
	find := func(s *plainStorage) func() error {
		journal := must(audit.OpenJournal(filepath.Join(t.TempDir(), "journal")))
		return func() error {
			_, err := audit.FindLoss(t.Context(), s, journal, audit.AnchorFile{}, 0, nil)
			return errors.Join(err, journal.Close())
		}
	}

	checkDamage(t, find, map[string]storageDamage{
		"empty":         {deleteAll, "no audit log to recover"},
		"no genesis":    {deleteGenesis, "it is not a genesis"},
		"changed entry": {func(s *plainStorage) { s.leaves[1] = nil }, "not those that the head commits to"},
	})
}

func TestCheckpointKeysNeedIntactEntries(t *testing.T) {
	s := newPlainStorage(audit.TileWidth)
	journal := must(audit.OpenJournal(filepath.Join(t.TempDir(), "journal")))
	defer journal.Close()
	_, _, _, err := audit.CheckpointKeys(t.Context(), s, []uint64{1})
	expect.Outcome(t, "CheckpointKeys", err, "")

	s.leaves[1] = nil
	_, err = audit.FindLoss(t.Context(), s, journal, audit.AnchorFile{}, 0, []uint64{1})
	expect.Error(t, "FindLoss", err, "reading the entry of a checkpoint key")

	s.leaves[0] = s.leaves[2]
	_, _, _, err = audit.CheckpointKeys(t.Context(), s, nil)
	expect.Error(t, "CheckpointKeys without a genesis", err, "it is not a genesis")
}

func TestOpenIntentsMustBeInTheTree(t *testing.T) {
	list := func(s *plainStorage) func() error {
		s.open = []audit.StoredLeaf{{Index: s.head.Size, Bytes: s.intentOf("this")}}
		s.add(s.open[0].Bytes)
		ledger := s.asNode(t)
		return func() error {
			_, err := ledger.OpenIntents(t.Context())
			return err
		}
	}

	checkDamage(t, list, map[string]storageDamage{
		"event":   {func(s *plainStorage) { s.open[0].Bytes = s.leaves[1] }, "is listed as an open intent"},
		"changed": {func(s *plainStorage) { s.open[0].Bytes = s.intentOf("other") }, "not the one that the head commits to"},
	})
}

func TestNothingIsIncludedBeyondTheHead(t *testing.T) {
	ledger := newPlainStorage(2).asNode(t)
	expect.Error(t, "CheckIncluded", ledger.CheckIncluded(t.Context(), 2, tlog.Hash{}), "not the one that the head commits to")
}

func TestNodeRefusesInvalidEntriesOfOtherNodes(t *testing.T) {
	catchUp := func(s *plainStorage) func() error {
		ledger := s.asNode(t)
		s.add(s.intentOf("other"))
		return func() error { return ledger.Rehearse(t.Context(), func(*audit.Replay) error { return nil }) }
	}

	const impossible = "cannot have been written by another node"
	checkDamage(t, catchUp, map[string]storageDamage{
		"malformed":      {func(s *plainStorage) { s.add([]byte("x")) }, "invalid leaf"},
		"in our name":    {func(s *plainStorage) { s.add(s.intentOf("this")) }, impossible},
		"of another log": {func(s *plainStorage) { s.add(newPlainStorage(1).intentOf("other")) }, impossible},
		"changed":        {func(s *plainStorage) { s.leaves[258] = s.leaves[1] }, "do not produce the tree"},
	})
}

func TestReplayLeavesOutARefusedEntry(t *testing.T) {
	s := newPlainStorage(2)
	for verdict, size := range map[error]uint64{nil: 3, errors.New("refused"): 2} {
		err := s.asNode(t).Rehearse(t.Context(), func(r *audit.Replay) error {
			_, err := r.Append(must(audit.DecodeLeaf(s.leaves[1])), func(uint64, audit.Leaf) error { return verdict })
			expect.Equal(t, "the size of the log", r.Head().Size, size)
			return err
		})
		expect.ErrorIs(t, "Rehearse", err, verdict)
	}
}

func TestNodeSignsNoCheckpointOfADamagedLog(t *testing.T) {
	sign := func(s *plainStorage) func() error {
		c := s.checkpointer(t)
		return func() error { return c.Sign(t.Context()) }
	}

	checkDamage(t, sign, map[string]storageDamage{
		"rolled back":          {rollBack, "the database lost entries"},
		"forked":               {forkLastEntry, "differ from those that this process knows"},
		"changed tile":         {changeTile, "do not produce the root"},
		"malformed checkpoint": {func(s *plainStorage) { s.checkpoint = "x" }, "newest checkpoint in the table"},
		"another node signed a fork": {func(s *plainStorage) {
			fork := *s
			forkLastEntry(&fork)
			must(0, fork.checkpointer(t).Sign(t.Context()))
			s.checkpoint = fork.checkpoint
		}, "is for a different tree"},
	})
}

func TestDamagedTilesAndCheckpointsAreNotPublished(t *testing.T) {
	publish := func(s *plainStorage) func() error {
		c := s.checkpointer(t)
		must(0, c.Sign(t.Context()))
		return func() error {
			_, checkpointErr := c.Newest(t.Context())
			_, tileErr := c.PublishedTile(t.Context(), 1, 0, 1)
			_, proofErr := c.ProofText(t.Context(), 0)
			return errors.Join(checkpointErr, tileErr, proofErr)
		}
	}

	checkDamage(t, publish, map[string]storageDamage{
		"malformed checkpoint":    {func(s *plainStorage) { s.checkpoint = "x" }, "must have three lines"},
		"no tile":                 {deleteTile, "hash tile 0/0 is missing"},
		"short tile":              {truncateTile, "hash tile 0/0 is missing"},
		"proof from a short tile": {truncateTile, "is truncated"},
	})
}

func TestUsesRefuseNotesOfAnotherBatch(t *testing.T) {
	encode := func(note audit.Note) (audit.Fields, audit.Private) {
		uses := audit.Uses{List: []audit.Use{{Action: "decrypt", Subject: make([]byte, 32), Note: note}}}
		return uses.Encode()
	}
	read := func(s *plainStorage) func() error {
		fields, notes := encode("file=a")
		s.notes = notes.Value
		return func() error {
			_, err := s.asNode(t).Uses(t.Context(), 1, audit.Leaf{Op: audit.OpDecrypt, Fields: fields.Sorted()})
			return err
		}
	}

	_, other := encode("file=b")
	checkDamage(t, read, map[string]storageDamage{"other": {func(s *plainStorage) { s.notes = other.Value }, "do not match it"}})
}

// claimingSigner adds the signature of a key that claims to be generated by entry 1.
type claimingSigner struct {
	first, late softSigner
	lines       []audit.CheckpointLine
}

func (s *claimingSigner) SignCheckpoint(ctx context.Context, body []byte) ([]audit.CheckpointLine, error) {
	s.lines = slices.Concat(must(s.first.SignCheckpoint(ctx, body)), must(s.late.SignCheckpoint(ctx, body)))
	s.lines[1].CreationEntry = 1
	return s.lines, nil
}

func TestLateCheckpointKeyMustMatchItsEntry(t *testing.T) {
	late := newPlainStorage(1).signer
	spki := must(x509.MarshalPKIXPublicKey(late.key.Public()))
	const unapproved = "does not record the generation of a checkpoint key"

	for name, c := range map[string]struct {
		signer  softSigner
		purpose audit.Purpose
		grant   [32]byte
		reason  string
	}{
		"approved":         {late, audit.PurposeCheckpoint, [32]byte{1}, ""},
		"other key":        {newPlainStorage(1).signer, audit.PurposeCheckpoint, [32]byte{1}, "another checkpoint key"},
		"other purpose":    {late, audit.PurposeCode, [32]byte{1}, unapproved},
		"no grant":         {late, audit.PurposeCheckpoint, [32]byte{}, unapproved},
		"grant of genesis": {late, audit.PurposeCheckpoint, audit.GenesisGrant(nil), unapproved},
	} {
		var f audit.Fields
		f.Bytes(audit.TagSPKI, spki)
		f.Hash(audit.TagKey, sha256.Sum256(spki))
		f.Uint8(audit.TagPurpose, uint8(c.purpose))
		f.Hash(audit.TagGrant, c.grant)
		s := newPlainStorage(1)
		s.add(s.entry(audit.KindEvent, audit.OpKeyGenerate, f))

		signer := &claimingSigner{first: s.signer, late: c.signer}
		must(0, audit.NewCheckpointer(s.asNode(t), s, signer, "").Sign(t.Context()))
		expect.Outcome(t, name, signer.lines[1].Err, c.reason)
		expect.Equal(t, name+": whether both keys have signed", strings.Count(s.checkpoint, "—") == 2, c.reason == "")
	}
}

func TestCheckpointKeysIgnoresInconsistentEntries(t *testing.T) {
	spki := must(x509.MarshalPKIXPublicKey(newPlainStorage(1).signer.key.Public()))

	for name, c := range map[string]struct {
		op   audit.Op
		hash [32]byte
		keys int // including the key of genesis
	}{
		"generated":           {audit.OpKeyGenerate, sha256.Sum256(spki), 2},
		"hash of another key": {audit.OpKeyGenerate, [32]byte{1}, 1},
		"imported":            {audit.OpKeyImport, sha256.Sum256(spki), 1},
	} {
		var f audit.Fields
		f.Bytes(audit.TagSPKI, spki)
		f.Hash(audit.TagKey, c.hash)
		f.Uint8(audit.TagPurpose, uint8(audit.PurposeCheckpoint))
		f.Hash(audit.TagGrant, [32]byte{1})
		s := newPlainStorage(1)
		s.add(s.entry(audit.KindEvent, c.op, f))

		_, _, keys, err := audit.CheckpointKeys(t.Context(), s, []uint64{1})
		expect.ErrorIs(t, name, err, nil)
		expect.Equal(t, name+": the number of keys", len(keys), c.keys)
	}
}

func TestListedRecoveryNeedsItsOperationAndRange(t *testing.T) {
	for name, c := range map[string]struct {
		op      audit.Op
		numbers map[audit.Tag]uint64
		want    error
	}{
		"unchanged":       {audit.OpRecovery, map[audit.Tag]uint64{audit.TagCommon: 1, audit.TagKnown: 9}, nil},
		"other operation": {audit.OpConfig, map[audit.Tag]uint64{audit.TagCommon: 1, audit.TagKnown: 9}, audit.ErrTampered},
		"late start":      {audit.OpRecovery, map[audit.Tag]uint64{audit.TagCommon: 2, audit.TagKnown: 9}, audit.ErrTampered},
		"no start":        {audit.OpRecovery, map[audit.Tag]uint64{audit.TagKnown: 9}, audit.ErrTampered},
		"no end":          {audit.OpRecovery, map[audit.Tag]uint64{audit.TagCommon: 1}, audit.ErrTampered},
	} {
		var f audit.Fields
		for tag, number := range c.numbers {
			f.Uint64(tag, number)
		}
		s := newPlainStorage(1)
		s.add(s.entry(audit.KindEvent, c.op, f))

		_, err := audit.ReadRecovered(t.Context(), s, []uint64{1})
		expect.ErrorIs(t, name, err, c.want)
	}
}

func TestGenesisMustHashToTheIDOfItsLog(t *testing.T) {
	s := newPlainStorage(1)
	genesis := must(audit.DecodeLeaf(s.leaves[0]))
	expect.Equal(t, "unchanged", genesis.IsGenesisOf(s.id), true)
	expect.Equal(t, "another log", genesis.IsGenesisOf(audit.LedgerID{1}), false)

	genesis.Ledger = audit.LedgerID{1}
	expect.Equal(t, "a replaced ID", genesis.IsGenesisOf(genesis.Ledger), false)
}

func TestInclusionNeedsAnIntactTile(t *testing.T) {
	prove := func(s *plainStorage) func() error {
		ledger := s.asNode(t)
		return func() error { return ledger.CheckIncluded(t.Context(), 9, audit.LeafHash(s.leaves[9])) }
	}

	const reason = "is missing or was changed"
	checkDamage(t, prove, map[string]storageDamage{
		"no tile":       {deleteTile, reason},
		"changed tile":  {changeTile, reason},
		"only the root": {func(s *plainStorage) { s.tile = s.head.Range[0][:] }, reason},
	})
}

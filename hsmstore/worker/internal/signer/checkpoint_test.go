package signer

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/child"
	"chancery/test/kit/expect"
)

const testOrigin = "ca.example/ledger/00"

// testTree is a ledger of 40 entries. Those from forkAt on are not the usual ones.
type testTree []tlog.Hash

func newTestTree(forkAt int64) (tree testTree) {
	for n := range int64(40) {
		hashes, _ := tlog.StoredHashes(n, fmt.Append(nil, n, n >= forkAt), tree) // the tree has all that it is asked for
		tree = append(tree, hashes...)
	}
	return tree
}

func (tree testTree) ReadHashes(indexes []int64) (hashes []tlog.Hash, _ error) {
	for _, i := range indexes {
		hashes = append(hashes, tree[i])
	}
	return hashes, nil
}

func (tree testTree) root(size uint64) tlog.Hash {
	root, _ := tlog.TreeHash(int64(size), tree)
	return root
}

// testWitness is a worker with one checkpoint key and no token.
type testWitness struct {
	*worker
	t   *testing.T
	key [32]byte
}

func newTestWitness(t *testing.T) *testWitness {
	path := filepath.Join(t.TempDir(), "journal")
	j, err := openJournal(path, "s1")
	check(t, err)
	t.Cleanup(func() { j.f.Close() })

	w := &worker{child: &child.Process{}, out: make(chan []byte, 1), account: path + protocol.StateLogSuffix, journal: j}
	w.witness.last = map[[32]byte]protocol.LastCheckpoint{}
	return &testWitness{worker: w, t: t, key: [32]byte{1}}
}

// restart makes the worker read its files again.
func (w *testWitness) restart() { clear(w.witness.last) }

// signAt asks for a checkpoint with a proof from a size, and returns the status of the answer.
func (w *testWitness) signAt(arrived time.Time, tree testTree, from, size uint64) byte {
	proof := &protocol.Continuation{Size: from, Root: tree.root(from)}
	proof.Proof, _ = tlog.ProveTree(int64(size), int64(from), tree) // there is none from 0, or to a smaller tree

	body := fmt.Appendf(nil, "%s\n%d\n%s\n", testOrigin, size, tree.root(size))
	if !w.admitCheckpoint(job{arrived: arrived, proof: proof}, w.key, testOrigin, size, body) {
		const statusAt = 12
		return (<-w.out)[statusAt]
	}

	check(w.t, w.journal.append(journal.Record{Kind: journal.KindCheckpoint, Key: w.key, Number: size, SHA256: sha256.Sum256(body)}))
	return protocol.StatusOK
}

func (w *testWitness) expectSign(what string, want byte, tree testTree, from, size uint64) {
	w.t.Helper()
	expect.Equal(w.t, "the status for "+what, w.signAt(time.Now(), tree, from, size), want)
}

func (w *testWitness) learn(act string) {
	last, err := w.lastCheckpoint(w.key)
	check(w.t, err)
	check(w.t, w.learnRecovery(act, last))
}

var usualTree, forkedTree = newTestTree(40), newTestTree(5)

func TestCheckpointMustContinueTheLast(t *testing.T) {
	w := newTestWitness(t)
	w.expectSign("the first", protocol.StatusOK, usualTree, 0, 10)
	w.restart()

	w.expectSign("a fork", protocol.StatusRefused, forkedTree, 10, 20)
	w.expectSign("a fork of the same size", protocol.StatusRefused, forkedTree, 10, 10)
	w.expectSign("a smaller tree", protocol.StatusRefused, usualTree, 0, 9)
	w.expectSign("a proof from before the fork", protocol.StatusBusy, forkedTree, 5, 20)
	w.expectSign("the same again", protocol.StatusOK, usualTree, 10, 10)
	w.expectSign("a continuation", protocol.StatusOK, usualTree, 10, 20)
}

func TestOvertakenCheckpointIsNoRefusal(t *testing.T) {
	w := newTestWitness(t)
	w.expectSign("the first", protocol.StatusOK, usualTree, 0, 10)

	early := time.Now().Add(-time.Second)
	w.witness.arrived = early.Add(-time.Second)
	w.expectSign("the later request", protocol.StatusOK, usualTree, 10, 12)
	expect.Equal(t, "the status for the earlier request", w.signAt(early, usualTree, 10, 11), protocol.StatusBusy)
}

func TestMissedRecoveryCountsOnce(t *testing.T) {
	w := newTestWitness(t)
	w.expectSign("a checkpoint that is lost", protocol.StatusOK, usualTree, 0, 20)

	w.learn(quorum.RecoverAct(5, forkedTree.root(5), 5, 19))
	w.expectSign("a recovery that gave up less", protocol.StatusRefused, forkedTree, 5, 8)

	act := quorum.RecoverAct(5, forkedTree.root(5), 5, 20)
	w.learn(act)
	w.expectSign("another tree than the officers'", protocol.StatusRefused, newTestTree(2), 5, 8)
	w.expectSign("the recovered tree", protocol.StatusOK, forkedTree, 5, 8)

	w.learn(act)
	w.expectSign("a second use of the recovery", protocol.StatusBusy, usualTree, 5, 9)
	w.expectSign("a fork after it", protocol.StatusRefused, usualTree, 8, 9)
}

func TestRecoveryOutlastsAPartOfTheJournal(t *testing.T) {
	w := newTestWitness(t)
	w.expectSign("a checkpoint that is lost", protocol.StatusOK, usualTree, 0, 20)
	w.learn(quorum.RecoverAct(5, forkedTree.root(5), 5, 20))

	w.journal.account = w.account
	w.journal.fullAt = 0
	check(t, w.journal.closePartIfFull())
	expect.Equal(t, "the records in the closed part", w.journal.before, uint64(1))

	w.restart()
	w.expectSign("another tree than the officers'", protocol.StatusRefused, newTestTree(2), 5, 8)
	w.expectSign("the recovered tree", protocol.StatusOK, forkedTree, 5, 8)
}

func TestRecoveryOfAnEarlierVersionHasNoRoot(t *testing.T) {
	w := newTestWitness(t)
	w.expectSign("a checkpoint that is lost", protocol.StatusOK, usualTree, 0, 20)

	a, err := statelog.Read(w.account)
	check(t, err)
	check(t, a.Append("recovered 5 1 00"))
	w.restart()

	w.expectSign("less than what was left", protocol.StatusRefused, forkedTree, 0, 4)
	w.expectSign("the recovered tree", protocol.StatusOK, forkedTree, 0, 8)
	w.expectSign("a fork after it", protocol.StatusRefused, usualTree, 8, 9)
}

func TestOvertakenForkOfTheSameSizeIsStillRefused(t *testing.T) {
	w := newTestWitness(t)
	w.expectSign("the first", protocol.StatusOK, usualTree, 0, 10)

	early := time.Now().Add(-time.Hour)
	expect.Equal(t, "the status for the same tree", w.signAt(early, usualTree, 10, 10), protocol.StatusOK)
	expect.Equal(t, "the status for a fork", w.signAt(early, forkedTree, 10, 10), protocol.StatusRefused)
}

func TestLastCheckpointIsSignedAgainWithoutTheSignersPosition(t *testing.T) {
	w := connect(t, guardedWorker(t))
	body := fmt.Appendf(nil, "%s\n10\n%s\n", testOrigin, usualTree.root(10))
	w.witness.last[[32]byte{}] = protocol.LastCheckpoint{Size: 10, Body: sha256.Sum256(body)}

	expect.Equal(t, "admitCheckpoint", w.admitCheckpoint(job{}, [32]byte{}, testOrigin, 10, body), true)
}

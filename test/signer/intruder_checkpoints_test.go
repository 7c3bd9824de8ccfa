package signer

import (
	"fmt"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// inventedTree is a ledger that the intruder has written from entry 0 on.
type inventedTree []tlog.Hash

func inventTree(size uint64) (tree inventedTree) {
	for n := range int64(size) {
		tree = append(tree, must(tlog.StoredHashes(n, fmt.Append(nil, "invented ", n), tree))...)
	}
	return tree
}

func (tree inventedTree) ReadHashes(indexes []int64) (hashes []tlog.Hash, _ error) {
	for _, i := range indexes {
		hashes = append(hashes, tree[i])
	}
	return hashes, nil
}

func (tree inventedTree) root(size uint64) tlog.Hash { return must(tlog.TreeHash(int64(size), tree)) }

// Threat (HSMs and officers): An intruder in the server forks the audit log. Defence: a checkpoint needs a proof that it continues the
// last.
func TestIntruderCannotForkTheLedger(whole *testing.T) {
	whole.Parallel()
	in := takeOver(whole, func(*site.WithSigner) {})
	t := story.Of(whole)

	key := in.pinned("checkpoint-alpha")
	w, _ := in.worker("alpha", key)
	request := func(size uint64, root tlog.Hash) []byte {
		return protocol.SignFrame(1, key.ID, audit.NoIndex, fmt.Appendf(nil, "%s\n%d\n%s\n", in.origin, size, root))
	}
	sign := func(size uint64, root tlog.Hash, proof protocol.Continuation) error {
		_, err := w.exchange(protocol.SignCheckpointFrame(1, proof, request(size, root)))
		return err
	}

	db := in.S.Database()
	head := must(db.Head(t.Context()))
	size := head.Size
	invented := inventTree(size + 5)
	fromInvented := protocol.Continuation{
		Size: size, Root: invented.root(size), Proof: must(tlog.ProveTree(int64(size+5), int64(size), invented)),
	}

	t.Step("asking for the last checkpoint, and repeating it, is no alarm", func() {
		var last protocol.LastCheckpoint
		expect.ErrorIs(t, "asking", w.ask(protocol.OpLastCheckpoint, protocol.AskCheckpoint{Key: key.ID}, &last), nil)
		expect.Equal(t, "the last size", last.Size, size)
		expect.ErrorIs(t, "the same checkpoint", sign(size, head.Root(), protocol.Continuation{}), nil)

		stale := protocol.Continuation{Size: 1, Root: invented.root(1)}
		expect.Error(t, "a proof from another size", sign(size+5, invented.root(size+5), stale), "fetch the latest checkpoint again")
		in.Signer(0, "status")
	})

	t.Step("a smaller checkpoint is refused", func() {
		earlier := must(audit.RootAt(t.Context(), db, size, size-1))
		in.refused("an earlier state", sign(size-1, earlier, protocol.Continuation{Size: size}), "sizes only grow")
	})

	t.Step("a fork is refused, however it is proved", func() {
		in.refused("the same size", sign(size, invented.root(size), fromInvented), "one size has one body")
		in.refused("a proof from their own tree", sign(size+5, invented.root(size+5), fromInvented), "the audit log has forked")

		fromReal := fromInvented
		fromReal.Root = head.Root()
		in.refused("a false proof from the real tree", sign(size+5, invented.root(size+5), fromReal), "the audit log has forked")

		_, err := w.exchange(request(size+5, invented.root(size+5)))
		in.refused("no proof", err, "has no proof")
	})

	t.Step("a recovery needs the officers", func() {
		ask := protocol.AskCheckpoint{Key: key.ID, Recovery: quorum.RecoverAct(1, invented.root(1), 1, size)}
		in.refused("an invented recovery", w.ask(protocol.OpLastCheckpoint, ask, nil), "have not approved")
	})

	t.Step("the real server reports a refusal until an operator has acknowledged it", func() {
		expect.Error(t, "a fork", sign(size+5, invented.root(size+5), fromInvented), "the audit log has forked")
		w.conn.Close()
		in.Start()
		awaitCheckpoint(in.WithSigner, 2)
		in.Says(1, "BROKEN (server): The signer has refused", "status")

		in.Signer(0, "acknowledge")
		await.Until(t, "the status is good again", func() bool {
			_, code := in.Try("status")
			return code == 0
		})
	})
}

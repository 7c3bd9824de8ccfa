package audit_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/mask"
)

// proofOf makes a small signed ledger and the proof of one of its leaves.
func proofOf(t testing.TB) (b *bench, proof []byte, index uint64) {
	t.Helper()

	b = newLedger(t)
	var f audit.Fields
	f.Hash(audit.TagManifest, [32]byte{7})

	for range 5 {
		a, err := b.ledger.Append(t.Context(), audit.Event(audit.OpBackup, f))
		if err != nil {
			t.Fatal(err)
		}
		index = a.Index - min(a.Index, 2)
	}

	cp := audit.NewCheckpointer(b.ledger, b.db, b.signer, "")
	if err := cp.Sign(t.Context()); err != nil {
		t.Fatal(err)
	}

	proof, err := cp.ProofText(t.Context(), index)
	if err != nil {
		t.Fatal(err)
	}

	return b, proof, index
}

func TestOpenProof(t *testing.T) {
	b, proof, index := proofOf(t)
	keys := [][]byte{b.spki}
	p, err := audit.OpenProof(proof, b.ledger.Origin(), keys)
	if err != nil {
		t.Fatalf("OpenProof: %v", err)
	}
	expect.Equal(t, "the index", p.Index, index)
	expect.Equal(t, "the entry's operation", p.Leaf.Op, audit.OpBackup)
	expect.Equal(t, "the checkpoint's size", p.Checkpoint.Size, b.ledger.Head().Size)

	_, err = audit.OpenProof(proof, "other/ledger/00", keys)
	expect.Error(t, "OpenProof with another origin", err, "no verifiable signatures")

	// Whatever is changed, it does not open, or is the same proof.
	lines := strings.SplitAfter(string(proof), "\n")
	for i := range lines {
		if _, err := audit.OpenProof([]byte(strings.Join(append(append([]string(nil), lines[:i]...), lines[i+1:]...), "")),
			b.ledger.Origin(), keys); err == nil && lines[i] != "" {
			t.Errorf("opened without line %d", i)
		}
	}

	for i := range proof {
		bad := bytes.Clone(proof)
		bad[i] ^= 1
		if q, err := audit.OpenProof(bad, b.ledger.Origin(), keys); err == nil &&
			(q.Index != p.Index || q.Checkpoint.Root != p.Checkpoint.Root) {
			t.Errorf("octet %d was changed and it proves something else", i)
		}
	}

	_, err = audit.OpenProof([]byte(strings.Replace(string(proof), "index ", "index 0", 1)), b.ledger.Origin(), keys)
	expect.Error(t, "OpenProof with a leading zero in the index", err, "is not a decimal number")
}

func FuzzOpenProof(f *testing.F) {
	b, proof, _ := proofOf(f)
	f.Add(proof)
	f.Add([]byte("c2sp.org/tlog-proof@v1\nextra \nindex 0\n\n"))
	f.Add(mask.None(proof))

	f.Fuzz(func(t *testing.T, input []byte) {
		for _, text := range [][]byte{input, mask.Apply(proof, input)} {
			p, err := audit.OpenProof(text, b.ledger.Origin(), [][]byte{b.spki})
			if err == nil && p.Leaf.Ledger != b.ledger.ID() {
				t.Error("a leaf of another ledger is proved")
			}
		}
	})
}

// The path that people are shown leads to the root of every tree, and covers all other entries
// once.
func TestProofPath(t *testing.T) {
	var stored []tlog.Hash
	read := tlog.HashReaderFunc(func(at []int64) (out []tlog.Hash, _ error) {
		for _, i := range at {
			out = append(out, stored[i])
		}
		return out, nil
	})

	for size := int64(1); size < 40; size++ {
		more, err := tlog.StoredHashesForRecordHash(size-1, audit.LeafHash([]byte{byte(size - 1)}), read)
		if err != nil {
			t.Fatal(err)
		}

		stored = append(stored, more...)
		root, err := tlog.TreeHash(size, read)
		if err != nil {
			t.Fatal(err)
		}

		for i := range size {
			hashes, err := tlog.ProveRecord(size, i, read)
			if err != nil {
				t.Fatal(err)
			}

			p := audit.ProofParts{Raw: []byte{byte(i)}, Index: uint64(i), Hashes: hashes}
			steps, err := p.Path(uint64(size))
			if err != nil {
				t.Fatalf("entry %d of %d: %v", i, size, err)
			}

			node, covered := audit.LeafHash(p.Raw), uint64(1)
			for _, s := range steps {
				node, covered = s.Node, covered+s.To-s.From
			}

			if node != root || covered != uint64(size) {
				t.Errorf("entry %d of %d: the path covers %d entries and leads to %x", i, size, covered, node)
			}
			_, err = p.Path(uint64(4 * size))
			expect.Error(t, fmt.Sprintf("the path of entry %d of %d in a larger tree", i, size), err, "hashes for a path of")
		}
	}
}

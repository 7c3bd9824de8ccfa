package protection_test

import (
	"fmt"
	"testing"

	"chancery/dbstore/protection"
	"chancery/test/kit/expect"
)

func TestWhichPositionMayFollow(t *testing.T) {
	first := protection.NewEpoch(protection.Position{}).Position
	known := first.After([]byte("a"))

	expect.Equal(t, "the same", known.MayFollow(known), true)
	expect.Equal(t, "a later one", known.After([]byte("b")).MayFollow(known), true)
	expect.Equal(t, "an epoch that replaces it", protection.NewEpoch(known).MayFollow(known), true)

	expect.Equal(t, "an earlier one", first.MayFollow(known), false)
	expect.Equal(t, "a fork", first.After([]byte("b")).MayFollow(known), false)
	expect.Equal(t, "no protection", protection.Position{}.MayFollow(known), false)
	expect.Equal(t, "the epoch of a node that knew of none", protection.NewEpoch(protection.Position{}).MayFollow(known), false)
}

func FuzzOnlyTheWrittenHeadOpens(f *testing.F) {
	secret := protection.NewSecret([]byte("secret"))
	state := protection.State{
		Generation: 1, Next: 4,
		Receipts: protection.Receipts{List: "8 bytes.", Until: 5},
	}
	written := protection.Head{Size: 1, Nodes: []byte("root")}
	written.Protection = secret.Authenticate(written.Size, written.Nodes, state)

	f.Add(written.Size, written.Nodes, written.Protection)
	f.Add(written.Size+1, written.Nodes, written.Protection)
	f.Add(written.Size, []byte("other"), written.Protection)
	f.Fuzz(func(t *testing.T, size int64, nodes, stored []byte) {
		head := protection.Head{Size: size, Nodes: nodes, Protection: stored}
		if opened, _ := secret.Open(head); opened.Protected() {
			expect.Equal(t, "a head that opens", head, written)
			expect.Equal(t, "its state", opened, state)
		}
	})
}

func TestLogIsCompactedBeyondTwiceItsRowsAndAMegabyte(t *testing.T) {
	state := protection.State{Live: 100, Logged: 200 + 1<<20}
	expect.Equal(t, "at the limit", state.NeedsCompaction(), false)

	state.Logged++
	expect.Equal(t, "beyond it", state.NeedsCompaction(), true)
}

func TestTruncatedHeadIsForged(t *testing.T) {
	secret := protection.NewSecret([]byte("secret"))
	written := secret.Authenticate(1, nil, protection.State{Generation: 1})

	for _, length := range []int{1, len(written) - 1} {
		_, err := secret.Open(protection.Head{Size: 1, Protection: written[:length]})
		expect.ErrorIs(t, fmt.Sprintf("the first %d bytes", length), err, protection.ErrForged)
	}
}

func TestPositionCommitsToEachRecordAndToItsEpoch(t *testing.T) {
	first := protection.NewEpoch(protection.Position{}).Position

	expect.Equal(t, "the same last record after others", first.After([]byte("a")).After(nil) == first.After([]byte("b")).After(nil), false)
	expect.Equal(t, "two new epochs", first == protection.NewEpoch(protection.Position{}).Position, false)
}

package archive

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// slowStore takes a second for each file, and notes the most transfers that ran at once.
type slowStore struct {
	Store
	mu            sync.Mutex
	running, most int
}

func (s *slowStore) transfer() {
	s.mu.Lock()
	s.running++
	s.most = max(s.most, s.running)
	s.mu.Unlock()

	time.Sleep(time.Second)

	s.mu.Lock()
	s.running--
	s.mu.Unlock()
}

func (s *slowStore) Put(ctx context.Context, name string, data []byte) error {
	s.transfer()
	return s.Store.Put(ctx, name, data)
}

func (s *slowStore) Get(ctx context.Context, name string) ([]byte, error) {
	s.transfer()
	return s.Store.Get(ctx, name)
}

func TestSegmentLeavesHalfOfTheTransfersToReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{Store: &memory{files: map[string][]byte{}}}
		a := New(store)

		contents := &Contents{Leaves: slices.Repeat(tileOf(t, audit.KindEvent, audit.OpCounts), transfers)}
		record, err := a.Write(t.Context(), audit.LedgerID{1}, contents)
		expect.Outcome(t, "Write", err, "")
		_, err = a.Read(t.Context(), record)
		expect.Outcome(t, "Read", err, "")

		expect.Equal(t, "the most transfers at once", store.most, transfers/2)
	})
}

func TestIndexIsSortedBySubjectAndThenByIntent(t *testing.T) {
	var contents Contents
	for _, number := range []byte{5, 3, 5} {
		subject := make([]byte, 32)
		subject[7] = number
		uses := audit.Uses{List: []audit.Use{{Action: "decrypt", Requester: "app", Subject: subject}}}
		fields, _ := uses.Encode()

		intent := audit.Leaf{Kind: audit.KindIntent, Op: audit.OpDecrypt, Time: time.Unix(1, 0), Closes: audit.NoIndex}
		intent.Fields = fields.Sorted()
		leaf, err := intent.Encode()
		expect.Outcome(t, "Encode", err, "")
		contents.Leaves = append(contents.Leaves, leaf)
	}

	rows, err := contents.Index()
	expect.Outcome(t, "Index", err, "")
	expect.Equal(t, "the rows", rows, []IndexRow{{3, 1}, {5, 0}, {5, 2}})
}

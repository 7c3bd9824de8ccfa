package main_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore/tables"
	"chancery/test/kit/program"
	"chancery/test/kit/readydb"
)

// Both verifiers check the uses of a batch against its root and its done entry.
func TestVerifyUses(t *testing.T) {
	t.Parallel()

	key := []byte("a key")
	set := func(f *audit.Fields, tag audit.Tag, value []byte) {
		*f = slices.DeleteFunc(*f, func(f audit.Field) bool { return f.Tag == tag })
		f.Bytes(tag, value)
	}

	attempts := func(n uint32) []byte { return audit.EncodeAttempts([]audit.Attempt{{HSM: "alpha", Count: n}}) }
	for name, c := range map[string]struct {
		closing bool // is what is changed
		tag     audit.Tag
		value   []byte
		says    string
	}{
		"good":              {true, audit.TagWithheld, []byte{0, 2}, ""},
		"another requester": {false, audit.TagCallers, []byte("\x00\x08open eve"), "do not hash to its root"},
		"a use dropped":     {false, audit.TagUses, append([]byte{3}, make([]byte, 17)...), "do not hash to its root"},
		"no first caller":   {false, audit.TagUses, append([]byte{2}, make([]byte, 16)...), "does not list"},
		"a use cut short":   {false, audit.TagUses, append([]byte{3}, make([]byte, 20)...), "does not list"},
		"other notes":       {false, audit.TagNotesRoot, bytes.Repeat([]byte{1}, 32), "do not hash to its root"},
		"no list":           {false, audit.TagUses, nil, "does not list"},
		"no notes":          {false, audit.TagNotesRoot, nil, "not listed"},
		"another root":      {true, audit.TagArtefact, bytes.Repeat([]byte{1}, 32), "does not repeat the root"},
		"secret results":    {true, audit.TagResults, make([]byte, 96), "3 results"},
		"withheld beyond":   {true, audit.TagWithheld, []byte{3}, "withholds use 3"},
		"too few attempts":  {true, audit.TagAttempts, attempts(2), "2 attempts"},
		"too many attempts": {true, audit.TagAttempts, attempts(10), "10 attempts"},
	} {
		t.Run(name, func(t *testing.T) {
			uses := audit.Uses{Key: sha256.Sum256(key)}
			for i := range byte(3) {
				uses.List = append(uses.List, audit.Use{Action: "open", Requester: "ada", Subject: bytes.Repeat([]byte{i}, 16)})
			}

			listed, _ := uses.Encode()
			root := uses.Root()
			l := newMade(t, nil)
			intent := l.intent(audit.OpSeal, audit.PurposeEncryption, key, nil, func(f *audit.Fields) {
				*f = append(*f, listed...)
				if set(f, audit.TagTBSHash, root[:]); !c.closing {
					set(f, c.tag, c.value)
				}
			})

			var closing audit.Fields
			done := l.closing(audit.KindDone, intent, nil, nil, func(_ *audit.Leaf, f *audit.Fields) {
				set(f, audit.TagArtefact, root[:])
				if set(f, audit.TagAttempts, attempts(3)); c.closing {
					set(f, c.tag, c.value)
				}
				closing = slices.Clone(*f)
			})

			l.mark()
			err := verifyOnServer(t, l.leaves[intent].Fields, closing, audit.IndexUses{Uses: uses})
			if (err == nil) != (c.says == "") || !strings.Contains(fmt.Sprint(err), c.says) {
				t.Errorf("audit verify: %v; want %q", err, c.says)
			}
			if c.says != "" {
				broken(t, map[bool]uint64{false: intent, true: done}[c.closing], c.says, l.finish())
				return
			}

			program.VerifyExport(t, 0, l.finish())
			uses.List = uses.List[1:]
			err = verifyOnServer(t, l.leaves[intent].Fields, closing, audit.IndexUses{Uses: uses})
			if !strings.Contains(fmt.Sprint(err), "missing from the index") {
				t.Errorf("a use that the index hides: %v", err)
			}
		})
	}
}

// verifyOnServer writes a sealing intent and its done entry to a new database, and verifies that.
func verifyOnServer(t *testing.T, intent, done audit.Fields, index audit.IndexUses) error {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	db, err := tables.Open(t.Context(), readydb.SQLite(t, filepath.Join(t.TempDir(), "db")))
	check(err)
	defer db.Close()

	ledger, err := audit.Open(t.Context(), db, audit.Options{Node: "node-1"})
	check(err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- ledger.Run(ctx) }()
	defer func() { stop(); check(<-ended) }()

	check(ledger.Genesis(ctx, audit.Genesis{Random: [32]byte{1}, Domain: "ca.example"}))
	in, err := ledger.Append(ctx, audit.Entry{Kind: audit.KindIntent, Op: audit.OpSeal, Closes: audit.NoIndex, Fields: intent}, index)
	check(err)

	done = slices.Clone(done)
	done.Hash(audit.TagIntentHash, audit.LeafHash(in.Bytes))
	_, err = ledger.Append(ctx, audit.Entry{Kind: audit.KindDone, Op: audit.OpSeal, ID: in.Leaf.ID, Closes: in.Index, Fields: done})
	check(err)

	_, err = integrity.Ledger(ctx, db.VerifySource(), nil)
	return err
}

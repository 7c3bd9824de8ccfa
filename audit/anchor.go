package audit

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/internal/safefile"
)

// An anchor is a file outside the database that keeps every signed checkpoint, one after the other, each followed by an empty
// line: anyone who rewrites or truncates the database must change it as well.

// anchorTail is how much of the anchor is inspected when the ledger is opened.
const anchorTail = 64 << 10

// appendAnchor makes a note durable in the anchor file.
func appendAnchor(path, note string) error {
	f, err := openAppend(path, os.O_RDWR)
	if err != nil {
		return err
	}
	defer f.Close()

	st, err := f.Stat()
	if err != nil {
		return err
	}

	text := note + "\n"
	if size := st.Size(); size > 0 {
		last := make([]byte, 1)
		if _, err := f.ReadAt(last, size-1); err != nil {
			return err
		}
		if last[0] != '\n' { // a crash cut the last note off
			text = "\n" + text
		}
	}

	if _, err := f.WriteString(text); err != nil {
		return errors.Join(err, f.Truncate(st.Size()))
	}

	return errors.Join(f.Sync(), f.Close())
}

// ReadAnchor calls fn for each whole note of an origin. It may begin within a note; notes truncated by a crash are skipped.
func ReadAnchor(r io.Reader, origin string, fn func(note string) error) error {
	var note strings.Builder
	empty := 0
	sc := bufio.NewScanner(r)
	for sc.Scan() {
		line := sc.Text()
		switch {
		case line == origin:
			note.Reset()
			empty = 0
		case note.Len() == 0:
			continue
		case line == "":
			if empty++; empty == 2 {
				if err := fn(note.String()); err != nil {
					return err
				}
				note.Reset()
				continue
			}
		}

		note.WriteString(line)
		note.WriteByte('\n')
	}

	return sc.Err()
}

// compareAnchor refuses a ledger that does not continue from the newest anchored checkpoint: one that was truncated, rolled
// back or rewritten. It returns the size of that checkpoint.
func (l *Ledger) compareAnchor(ctx context.Context) (size uint64, err error) {
	if l.opt.Anchor == "" {
		return 0, nil
	}

	f, err := os.Open(l.opt.Anchor)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("opening the anchor: %w", err)
	}
	defer f.Close()

	st, err := f.Stat()
	if err != nil {
		return 0, err
	}

	head := l.Head()
	if head.Size == 0 {
		if st.Size() > 0 {
			return 0, fmt.Errorf(
				"%w: the database is empty, but %s anchors a ledger: the database was lost. "+
					"Restore it, or name another anchor for a new ledger", ErrTampered, l.opt.Anchor)
		}
		return 0, nil
	}

	at, err := l.st.Recoveries(ctx)
	if err != nil {
		return 0, fmt.Errorf("reading recoveries: %w", err)
	}
	recs, err := l.verifiedRecoveries(ctx, head, at)
	if err != nil {
		return 0, err
	}

	var newest Checkpoint
	off := max(st.Size()-anchorTail, 0)
	err = ReadAnchor(io.NewSectionReader(f, off, st.Size()-off), l.Origin(), func(note string) error {
		c, err := OpenCheckpoint(note, l.Origin(), l.checkpointKeys())
		if err != nil { // covers abandoned entries, perhaps including the generation of its key
			if size, bad := noteSize(note); bad == nil && GaveUp(recs, size) {
				return nil
			}
			return fmt.Errorf("%w: the anchor %s: %v", ErrTampered, l.opt.Anchor, err)
		}

		if GaveUp(recs, c.Size) {
			if same, err := l.isPrefix(ctx, head, c); err != nil || !same {
				return err
			}
		}

		if c.Size > newest.Size {
			newest = c
		}

		return nil
	})
	if err != nil {
		return 0, err
	}

	if newest.Size > head.Size {
		return 0, fmt.Errorf(
			"%w: a checkpoint of %d entries is anchored in %s, the database holds %d: it was rolled back. %s. Nothing is signed until then",
			ErrTampered, newest.Size, l.opt.Anchor, head.Size, rollbackCure)
	}
	if newest.Size == 0 {
		return 0, nil
	}

	same, err := l.isPrefix(ctx, head, newest)
	if err != nil {
		return 0, err
	}
	if !same {
		return 0, fmt.Errorf("%w: the first %d entries are not those of the checkpoint anchored in %s",
			ErrTampered, newest.Size, l.opt.Anchor)
	}

	return newest.Size, nil
}

// SetAsideAnchors takes the checkpoints of more than size entries that are not a prefix of the ledger out of an anchor. The whole
// anchor is first kept under the name aside. It is for a node that knew more entries than the officers' recovery gives up: the
// ledger excuses no such checkpoint.
func (l *Ledger) SetAsideAnchors(ctx context.Context, path, aside string, size uint64) (moved int, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("reading the anchor: %w", err)
	}

	var kept []byte
	err = ReadAnchor(bytes.NewReader(text), l.Origin(), func(note string) error {
		body, _, _ := strings.Cut(note, "\n\n")
		if c, err := ParseCheckpoint(body + "\n"); err == nil && c.Size > size {
			same, err := l.isPrefix(ctx, l.Head(), c)
			if err != nil {
				return err
			}
			if !same {
				moved++
				return nil
			}
		}

		kept = append(append(kept, note...), '\n')
		return nil
	})
	if err != nil {
		return 0, err
	}

	if moved == 0 {
		return 0, nil
	}
	if err := safefile.Write(aside, text, 0o600); err != nil {
		return 0, fmt.Errorf("keeping the anchor: %w", err)
	}
	if err := safefile.Write(path, kept, 0o600); err != nil {
		return 0, fmt.Errorf("rewriting the anchor: %w", err)
	}

	return moved, nil
}

// isPrefix reports whether a checkpoint covers a prefix of the tree of head.
func (l *Ledger) isPrefix(ctx context.Context, head Head, c Checkpoint) (bool, error) {
	if c.Size > head.Size {
		return false, nil
	}
	root, err := tlog.TreeHash(int64(c.Size), hashes(ctx, l.st, head.Size))
	if err != nil {
		return false, fmt.Errorf("computing the tree of %d entries: %w", c.Size, err)
	}
	return root == c.Root, nil
}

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

// An anchor is a file outside the database that keeps every signed checkpoint, each followed by an empty line. Anyone who rewrites
// or truncates the database must change the anchor as well, or the server does not start.

// anchorTail is how much of the anchor is inspected when the audit log is opened.
const anchorTail = 64 << 10

// appendAnchor makes a note durable in the anchor file.
func appendAnchor(path, note string) error {
	anchor, err := safefile.OpenLog(path)
	if err != nil {
		return err
	}
	defer anchor.Close()

	if err := anchor.Append([]byte(note + "\n")); err != nil {
		return err
	}
	return errors.Join(anchor.Sync(), anchor.Close())
}

// ReadAnchor calls fn for each complete note of an origin, without verifying it. r may begin within a note, and notes that a
// crash cut short are skipped.
func ReadAnchor(r io.Reader, origin string, fn func(note string) error) error {
	var note strings.Builder
	empty := 0
	sc := bufio.NewScanner(r)
	for sc.Scan() {
		line := sc.Text()

		// A note begins with the origin. Its first empty line separates the text from the signatures, and the second ends the note.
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

// compareAnchor refuses an audit log that does not continue from the newest anchored checkpoint: a log that was truncated, rolled back or
// rewritten. It returns the size of that checkpoint.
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
		return 0, fmt.Errorf("reading the anchor: %w", err)
	}

	head := l.Head()
	if head.Size == 0 {
		if st.Size() > 0 {
			return 0, fmt.Errorf(
				"%w: the database is empty, but %s has checkpoints of an audit log: the database was lost. "+
					"Restore it, or name another anchor for a new audit log", ErrTampered, l.opt.Anchor)
		}
		return 0, nil
	}

	// After a recovery the anchor still has checkpoints of the abandoned tree. Only a recovery that the officers signed excuses
	// them.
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
		if err != nil {
			// The entry that generated the note's key may be among the abandoned ones. Any other bad note is tampering.
			if size, sizeErr := noteSize(note); sizeErr == nil && GaveUp(recs, size) {
				return nil
			}
			return fmt.Errorf("%w: the anchor %s: %v", ErrTampered, l.opt.Anchor, err)
		}

		// In the abandoned range of sizes, a checkpoint counts only if it belongs to the present tree.
		if GaveUp(recs, c.Size) {
			same, err := l.isPrefix(ctx, head, c)
			if err != nil {
				return err
			}
			if !same {
				return nil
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
			ErrTampered, newest.Size, l.opt.Anchor, head.Size, rollbackRemedy)
	}
	if newest.Size == 0 {
		return 0, nil
	}

	// The root of the newest checkpoint commits to all entries below it, so older checkpoints need no comparison.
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

// SetAsideAnchors removes from an anchor the checkpoints of more than size entries that are not a prefix of the audit log. It is for a node
// that knew more entries than the officers' recovery abandons: nothing excuses those checkpoints, so the node could not start.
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

	// Save the whole anchor under the name aside first, so that a crash between the two writes destroys no evidence.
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
	root, err := tlog.TreeHash(int64(c.Size), hashReader(ctx, l.st, head.Size))
	if err != nil {
		return false, fmt.Errorf("computing the tree of %d entries: %w", c.Size, err)
	}
	return root == c.Root, nil
}

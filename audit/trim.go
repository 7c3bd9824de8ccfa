package audit

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"chancery/internal/safefile"
)

// Once entries are archived, the lines about them are trimmed from the intent journal and the anchor. The beginning of the file goes to the
// archive, the rest is copied to a new file, and a rename puts the new file in place. A crash before the rename leaves the old file
// complete. A file is trimmed only when at least half of it can go, so each byte is copied once on average.

// PieceKeeper stores a piece of a journal durably, under its SHA-256.
type PieceKeeper func(piece []byte) error

const (
	minTrim   = 32 << 10
	pieceSize = 16 << 20

	// markArchived begins a trimmed intent journal, and each of its pieces but the first: "<size> archived <SHA-256> - -" names the
	// piece before it, which is about entries below that size.
	markArchived = "archived"
)

// Trims is a sequence counter, as in a seqlock: it goes up before and after the journal or the anchor is replaced, and is odd in
// between. It lets the sweeper distinguish trimming from tampering. j may be nil.
func (j *Journal) Trims() uint64 {
	if j == nil {
		return 0
	}
	return j.trims.Load()
}

// Trimmed describes the journal or the anchor as its last trim left it. It returns nil if this process has not trimmed the file.
// j may be nil.
func (j *Journal) Trimmed(path string) os.FileInfo {
	if j == nil {
		return nil
	}
	stored, _ := j.trimmed.Load(path)
	file, _ := stored.(os.FileInfo)
	return file
}

// Trim moves the lines about entries below size out of the journal, and gives them to keep. Writers wait only for the final step.
func (j *Journal) Trim(size uint64, keep PieceKeeper) error {
	j.mu.Lock()
	t := trimming{old: j.log.File(), path: j.path, length: j.log.Size()}
	closed := j.log.IsClosed()
	j.mu.Unlock()
	if closed {
		return nil
	}
	defer t.discard()

	err := t.findCut(func(_, line string) (uint64, bool) {
		f := strings.Fields(line)
		if len(f) != 5 || f[1] == markArchived {
			return 0, false
		}
		base, err := strconv.ParseUint(f[0], 10, 63)
		index, _ := strconv.ParseUint(f[1], 10, 63) // 0 in a mark
		return max(base, index), err == nil
	}, size)
	if err != nil {
		return err
	}
	if t.cut == 0 {
		return nil
	}

	// Each piece, and then the new file, begins with the hash of the piece before it. A recovery follows this chain backwards.
	var mark []byte
	err = t.eachPiece(func(lines []byte) error {
		piece := slices.Concat(mark, lines)
		mark = fmt.Appendf(nil, markLine, size, markArchived, sha256.Sum256(piece))
		return keep(piece)
	})
	if err != nil {
		return err
	}
	if err := t.copyRest(mark); err != nil {
		return err
	}

	return j.replace(&t)
}

// replace puts the trimmed file in the journal's place, and continues in it.
func (j *Journal) replace(t *trimming) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	if j.log.IsClosed() || j.log.File() != t.old {
		return fmt.Errorf("%w: the intent journal is closed", ErrUnavailable)
	}

	// Lock the new file before it gets the journal's name, so that no second server can start in between.
	next, err := os.OpenFile(t.next.Name(), os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		return fmt.Errorf("opening the trimmed intent journal: %w", err)
	}
	if err := safefile.TryLock(next); err != nil {
		return errors.Join(err, next.Close())
	}

	// commit can fail before or after the rename. If it was before, the old file is still the journal.
	err = t.commit(j)
	if !safefile.IsAt(next, j.path) {
		return errors.Join(err, next.Close())
	}

	// If commit failed after the rename, a power failure could bring the old file back, without later lines. So nothing more may
	// be written.
	j.log.Close()
	var trimmed *safefile.Log
	if err == nil {
		trimmed, err = safefile.NewLog(next)
	}
	if err != nil {
		next.Close()
		return j.diskError(err)
	}

	j.log = trimmed
	return nil
}

// TrimAnchor moves the checkpoints below size out of the anchor, and gives them to keep. An append-only anchor (chattr +a) is
// left as it is.
func (c *Checkpointer) TrimAnchor(size uint64, keep PieceKeeper) error {
	old, err := os.OpenFile(c.anchor, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EPERM) {
		return nil
	}
	if err != nil {
		return err
	}
	defer old.Close()

	t := trimming{old: old, path: c.anchor}
	defer t.discard()

	c.mu.Lock()
	t.length, err = old.Seek(0, io.SeekEnd)
	c.mu.Unlock()
	if err != nil {
		return err
	}

	origin := c.ledger.Origin()
	err = t.findCut(func(before, line string) (uint64, bool) {
		covers, err := strconv.ParseUint(line, 10, 63)
		return covers, err == nil && before == origin
	}, size)
	if err != nil {
		return err
	}
	if t.cut == 0 {
		return nil
	}

	// The cut was found at the size, which is the second line of a note. Move it back to the origin.
	t.cut -= int64(len(origin)) + 1
	if err := t.eachPiece(keep); err != nil {
		return err
	}
	if err := t.copyRest(nil); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	return t.commit(c.ledger.opt.Journal)
}

// trimming is the removal of a file's first lines, while others keep appending to it.
type trimming struct {
	old    *os.File
	path   string
	length int64    // of the old file when the trimming began
	cut    int64    // offset of the first line that stays; 0 if there is nothing to trim
	next   *os.File // the new file
}

// findCut sets t.cut to the first line about an entry at or above size, if that is in the second half of the file. about returns
// the index that a line is about, and is also given the line before it.
func (t *trimming) findCut(about func(before, line string) (index uint64, ok bool), size uint64) error {
	if t.length < 2*minTrim {
		return nil
	}

	scan := func(from int64, stop func(index uint64) bool) (at int64, index uint64, err error) {
		lines := bufio.NewReader(io.NewSectionReader(t.old, from, t.length-from))
		for before := ""; ; {
			line, err := lines.ReadString('\n')
			if errors.Is(err, io.EOF) {
				return 0, 0, nil
			}
			if err != nil {
				return 0, 0, err
			}

			text := strings.TrimSuffix(line, "\n")
			if index, ok := about(before, text); ok && stop(index) {
				return from, index, nil
			}
			before = text
			from += int64(len(line))
		}
	}

	// One line from the middle usually shows that there is nothing to do, which saves reading the whole file.
	_, middle, err := scan(t.length/2, func(uint64) bool { return true })
	if err != nil {
		return err
	}
	if middle >= size {
		return nil
	}

	at, _, err := scan(0, func(index uint64) bool { return index >= size })
	if at >= t.length/2 {
		t.cut = at
	}

	return err
}

// eachPiece calls fn for the part before the cut, in pieces of whole lines.
func (t *trimming) eachPiece(fn func([]byte) error) error {
	for from := int64(0); from < t.cut; {
		piece := make([]byte, min(t.cut-from, pieceSize))
		if _, err := t.old.ReadAt(piece, from); err != nil {
			return fmt.Errorf("reading the lines to be archived: %w", err)
		}

		if end := bytes.LastIndexByte(piece, '\n'); end >= 0 {
			piece = piece[:end+1]
		}
		if err := fn(piece); err != nil {
			return err
		}
		from += int64(len(piece))
	}

	return nil
}

// copyRest writes first, and then the part after the cut, to the new file. Writers may keep appending to the old file.
func (t *trimming) copyRest(first []byte) (err error) {
	t.next, err = os.OpenFile(t.path+".trimmed", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	rest := io.NewSectionReader(t.old, t.cut, t.length-t.cut)
	if _, err := io.Copy(t.next, io.MultiReader(bytes.NewReader(first), rest)); err != nil {
		return fmt.Errorf("copying the lines that stay: %w", err)
	}
	return t.next.Sync()
}

// commit copies what has been appended meanwhile, and renames the new file over the old file. The caller must keep writers out. The sweeper
// learns of the new file from j.
func (t *trimming) commit(j *Journal) error {
	if _, err := io.Copy(t.next, io.NewSectionReader(t.old, t.length, AllEntries-t.length)); err != nil {
		return fmt.Errorf("copying the newest lines: %w", err)
	}
	st, err := t.old.Stat()
	if err != nil {
		return err
	}
	next, err := t.next.Stat()
	if err != nil {
		return err
	}
	Failpoint("trim-copied")

	j.trims.Add(1)
	defer j.trims.Add(1)

	// An error can come before or after the rename.
	err = safefile.Commit(t.next, t.path, st.Mode().Perm())
	if !safefile.IsAt(t.old, t.path) {
		j.trimmed.Store(t.path, next)
	}
	return err
}

// discard removes the new file, unless commit has renamed it.
func (t *trimming) discard() {
	if t.next != nil {
		t.next.Close()
		os.Remove(t.next.Name())
	}
}

// archivedBefore reads the first line of an intent journal, or of a piece of one. It returns the size below which the lines are
// archived, and the hash of the piece before. size is 0 if nothing precedes it.
func archivedBefore(r io.Reader) (size uint64, piece [32]byte) {
	line, _ := bufio.NewReader(r).ReadString('\n')
	f := strings.Fields(line)
	if len(f) != 5 || f[1] != markArchived {
		return 0, piece
	}

	size, err := strconv.ParseUint(f[0], 10, 63)
	if err != nil {
		return 0, piece
	}

	digest, err := hex.DecodeString(f[2])
	if err != nil {
		return 0, piece
	}
	if len(digest) != len(piece) {
		return 0, piece
	}

	return size, [32]byte(digest)
}

// Extend fetches the archived pieces of the journal that may be about entries at or above a size, for [FindLoss].
func (j *Journal) Extend(size uint64, fetch func(digest [32]byte) ([]byte, error)) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	for {
		below, digest := archivedBefore(j.contents())
		if below <= size {
			return nil
		}
		piece, err := fetch(digest)
		if err != nil {
			return fmt.Errorf("the database is older than the intent journal %s, whose beginning is archived: %w", j.path, err)
		}
		j.earlier = slices.Insert(j.earlier, 0, piece)
	}
}

// contents returns the whole journal, beginning with the pieces that [Journal.Extend] has fetched.
func (j *Journal) contents() io.Reader {
	var parts []io.Reader
	for _, piece := range j.earlier {
		parts = append(parts, bytes.NewReader(piece))
	}
	return io.MultiReader(append(parts, j.journalFile.contents())...)
}

package check

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// sideFile is a file of records that accompany entries, in entry order. An export need not have it.
type sideFile struct {
	name  string
	r     *folder.Records // nil: there is no such file
	index uint64
	value []byte
	any   bool
}

// open begins to read at the record of the entry from, or after it.
func (b *sideFile) open(r *folder.Records, err error, from uint64) error {
	if errors.Is(err, folder.ErrMissing) {
		return nil
	}
	b.r = r
	if err != nil {
		return err
	}
	return b.next(from, true)
}

// next reads the next record. Those below from were seen by an earlier run.
func (b *sideFile) next(from uint64, first bool) (err error) {
	for {
		behind := b.index
		b.index, b.value, err = b.r.Next()
		b.any = err == nil

		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return bad(behind, "the record in %s after its own: %v", b.name, err)
		case !first && b.index <= behind:
			return bad(b.index, "%s has two records for it, or they are not in order", b.name)
		case b.index >= from:
			return nil
		}

		first = false
	}
}

func (b *sideFile) close() {
	if b.r != nil {
		b.r.Close() // the file was only read
	}
}

// opening opens one commitment of an entry.
type opening struct {
	tag   leaf.Tag
	salt  []byte
	value []byte
}

// readOpenings reads a record of openings.bin: tag u16 ‖ salt32 ‖ u32 length ‖ value each.
func readOpenings(b []byte) (out []opening, err error) {
	const head = 2 + 32 + 4
	for len(b) > 0 {
		if len(b) < head || uint64(len(b)-head) < uint64(binary.BigEndian.Uint32(b[34:])) {
			return nil, errors.New("it is truncated")
		}
		n := head + int(binary.BigEndian.Uint32(b[34:]))
		out = append(out, opening{leaf.Tag(binary.BigEndian.Uint16(b)), b[2:34:34], b[head:n:n]})
		b = b[n:]
	}
	return out, nil
}

// opens reports whether o opens a commitment of the entry l.
func (o opening) opens(l *leaf.Leaf) bool {
	tag := binary.BigEndian.AppendUint16(nil, uint16(o.tag))
	c, ok := l.Hash(o.tag)
	return ok && o.tag.Committed() && c == leaf.Digest("commit", l.Ledger[:], l.ID[:], tag, o.salt, o.value)
}

// openSideFiles opens the export's evidence and openings files.
func (v *verifier) openSideFiles() error {
	v.evidence.name, v.openings.name = "evidence.bin", "openings.bin"
	r, err := v.f.Evidence()
	if err := v.evidence.open(r, err, v.report.From); err != nil {
		return err
	}
	r, err = v.f.Openings()
	return v.openings.open(r, err, v.report.From)
}

// checkSideRecords checks the records that accompany an entry against it.
func (v *verifier) checkSideRecords(index uint64, l *leaf.Leaf) error {
	v.entitled = 0
	if b := &v.evidence; b.any && b.index == index {
		want, ok := l.Hash(leaf.TagEvidence)
		if !ok || l.Kind != leaf.Intent || leaf.Digest("evidence", b.value) != want {
			return bad(index, "the evidence that the export has for it is not what it relies on")
		}

		v.report.Evidence++
		var err error
		if v.entitled, err = countAuthorizations(string(b.value)); err != nil {
			return bad(index, "its evidence: %v", err)
		}
		if v.entitled == 0 && strings.HasPrefix(l.Text(leaf.TagRequester), "acme:") {
			return bad(index, "an ACME account requested it, and its evidence has no authorization")
		}

		if err := b.next(0, false); err != nil {
			return err
		}
	} else if l.Kind == leaf.Intent && l.Op == leaf.OpCertificate && l.Get(leaf.TagEvidence) != nil && l.Get(leaf.TagAsked) != nil {
		// An entry that commits to the requested names must have its evidence kept.
		return bad(index, "evidence.bin does not have the evidence it relies on")
	}

	if b := &v.openings; b.any && b.index == index {
		list, err := readOpenings(b.value)
		if err != nil {
			return bad(index, "its record in openings.bin: %v", err)
		}

		for _, o := range list {
			if !o.opens(l) {
				return bad(index, "the export's opening does not match its commitment %d", o.tag)
			}
			if o.tag == leaf.TagNotes && !notesMatch(l, o.value) {
				return bad(index, "its notes are not those of its uses")
			}
			v.report.Openings++
		}

		if err := b.next(0, false); err != nil {
			return err
		}
	}

	return nil
}

// countAuthorizations returns how many names the evidence covers, each by an authorization of its own (RFC 8555 §7.1.4): 1, 2, … in this
// order. 0 if it is not from ACME.
func countAuthorizations(record string) (n int, err error) {
	for line := range strings.Lines(record) {
		if text, ok := strings.CutPrefix(line, "authorization "); ok {
			if n++; !strings.HasPrefix(text, fmt.Sprintf("name %d ", n)) {
				return n, fmt.Errorf("an authorization is not that of name %d", n)
			}
		}
	}
	return n, nil
}

// erased names an opening that an entry says was erased.
type erased struct {
	index uint64
	tag   leaf.Tag
}

// erasure reads which openings an entry says were erased.
func (v *verifier) erasure(index uint64, l *leaf.Leaf) error {
	list := l.Get(leaf.TagErased)
	count, _ := l.Uint(leaf.TagCount)
	if len(list) == 0 || len(list)%10 != 0 || count != uint64(len(list)/10) {
		return bad(index, "its list of erased openings is truncated, or not one of %d", count)
	}

	for ; len(list) > 0; list = list[10:] {
		e := erased{binary.BigEndian.Uint64(list), leaf.Tag(binary.BigEndian.Uint16(list[8:]))}
		if e.index >= index || !e.tag.Committed() {
			return bad(index, "it erases tag %d of entry %d, which holds nothing that could be erased", e.tag, e.index)
		}
		if v.openings.r != nil {
			v.erased[e] = index
		}
	}

	return nil
}

// finishSideRecords requires every record to match an entry, and no erased commitment to be opened.
func (v *verifier) finishSideRecords() error {
	for _, b := range []*sideFile{&v.evidence, &v.openings} {
		if b.any {
			return bad(b.index, "%s has a record for it, but the audit log ends before it", b.name)
		}
	}

	if len(v.erased) == 0 {
		return nil
	}

	r, err := v.f.Openings()
	if err != nil {
		return err
	}
	defer r.Close()

	for {
		index, value, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}

		list, _ := readOpenings(value) // was read before
		for _, o := range list {
			if at, ok := v.erased[erased{index, o.tag}]; ok {
				return bad(at, "it says that the opening of commitment %d of entry %d was erased, but the export contains it", o.tag, index)
			}
		}
	}
}

package folder

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"sort"
	"strings"
)

// An export that is not whole leaves out what is archived. Each line of chancery/archived names an archive segment, the digest of its file
// SHA256SUMS, and its folder in the archive, which has the files of an export for these entries. The digests only serve to name a damaged
// file: what the files hold is checked like the rest.

type segment struct {
	from, to     uint64
	sums, folder string
}

// Limits in bytes.
const (
	maxSegments = 1 << 30
	maxArchived = 256 << 20
)

// Damage is a file of the archive that is missing or altered.
type Damage struct {
	File string
	What string
}

func (d *Damage) Error() string { return d.File + ": " + d.What }

// UseArchive reads what the export leaves out from a copy of the archive.
func (f *Folder) UseArchive(path string) error {
	archive, err := Open(path)
	if err != nil {
		return fmt.Errorf("--archive: %w", err)
	}
	f.archive = archive
	return nil
}

// readSegments reads chancery/archived.
func (f *Folder) readSegments() error {
	if f.archive == nil {
		return errors.New("this export leaves out what is archived; name a copy of the archive with --archive")
	}

	text, err := f.read("chancery/archived", maxSegments)
	if err != nil {
		return err
	}

	f.segments, err = parseSegments(string(text))
	if err != nil {
		return err
	}
	if len(f.segments) == 0 {
		return nil
	}

	ledger, _, _ := strings.Cut(f.segments[0].folder, "/")
	if _, err := fs.Stat(f.archive.files, ledger); err != nil {
		return fmt.Errorf("--archive must be the folder that contains %s: %w", ledger, err)
	}

	return nil
}

func parseSegments(text string) (all []segment, err error) {
	end := uint64(0)
	for line := range strings.Lines(text) {
		var s segment
		if _, err := fmt.Sscanf(line, "%d %d %s %s\n", &s.from, &s.to, &s.sums, &s.folder); err != nil {
			return nil, fmt.Errorf("chancery/archived: line %d: %w", len(all)+1, err)
		}
		if s.from != end || s.to <= s.from || s.to%Width != 0 {
			return nil, fmt.Errorf("chancery/archived: line %d does not continue the archive segments before it", len(all)+1)
		}
		all = append(all, s)
		end = s.to
	}

	return all, nil
}

// SkipBelow says that notes, certificates and evidence of the entries below an index are not needed.
func (f *Folder) SkipBelow(index uint64) { f.skip = index }

// segmentsFrom returns the archive segments from the segment that contains an entry onwards.
func (f *Folder) segmentsFrom(index uint64) []segment {
	return f.segments[sort.Search(len(f.segments), func(i int) bool { return f.segments[i].to > index }):]
}

// readAt reads a file about an entry: from the archive, if the entry is there.
func (f *Folder) readAt(index uint64, name string, most int64) ([]byte, error) {
	if rest := f.segmentsFrom(index); len(rest) > 0 {
		return f.archived(rest[0], name)
	}
	return f.read(name, most)
}

// archived reads a file of an archive segment.
func (f *Folder) archived(s segment, name string) ([]byte, error) {
	if f.sumsOf != s {
		sums, err := f.withDigest(s, "SHA256SUMS", s.sums)
		if err != nil {
			return nil, err
		}
		f.sumsOf, f.sums = s, sums
	}

	for line := range bytes.Lines(f.sums) {
		if digest, ok := strings.CutSuffix(string(line), "  "+name+"\n"); ok {
			return f.withDigest(s, name, digest)
		}
	}

	return nil, f.damaged(s, "SHA256SUMS", "does not list "+name)
}

// CheckIndexes compares the files of the archive segments that an export lacks, and so nothing else reads, with their digests.
func (f *Folder) CheckIndexes() error {
	for _, s := range f.segmentsFrom(f.skip) {
		for _, name := range []string{"chancery/certificates.jsonl", "chancery/orders.jsonl", "chancery/uses.bin"} {
			if _, err := f.archived(s, name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *Folder) withDigest(s segment, name, digest string) ([]byte, error) {
	b, err := f.archive.read(s.folder+"/"+name, maxArchived)
	if errors.Is(err, ErrMissing) {
		return nil, f.damaged(s, name, "is missing")
	}
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != digest {
		return nil, f.damaged(s, name, "was altered")
	}

	return b, nil
}

func (f *Folder) damaged(s segment, name, how string) error {
	what := fmt.Sprintf("this file of the archive (entries %d to %d) %s", s.from, s.to-1, how)
	f.damage = &Damage{File: s.folder + "/" + name, What: what}
	return f.damage
}

// Damage returns the file of the archive that could not be read, or nil. It is the cause of whatever failed then.
func (f *Folder) Damage() *Damage { return f.damage }

package journal

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// InFolder returns the paths of the journals in a folder, by the names of their HSMs.
func InFolder(folder string) (map[string]string, error) {
	files, err := os.ReadDir(folder)
	if err != nil {
		return nil, fmt.Errorf("listing the worker journals: %w", err)
	}

	paths := map[string]string{}
	for _, f := range files {
		name, isJournal := strings.CutSuffix(f.Name(), ".journal")
		if hsm, ofHSM := strings.CutPrefix(name, "hsm-"); isJournal && ofHSM {
			paths[hsm] = filepath.Join(folder, f.Name())
		}
	}
	return paths, nil
}

// Visitor receives what a [Scan] finds. Either function may be nil.
type Visitor struct {
	// Use gets the position from which a scan would find this use again.
	Use        func(position uint64, u Use)
	Checkpoint func(size uint64, body [32]byte)
}

// Scan reads a journal and its closed parts after a [Position], while its worker may be writing. It returns the position from which the
// next scan continues. It does not verify the chain; [Check] does.
func Scan(path string, after uint64, visit Visitor) (end uint64, err error) {
	// The journal is opened first. If the worker closes it as a part meanwhile, the scan ends with that part.
	current, err := os.Open(path)
	if err != nil {
		return after, fmt.Errorf("reading worker journal: %w", err)
	}
	defer current.Close()

	begins, err := Before(current)
	if err != nil {
		return after, err
	}

	s := scan{visit: visit, end: after}
	if after < begins {
		parts, err := Parts(path)
		if err != nil {
			return after, fmt.Errorf("reading worker journal: %w", err)
		}
		for _, part := range parts {
			if err := s.part(part, begins); err != nil {
				return after, err
			}
		}
	}

	if err := s.file(current); err != nil {
		return after, err
	}
	return s.end, nil
}

type scan struct {
	visit Visitor
	end   uint64
}

// part reads a closed part, unless it begins at the position limit or later.
func (s *scan) part(path string, limit uint64) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // the part was archived meanwhile
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading worker journal: %w", err)
	}
	defer f.Close()

	before, err := Before(f)
	if err != nil || before >= limit {
		return err
	}
	return s.file(f)
}

func (s *scan) file(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("reading worker journal: %w", err)
	}
	written, err := Written(f, info.Size())
	if err != nil {
		return err
	}

	before, err := Before(f)
	if err != nil {
		return err
	}

	s.end = max(s.end, before)
	first := int64(s.end-before) + 1
	in := bufio.NewReaderSize(io.NewSectionReader(f, first*RecordSize, max(0, written-first)*RecordSize), 256*RecordSize)

	var raw [RecordSize]byte
	var details []byte
	for seq := first; seq < written; seq++ {
		if _, err := io.ReadFull(in, raw[:]); err != nil {
			return fmt.Errorf("reading worker journal: %w", err)
		}

		r := Decode(raw[:])
		switch {
		case r.Kind == KindDetails:
			details = append(details, raw[16:][:min(r.More, detailsPerRecord)]...)
			continue
		case r.Kind == KindIntent && s.visit.Use != nil:
			s.visit.Use(s.end, Use{Details: parseDetails(details), Intent: r.Number, Count: 1 + int(r.More), SPKI: r.Key, Digest: r.SHA256})
		case r.Kind == KindCheckpoint && s.visit.Checkpoint != nil:
			s.visit.Checkpoint(r.Number, r.SHA256)
		}

		details = details[:0]
		s.end = before + uint64(seq)
	}
	return nil
}

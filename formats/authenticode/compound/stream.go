package compound

import "io"

// span is a run of bytes of the file.
type span struct{ at, size int64 }

// locate locates the bytes of a stream.
func (f *File) locate(e *Entry) error {
	if f.sector == 512 {
		le.PutUint32(e.record[atSize+4:], 0) // version 3 leaves garbage there (§2.6.1)
	}

	size, next := e.Size(), le.Uint32(e.record[atStart:])
	if size < 0 || size > f.size {
		return malformed("stream %q has %d bytes, more than the file", e.Name(), size)
	}

	table, unit := f.fat, f.sector
	if size < miniCutoff {
		table, unit = f.miniFAT, miniSector
	}

	var spans []span
	for rest := size; rest > 0; rest -= unit {
		at, err := f.unit(next, unit)
		if err != nil {
			return err
		}

		n := min(rest, unit)
		if at+n > f.size {
			return malformed("stream %q extends past the end of the file", e.Name())
		}

		if last := len(spans) - 1; last >= 0 && spans[last].at+spans[last].size == at {
			spans[last].size += n
		} else {
			spans = append(spans, span{at, n})
		}

		if int64(next) >= int64(len(table)) {
			return malformed("stream %q continues in sector %d, which is in no allocation table", e.Name(), next)
		}
		next = table[next]
	}

	e.open = func() io.Reader { return &reader{r: f.r, spans: spans} }
	return nil
}

// unit claims one sector of either size for a stream and reports where it begins.
func (f *File) unit(number uint32, size int64) (int64, error) {
	if size == f.sector {
		return f.at(number), f.claimSector(number)
	}
	if int64(number) >= int64(len(f.miniUsed)) || f.miniUsed[number] {
		return 0, malformed("mini sector %d is missing, or belongs to two streams", number)
	}
	f.miniUsed[number] = true
	offset := int64(number) * miniSector
	return f.at(f.mini[offset/f.sector]) + offset%f.sector, nil
}

// reader reads spans one after another.
type reader struct {
	r     io.ReaderAt
	spans []span
	done  int64 // bytes of the first span
}

func (r *reader) Read(p []byte) (int, error) {
	if len(r.spans) == 0 {
		return 0, io.EOF
	}

	s := r.spans[0]
	n, err := r.r.ReadAt(p[:min(int64(len(p)), s.size-r.done)], s.at+r.done)
	if r.done += int64(n); r.done == s.size {
		r.spans, r.done, err = r.spans[1:], 0, nil
	} else if err == io.EOF {
		err = io.ErrUnexpectedEOF // the file became shorter
	}

	return n, err
}

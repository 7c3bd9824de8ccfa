package pdf

import (
	"bytes"
	"compress/zlib"
	"errors"
	"fmt"
	"io"

	"chancery/formats"
)

const (
	// maxData bounds one stream that is read, maxInflated all of them together, in bytes.
	maxData     = 64 << 20
	maxInflated = 1 << 30
	// maxPacked is how many objects a single object stream may have.
	maxPacked = 1 << 20
)

// data decodes a structural stream: it is plain or deflated, perhaps with a predictor (ISO 32000-1 §7.4.4).
func (f *file) data(s *stream) ([]byte, error) {
	var r io.Reader = io.NewSectionReader(f.src, s.at, s.length)
	filter, params, err := f.filter(s.dict)
	if err != nil {
		return nil, err
	}

	if f.crypt != nil && !isReferences(s) {
		b, err := f.crypt.data(s, r)
		if err != nil {
			return nil, err
		}
		r = bytes.NewReader(b)
	}

	switch filter {
	case "":
	case "FlateDecode":
		if r, err = zlib.NewReader(r); err != nil {
			return nil, fmt.Errorf("%w: PDF, byte %d: the stream is not deflated: %w", formats.ErrMalformed, s.at, err)
		}
	default:
		return nil, fmt.Errorf("%w: PDF, byte %d: filter %s for objects; rewrite the file (qpdf OLD NEW)",
			formats.ErrUnsupported, s.at, filter)
	}

	b, err := io.ReadAll(io.LimitReader(r, maxData+1))
	if err != nil {
		return nil, fmt.Errorf("%w: PDF, byte %d: the stream cannot be read to its end: %w", formats.ErrMalformed, s.at, err)
	}
	if f.inflated += int64(len(b)); len(b) > maxData || f.inflated > maxInflated {
		return nil, fmt.Errorf("%w: PDF, byte %d: an object stream is limited to %d MiB, and all together to %d MiB",
			formats.ErrMalformed, s.at, maxData>>20, maxInflated>>20)
	}

	return unpredict(b, params)
}

// filter reads the only filter of a stream and its parameters; they may appear in arrays.
func (f *file) filter(d dict) (name, dict, error) {
	one := func(key name) (object, error) {
		o, err := f.resolve(d[key])
		if err != nil {
			return nil, err
		}

		a, ok := o.(array)
		if !ok {
			return o, nil
		}
		if len(a) > 1 {
			return nil, fmt.Errorf("%w: PDF: an object stream with %d filters; rewrite the file (qpdf OLD NEW)",
				formats.ErrUnsupported, len(a))
		}
		if len(a) == 0 {
			return nil, nil
		}

		return f.resolve(a[0])
	}

	filter, err := one("Filter")
	if err != nil {
		return "", nil, err
	}

	params, err := one("DecodeParms")
	if err != nil {
		return "", nil, err
	}

	n, _ := filter.(name)
	p, _ := params.(dict)
	return n, p, nil
}

// unpredict undoes PNG's filters, each row having its own (§7.4.4.4; PNG §9).
func unpredict(b []byte, params dict) ([]byte, error) {
	predictor, ok := params["Predictor"].(int64)
	if !ok || predictor == 1 {
		return b, nil
	}

	columns, ok := params["Columns"].(int64)
	if !ok {
		columns = 1
	}

	_, colours := params["Colors"]
	_, bits := params["BitsPerComponent"]
	if predictor < 10 || predictor > 15 || colours && params["Colors"] != int64(1) || bits && params["BitsPerComponent"] != int64(8) {
		return nil, fmt.Errorf("%w: PDF: an object stream with predictor %d; rewrite the file (qpdf OLD NEW)",
			formats.ErrUnsupported, predictor)
	}
	if columns < 1 || columns > maxData || int64(len(b))%(columns+1) != 0 {
		return nil, fmt.Errorf("%w: PDF: a predictor with rows of %d bytes does not fit %d bytes", formats.ErrMalformed, columns, len(b))
	}

	n := int(columns)
	out := make([]byte, 0, len(b))
	above := make([]byte, n)
	for ; len(b) > 0; b = b[n+1:] {
		row := b[1 : n+1]
		if b[0] > 4 {
			return nil, fmt.Errorf("%w: PDF: PNG has no filter %d", formats.ErrMalformed, b[0])
		}

		var left, corner byte
		for i := range row {
			row[i] += predict(b[0], left, above[i], corner)
			left, corner = row[i], above[i]
		}

		out = append(out, row...)
		above = row
	}

	return out, nil
}

func predict(filter, left, up, corner byte) byte {
	switch filter {
	case 1:
		return left
	case 2:
		return up
	case 3:
		return byte((int(left) + int(up)) / 2)
	case 4: // Paeth: the neighbour nearest to left + up - corner
		l, u, c := distance(up, corner), distance(left, corner), int(left)+int(up)-2*int(corner)
		if c = max(c, -c); l <= u && l <= c {
			return left
		} else if u <= c {
			return up
		}
		return corner
	}

	return 0
}

func distance(a, b byte) int { return max(int(a)-int(b), int(b)-int(a)) }

// pack is an object stream (§7.5.7).
type pack struct {
	data  []byte
	nums  []int
	begin []int64 // in data
}

// unpack reads an object out of its object stream.
func (f *file) unpack(e entry) (object, error) {
	home := f.entry(int(e.at))
	if home.kind != plain {
		return nil, fmt.Errorf("%w: PDF: object %d should be in object stream %d, which does not exist", formats.ErrMalformed, e.num, e.at)
	}

	p := f.packs[home.at]
	if p == nil {
		var err error
		if p, err = f.readPack(ref{home.num, home.gen}); err != nil {
			return nil, fmt.Errorf("object stream %d: %w", e.at, err)
		}
		if f.packed += len(p.data); f.packed > maxData {
			clear(f.packs)
			f.packed = len(p.data)
		}
		f.packs[home.at] = p
	}

	if e.gen >= len(p.nums) || p.nums[e.gen] != e.num {
		return nil, fmt.Errorf("%w: PDF: object stream %d has no object %d at index %d", formats.ErrMalformed, e.at, e.num, e.gen)
	}

	s := scanBytes(p.data, p.begin[e.gen])
	o, err := s.object()
	if err != nil {
		return nil, fmt.Errorf("object stream %d: %w", e.at, err)
	}

	return o, f.spend(s.pos() - p.begin[e.gen])
}

func (f *file) readPack(r ref) (*pack, error) {
	o, err := f.get(r)
	if err != nil {
		return nil, err
	}

	s, ok := o.(*stream)
	if !ok || s.dict["Type"] != name("ObjStm") {
		return nil, fmt.Errorf("%w: PDF: object %d is not an object stream", formats.ErrMalformed, r.num)
	}

	data, err := f.data(s)
	if err != nil {
		return nil, err
	}

	n, _ := s.dict["N"].(int64)
	first, _ := s.dict["First"].(int64)
	if n < 0 || n > maxPacked || first < 0 || first > int64(len(data)) {
		return nil, fmt.Errorf("%w: PDF: object stream %d has a bad /N or /First", formats.ErrMalformed, r.num)
	}

	p := &pack{data: data}
	head := scanBytes(data[:first], 0)
	for range n {
		num, err1 := head.number(maxNumber)
		at, err2 := head.number(int64(len(data)) - first)
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		p.nums = append(p.nums, int(num))
		p.begin = append(p.begin, first+at)
	}

	return p, nil
}

package pdf

import (
	"errors"
	"fmt"
	"io"

	"chancery/formats"
	"chancery/formats/pdf/lock"
)

// errLocked means that a document is encrypted and cannot be opened here.
var errLocked = errors.New("encrypted")

// crypt decrypts and encrypts the strings and streams of an encrypted document (ISO 32000-1 §7.6). It encrypts only what an
// update adds: the old bytes stay, or earlier signatures would break.
type crypt struct {
	key             *lock.Key
	strings, blocks lock.Method // of strings, and of the data of streams
	num             int         // number of the encryption dictionary, if indirect; its own strings are not encrypted
}

// unlock reads how the file is encrypted; nil: it is not. All revisions must agree: a revision that is read without its encryption would
// have different strings.
func (f *file) unlock() (*crypt, error) {
	said := f.sections[0].trailer["Encrypt"]
	for _, x := range f.sections[1:] {
		if other := x.trailer["Encrypt"]; other != nil && !equal(other, said) {
			return nil, fmt.Errorf("%w: PDF: its revisions are encrypted in different ways", formats.ErrMalformed)
		}
	}

	if said == nil {
		return nil, nil
	}

	c := &crypt{}
	if r, ok := said.(ref); ok {
		c.num = r.num
	}

	d, err := f.dictOf(said)
	if err != nil {
		return nil, err
	}

	how, err := c.methods(d)
	if err != nil {
		return nil, err
	}
	if id, _ := f.sections[0].trailer["ID"].(array); len(id) > 0 {
		first, _ := id[0].(text)
		how.ID = []byte(first)
	}

	c.key, err = lock.Open(how)
	if errors.Is(err, lock.ErrPassword) {
		return nil, fmt.Errorf("%w: the PDF is %w, and %w", formats.ErrUnsupported, errLocked, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: PDF: the document is encrypted, and %w", formats.ErrMalformed, err)
	}

	return c, nil
}

// methods reads the encryption dictionary (Tables 20, 21 and 25).
func (c *crypt) methods(d dict) (how lock.Dictionary, err error) {
	number := func(key name, missing int64) int64 {
		if n, ok := d[key].(int64); ok {
			return n
		}
		return missing
	}

	octets := func(key name) []byte { t, _ := d[key].(text); return []byte(t) }
	how = lock.Dictionary{
		Revision: int(number("R", 0)),
		Bytes:    int(number("Length", 40) / 8),
		Owner:    octets("O"),
		User:     octets("U"),
		UserKey:  octets("UE"),
		Allowed:  int32(number("P", 0)),
		Metadata: d["EncryptMetadata"] != false,
	}

	version := number("V", 0)
	switch {
	case d["Filter"] != name("Standard") || version < 1 || version > 5 || version == 3 || how.Revision < 2 || how.Revision > 6:
		return how, fmt.Errorf("%w: the PDF is %w in an unsupported way: %.40v, version %d",
			formats.ErrUnsupported, errLocked, d["Filter"], version)
	case version == 1:
		how.Bytes = 5
		fallthrough
	case version == 2:
		c.strings, c.blocks = lock.RC4, lock.RC4
		return how, nil
	case version == 4:
		how.Bytes = 16
	}

	if c.strings, err = filterOf(d, d["StrF"]); err == nil {
		c.blocks, err = filterOf(d, d["StmF"])
	}

	return how, err
}

// filterOf returns the method of a crypt filter (Table 25).
func filterOf(d dict, filter object) (lock.Method, error) {
	all, _ := d["CF"].(dict)
	if filter == nil || filter == name("Identity") {
		return lock.Plain, nil
	}

	called, _ := filter.(name)
	one, _ := all[called].(dict)
	switch one["CFM"] {
	case name("None"):
		return lock.Plain, nil
	case name("V2"):
		return lock.RC4, nil
	case name("AESV2"):
		return lock.AES128, nil
	case name("AESV3"):
		return lock.AES256, nil
	}

	return 0, fmt.Errorf("%w: the PDF is %w with an unsupported filter: %.40v", formats.ErrUnsupported, errLocked, filter)
}

// decrypted returns an object with its strings decrypted. The value of a signature is never encrypted (ISO 32000-2 §7.6.2).
func (c *crypt) decrypted(r ref, o object) (object, error) {
	if c == nil || r.num == c.num || isReferences(o) {
		return o, nil
	}
	return replaced(o, func(t text) (text, error) {
		b, err := c.key.Open(c.strings, r.num, r.gen, []byte(t))
		if err != nil {
			return "", fmt.Errorf("%w: PDF: a string in object %d: %w", formats.ErrMalformed, r.num, err)
		}
		return text(b), nil
	})
}

// isReferences identifies cross-reference streams, in which nothing is encrypted (§7.5.8.2).
func isReferences(o object) bool {
	s, ok := o.(*stream)
	return ok && s.dict["Type"] == name("XRef")
}

// encrypted is the inverse of decrypted, for new objects.
func (c *crypt) encrypted(r ref, o object) (object, error) {
	if c == nil {
		return o, nil
	}
	return replaced(o, func(t text) (text, error) {
		b, err := c.key.Seal(c.strings, r.num, r.gen, []byte(t))
		return text(b), err
	})
}

// data decrypts a stream's data.
func (c *crypt) data(s *stream, r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxData+1))
	if err == nil && len(b) > maxData {
		err = fmt.Errorf("%w: PDF, byte %d: an object stream is limited to %d MiB", formats.ErrMalformed, s.at, maxData>>20)
	}
	if err != nil {
		return nil, err
	}
	if b, err = c.key.Open(c.blocks, s.ref.num, s.ref.gen, b); err != nil {
		return nil, fmt.Errorf("%w: PDF, byte %d: the stream: %w", formats.ErrMalformed, s.at, err)
	}

	return b, nil
}

// replaced copies an object with other strings.
func replaced(o object, by func(text) (text, error)) (_ object, err error) {
	switch o := o.(type) {
	case text:
		return by(o)

	case array:
		out := make(array, len(o))
		for i, v := range o {
			if out[i], err = replaced(v, by); err != nil {
				return nil, err
			}
		}
		return out, nil

	case dict:
		out := make(dict, len(o))
		for key, v := range o {
			out[key] = v
			if key == "Contents" && o["ByteRange"] != nil {
				continue
			}
			if out[key], err = replaced(v, by); err != nil {
				return nil, err
			}
		}
		return out, nil

	case *stream:
		out := *o
		d, err := replaced(o.dict, by)
		if err != nil {
			return nil, err
		}
		out.dict = d.(dict)
		return &out, nil
	}

	return o, nil
}

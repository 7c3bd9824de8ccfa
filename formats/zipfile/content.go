package zipfile

import (
	"bytes"
	"compress/flate"
	"fmt"
	"hash/crc32"
	"io"

	"chancery/formats"
)

// MaxContent is the largest size of new content, in bytes: its sizes must fit into 32 bits.
const MaxContent = full32 - 1

// Source writes the content of a file, the same each time.
type Source func(w io.Writer) error

// Bytes returns a source of content in memory.
func Bytes(content []byte) Source {
	return func(w io.Writer) error {
		_, err := io.Copy(w, bytes.NewReader(content))
		return err
	}
}

// Packer compresses content.
type Packer struct {
	Method Method
	New    func(w io.Writer) io.WriteCloser
}

// PackerFor returns the usual packer of a method.
func PackerFor(m Method) Packer {
	if m == Store {
		return Packer{Store, func(w io.Writer) io.WriteCloser { return unpacked{w} }}
	}

	return Packer{Deflate, func(w io.Writer) io.WriteCloser {
		z, _ := flate.NewWriter(w, flate.DefaultCompression) // NewWriter fails only for an unknown level
		return z
	}}
}

type unpacked struct{ io.Writer }

func (unpacked) Close() error { return nil }

// Content is the new content of an entry. It is packed twice, first to learn the sizes for its header. That needs neither memory
// nor a data descriptor, which some readers cannot find after a stored file.
type Content struct {
	source Source
	packer Packer
	sizes  sizes
}

type sizes struct {
	crc          uint32
	packed, size int64
}

// NewContent measures content.
func NewContent(source Source, packer Packer) (*Content, error) {
	c := &Content{source: source, packer: packer}
	var err error
	if c.sizes, err = c.pack(io.Discard); err != nil {
		return nil, err
	}

	if max(c.sizes.packed, c.sizes.size) > MaxContent {
		return nil, fmt.Errorf("%w: a file of %d bytes cannot be put into an archive; it must be below 4 GiB",
			formats.ErrUnsupported, c.sizes.size)
	}
	return c, nil
}

// Size returns the size of the content before it is packed.
func (c *Content) Size() int64 { return c.sizes.size }

func (c *Content) pack(w io.Writer) (sizes, error) {
	crc := crc32.NewIEEE()
	packed := &counter{w: w}
	z := c.packer.New(packed)
	plain := &counter{w: io.MultiWriter(z, crc)}
	if err := c.source(plain); err != nil {
		return sizes{}, err
	}

	err := z.Close()
	return sizes{crc.Sum32(), packed.n, plain.n}, err
}

// counter counts what is written.
type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

package appx

import (
	"compress/flate"
	"crypto"
	_ "crypto/sha256" // the hashes of block maps
	_ "crypto/sha512"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"net/url"
	"regexp"
	"strings"

	"chancery/formats/zipfile"
)

// blockSize is how many bytes of a file one hash of the block map covers.
const blockSize = 64 << 10

var hashMethods = map[string]crypto.Hash{
	"http://www.w3.org/2001/04/xmlenc#sha256":       crypto.SHA256,
	"http://www.w3.org/2001/04/xmldsig-more#sha384": crypto.SHA384,
	"http://www.w3.org/2001/04/xmlenc#sha512":       crypto.SHA512,
}

// blockMap is AppxBlockMap.xml.
type blockMap struct {
	*document
	hash crypto.Hash
}

func (p *Package) readBlockMap() (*blockMap, error) {
	d, err := p.readXML(blockMapName)
	if err != nil {
		return nil, err
	}

	method := attribute(d.root, "HashMethod")
	h, ok := hashMethods[method]
	if !ok {
		return nil, malformed("the block map has the unknown hash method %.80q", method)
	}
	return &blockMap{d, h}, nil
}

// blockMapKey returns how an entry is found in the block map, whose names have backslashes and are not percent-encoded.
func blockMapKey(e *zipfile.Entry) string {
	name, err := url.PathUnescape(e.Name)
	if err != nil {
		name = e.Name
	}
	return strings.ToUpper(strings.ReplaceAll(name, "/", `\`))
}

// blocks is what the block map says about a file's content.
type blocks struct {
	elements strings.Builder
	whole    hash.Hash
	size     int64
}

// packer returns a packer that describes what it packs in b.
func (b *blocks) packer(method zipfile.Method, h crypto.Hash) zipfile.Packer {
	return zipfile.Packer{Method: method, New: func(w io.Writer) io.WriteCloser {
		*b = blocks{whole: h.New()}
		writer := &blockWriter{blocks: b, w: w, hash: h}
		if method == zipfile.Deflate {
			writer.deflate, _ = flate.NewWriter(w, flate.DefaultCompression) // NewWriter fails only for an unknown level
		}
		return writer
	}}
}

// fileHash finds the element, with its prefix, in which newer block maps have the hash of a whole file.
var fileHash = regexp.MustCompile(`<([\w.-]+:FileHash)\s`)

// element returns the block map's element for an entry in place of an old element.
func (b *blocks) element(e *zipfile.Entry, name string, old []byte) string {
	whole := ""
	if found := fileHash.FindSubmatch(old); found != nil {
		whole = fmt.Sprintf(`<%s Hash="%s"/>`, found[1], base64.StdEncoding.EncodeToString(b.whole.Sum(nil)))
	}
	return fmt.Sprintf(`<File Name="%s" Size="%d" LfhSize="%d">%s%s</File>`,
		escape(name), b.size, zipfile.HeaderSize(e), b.elements.String(), whole)
}

// blockWriter packs a file so that each block can be unpacked alone: Windows downloads only the blocks that an update changes.
type blockWriter struct {
	*blocks
	w       io.Writer
	hash    crypto.Hash
	deflate *flate.Writer // nil: the file is stored
	pending []byte
}

func (b *blockWriter) Write(data []byte) (int, error) {
	for rest := data; len(rest) > 0; {
		n := min(len(rest), blockSize-len(b.pending))
		b.pending = append(b.pending, rest[:n]...)
		rest = rest[n:]

		if len(b.pending) == blockSize {
			if err := b.flush(); err != nil {
				return 0, err
			}
		}
	}

	return len(data), nil
}

func (b *blockWriter) flush() error {
	block := b.pending
	b.pending = b.pending[:0]
	b.whole.Write(block)
	b.size += int64(len(block))

	h := b.hash.New()
	h.Write(block)
	sum := base64.StdEncoding.EncodeToString(h.Sum(nil))
	if b.deflate == nil {
		fmt.Fprintf(&b.elements, `<Block Hash="%s"/>`, sum)
		_, err := b.w.Write(block)
		return err
	}

	var packed strings.Builder
	b.deflate.Reset(&packed)
	if _, err := b.deflate.Write(block); err != nil {
		return err
	}
	if err := b.deflate.Flush(); err != nil {
		return err
	}

	fmt.Fprintf(&b.elements, `<Block Hash="%s" Size="%d"/>`, sum, packed.Len())
	_, err := io.WriteString(b.w, packed.String())
	return err
}

// lastDeflateBlock is an empty final block (RFC 1951 §3.2.6). Windows expects exactly two bytes after the listed blocks.
const lastDeflateBlock = "\x03\x00"

func (b *blockWriter) Close() error {
	if len(b.pending) > 0 {
		if err := b.flush(); err != nil {
			return err
		}
	}
	if b.deflate == nil {
		return nil
	}

	_, err := io.WriteString(b.w, lastDeflateBlock)
	return err
}

package archive

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"chancery/audit"
)

// Contents is all that a segment holds, except personal values.
type Contents struct {
	From         uint64
	Leaves       [][]byte
	Certificates []Certificate // by done entry
	Evidence     []Indexed     // by intent
	Checkpoints  []string      // signed, of sizes above From up to To, ascending
	Orders       []Order       // the orders that had ended when the segment was archived, whenever they began
}

// To returns the first entry after the segment.
func (c *Contents) To() uint64 { return c.From + uint64(len(c.Leaves)) }

// Certificate is a certificate with what the database knew of it.
type Certificate struct {
	Done      uint64   `json:"done"`
	Intent    uint64   `json:"intent"`
	Issuer    Hash     `json:"issuer"` // of its SPKI
	Serial    string   `json:"serial"` // hex
	Profile   string   `json:"profile"`
	Requester string   `json:"requester"`
	Names     []string `json:"names"`
	DER       []byte   `json:"-"`
}

// Order is an ACME order that led to a certificate.
type Order struct {
	ID             string          `json:"id"`
	Account        string          `json:"account"`
	Provisioner    string          `json:"provisioner"`
	Created        time.Time       `json:"created"`
	Serial         string          `json:"serial"`
	Replaces       string          `json:"replaces,omitempty"`
	Authorizations []Authorization `json:"authorizations"`
}

// Authorization is one name of an order, and the challenge that proved it if a challenge was needed.
type Authorization struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Challenge string    `json:"challenge,omitempty"`
	Validated time.Time `json:"validated,omitzero"`
}

// Indexed is a value that belongs to an entry.
type Indexed struct {
	Index uint64
	Value []byte
}

// IndexRow says that an intent may list a subject; see [audit.Uses.IndexNumbers].
type IndexRow struct {
	Subject int64
	Intent  uint64
}

// The files of a segment besides its tiles. docs/reference/encodings.md#export-format describes them.
const (
	sumsFile         = "SHA256SUMS"
	certificatesFile = "chancery/certificates.bin"
	inventoryFile    = "chancery/certificates.jsonl"
	evidenceFile     = "chancery/evidence.bin"
	checkpointsFile  = "chancery/checkpoints"
	ordersFile       = "chancery/orders.jsonl"
	usesFile         = "chancery/uses.bin"
)

const noteEnd = "--\n"

// files returns all files by name.
func (c *Contents) files() (map[string][]byte, error) {
	out, err := c.derivedFiles()
	if err != nil {
		return nil, err
	}

	for n := range uint64(len(c.Leaves) / audit.TileWidth) {
		out[audit.TilePath("entries", c.From/audit.TileWidth+n, audit.TileWidth)] = encodeBundle(c.tile(n))
	}

	ders := make([]Indexed, len(c.Certificates))
	for i, cert := range c.Certificates {
		ders[i] = Indexed{cert.Done, cert.DER}
	}

	out[certificatesFile] = encodeIndexed(ders)
	out[evidenceFile] = encodeIndexed(c.Evidence)
	var notes []byte
	for _, note := range c.Checkpoints {
		notes = append(append(notes, note...), noteEnd...)
	}

	out[checkpointsFile] = notes
	if out[inventoryFile], err = encodeLines(c.Certificates); err != nil {
		return nil, err
	}

	out[ordersFile], err = encodeLines(c.Orders)
	return out, err
}

// derivedFiles returns the files that can be computed from the entries: the tiles of hashes, and the index of uses.
func (c *Contents) derivedFiles() (map[string][]byte, error) {
	rows, err := c.Index()
	if err != nil {
		return nil, err
	}

	var index []byte
	for _, r := range rows {
		index = binary.BigEndian.AppendUint64(index, uint64(r.Subject))
		index = binary.BigEndian.AppendUint64(index, r.Intent)
	}

	out := map[string][]byte{usesFile: index}
	for _, t := range c.Tiles() {
		out[audit.TilePath("0", t.N, audit.TileWidth)] = t.Data
	}

	return out, nil
}

func (c *Contents) tile(n uint64) [][]byte { return c.Leaves[n*audit.TileWidth:][:audit.TileWidth] }

// Tiles returns the hashes of the entries.
func (c *Contents) Tiles() []audit.Tile {
	tiles := make([]audit.Tile, len(c.Leaves)/audit.TileWidth)
	for n := range tiles {
		tiles[n].N = c.From/audit.TileWidth + uint64(n)
		for _, leaf := range c.tile(uint64(n)) {
			h := audit.LeafHash(leaf)
			tiles[n].Data = append(tiles[n].Data, h[:]...)
		}
	}
	return tiles
}

// Index returns the rows that the entries have in the index of uses, by subject and intent.
func (c *Contents) Index() ([]IndexRow, error) {
	var rows []IndexRow
	for i, raw := range c.Leaves {
		index := c.From + uint64(i)
		l, err := audit.DecodeLeaf(raw)
		if err != nil {
			return nil, &audit.Violation{Index: index, What: err.Error()}
		}
		if l.Kind != audit.KindIntent || !l.Op.Confidential() {
			continue
		}

		uses, err := l.Uses()
		if err != nil {
			return nil, &audit.Violation{Index: index, What: err.Error()}
		}

		for _, subject := range uses.IndexNumbers() {
			rows = append(rows, IndexRow{subject, index})
		}
	}

	slices.SortStableFunc(rows, func(a, b IndexRow) int { return cmp.Compare(a.Subject, b.Subject) })
	return rows, nil
}

var errTruncated = errors.New("it is truncated")

func encodeBundle(leaves [][]byte) (b []byte) {
	for _, leaf := range leaves {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(leaf))), leaf...)
	}
	return b
}

func decodeBundle(b []byte) (leaves [][]byte, err error) {
	for len(b) > 0 {
		if len(b) < 2 || len(b)-2 < int(binary.BigEndian.Uint16(b)) {
			return nil, errTruncated
		}
		n := 2 + int(binary.BigEndian.Uint16(b))
		leaves = append(leaves, b[2:n:n])
		b = b[n:]
	}

	if len(leaves) != audit.TileWidth {
		return nil, fmt.Errorf("it has %d entries", len(leaves))
	}

	return leaves, nil
}

func encodeIndexed(values []Indexed) (b []byte) {
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, v.Index)
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(v.Value))), v.Value...)
	}
	return b
}

func decodeIndexed(b []byte) (values []Indexed, err error) {
	const head = 8 + 4
	for len(b) > 0 {
		if len(b) < head || uint64(len(b)-head) < uint64(binary.BigEndian.Uint32(b[8:])) {
			return nil, errTruncated
		}
		n := head + int(binary.BigEndian.Uint32(b[8:]))
		values = append(values, Indexed{binary.BigEndian.Uint64(b), b[head:n:n]})
		b = b[n:]
	}
	return values, nil
}

func encodeLines[T any](values []T) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	for _, v := range values {
		if err := enc.Encode(v); err != nil {
			return nil, err
		}
	}
	return b.Bytes(), nil
}

func decodeLines[T any](b []byte) (values []T, err error) {
	for line := range bytes.Lines(b) {
		var v T
		if err := json.Unmarshal(line, &v); err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

func decodeNotes(b []byte) (notes []string, err error) {
	for rest := string(b); rest != ""; {
		note, after, ended := strings.Cut(rest, "\n"+noteEnd)
		if !ended {
			return nil, errTruncated
		}
		notes = append(notes, note+"\n")
		rest = after
	}
	return notes, nil
}

// intentsIn returns the intents that an encoded index has for a subject, ascending.
func intentsIn(index []byte, subject int64) (intents []uint64) {
	const size = 16
	subjectAt := func(i int) int64 { return int64(binary.BigEndian.Uint64(index[i*size:])) }
	rows := len(index) / size

	// The rows have a fixed size and are sorted by subject, so the file can be searched without decoding it.
	for i := sort.Search(rows, func(i int) bool { return subjectAt(i) >= subject }); i < rows && subjectAt(i) == subject; i++ {
		intents = append(intents, binary.BigEndian.Uint64(index[i*size+8:]))
	}
	return intents
}

// Span is what an export has beside some consecutive entries, each list in their order.
type Span struct {
	Certificates []Indexed // by their done entries
	Evidence     []Indexed // by their intents
	Checkpoints  []string  // the signed notes whose last entry is one of them
}

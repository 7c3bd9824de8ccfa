package journal

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/audit/logformat"
)

// Records of [KindDetails] precede each record of [KindIntent], and say what was signed. They have the text of [Details.Records] in place
// of key, sha256 and number, and More is how many of those bytes they use. Earlier versions skip them.

const detailsPerRecord = 32 + 32 + 8

// Details say what one request has signed.
type Details struct {
	Time     time.Time `json:"time,omitzero"`
	KeyName  string    `json:"key"`
	Kind     string    `json:"kind"`             // of the messages, such as "certificate"
	Serial   string    `json:"serial,omitempty"` // of a certificate in hex, or of an SSH certificate in decimal
	Shard    uint64    `json:"shard,omitzero"`   // the CRL shard of a certificate
	Names    []string  `json:"names,omitempty"`  // of a certificate, or content: and the digest of a file
	Digests  []byte    `json:"-"`                // identify the messages, as the audit log does; one after the other
	Approval []byte    `json:"-"`                // the signed approval that was spent, as the intent must name it
	ByRoot   bool      `json:"by_root,omitzero"` // an operator's command has signed, and not the server
}

// Records returns the records that hold the details.
func (d Details) Records() (records []Record) {
	numbers := binary.BigEndian.AppendUint64(nil, uint64(d.Time.UnixMicro()))
	numbers = binary.BigEndian.AppendUint64(numbers, d.Shard)
	text := logformat.EncodeList(numbers, []byte(d.KeyName), []byte(d.Kind), []byte(d.Serial), []byte(strings.Join(d.Names, "\n")),
		d.Digests, d.Approval, strconv.AppendBool(nil, d.ByRoot))

	for chunk := range slices.Chunk(text, detailsPerRecord) {
		var b [detailsPerRecord]byte
		copy(b[:], chunk)
		records = append(records, Record{
			Kind: KindDetails, More: uint32(len(chunk)),
			Key: [32]byte(b[:]), SHA256: [32]byte(b[32:]), Number: binary.BigEndian.Uint64(b[64:]),
		})
	}
	return records
}

// parseDetails returns the zero value if there are none.
func parseDetails(text []byte) (d Details) {
	items, _ := logformat.ParseList(slices.Clone(text))
	if len(items) < 8 || len(items[0]) != 16 {
		return d
	}

	d = Details{
		Time:     time.UnixMicro(int64(binary.BigEndian.Uint64(items[0]))).UTC(),
		Shard:    binary.BigEndian.Uint64(items[0][8:]),
		KeyName:  strings.ToValidUTF8(string(items[1]), "?"),
		Kind:     string(items[2]),
		Serial:   string(items[3]),
		Digests:  items[5],
		Approval: items[6],
		ByRoot:   string(items[7]) == "true",
	}
	if len(items[4]) > 0 {
		d.Names = strings.Split(strings.ToValidUTF8(string(items[4]), "?"), "\n")
	}
	return d
}

// Use is one request under an intent. Its details are zero if an earlier version has recorded it without them.
type Use struct {
	Details
	HSM    string `json:"hsm"`
	Intent uint64 `json:"entry"`  // the index of the audit log entry that must announce it
	Count  int    `json:"count"`  // of its messages
	SPKI   Hash   `json:"spki"`   // SHA-256 of the key's SPKI
	Digest Hash   `json:"digest"` // SHA-256 of the message, or the batch root of several messages
}

// Hash is a SHA-256 hash that is written in hex.
type Hash [32]byte

// MarshalText implements [encoding.TextMarshaler].
func (h Hash) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%x", h[:]), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (h *Hash) UnmarshalText(text []byte) error {
	var raw []byte
	if _, err := fmt.Sscanf(string(text), "%x", &raw); err != nil || len(raw) != len(h) {
		return fmt.Errorf("%.80q is not a SHA-256 hash", text)
	}
	copy(h[:], raw)
	return nil
}

// Summary describes the use without its names, which may be personal data.
func (u Use) Summary() string {
	what := fmt.Sprintf("digest %x", u.Digest[:])
	if u.Serial != "" {
		what = "serial " + u.Serial
	}
	if u.Count > 1 {
		what = fmt.Sprintf("%d messages, batch %s", u.Count, what)
	}
	return fmt.Sprintf("%s by key %s, %s", u.Kind, u.KeyName, what)
}

package protection

import (
	"encoding/binary"
	"strings"
)

// ReceiptSize is the length of a receipt. Beside a million others, a new receipt is mistaken for an old receipt less than once in 10¹²
// times.
const ReceiptSize = 8

// Receipts stand for single uses; dbstore.Once explains them. The zero value has none.
type Receipts struct {
	List  string // the receipts, one after the other
	Until int64  // when the last of them may be deleted, in seconds since 1970
}

// Len returns how many there are.
func (r Receipts) Len() int { return len(r.List) / ReceiptSize }

// Contain reports whether a receipt is among them.
func (r Receipts) Contain(receipt []byte) bool { return strings.Contains(r.List, string(receipt)) }

// With returns the receipts with one receipt added.
func (r Receipts) With(receipt []byte, until int64) Receipts {
	return Receipts{List: r.List + string(receipt), Until: max(r.Until, until)}
}

func (r Receipts) appendTo(b []byte) []byte {
	if r.List == "" {
		return b
	}
	b = binary.BigEndian.AppendUint64(b, uint64(r.Until))
	return append(b, r.List...)
}

// decodeReceipts is the inverse of appendTo, for bytes whose MAC has been checked.
func decodeReceipts(b []byte) Receipts {
	if len(b) == 0 {
		return Receipts{}
	}
	return Receipts{Until: int64(binary.BigEndian.Uint64(b)), List: string(b[8:])}
}

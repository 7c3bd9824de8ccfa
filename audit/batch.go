package audit

import "golang.org/x/mod/sumdb/tlog"

// BatchRoot returns one hash that stands for several messages, signatures or artefacts: the root of the RFC 6962 tree over
// H("batch-item", item), in their order (docs/reference/encodings.md, batch root).
func BatchRoot(items [][]byte) [32]byte {
	hs := make([]tlog.Hash, len(items))
	for i, item := range items {
		hs[i] = batchItemHash(item)
	}
	return rootOf(hs)
}

func batchItemHash(item []byte) tlog.Hash {
	d := Digest("batch-item", item)
	return tlog.RecordHash(d[:])
}

// Messages returns how many messages an intent is for.
func (l Leaf) Messages() uint64 {
	if n, ok := l.Uint(TagBatch); ok {
		return n
	}
	return uint64(max(1, l.eachUse(func(byte, []byte, []byte) {})))
}

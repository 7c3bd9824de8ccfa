package audit

// Messages returns how many messages an intent is for.
func (l Leaf) Messages() uint64 {
	if n, ok := l.Uint(TagBatch); ok {
		return n
	}
	return uint64(max(1, l.eachUse(func(byte, []byte, []byte) {})))
}

package record

import "chancery/hsmstore/protocol"

// PutShares stores a set: first as the next set, before the PIN is changed, then as the current set, which replaces the previous set.
type PutShares struct {
	Set     protocol.ShareSet
	Current bool
}

// RowChange marks the type as audit.RowChange.
func (PutShares) RowChange() {}

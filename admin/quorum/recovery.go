package quorum

import "fmt"

// recoverAction is the action of a recovery's request, and the first word of its act.
const recoverAction = "recover-ledger"

// Recovery holds the fields of a [RecoverAct].
type Recovery struct {
	Size          uint64
	Root          [32]byte
	Common, Known uint64
}

// ParseRecoverAct reads a [RecoverAct]. ok is false for any other text.
func ParseRecoverAct(act string) (r Recovery, ok bool) {
	var root string
	if _, err := fmt.Sscanf(act, recoverAction+" %d %s %d %d", &r.Size, &root, &r.Common, &r.Known); err != nil {
		return Recovery{}, false
	}

	r.Root, _ = ParseHash(root) // a malformed one fails the comparison
	return r, act == RecoverAct(r.Size, r.Root, r.Common, r.Known)
}

// GivesUp reports whether a checkpoint of this size may cover entries that the recovery has abandoned.
func (r Recovery) GivesUp(size uint64) bool { return r.Common < size && size <= r.Known }

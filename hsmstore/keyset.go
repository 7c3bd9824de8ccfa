package hsmstore

import (
	"crypto/sha256"
	"slices"

	"chancery/audit"
)

// KeySet summarizes the keys that an HSM has and can use, by their number and a digest over their public halves: HSMs with the same keys
// give the same value on every node. Keys that belong to one HSM, such as its probe key, do not count.
func (m *HSMStatus) KeySet(keys []KeyInfo) (n int, digest [32]byte) {
	var all [][]byte
	for _, k := range keys {
		ownCheckpointKey := k.Purpose == audit.PurposeCheckpoint && len(k.Members) == 1
		if k.Purpose == audit.PurposeProbe || ownCheckpointKey {
			continue
		}

		held := k.State != KeyDestroyed && slices.Contains(k.Members, m.Name)
		if held && m.Bad[k.ID] == "" {
			sum := sha256.Sum256(k.SPKI)
			all = append(all, sum[:])
		}
	}
	slices.SortFunc(all, slices.Compare)
	return len(all), audit.Digest("key-set", slices.Concat(all...))
}

package audit

import "slices"

// fileOps are the operations whose evidence is the SHA-256 of a file.
var fileOps = []Op{OpCMS, OpCode, OpXML, OpOpenPGP, OpDigest}

// Stated reports whether a field of an entry is only the requester's claim. The ledger proves that the claim was made, not that
// it is true. The hash of a signed file is such a claim: most files never reach the server, and an entry does not say which did.
func (l Leaf) Stated(t Tag) bool {
	signsFile := l.Kind == KindIntent && slices.Contains(fileOps, l.Op)
	return signsFile && t == TagEvidence
}

// StatedFields returns the names of the entry's fields that are [Leaf.Stated].
func (l Leaf) StatedFields() (names []string) {
	for _, f := range l.Fields {
		if l.Stated(f.Tag) {
			names = append(names, f.Tag.String())
		}
	}
	return names
}

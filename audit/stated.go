package audit

import "slices"

// fileOps are the operations whose evidence is the SHA-256 of a file.
var fileOps = []Op{OpCMS, OpCode, OpXML, OpOpenPGP, OpDigest}

// CheckedBy says who, besides the requester, has derived the signed digest from the file whose SHA-256 an intent records.
type CheckedBy string

// The checkers. A second builder is written by [CheckedByBuilder].
const (
	Unchecked          CheckedBy = ""          // the hash is the requester's statement
	CheckedByServer    CheckedBy = "server"    // the file was uploaded
	CheckedByApprovers CheckedBy = "approvers" // each approver had the file, and signed a proposal that says so
)

// CheckedByBuilder names another requester who has sent the same statement about the file.
func CheckedByBuilder(requester string) CheckedBy { return CheckedBy("builder " + requester) }

// SignsFile reports whether the operation signs a file or a bare digest.
func (o Op) SignsFile() bool { return slices.Contains(fileOps, o) }

// SignsFile reports whether the entry is the intent to sign a file or a bare digest.
func (l Leaf) SignsFile() bool { return l.Kind == KindIntent && l.Op.SignsFile() }

// Checked returns who has checked the hash of the file that an intent is for.
func (l Leaf) Checked() CheckedBy {
	by, _ := l.Get(TagChecked)
	return CheckedBy(by)
}

// Stated reports whether a field of an entry is only the requester's claim. The audit log proves that the claim was made, not that it is
// true. The hash of a signed file is such a claim, unless the entry says who has checked it.
func (l Leaf) Stated(t Tag) bool {
	return t == TagEvidence && l.SignsFile() && l.Checked() == Unchecked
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

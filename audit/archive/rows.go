package archive

import "time"

// The row changes by which history leaves the database. Only [Put] commits with an entry; the others have no entry, and can be repeated.
type (
	// Claim takes a lease that makes a node the only node to archive; audit.ErrConflict if another node holds it.
	Claim struct {
		Node       string
		Now, Until time.Time
	}
	// Put adds a segment; audit.ErrConflict unless it begins where the archive ends.
	Put struct {
		From, To uint64
		Raw      []byte
	}
	// DropEntries deletes the archived entries From..To-1 that are not in Except, and the checkpoints of these sizes.
	DropEntries struct {
		From, To uint64
		Except   []uint64
	}
	// DropUses deletes rows of the index of uses.
	DropUses struct{ Rows []IndexRow }
	// DropSerial deletes a serial that was reserved by an intent that failed.
	DropSerial struct {
		Issuer [32]byte
		Serial []byte
		Intent uint64
	}
	// DropOrders deletes finished orders, and their authorizations that expired before a time and that no other order needs.
	DropOrders struct {
		IDs    []string
		Before time.Time
	}
	// Cleared notes that all of the above is done for a segment. With the last segment of a block, its tiles of level 0 are deleted.
	Cleared struct{ From, To uint64 }
	// DropCertificates deletes certificates of one segment by their done entries, unless they are revoked.
	DropCertificates struct {
		Segment uint64 // its first entry
		Done    []uint64
		Before  time.Time // certificates that CRLs could still list at this time stay
	}
	// PutPersonal makes the encrypted copy authoritative. It is a compare-and-swap on Revision: audit.ErrConflict if something was erased
	// since the copy was made, which the copy would bring back.
	PutPersonal struct {
		Segment uint64
		Personal
	}
	// DropPersonal deletes the openings of entries From..To-1; audit.ErrConflict unless the copy with that key counts.
	DropPersonal struct {
		Segment  uint64
		Key      Key
		From, To uint64
	}
)

func (Claim) RowChange()            {}
func (Put) RowChange()              {}
func (DropEntries) RowChange()      {}
func (DropUses) RowChange()         {}
func (DropSerial) RowChange()       {}
func (DropOrders) RowChange()       {}
func (Cleared) RowChange()          {}
func (DropCertificates) RowChange() {}
func (PutPersonal) RowChange()      {}
func (DropPersonal) RowChange()     {}

// Expired is a certificate in the database that may leave.
type Expired struct {
	NotAfter int64 // seconds since 1970
	Done     uint64
	Hash     Hash
}

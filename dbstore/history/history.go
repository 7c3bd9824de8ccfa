// Package history has the SQL with which certificates leave for the archive: it collects what belongs to an archive segment, finds and
// deletes the certificates that have expired, and reads database and archive as one for an export. The segments themselves belong to the
// audit log, and so to package dbstore. See package archive for the design.
package history

import (
	"context"
	"time"

	"chancery/audit/archive"
	"chancery/dbstore"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Writers: []dbstore.Writer{
			dbstore.Write(dropSerial).KeepsCache(),
			dbstore.Write(dropCertificates).KeepsCache(),
		},
	}
}

// Orders finds the ACME orders that leave with an archive segment. Their tables belong to another store.
type Orders interface {
	FinishedOrders(ctx context.Context, ended time.Time) ([]archive.Order, error)
}

// Reader reads a database together with its archive.
type Reader struct {
	dbstore.ArchiveReader
	db     *dbstore.DB
	orders Orders
}

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB, orders Orders) *Reader {
	return &Reader{ArchiveReader: db.Segments(), db: db, orders: orders}
}

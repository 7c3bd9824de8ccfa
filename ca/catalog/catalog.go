// Package catalog implements what administrators do with the certificates that package ca has recorded: sort and count the results of a
// search, note who owns them, dismiss expired certificates, and export them. None of it affects whether a certificate is valid, so none of
// it is in the audit log; each row names its author.
package catalog

import (
	"context"
	"errors"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
)

// Order is an order of search results other than newest first, which [ca.Inventory] has.
type Order string

// The orders. The orders by expiry follow an index; the others need a search with at most [MaxSorted] results.
const (
	EndsFirst Order = "expires"
	EndsLast  Order = "-expires"
	ByName    Order = "name"
)

// Orders lists all orders.
var Orders = []Order{EndsFirst, EndsLast, ByName}

// MaxSorted bounds the results that are counted, or sorted without an index.
const MaxSorted = 1000

// ErrTooMany means that a search must be narrowed before it can be sorted that way.
var ErrTooMany = errors.New("too many results to sort")

// NaturalOrder returns the order that suits a search: certificates that expire soon are sorted by earliest expiry, and expired certificates
// by latest expiry. "" is newest first.
func NaturalOrder(terms []certsearch.Term) (order Order) {
	for _, t := range terms {
		if t.Not {
			continue
		}
		if t.Key == certsearch.ByExpiry {
			order = EndsFirst
		}
		if t.Key != certsearch.ByState {
			continue
		}

		switch certsearch.State(t.Text) {
		case certsearch.Expired, certsearch.Lapsed:
			return EndsLast
		case certsearch.Expiring, certsearch.Overdue:
			order = EndsFirst
		}
	}
	return order
}

// Count is the number of results of a search.
type Count struct {
	Number int
	More   bool // there are more results than were counted
}

// Storage is what a [Catalog] reads. Each call takes bounded time, and sees a new certificate about a second late.
type Storage interface {
	// Sorted finds a page that follows the position q.Before (0: the first). next is 0 after the last; as with [ca.Page], a short page can
	// have a next page. Errors: [ErrTooMany].
	Sorted(ctx context.Context, q ca.Query, o Order) (found []ca.StoredCertificate, next int64, err error)
	Count(ctx context.Context, q ca.Query) (Count, error)
	// Notes returns all notes of some lineages.
	Notes(ctx context.Context, lineages [][16]byte) (map[NoteKey]Note, error)
	// Dismissal returns who dismissed the certificate of a done entry; zero if nobody did.
	Dismissal(ctx context.Context, done uint64) (Author, error)
	// UnsavedKeys lists the newest valid certificates of a requester whose key is still noted by [PutBrowserKey].
	UnsavedKeys(ctx context.Context, requester string, now time.Time) ([]ca.StoredCertificate, error)
}

// Catalog reads and annotates the inventory. Callers check permissions.
type Catalog struct {
	Storage  Storage
	Describe func([]ca.StoredCertificate) []*ca.Certificate
	// Write makes row changes durable, all or none.
	Write func(ctx context.Context, p ...audit.RowChange) error
}

// Sorted finds a page of certificates; see [Storage].
func (c *Catalog) Sorted(ctx context.Context, q ca.Query, o Order) (ca.Page, error) {
	found, next, err := c.Storage.Sorted(ctx, q, o)
	return ca.Page{Certificates: c.Describe(found), Next: next}, err
}

// UnsavedKeys lists a requester's valid certificates whose key was generated in a browser and never downloaded.
func (c *Catalog) UnsavedKeys(ctx context.Context, requester string, now time.Time) ([]*ca.Certificate, error) {
	found, err := c.Storage.UnsavedKeys(ctx, requester, now)
	return c.Describe(found), err
}

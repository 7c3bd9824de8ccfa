package revocation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"sync"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/refusal"
)

// BulkRequest holds the parameters shared by the revocations of a bulk operation.
type BulkRequest struct {
	Reason    ca.Reason
	Requester string
	Client    string
	// May reports whether the caller may revoke a certificate; its error refuses that one. nil: all.
	May func(*ca.Certificate) error
	// SameKey revokes with each certificate all others that have its key, if the reason is KeyCompromise.
	SameKey bool

	grant [32]byte // of officers, if they decided on them all
}

// BulkResult is the outcome of many revocations.
type BulkResult struct {
	Revoked int
	Already int // were already revoked; dates and reasons are unchanged
	Failed  []BulkFailure
	// OtherKinds counts the certificates of other kinds than X.509 that were revoked because they have a compromised key.
	OtherKinds int
	// Unpublished says, for each issuer whose key is lost, that no CRL carries its revocations. They count as Revoked or Already.
	Unpublished []string
	// SameKey are certificates that are still valid although their key was compromised: those that have the key of
	// one that was revoked for that reason. After an error it has those that could still be found.
	SameKey []*ca.Certificate
}

func (r *BulkResult) noteUnpublished(texts ...string) {
	r.Unpublished = slices.Compact(slices.Sorted(slices.Values(append(r.Unpublished, texts...))))
}

// BulkFailure is a certificate that was not revoked, and why.
type BulkFailure struct {
	Serial string
	Err    error // a [*refusal.Error], or what May returned
}

// Bounds of bulk revocation.
const (
	bulkAtOnce   = 512 // concurrent revocations: the ledger writes them together, and a batch costs as much as one
	bulkPage     = 256 // certificates that are read at once
	bulkFailures = 1000
)

// RevokeMany revokes certificates by their serials, each with an entry of its own. It streams them, so there can be any
// number. An error means that it stopped, e.g. because the ledger is unavailable; completed revocations remain, and the same
// serials may be given again. After [bulkFailures] failures it stops, too.
func (rev *Revoker) RevokeMany(ctx context.Context, r BulkRequest, serials iter.Seq2[string, error]) (BulkResult, error) {
	if err := checkReason(r.Reason, false); err != nil {
		return BulkResult{}, err
	}

	return rev.revokeAll(ctx, r, func(yield func(candidate, error) bool) {
		var page []string
		flush := func() bool {
			found, err := rev.lookUp(ctx, page)
			if err != nil {
				yield(candidate{}, err)
				return false
			}

			page = page[:0]
			for _, c := range found {
				if !yield(c, nil) {
					return false
				}
			}

			return true
		}

		for s, err := range serials {
			if err != nil {
				yield(candidate{}, err)
				return
			}
			if page = append(page, s); len(page) == bulkPage && !flush() {
				return
			}
		}

		if len(page) > 0 {
			flush()
		}
	})
}

// lookUp finds certificates by their serials, many at once. For an ambiguous or unknown serial it returns only the text,
// which is then looked up individually to find the reason.
func (rev *Revoker) lookUp(ctx context.Context, page []string) ([]candidate, error) {
	out := make([]candidate, len(page))
	var octets [][]byte
	for i, text := range page {
		out[i].serial = text
		if n, err := ca.ReadSerial(text); err == nil && n.Decimal == nil {
			octets = append(octets, n.Octets)
		}
	}

	if len(octets) == 0 {
		return out, nil
	}

	var issuers [][32]byte
	for _, i := range rev.registry.All() {
		issuers = append(issuers, i.SPKI())
	}

	found, elsewhere, err := rev.cfg.Storage.Certificates.BySerials(ctx, issuers, octets)
	if err != nil {
		return nil, fmt.Errorf("looking for certificates by their serials: %w", err)
	}

	at := map[string]*ca.StoredCertificate{}
	for i := range found {
		if serial := string(found[i].Serial); at[serial] != nil || elsewhere[serial] { // two issuers have this serial
			elsewhere[serial] = true
			delete(at, serial)
		} else {
			at[serial] = &found[i]
		}
	}

	for i := range out {
		if n, err := ca.ReadSerial(out[i].serial); err == nil && n.Decimal == nil {
			if s := at[string(n.Octets)]; s != nil {
				out[i].cert, out[i].stored, out[i].named = rev.registry.Describe(s), s, true
			}
		}
	}

	return out, nil
}

// RevokeFound revokes every certificate that a search finds, newest first. Certificates that are revoked or issued while it
// runs do not affect the others.
func (rev *Revoker) RevokeFound(ctx context.Context, r BulkRequest, q ca.Query) (BulkResult, error) {
	if err := checkReason(r.Reason, false); err != nil {
		return BulkResult{}, err
	}
	if len(q.Terms) == 0 {
		return BulkResult{}, refusal.New(refusal.NotFound, "query", "it has no search terms, so it would match everything")
	}

	q.Before, q.Limit = 0, bulkPage
	return rev.revokeAll(ctx, r, func(yield func(candidate, error) bool) {
		for {
			page, err := rev.inventory.Certificates(ctx, q)
			if err != nil {
				yield(candidate{}, err)
				return
			}

			for _, c := range page.Certificates {
				if !yield(candidate{serial: c.Serial, cert: c}, nil) {
					return
				}
			}

			if q.Before = page.Next; q.Before == 0 {
				return
			}
		}
	})
}

// RevokeKey blocks a key and revokes every certificate that has it and is valid, also those of other kinds.
func (rev *Revoker) RevokeKey(ctx context.Context, r BulkRequest, key [32]byte) (BulkResult, error) {
	if err := checkReason(r.Reason, false); err != nil {
		return BulkResult{}, err
	}
	err := rev.BlockKey(ctx, KeyChange{Key: key, Reason: r.Reason.String(), Requester: r.Requester, Client: r.Client})
	if err != nil {
		return BulkResult{}, err
	}

	otherKinds := 0
	if r.Reason != ca.CertificateHold { // other kinds have no way to release one
		if otherKinds, err = rev.revokeOtherKinds(ctx, map[[32]byte]bool{key: true}, r.Requester, r.Reason); err != nil {
			return BulkResult{OtherKinds: otherKinds}, err
		}
	}

	result, err := rev.revokeAll(ctx, r, func(yield func(candidate, error) bool) {
		for after := int64(math.MinInt64); ; {
			page, err := rev.cfg.Storage.Keys.CertificatesWithKey(ctx, key, rev.cfg.Now(), after, bulkPage)
			if err != nil {
				yield(candidate{}, fmt.Errorf("looking for certificates with the key: %w", err))
				return
			}

			for i := range page {
				c := rev.registry.Describe(&page[i])
				after = page[i].Place
				if !yield(candidate{serial: c.Serial, cert: c}, nil) {
					return
				}
			}

			if len(page) < bulkPage {
				return
			}
		}
	})
	result.OtherKinds += otherKinds
	return result, err
}

// candidate is a certificate to be revoked; without cert it must still be looked up.
type candidate struct {
	serial string // as it was given
	cert   *ca.Certificate
	stored *ca.StoredCertificate // its row, if it was read just now
	named  bool                  // it was found by serial
}

// bulk collects the outcomes of concurrent revocations.
type bulk struct {
	mu   sync.Mutex
	res  BulkResult
	stop error
	keys map[[32]byte]bool // of certificates that were revoked for key compromise
}

func (b *bulk) stopped() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stop
}

// countOutcome counts one outcome. Any error other than a refusal of this one certificate stops the whole operation.
func (b *bulk) countOutcome(serial string, refused bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	var denial *refusal.Error
	isRefusal := errors.As(err, &denial)
	unpublished := isRefusal && denial.Code == refusal.Unpublished
	if unpublished {
		b.res.noteUnpublished(denial.Detail)
	}

	switch {
	case WasRevoked(err):
		b.res.Already++
	case err == nil, unpublished:
		b.res.Revoked++
	case (isRefusal || refused) && len(b.res.Failed) < bulkFailures:
		b.res.Failed = append(b.res.Failed, BulkFailure{serial, err})
	case b.stop == nil:
		b.stop = err
	}
}

// revokeAll revokes candidates as they come.
func (rev *Revoker) revokeAll(ctx context.Context, r BulkRequest, all iter.Seq2[candidate, error]) (BulkResult, error) {
	b := bulk{keys: map[[32]byte]bool{}}
	var running sync.WaitGroup
	slots := make(chan struct{}, bulkAtOnce)
	for c, err := range all {
		if err == nil {
			err = b.stopped()
		}
		if err != nil {
			b.countOutcome("", false, err)
			break
		}

		slots <- struct{}{}
		running.Go(func() {
			refused, err := rev.revokeOne(ctx, r, &c)
			b.countOutcome(c.serial, refused, err)
			b.compromised(r, &c, err)
			<-slots
		})
	}
	running.Wait()

	if len(b.keys) > 0 {
		otherKinds, err := rev.revokeOtherKinds(ctx, b.keys, r.Requester, r.Reason)
		b.res.OtherKinds = otherKinds
		b.stop = cmp.Or(b.stop, err)

		if r.SameKey && b.stop == nil {
			b.stop = rev.revokeOthers(ctx, &b, r)
		}
		others, err := rev.leftValid(ctx, b.keys)
		b.res.SameKey, b.stop = others, cmp.Or(b.stop, err)
	}

	slices.SortFunc(b.res.Failed, func(x, y BulkFailure) int { return strings.Compare(x.Serial, y.Serial) })
	return b.res, b.stop
}

// revokeOne revokes a candidate and reports whether an error means that the requester was refused.
func (rev *Revoker) revokeOne(ctx context.Context, r BulkRequest, c *candidate) (refused bool, err error) {
	named := c.cert == nil || c.named
	if c.cert == nil {
		if c.cert, err = rev.inventory.Certificate(ctx, c.serial); err != nil {
			return false, err
		}
	}

	if r.May != nil {
		var denial *refusal.Error
		if err := r.May(c.cert); errors.As(err, &denial) && denial.Code == refusal.NotFound && named && denial.Field == "serial" &&
			len(c.cert.DER) > 0 {
			return true, rev.inventory.Missing(c.serial) // a caller who may not see it gets the same error as for an unknown serial
		} else if err != nil {
			return true, err
		}
	}

	if named {
		if err := c.cert.Unique(); err != nil {
			return false, err
		}
	}

	if c.stored != nil {
		return false, rev.revokeListed(ctx, r, c)
	}

	return false, rev.revokeX509(ctx, Request{
		Issuer:      c.cert.Issuer,
		Serial:      c.cert.Serial,
		Reason:      r.Reason,
		Requester:   r.Requester,
		Client:      r.Client,
		Certificate: c.cert.DER,
		grant:       r.grant,
	})
}

// revokeListed is [Revoker.Revoke] for a certificate whose row was read just now. An already revoked one is skipped: an
// entry that cannot be written causes its whole batch to be rewritten, one by one.
func (rev *Revoker) revokeListed(ctx context.Context, r BulkRequest, c *candidate) error {
	is, err := rev.registry.Issuer(c.cert.Issuer)
	if err != nil {
		return err
	}
	if v := c.cert.Revoked; v != nil && !givesWayTo(v.Reason, r.Reason) {
		return rev.alreadyRevoked(is, c.cert.Serial)
	}

	err = rev.revokeStored(ctx,
		pending{is: is, serial: c.stored.Serial, reason: r.Reason, requester: r.Requester, client: r.Client, grant: r.grant}, c.stored)
	if errors.Is(err, audit.ErrExists) {
		return rev.alreadyRevoked(is, c.cert.Serial)
	}
	if err != nil {
		return err
	}

	return rev.publish(is)
}

// givesWayTo reports whether a certificate that is revoked for one reason can be revoked again for another: see
// [Revoker.Revoke].
func givesWayTo(r, next ca.Reason) bool {
	return r == ca.CertificateHold && next != ca.CertificateHold || next == ca.KeyCompromise && r != ca.KeyCompromise
}

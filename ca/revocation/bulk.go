package revocation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"sync"
	"time"

	"chancery/ca"
	"chancery/internal/refusal"
)

// BulkRequest holds the parameters shared by the revocations of a bulk operation.
type BulkRequest struct {
	Reason    ca.Reason
	Requester string
	Client    string
	Comment   string // as in [Request]
	// May returns an error for a certificate that the caller may not revoke, which is then skipped. If nil, all are allowed.
	May func(*ca.Certificate) error
	// Counted, if not nil, is a further check of the certificates that a search finds, but not of those that they cover.
	Counted func(*ca.Certificate) error
	// Since is when the keys were compromised, or zero.
	Since time.Time
	Extent

	grant [32]byte // the hash of the officers' grant, if they approved the operation
}

func (r BulkRequest) scope() Scope { return Scope{Extent: r.Extent, Reason: r.Reason, Since: r.Since} }

// single returns the request for one certificate of the operation.
func (r BulkRequest) single(c *ca.Certificate, as ca.Revocation) Request {
	return Request{
		Issuer: c.Issuer, Serial: c.Serial, Certificate: c.DER, Reason: as.Reason, Since: as.Since, Extent: r.Extent,
		Comment: r.Comment, Requester: r.Requester, Client: r.Client, grant: r.grant,
	}
}

// BulkResult is the outcome of many revocations.
type BulkResult struct {
	Revoked int
	Already int // were already revoked; dates and reasons are unchanged
	Failed  []BulkFailure
	// Also are those of the revoked certificates that were not named, but covered.
	Also []*ca.Certificate
	// OtherKinds counts the certificates of other kinds than X.509 that were revoked because they have a compromised key.
	OtherKinds int
	// Unpublished says, for each issuer whose key is lost, that no CRL carries its revocations. They count as Revoked or Already.
	Unpublished []string
	// Delayed is the result of [Revoker.Delays] for the revoked certificates.
	Delayed []string
	// SameKey are certificates that are still valid although their key was compromised: the certificates that have the key of a certificate
	// that was revoked for that reason. After an error it has the certificates that could still be found.
	SameKey []*ca.Certificate
}

func (r *BulkResult) noteUnpublished(texts ...string) {
	r.Unpublished = slices.Compact(slices.Sorted(slices.Values(append(r.Unpublished, texts...))))
}

// checkBulk refuses a reason or a date that is not valid, and returns the request as it is carried out.
func (rev *Revoker) checkBulk(ctx context.Context, r BulkRequest) (BulkRequest, error) {
	if err := checkReason(r.Reason, false); err != nil {
		return r, err
	}
	if err := CheckSince(r.Reason, r.Since, rev.cfg.Now()); err != nil {
		return r, err
	}

	r.Since = wholeSecond(r.Since)
	return r, nil
}

// BulkFailure is a certificate that was not revoked, and why.
type BulkFailure struct {
	Serial string
	Err    error // a [*refusal.Error], or what May returned
}

// Bounds of bulk revocation.
const (
	bulkAtOnce   = 512 // concurrent revocations: the audit log writes them together, and a batch costs as much as one
	bulkPage     = 256 // certificates that are read at once
	bulkFailures = 1000
)

// RevokeMany revokes certificates by their serials, each with an entry of its own. It streams them, so there can be any number. An error
// means that it stopped, e.g. because the audit log is unavailable; completed revocations remain, and the same serials may be given again.
// After [bulkFailures] failures it stops, too.
func (rev *Revoker) RevokeMany(ctx context.Context, r BulkRequest, serials iter.Seq2[string, error]) (BulkResult, error) {
	r, err := rev.checkBulk(ctx, r)
	if err != nil {
		return BulkResult{}, err
	}

	return rev.revokeAll(ctx, &bulk{}, r, func(yield func(candidate, error) bool) {
		var page []string
		flush := func() bool {
			found, err := rev.findBySerials(ctx, page)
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

// findBySerials finds the certificates of many serials with one query. For a serial that is malformed, ambiguous or unknown, the
// candidate has only the text. revokeOne then looks it up individually, which gives the exact refusal.
func (rev *Revoker) findBySerials(ctx context.Context, page []string) ([]candidate, error) {
	out := make([]candidate, len(page))
	var octets [][]byte
	var places []int // of each in the page
	for i, text := range page {
		out[i].serial = text
		if n, err := ca.ReadSerial(text); err == nil && n.Decimal == nil {
			octets = append(octets, n.Octets)
			places = append(places, i)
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

	// A serial that two issuers have used is ambiguous, and is left to the individual lookup.
	unique := map[string]*ca.StoredCertificate{}
	for i := range found {
		if serial := string(found[i].Serial); unique[serial] != nil || elsewhere[serial] {
			elsewhere[serial] = true
			delete(unique, serial)
		} else {
			unique[serial] = &found[i]
		}
	}

	for n, i := range places {
		if s := unique[string(octets[n])]; s != nil {
			out[i].cert = rev.registry.Describe(s)
			out[i].stored = s
			out[i].bySerial = true
		}
	}

	return out, nil
}

// RevokeFound revokes every certificate that a search finds, newest first. Certificates that are revoked or issued while it
// runs do not affect the others.
func (rev *Revoker) RevokeFound(ctx context.Context, r BulkRequest, q ca.Query) (BulkResult, error) {
	r, err := rev.checkBulk(ctx, r)
	if err != nil {
		return BulkResult{}, err
	}
	if len(q.Terms) == 0 {
		return BulkResult{}, refusal.New(refusal.NotFound, "query", "it has no search terms, so it would match everything")
	}

	q.Before = 0
	q.Limit = bulkPage
	q.Exhaustive = cmp.Or(q.Exhaustive, &ca.InventoryCheck{})
	return rev.revokeAll(ctx, &bulk{}, r, func(yield func(candidate, error) bool) {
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

// RevokeKey blocks a key, and revokes its valid certificates of all kinds, and what those [Revoker.Cover].
func (rev *Revoker) RevokeKey(ctx context.Context, r BulkRequest, key [32]byte) (BulkResult, error) {
	r, err := rev.checkBulk(ctx, r)
	if err != nil {
		return BulkResult{}, err
	}

	// The key is blocked first, so that no new certificate for it can be recorded behind the search below.
	err = rev.BlockKey(ctx, KeyChange{Key: key, Reason: r.Reason.String(), Requester: r.Requester, Client: r.Client})
	if err != nil {
		return BulkResult{}, err
	}

	// A hold is not applied to the other kinds, because their revocations could never be released.
	b := &bulk{}
	if r.Reason != ca.CertificateHold {
		if b.res.OtherKinds, err = rev.revokeOtherKinds(ctx, map[[32]byte]bool{key: true}, r.Requester, r.Reason); err != nil {
			return b.res, err
		}
	}

	// The key was named, so a compromise covers it even if it has no valid certificate.
	r.SameKey = true
	b.named = []*ca.Certificate{{Key: key}}

	return rev.revokeAll(ctx, b, r, rev.validWithKey(ctx, key))
}

// validWithKey yields the certificates of a key that are valid or on hold.
func (rev *Revoker) validWithKey(ctx context.Context, key [32]byte) iter.Seq2[candidate, error] {
	return func(yield func(candidate, error) bool) {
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
	}
}

// candidate is a certificate to be revoked.
type candidate struct {
	serial   string                // as it was given
	cert     *ca.Certificate       // nil if it must still be looked up
	stored   *ca.StoredCertificate // its row, if that was read just now
	bySerial bool                  // the certificate was found by its serial, and not by a search
}

// revokeAll revokes candidates as they come, and then what they cover. Each has an entry of its own, so the operation is not atomic: after
// an error or a crash, the certificates that were recorded stay revoked, and it can be repeated.
func (rev *Revoker) revokeAll(ctx context.Context, b *bulk, r BulkRequest, all iter.Seq2[candidate, error]) (BulkResult, error) {
	untilStopped := func(yield func(candidate) bool) {
		for c, err := range all {
			b.stopFor(err)
			if b.stopped() || !yield(c) {
				return
			}
		}
	}

	concurrently(untilStopped, func(c candidate) {
		refused, err := rev.revokeOne(ctx, r, &c)
		if errors.Is(err, ca.ErrArchived) {
			c.serial = c.cert.Serial // as [bulk.noteAlso] looks for it
		}
		b.countOutcome(c.serial, refused, err)

		revoked := isRecorded(err) || errors.Is(err, ca.ErrArchived)
		if revoked {
			b.noteNamed(c.cert)
		}
	})

	// Even if the operation stopped early, some holders are now meant to be locked out.
	rev.finish(ctx, b, r)
	if r.Reason == ca.KeyCompromise {
		stillValid, err := rev.findStillValid(ctx, b.keys())
		b.res.SameKey = stillValid
		b.stopFor(err)
	}

	b.res.Delayed = rev.Delays(slices.Concat(b.named, b.res.Also))
	return b.result()
}

// finish revokes what follows from the revocation of the named certificates.
func (rev *Revoker) finish(ctx context.Context, b *bulk, r BulkRequest) {
	if len(b.named) == 0 {
		return
	}

	if r.Reason == ca.KeyCompromise {
		otherKinds, err := rev.revokeOtherKinds(ctx, b.keys(), r.Requester, r.Reason)
		b.res.OtherKinds += otherKinds
		b.stopFor(err)
	}
	b.stopFor(rev.revokeCovered(ctx, b, r, b.named))
}

// concurrently calls fn for all items, up to [bulkAtOnce] at a time.
func concurrently[T any](items iter.Seq[T], fn func(T)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, bulkAtOnce)
	for item := range items {
		slots <- struct{}{}
		running.Go(func() {
			fn(item)
			<-slots
		})
	}
	running.Wait()
}

// revokeOne revokes a candidate. refused reports that the error came from a check of r, and so concerns only this certificate.
func (rev *Revoker) revokeOne(ctx context.Context, r BulkRequest, c *candidate) (refused bool, err error) {
	bySerial := c.cert == nil || c.bySerial
	if c.cert == nil {
		if c.cert, err = rev.inventory.Certificate(ctx, c.serial); err != nil {
			return false, err
		}
	}

	if r.May != nil {
		if err := r.May(c.cert); err != nil {
			// A caller who may not see the certificate gets the same error as for an unknown serial, and so cannot probe for it.
			// A certificate without DER is refused in the same way for another reason, whose explanation is kept.
			hidden := isSerialNotFound(err) && len(c.cert.DER) > 0
			if bySerial && hidden {
				return true, rev.inventory.Missing(c.serial)
			}
			return true, err
		}
	}

	if r.Counted != nil {
		if err := r.Counted(c.cert); err != nil {
			return true, err
		}
	}

	if bySerial {
		if err := c.cert.Unique(); err != nil {
			return false, err
		}
	}

	if c.stored != nil {
		return false, rev.revokeListed(ctx, r, c)
	}

	return false, rev.revokeX509(ctx, r.single(c.cert, ca.Revocation{Reason: r.Reason, Since: r.Since}))
}

// isSerialNotFound reports whether err is a refusal that says that there is no certificate with a serial.
func isSerialNotFound(err error) bool {
	denial, ok := errors.AsType[*refusal.Error](err)
	if !ok {
		return false
	}
	return denial.Code == refusal.NotFound && denial.Field == "serial"
}

// revokeListed is [Revoker.revokeX509] for a certificate whose row was read just now.
func (rev *Revoker) revokeListed(ctx context.Context, r BulkRequest, c *candidate) error {
	is, err := rev.registry.Issuer(c.cert.Issuer)
	if err != nil {
		return err
	}

	// The database would refuse a second revocation too. But one entry that fails makes the audit log write its whole batch again, entry by
	// entry, so the revocations that are known to fail are not submitted.
	if next := (ca.Revocation{Reason: r.Reason, Since: r.Since}); !next.Replaces(c.cert.Revoked) {
		return rev.alreadyRevoked(is, c.cert.Serial)
	}

	w := pendingRevocation{
		is: is, serial: c.stored.Serial, reason: r.Reason, comment: r.Comment, since: r.Since,
		requester: r.Requester, client: r.Client, grant: r.grant, limited: r.Only,
	}
	err = rev.revokeStored(ctx, w, c.stored)
	if errors.Is(err, ca.ErrAlreadyRevoked) {
		return rev.alreadyRevoked(is, c.cert.Serial)
	}
	if err != nil {
		return err
	}

	return rev.requestCRL(is)
}

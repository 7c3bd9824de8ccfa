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
	// SameKey revokes with each certificate all others that have its key, if the reason is KeyCompromise.
	SameKey bool
	// Since is when the keys were compromised, or zero. A date is a fact about the key, so it implies SameKey.
	Since time.Time

	grant [32]byte // the hash of the officers' grant, if they approved the operation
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
	// SameKey are certificates that are still valid although their key was compromised: the certificates that have the key of a certificate
	// that was revoked for that reason. After an error it has the certificates that could still be found.
	SameKey []*ca.Certificate
}

func (r *BulkResult) noteUnpublished(texts ...string) {
	r.Unpublished = slices.Compact(slices.Sorted(slices.Values(append(r.Unpublished, texts...))))
}

// addOthers adds the outcome for further certificates of the same keys.
func (r *BulkResult) addOthers(more BulkResult) {
	r.Revoked += more.Revoked
	r.Failed = append(r.Failed, more.Failed...)
	r.OtherKinds += more.OtherKinds
	r.noteUnpublished(more.Unpublished...)
}

// checkBulk refuses a reason or a date that is not valid, and returns the request as it is carried out.
func (rev *Revoker) checkBulk(ctx context.Context, r BulkRequest) (BulkRequest, error) {
	if err := checkReason(r.Reason, false); err != nil {
		return r, err
	}
	if err := rev.mayDate(ctx, r.Reason, r.Since); err != nil {
		return r, err
	}

	r.Since = wholeSecond(r.Since)
	r.SameKey = r.SameKey || !r.Since.IsZero()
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

	return rev.revokeAll(ctx, r, func(yield func(candidate, error) bool) {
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

// RevokeKey blocks a key and revokes every certificate that has it and is valid, including certificates of other kinds. A compromise
// reaches all that are [Revoker.Exposed].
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
	otherKinds := 0
	if r.Reason != ca.CertificateHold {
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
	if err != nil {
		return result, err
	}
	if r.Reason != ca.KeyCompromise {
		return result, nil
	}

	more, err := rev.revokeExposed(ctx, r, key)
	result.addOthers(more)
	return result, err
}

// candidate is a certificate to be revoked.
type candidate struct {
	serial   string                // as it was given
	cert     *ca.Certificate       // nil if it must still be looked up
	stored   *ca.StoredCertificate // its row, if that was read just now
	bySerial bool                  // the certificate was found by its serial, and not by a search
}

// bulk collects the outcomes of concurrent revocations.
type bulk struct {
	mu   sync.Mutex
	res  BulkResult
	stop error             // the first error that ends the whole operation
	keys map[[32]byte]bool // the keys of the certificates that were revoked for keyCompromise

	// signers are the keys whose expired and revoked certificates matter too. Looking at the certificates of every key would double the
	// work of a mass revocation.
	signers map[[32]byte]bool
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

	concernsOnlyThisOne := isRefusal || refused
	switch {
	case WasRevoked(err):
		b.res.Already++
	case err == nil, unpublished:
		b.res.Revoked++
	case concernsOnlyThisOne && len(b.res.Failed) < bulkFailures:
		b.res.Failed = append(b.res.Failed, BulkFailure{serial, err})
	case b.stop == nil:
		b.stop = err
	}
}

// revokeAll revokes candidates as they come, up to [bulkAtOnce] at a time. Each has an entry of its own, so the operation is not atomic:
// after an error or a crash, the certificates that were recorded stay revoked, and it can be repeated.
func (rev *Revoker) revokeAll(ctx context.Context, r BulkRequest, all iter.Seq2[candidate, error]) (BulkResult, error) {
	b := bulk{keys: map[[32]byte]bool{}, signers: map[[32]byte]bool{}}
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
			b.noteCompromisedKey(r, &c, err)
			<-slots
		})
	}
	running.Wait()

	// Even if the operation stopped early, some keys are now known to be compromised. Their other kinds of certificates are
	// still revoked, and the caller is still told which certificates with these keys remain valid.
	if len(b.keys) > 0 {
		otherKinds, err := rev.revokeOtherKinds(ctx, b.keys, r.Requester, r.Reason)
		b.res.OtherKinds = otherKinds
		b.stop = cmp.Or(b.stop, err)

		if r.SameKey && b.stop == nil {
			b.stop = rev.revokeOthers(ctx, &b, r)
		}

		b.res.SameKey, err = rev.findStillValid(ctx, b.keys)
		b.stop = cmp.Or(b.stop, err)
	}

	slices.SortFunc(b.res.Failed, func(x, y BulkFailure) int { return strings.Compare(x.Serial, y.Serial) })
	return b.res, b.stop
}

// revokeOne revokes a candidate. refused reports that the error came from r.May, and so concerns only this certificate.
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

	if bySerial {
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
		Comment:     r.Comment,
		Since:       r.Since,
		Requester:   r.Requester,
		Client:      r.Client,
		Certificate: c.cert.DER,
		grant:       r.grant,
	})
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
		requester: r.Requester, client: r.Client, grant: r.grant,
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

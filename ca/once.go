package ca

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
)

// Once identifies an idempotent request: repeating it with the same key gets the same certificate, for a day.
type Once struct {
	Key  [32]byte // a digest of the requester and the header Idempotency-Key
	Body [32]byte // a digest of what was asked for
}

// onceLifetime is how long a repetition is recognized.
const onceLifetime = 24 * time.Hour

// PutOnce commits with the intent of a certificate that was requested with an idempotency key. It fails with audit.ErrConflict if
// the key already has a certificate, or an attempt is in progress. It replaces an attempt that failed.
type PutOnce struct {
	Once
	Issuer  [32]byte
	Serial  []byte
	At      time.Time
	Expired time.Time // older records are forgotten
}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutOnce) RowChange() {}

// Repeated is a request that was made before.
type Repeated struct {
	Body   [32]byte
	Issuer [32]byte
	Serial []byte
	Open   bool // its intent is not closed yet
}

// ErrInProgress means that a request with the same key is in progress.
var ErrInProgress = errors.New("a request with the same key is in progress")

// Repeat returns the certificate that an earlier request with the same idempotency key got, or nil if there is none. It returns a
// [*refusal.Error] if that request was different, and [ErrInProgress] if it has not ended.
func (a *Authority) Repeat(ctx context.Context, once Once) (*Certificate, error) {
	r, err := a.cfg.Storage.Certificates.Repeated(ctx, once.Key, a.cfg.Now().Add(-onceLifetime))
	if errors.Is(err, audit.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("looking for an earlier request: %w", err)
	}
	if r.Body != once.Body {
		return nil, refusal.New(refusal.KeyReused, "Idempotency-Key", "the key was used for another request; a new request needs a new key")
	}
	if r.Open {
		return nil, ErrInProgress
	}

	s, err := a.cfg.Storage.Certificates.Certificate(ctx, r.Issuer, r.Serial)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, nil // the earlier attempt ended without a certificate, so the request may be made again
	}
	if err != nil {
		return nil, fmt.Errorf("reading the certificate of an earlier request: %w", err)
	}

	return a.Registry.Describe(s), nil
}

// onceRow returns the row that ties an idempotency key to the serial of this attempt.
func (a *Authority) onceRow(o Once, p *Prepared) PutOnce {
	now := a.cfg.Now()
	return PutOnce{Once: o, Issuer: p.issuer.spki, Serial: p.serial, At: now, Expired: now.Add(-onceLifetime)}
}

// IssueOnce is Prepare and Issue for a request that may be repeated.
func (a *Authority) IssueOnce(ctx context.Context, r Request, o Once) (*Certificate, error) {
	for try := 1; ; try++ {
		issued, err := a.Repeat(ctx, o)
		if err != nil {
			return nil, err
		}
		if issued != nil {
			return issued, nil
		}

		p, err := a.Prepare(ctx, r)
		if err != nil {
			return nil, err
		}

		// The idempotency key commits with the intent, so of two concurrent requests only one reaches an HSM. The other gets a
		// conflict, and finds the winner in its next round.
		c, err := a.Issue(ctx, p, RowChanges{Intent: []audit.RowChange{a.onceRow(o, p)}})
		retry := errors.Is(err, ErrSerialTaken) || errors.Is(err, audit.ErrConflict)
		if !retry || try == maxSerialTries {
			return c, err
		}
	}
}

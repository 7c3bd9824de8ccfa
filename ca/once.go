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
	Key  [32]byte // of requester and Idempotency-Key
	Body [32]byte // of what was asked for
}

// onceLife is how long a repetition is recognized.
const onceLife = 24 * time.Hour

// PutOnce commits with the intent of a certificate that was asked for with a key. audit.ErrConflict
// if the key has a certificate, or an attempt is in progress; one that failed is replaced.
type PutOnce struct {
	Once
	Issuer  [32]byte
	Serial  []byte
	At      time.Time
	Expired time.Time // older records are forgotten
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (PutOnce) Projection() {}

// Repeated is a request that was made before.
type Repeated struct {
	Body   [32]byte
	Issuer [32]byte
	Serial []byte
	Open   bool // it is in progress
}

// ErrInProgress means that a request with the same key is in progress.
var ErrInProgress = errors.New("a request with the same key is in progress")

// Repeat finds the certificate that a request with the same key got, nil if there is none yet. Errors: *refusal.Error if that
// request was different, [ErrInProgress].
func (a *Authority) Repeat(ctx context.Context, once Once) (*Certificate, error) {
	r, err := a.cfg.Storage.Certificates.Repeated(ctx, once.Key, a.cfg.Now().Add(-onceLife))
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
		return nil, nil // it failed
	}
	if err != nil {
		return nil, err
	}

	return a.Registry.Describe(s), nil
}

// once returns the row of an attempt.
func (a *Authority) once(o Once, p *Prepared) PutOnce {
	now := a.cfg.Now()
	return PutOnce{Once: o, Issuer: p.issuer.spki, Serial: p.serial, At: now, Expired: now.Add(-onceLife)}
}

// IssueOnce is Prepare and Issue for a request that may be repeated.
func (a *Authority) IssueOnce(ctx context.Context, r Request, o Once) (*Certificate, error) {
	for try := 1; ; try++ {
		if c, err := a.Repeat(ctx, o); c != nil || err != nil {
			return c, err
		}

		p, err := a.Prepare(ctx, r)
		if err != nil {
			return nil, err
		}

		c, err := a.Issue(ctx, p, Projections{Intent: []audit.Projection{a.once(o, p)}})
		if again := errors.Is(err, ErrSerialTaken) || errors.Is(err, audit.ErrConflict); !again || try == maxDraws {
			return c, err
		}
	}
}

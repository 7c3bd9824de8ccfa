package algorithms

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
)

// ErrCounting means that the certificates are still being counted. The count continues, and a later call gets its result.
var ErrCounting = errors.New("the certificates are still being counted; ask again in a moment")

const (
	patience = 2 * time.Second // how long a caller waits for a count
	keptFor  = 5 * time.Minute // how long the result of a slower count is reused
)

// count is one pass over the valid certificates. Its other fields may be read once done is closed.
type count struct {
	done      chan struct{}
	at        time.Time
	groups    map[Kind]Group
	err       error
	keptUntil time.Time
}

func (c *count) outdated() bool {
	select {
	case <-c.done:
		return !time.Now().Before(c.keptUntil)
	default:
		return false
	}
}

// counted returns a recent count. Only one count runs at a time, and all callers share it.
func (s *Service) counted(ctx context.Context) (*count, error) {
	s.mu.Lock()
	if s.last == nil || s.last.outdated() {
		s.last = &count{done: make(chan struct{}), at: s.Now(), groups: map[Kind]Group{}}
		go s.last.run(context.WithoutCancel(ctx), s.Certificates) // the count fails when the database closes
	}

	c := s.last
	s.mu.Unlock()

	select {
	case <-c.done:
		return c, c.err
	case <-time.After(patience):
		return nil, ErrCounting
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *count) run(ctx context.Context, from Certificates) {
	defer close(c.done)

	begin := time.Now()
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()

	if err := from.Walk(ctx, c.at, c.add); err != nil {
		c.err = fmt.Errorf("counting certificates: %w", err)
		return
	}
	if time.Since(begin) >= patience {
		c.keptUntil = time.Now().Add(keptFor)
	}
}

func (c *count) add(issuer, profile string, notAfter time.Time, der []byte) {
	kind := Kind{Issuer: issuer, Profile: profile, Key: Unknown, Signature: Unknown}
	if x, err := certfile.Parse(der); err == nil {
		if x.IsCA {
			return
		}
		kind.Key = keyOf(x)
		kind.Signature = signatureOf(x)
	}

	g := c.groups[kind]
	g.Kind = kind
	g.Certificates++
	if notAfter.After(g.LastExpiry) {
		g.LastExpiry = notAfter
	}
	c.groups[kind] = g
}

func keyOf(x *x509.Certificate) string {
	return cmp.Or(keyalg.UsualName(x.RawSubjectPublicKeyInfo, false), Unknown)
}

func signatureOf(x *x509.Certificate) string {
	if x.SignatureAlgorithm == x509.UnknownSignatureAlgorithm {
		return Unknown
	}
	return x.SignatureAlgorithm.String()
}

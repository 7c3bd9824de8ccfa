package renewal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
)

// Halfway returns when a certificate that renews itself is usually due. That leaves time for many attempts before its renewal
// counts as overdue, at two thirds of its lifetime.
func Halfway(notBefore, notAfter time.Time) time.Time {
	return notBefore.Add(notAfter.Sub(notBefore) / 2)
}

// Schedule says when the certificates that renew themselves are due.
type Schedule struct {
	// Window returns the newest window that was set since a time for a certificate or its issuer, or audit.ErrNotFound.
	Window func(ctx context.Context, serial, issuer string, since time.Time) (Window, error)
	Entry  func(ctx context.Context, index uint64) (audit.Leaf, error)
}

// Due returns when a certificate should be renewed: [Halfway], or at the start of its wave if an early renewal was requested.
func (s Schedule) Due(ctx context.Context, c *ca.Certificate) (time.Time, error) {
	usual := Halfway(c.NotBefore, c.NotAfter)
	window, err := s.windowOf(ctx, c)
	if errors.Is(err, audit.ErrNotFound) {
		return usual, nil
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("reading the renewal window: %w", err)
	}

	if early := window.Wave(c.Serial).Start; early.Before(usual) {
		return early, nil
	}
	return usual, nil
}

func (s Schedule) windowOf(ctx context.Context, c *ca.Certificate) (Window, error) {
	window, err := s.Window(ctx, c.Serial, c.Issuer, c.NotBefore)
	if err != nil {
		return Window{}, err
	}

	// A certificate is backdated, so the successor that a window has caused may seem older than that window.
	issuance, err := s.Entry(ctx, c.Done)
	if errors.Is(err, audit.ErrNotFound) || errors.Is(err, archive.ErrUnreadable) { // it is old enough to be archived
		return window, nil
	}
	if err != nil {
		return Window{}, err
	}
	return s.Window(ctx, c.Serial, c.Issuer, issuance.Time)
}

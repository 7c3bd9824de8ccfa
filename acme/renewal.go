package acme

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/ca/renewal"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// renewals tells clients when to renew, and checks what an order replaces (RFC 9773).
type renewals struct{ cfg *Config }

// SetWindow tells the holders of certificates to renew at a different time from usual.
type SetWindow struct {
	Serials []string // lower-case hex; none: all of the issuer's
	Issuer  string   // name
	Window  renewal.Window
	Now     time.Time
}

// RowChange marks the change as one that package audit commits.
func (SetWindow) RowChange() {}

// certID names a certificate as clients do (RFC 9773 §4.1).
func certID(c *x509.Certificate) string {
	serial := c.SerialNumber.Bytes()

	// The serial has the bytes of its DER encoding, in which a positive number with the top bit set begins with a zero.
	if len(serial) > 0 && serial[0]&0x80 != 0 {
		serial = append([]byte{0}, serial...)
	}
	return base64.RawURLEncoding.EncodeToString(c.AuthorityKeyId) + "." + base64.RawURLEncoding.EncodeToString(serial)
}

// parseCertID is the inverse of [certID]. The serial has no leading zeros.
func parseCertID(id string) (keyID, serial []byte, ok bool) {
	key, number, _ := strings.Cut(id, ".")
	keyID, keyErr := base64.RawURLEncoding.Strict().DecodeString(key)
	serial, serialErr := base64.RawURLEncoding.Strict().DecodeString(number)

	tooLong := len(serial) > 21 || len(key) > 64
	ok = keyErr == nil && serialErr == nil && len(serial) > 0 && !tooLong
	return keyID, bytes.TrimLeft(serial, "\x00"), ok
}

// byCertID finds a certificate of this CA by the identifier of RFC 9773 §4.1. If there is none, the error is a [*Problem].
func (rn *renewals) byCertID(ctx context.Context, id string) (*ca.Certificate, *x509.Certificate, error) {
	unknown := problem(http.StatusNotFound, Malformed,
		"this CA has no such certificate; a certificate is identified by its authorityKeyIdentifier and serial number, "+
			"both in base64url without padding, separated by a dot (RFC 9773 §4.1)")
	_, serial, ok := parseCertID(id)
	if !ok {
		return nil, nil, unknown
	}

	c, err := rn.cfg.Authority.Certificate(ctx, hex.EncodeToString(serial))
	var denial *refusal.Error
	if errors.Is(err, audit.ErrNotFound) || errors.As(err, &denial) {
		return nil, nil, unknown
	}
	if err != nil {
		return nil, nil, fmt.Errorf("looking up certificate: %w", err)
	}

	cert, err := certfile.Parse(c.DER)
	if err != nil { // of some imported certificates only the serial is known
		return nil, nil, unknown
	}

	// The lookup used only the serial. This compares the authority key identifier too.
	if certID(cert) != id {
		return nil, nil, unknown
	}

	return c, cert, nil
}

// renewalInfo implements RFC 9773 §4.2. Anyone who knows a certificate may ask.
func (rn *renewals) renewalInfo(ctx context.Context, id string) (*reply, error) {
	c, cert, err := rn.byCertID(ctx, id)
	if errors.As(err, new(*Problem)) {
		return rn.lostCertificateInfo(ctx, id, err)
	}
	if err != nil {
		return nil, err
	}

	w, err := rn.window(ctx, c, cert)
	if err != nil {
		return nil, err
	}
	lifetime := cert.NotAfter.Sub(cert.NotBefore)
	return windowReply(w, min(6*time.Hour, max(lifetime/100, time.Minute))), nil
}

// lostCertificateInfo tells the holder of a certificate that was lost in a disaster, and so revoked, to renew now. For any other
// certificate it returns unknown.
func (rn *renewals) lostCertificateInfo(ctx context.Context, id string, unknown error) (*reply, error) {
	keyID, serial, ok := parseCertID(id)
	if !ok {
		return nil, unknown
	}

	revoked, err := rn.cfg.Authority.SerialRevoked(ctx, keyID, serial)
	if err != nil {
		return nil, fmt.Errorf("looking up a revocation: %w", err)
	}
	if !revoked {
		return nil, unknown
	}

	now := rn.cfg.Now()
	return windowReply(renewal.Window{Start: now.Add(-2 * time.Hour), End: now.Add(-time.Hour)}, time.Hour), nil
}

func windowReply(w renewal.Window, retryAfter time.Duration) *reply {
	// Rounding can leave an empty window, which clients could not use (RFC 9773 §4.2).
	w.Start = w.Start.Truncate(time.Second)
	w.End = w.End.Truncate(time.Second)
	if !w.End.After(w.Start) {
		w.End = w.Start.Add(time.Second)
	}

	type window struct {
		Start string `json:"start"`
		End   string `json:"end"`
	}
	return &reply{retryAfter: retryAfter, body: struct {
		Window window `json:"suggestedWindow"`
		Why    string `json:"explanationURL,omitempty"`
	}{window{timestamp(w.Start), timestamp(w.End)}, w.Why}}
}

// window returns the window that was set for the certificate. By default it starts at two thirds of the lifetime and lasts a
// twentieth of it, so that certificates issued together are not renewed together. If the certificate or its issuer is
// revoked, the window is in the past.
func (rn *renewals) window(ctx context.Context, c *ca.Certificate, cert *x509.Certificate) (renewal.Window, error) {
	if c.Revoked != nil || c.Cut {
		return renewal.Window{Start: cert.NotBefore, End: cert.NotBefore.Add(time.Second)}, nil
	}

	lifetime := cert.NotAfter.Sub(cert.NotBefore)
	usual := renewal.Window{Start: cert.NotBefore.Add(lifetime * 2 / 3), End: cert.NotBefore.Add(lifetime*2/3 + lifetime/20)}
	set, err := rn.cfg.Storage.Orders.ACMEWindow(ctx, c.Serial, c.Issuer, cert.NotBefore)
	switch {
	case errors.Is(err, audit.ErrNotFound):
		return usual, nil
	case err != nil:
		return renewal.Window{}, fmt.Errorf("reading the renewal window: %w", err)
	}

	set = set.Wave(c.Serial)

	// An administrator's window can only bring a renewal forward.
	if set.Start.After(usual.Start) {
		usual.Why = set.Why
		return usual, nil
	}
	if set.End.After(usual.End) {
		set.End = usual.End
	}

	return set, nil
}

// replacedCertificate returns the certificate that an order replaces (RFC 9773 §5), or "". If this account cannot renew it, the
// order is treated and charged like any other: clients name whatever certificate is in their folder, even after a move from
// another CA, account or directory, and many of them give up when refused.
func (rn *renewals) replacedCertificate(ctx context.Context, req *request, id string, names []san.Name) (string, error) {
	if id == "" {
		return "", nil
	}

	// A certificate that has left for the archive has expired, and a new order must not depend on reading it.
	c, _, err := rn.byCertID(ctx, id)
	if errors.As(err, new(*Problem)) || errors.Is(err, archive.ErrUnreadable) {
		return "", nil
	}
	if err != nil {
		return "", err
	}

	// A replacement is exempt from the limits on orders, so it must really renew a certificate of this account.
	ownCertificate := c.Requester == requester(req.account.ID)
	if !ownCertificate || !sharesName(c.Names, names) {
		return "", nil
	}

	already, err := rn.cfg.Storage.Orders.ACMEReplaced(ctx, id)
	if err != nil {
		return "", fmt.Errorf("looking for a successor: %w", err)
	}
	if already {
		return "", problem(http.StatusConflict, AlreadyReplaced,
			"another order has already replaced this certificate; leave replaces out (RFC 9773 §5)")
	}

	return id, nil
}

func sharesName(a, b []san.Name) bool {
	for _, n := range a {
		if slices.Contains(b, n) {
			return true
		}
	}
	return false
}

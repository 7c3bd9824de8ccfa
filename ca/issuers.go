package ca

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
)

// IssuerInfo describes the current state of an issuer, for lists and reports.
type IssuerInfo struct {
	Name, Parent, Key string   // Parent is its own name if no CA here is above it
	ExternalParent    string   // the subject of the external CA that signed its certificate, if one did
	Above             [][]byte // with ExternalParent, the certificates above it, nearest first
	DER               []byte   // its certificate
	Entry             uint64   // the done entry of its certificate, or 0 if this audit log did not issue the certificate
	Default           bool     // the issuer signs requests that name no issuer
	Adopted           bool     // another CA program made its certificate; even as a root it signs requests
	Revoked, Halted   bool
	Lost              bool      // its key was lost with the HSMs
	Closed            bool      // the issuer issues no more certificates
	LastEnds          time.Time // if the issuer is closed, when its last certificate expires; zero if it issued none
	Ends              time.Time // when the first certificate of its chain expires
	Profile           string    // the profile of its certificate, or "" if another CA or audit log issued the certificate
	Successor         string    // see [IssuerSettings]
	Last              bool      // see [IssuerSettings]
	Unusable          string    // why its constraints cannot be applied, so that it signs only CRLs; normally ""
	Cross             []CrossCertificate
	Subordinates      []Subordinate // the CAs with keys elsewhere that it has signed
	OCSP              string        // the name of the key that signs its OCSP responses, or "" if OCSP is off
}

// IsRoot reports whether its certificate is self-signed.
func (i IssuerInfo) IsRoot() bool { return i.Parent == i.Name && i.ExternalParent == "" }

// Issuers lists all issuers by name.
func (reg *Registry) Issuers(ctx context.Context) ([]IssuerInfo, error) {
	standard, err := reg.defaultIssuer(ctx)
	if err != nil {
		return nil, err
	}

	below, err := reg.Subordinates(ctx)
	if err != nil {
		return nil, err
	}

	var out []IssuerInfo
	for _, i := range reg.All() {
		info := IssuerInfo{
			Name:    i.name,
			Parent:  i.parent,
			Key:     i.key.Name(),
			DER:     i.cert.Raw,
			Default: i.name == standard,
			Adopted: i.adoption != nil,
			Revoked: i.revoked.Load(),
			Halted:  i.Halted(),
			Lost:    i.key.Lost(),
		}

		if i.SignedElsewhere() {
			info.ExternalParent = i.cert.Issuer.String()
			info.Above = i.adoption.Above
		}
		info.Subordinates = slices.DeleteFunc(slices.Clone(below), func(s Subordinate) bool { return s.Parent != i.name })
		info.Ends = i.chainEnd()
		info.Successor = i.settings().Successor
		info.Last = i.settings().Last

		if i.unusable != nil {
			info.Unusable = i.unusable.Error()
		}
		if o := i.settings().OCSP; o.Enabled {
			info.OCSP = o.Key
		}

		if info.Closed = i.settings().Closed; info.Closed {
			if info.LastEnds, err = i.lastExpiry(ctx); err != nil {
				return nil, err
			}
		}

		reg.mu.RLock()
		info.Cross = i.cross
		reg.mu.RUnlock()

		// An issuer's certificate is stored among the certificates of its parent. An adopted or restored issuer has no such row.
		if up, err := reg.Issuer(i.parent); err == nil {
			s, err := reg.cfg.Storage.Certificates.Certificate(ctx, up.spki, i.cert.SerialNumber.Bytes())
			if err != nil && !errors.Is(err, audit.ErrNotFound) {
				return nil, fmt.Errorf("reading the certificate of issuer %s: %w", i.name, err)
			}
			if err == nil {
				info.Entry = s.Done
				info.Profile = s.Profile
			}
		}

		out = append(out, info)
	}

	return out, nil
}

// lastExpiry returns when the last certificate of an issuer expires, excluding the certificates of its OCSP responder.
func (i *Issuer) lastExpiry(ctx context.Context) (last time.Time, err error) {
	shards, err := i.registry.cfg.Storage.CRLs.CRLs(ctx, i.spki)
	if err != nil {
		return last, fmt.Errorf("reading the CRLs of issuer %s: %w", i.name, err)
	}

	for _, s := range shards {
		ends, err := i.registry.cfg.Storage.CRLs.LastCertificate(ctx, i.spki, s.Shard, OCSPProfile)
		if err != nil {
			return last, fmt.Errorf("checking when the certificates of %s expire: %w", i.name, err)
		}
		if ends.After(last) {
			last = ends
		}
	}

	return last, nil
}

// defaultIssuer returns the issuer for requests that name none: the issuer that officers chose, or the configured issuer.
func (reg *Registry) defaultIssuer(ctx context.Context) (string, error) {
	r, err := reg.rules(ctx)
	if err != nil {
		return "", err
	}
	if r.issuer != "" {
		return r.issuer, nil
	}
	return reg.cfg.Issuer, nil
}

package ra

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/compromise"
	"chancery/internal/certfile"
)

// Compromise names the keys whose compromise is previewed: by certificates and public keys, or by the name of a key in the HSMs.
type Compromise struct {
	compromise.Request // KeyName, Except, Since and Limit; the service sets the rest

	Serials    []string
	PublicKeys []string
}

// CompromisePreview is the impact of revoking for a compromise, as far as the caller may see it.
type CompromisePreview struct {
	*compromise.Preview

	SignaturesHidden bool // a key is in the HSMs, but the caller may not read the audit log
}

// PreviewCompromise needs the permissions of the revocation itself, and changes nothing. Errors: [compromise.ErrName].
func (s *Service) PreviewCompromise(ctx context.Context, by admin.Principal, c Compromise) (CompromisePreview, error) {
	// A name stands for the versions that have signed, which only the audit log shows.
	if c.KeyName != "" {
		for _, needs := range []rbac.Permission{rbac.RevokeCertificates, rbac.ReadAuditLog} {
			if err := by.Require(needs, rbac.Resource{}); err != nil {
				return CompromisePreview{}, err
			}
		}
	}

	request := c.Request
	request.MaySee = func(cert *ca.Certificate) bool { return by.May(rbac.ReadCertificates, cert.Resource()) }
	request.Signatures = by.May(rbac.ReadAuditLog, rbac.Resource{})

	var err error
	if request.Keys, request.Named, err = s.keysOf(ctx, by, c); err != nil {
		return CompromisePreview{}, err
	}

	preview, err := s.Compromises.Preview(ctx, request)
	if err != nil {
		return CompromisePreview{}, err
	}
	return CompromisePreview{preview, !request.Signatures && preview.KeysElsewhere < len(request.Keys)}, nil
}

// keysOf returns the keys that a compromise names, each once, and the certificates by which it names them.
func (s *Service) keysOf(ctx context.Context, by admin.Principal, c Compromise) (keys [][32]byte, named []*ca.Certificate, err error) {
	add := func(key [32]byte) {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}

	for _, text := range c.PublicKeys {
		key, err := readKey(by, text)
		if err != nil {
			return nil, nil, err
		}
		add(key)
	}

	for _, serial := range c.Serials {
		cert, err := s.FindToRevoke(ctx, by, serial)
		if err != nil {
			return nil, nil, err
		}
		if err := MayRevoke(by, cert); err != nil {
			return nil, nil, err
		}

		parsed, err := certfile.Parse(cert.DER)
		if err != nil {
			return nil, nil, fmt.Errorf("reading stored certificate %s: %w", cert.Serial, err)
		}
		add(ca.KeyOf(parsed))
		named = append(named, cert)
	}

	return keys, named, nil
}

// OtherVersions lists the other versions of a key that have signed. It lists none for a caller who may not read the audit log.
func (s *Service) OtherVersions(ctx context.Context, by admin.Principal, key [32]byte) ([]compromise.Version, error) {
	if !by.May(rbac.ReadAuditLog, rbac.Resource{}) {
		return nil, nil
	}
	return s.Compromises.OtherVersions(ctx, key)
}

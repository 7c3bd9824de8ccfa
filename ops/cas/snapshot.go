package cas

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/ops/requests"
)

// Snapshot is a server's view of its CAs and keys.
type Snapshot struct {
	Issuers []api.Issuer
	Keys    []hsmapi.Key
	HSMs    []hsmapi.HSM

	Policies adminapi.PolicyList `json:"-"` // only if [Ceremony.NeedsPolicies]
	Failed   FailedRotations     `json:"-"` // only for planning a rotation
}

// OfflineHSMs returns the offline HSMs that a step needs: where its key is to be generated, or where the signing key is.
func (h *Snapshot) OfflineHSMs(s *Step) (out []hsmapi.HSM) {
	var names []string
	signer := ""
	switch p := s.Parameters.(type) {
	case admin.IssuerParameters:
		names, signer = p.HSMs, p.Parent
	case requests.RotationParameters:
		names, signer = p.Issuer.HSMs, p.Issuer.Parent
	case admin.CrossParameters:
		signer = p.By
	case admin.SubordinateParameters:
		signer = p.Issuer
	}

	if i, ok := h.Issuer(signer); ok {
		for _, k := range h.Keys {
			if k.Name == i.Key {
				names = slices.Concat(names, k.HSMs)
			}
		}
	}

	for _, m := range h.HSMs {
		if m.Role == hsmstore.RoleOffline && slices.Contains(names, m.Name) {
			out = append(out, m)
		}
	}

	return out
}

// Issuer finds an issuer by name.
func (h *Snapshot) Issuer(name string) (api.Issuer, bool) {
	i := slices.IndexFunc(h.Issuers, func(i api.Issuer) bool { return i.Name == name })
	if i < 0 {
		return api.Issuer{}, false
	}
	return h.Issuers[i], true
}

// signsWithMLDSA reports whether an issuer's key is of that kind.
func (h *Snapshot) signsWithMLDSA(issuer string) bool {
	i, ok := h.Issuer(issuer)
	return ok && slices.ContainsFunc(h.Keys, func(k hsmapi.Key) bool { return k.Name == i.Key && keyalg.IsMLDSA(k.Algorithm) })
}

// hasIssuer checks an existing issuer against what the ceremony wants: a different issuer with the same name is a mistake that no step
// repairs.
func (h *Snapshot) hasIssuer(p admin.IssuerParameters) (string, bool, error) {
	i, ok := h.Issuer(p.Name)
	if !ok {
		return "", false, nil
	}

	cert, err := ParseCertificate(i.Certificate)
	if err != nil {
		return "", false, err
	}

	want, err := certprofile.SubjectDER(p.Subject)
	if err != nil {
		return "", false, err
	}
	if i.Parent != p.Parent || !bytes.Equal(cert.RawSubject, want) {
		return "", false, fmt.Errorf("issuer %s already exists: %s, signed by %s; give the new one another name",
			p.Name, i.Subject, i.Parent)
	}

	return i.SHA256, true, nil
}

func (h *Snapshot) hasCrossCertificate(by, of string) (string, bool, error) {
	i, ok := h.Issuer(of)
	if !ok {
		return "", false, nil
	}

	for _, c := range i.Cross {
		if c.By != by {
			continue
		}
		cert, err := ParseCertificate(c.Certificate)
		if err != nil {
			return "", false, err
		}
		sum := sha256.Sum256(cert.Raw)
		return hex.EncodeToString(sum[:]), true, nil
	}

	return "", false, nil
}

// hasUsableKey reports whether a key was generated, e.g. the key of an issuer by an interrupted step.
func (h *Snapshot) hasUsableKey(name string, purpose audit.Purpose) bool {
	return slices.ContainsFunc(h.Keys, func(k hsmapi.Key) bool {
		return k.Name == name && k.Purpose == purpose.String() && k.State == "usable"
	})
}

// ParseCertificate reads the first certificate of a PEM text.
func ParseCertificate(text string) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, errors.New("the server sent no certificate")
	}
	cert, err := certfile.Parse(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("reading a certificate of the server: %w", err)
	}
	return cert, nil
}

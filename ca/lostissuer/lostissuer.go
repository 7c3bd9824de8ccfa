// Package lostissuer holds the CAs that a restore could not recover, such as an adopted root. They sign nothing any more, but existing
// certificates name the URLs of their certificates and CRLs, so the server continues to serve the last certificates and CRLs.
package lostissuer

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"chancery/ca/crlcache"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Record is a CA as manifests and the database store it.
type Record struct {
	Name        string            `json:"name"`
	Certificate []byte            `json:"certificate"`
	CRLs        map[uint64][]byte `json:"crls,omitempty"` // the last CRLs, by shard
}

// Issuer is a checked [Record].
type Issuer struct {
	Record
	Published map[uint64]*crlcache.CRL // by shard
	spki      []byte
}

// Shards returns the shards that have a CRL, in order.
func (i *Issuer) Shards() []uint64 { return slices.Sorted(maps.Keys(i.Published)) }

// Issuers is a list that never changes.
type Issuers []*Issuer

// Load parses the records, and checks that each CA has signed its CRLs.
func Load(records []Record) (all Issuers, err error) {
	for _, r := range records {
		cert, err := certfile.Parse(r.Certificate)
		if err != nil {
			return nil, fmt.Errorf("certificate of the CA %q: %w", r.Name, err)
		}

		i := &Issuer{Record: r, Published: map[uint64]*crlcache.CRL{}, spki: cert.RawSubjectPublicKeyInfo}
		for shard, der := range r.CRLs {
			l, err := certfile.ParseCRL(der)
			if err == nil {
				err = l.CheckSignatureFrom(cert)
			}
			if err != nil {
				return nil, fmt.Errorf("last CRL of the CA %q: %w", r.Name, err)
			}

			crl := &crlcache.CRL{DER: der, Hash: sha256.Sum256(der), ThisUpdate: l.ThisUpdate, NextUpdate: l.NextUpdate}
			if l.Number != nil {
				crl.Number = l.Number.Uint64()
			}
			i.Published[shard] = crl
		}

		all = append(all, i)
	}

	return all, nil
}

// Named returns the first CA with a name, or nil.
func (all Issuers) Named(name string) *Issuer {
	if at := slices.IndexFunc(all, func(i *Issuer) bool { return i.Name == name }); at >= 0 {
		return all[at]
	}
	return nil
}

// CheckName refuses to give the name of one of these CAs to a CA with another key, which would take over its URLs. spki is that
// key, or nil if it is yet to be generated.
func (all Issuers) CheckName(name string, spki []byte) error {
	if i := all.Named(name); i != nil && !bytes.Equal(i.spki, spki) {
		return refusal.New(refusal.BadProfile, "name",
			"%s is the name of a CA that was not restored, and certificates still name its URLs; choose another", name)
	}
	return nil
}

// In returns the CAs whose certificates are in a chain, nearest first.
func (all Issuers) In(chain [][]byte) (out Issuers) {
	for _, der := range chain {
		if at := slices.IndexFunc(all, func(i *Issuer) bool { return bytes.Equal(i.Certificate, der) }); at >= 0 {
			out = append(out, all[at])
		}
	}
	return out
}

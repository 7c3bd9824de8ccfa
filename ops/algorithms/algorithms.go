// Package algorithms reports how many certificates, CAs and keys use which algorithm, and which of them resist a quantum computer.
// It also writes that as a CycloneDX cryptographic bill of materials.
//
// No table records the algorithms of a certificate. They are read from the valid certificates themselves when somebody asks
// (count.go), so issuance pays nothing, and old and imported certificates need no migration.
package algorithms

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/ops/keys"
)

// Unknown stands for an algorithm that cannot be read, as of an imported certificate of which only the serial is known.
const Unknown = "unknown"

// Resistance says whether something resists a quantum computer.
type Resistance string

// A certificate resists if its key and every signature up to its root do, and partly if only some of them do.
const (
	Yes    Resistance = "yes"
	Partly Resistance = "partly"
	No     Resistance = "no"
)

func resistance(algorithms ...string) Resistance {
	resists := func(name string) bool { return quantumLevels[name] > 0 }
	switch {
	case !slices.ContainsFunc(algorithms, resists):
		return No
	case slices.ContainsFunc(algorithms, func(name string) bool { return !resists(name) }):
		return Partly
	}
	return Yes
}

// quantumLevels are NIST's security categories: FIPS 204 §4, and key search on 256 bits. All other algorithms have 0.
var quantumLevels = map[string]int{keyalg.MLDSA44: 2, keyalg.MLDSA65: 3, keyalg.MLDSA87: 5, keyalg.AES256: 5, keyalg.HMAC256: 5}

// Report is the answer of GET /api/v1/algorithms. Its certificates are the valid certificates, excluding CA certificates.
type Report struct {
	CountedAt    time.Time `json:"counted_at"`
	Certificates int       `json:"certificates"`
	Resistant    int       `json:"resistant"`
	Partly       int       `json:"partly_resistant"`
	// LastClassical is when the last certificate expires that resists only partly or not at all; zero: there is none.
	LastClassical time.Time `json:"last_classical_expiry,omitzero"`

	Algorithms []Use      `json:"algorithms"`
	Groups     []Group    `json:"groups"`
	CAs        []CA       `json:"cas"`
	Keys       []KeyGroup `json:"keys"`
}

// Use counts what has a key of one algorithm.
type Use struct {
	Algorithm    string     `json:"algorithm"`
	Resistant    Resistance `json:"quantum_resistant"`
	Certificates int        `json:"certificates"`
	CAs          int        `json:"cas"`
	Keys         int        `json:"keys"`
}

// Kind holds what the certificates of a [Group] have in common.
type Kind struct {
	Issuer    string `json:"issuer"`
	Profile   string `json:"profile"` // "": imported
	Key       string `json:"key_algorithm"`
	Signature string `json:"signature_algorithm"`
}

// Group counts the certificates of one kind.
type Group struct {
	Kind
	Resistant    Resistance `json:"quantum_resistant"`
	Certificates int        `json:"certificates"`
	LastExpiry   time.Time  `json:"last_expiry"`
}

// CA is a CA whose certificate is neither expired nor revoked.
type CA struct {
	Name      string     `json:"name"`
	Parent    string     `json:"parent,omitzero"`  // "": no CA here is above it
	HSMKey    string     `json:"hsm_key,omitzero"` // "": its key is elsewhere
	Key       string     `json:"key_algorithm"`
	Signature string     `json:"signature_algorithm"`
	Resistant Resistance `json:"quantum_resistant"`
	NotAfter  time.Time  `json:"not_after"`

	cert *x509.Certificate
}

// KeyGroup lists the keys in the HSMs that have one algorithm and purpose. Each version of a key counts as one key.
type KeyGroup struct {
	Algorithm string     `json:"algorithm"`
	Purpose   string     `json:"purpose"`
	Resistant Resistance `json:"quantum_resistant"`
	Names     []string   `json:"names"`
}

// Certificates are the stored certificates.
type Certificates interface {
	// Walk calls fn for each that is neither expired nor revoked. der is empty if it is not known.
	Walk(ctx context.Context, now time.Time, fn func(issuer, profile string, notAfter time.Time, der []byte)) error
}

// Service makes reports.
type Service struct {
	Certificates Certificates
	Issuers      func(context.Context) ([]ca.IssuerInfo, error)
	Keys         func(context.Context) ([]keys.Key, error)
	Now          func() time.Time

	mu   sync.Mutex
	last *count
}

// Report describes what someone may read. Errors: [ErrCounting].
func (s *Service) Report(ctx context.Context, who admin.Principal) (*Report, error) {
	counted, err := s.counted(ctx)
	if err != nil {
		return nil, err
	}

	issuers, err := s.Issuers(ctx)
	if err != nil {
		return nil, err
	}

	keys, err := s.Keys(ctx)
	if err != nil {
		return nil, err
	}

	r := &Report{CountedAt: counted.at.UTC().Truncate(time.Second)}
	for _, g := range counted.groups {
		if who.May(rbac.ReadCertificates, rbac.Resource{Issuer: g.Issuer, Profile: g.Profile}) {
			r.addGroup(g, issuers)
		}
	}

	slices.SortFunc(r.Groups, func(a, b Group) int {
		return cmp.Or(cmp.Compare(a.Issuer, b.Issuer), cmp.Compare(a.Profile, b.Profile),
			cmp.Compare(a.Key, b.Key), cmp.Compare(a.Signature, b.Signature))
	})

	for _, i := range issuers {
		if !who.May(rbac.ReadCertificates, rbac.Resource{Issuer: i.Name}) {
			continue
		}
		if err := r.addIssuer(i, issuers); err != nil {
			return nil, err
		}
	}

	r.Keys = keyGroups(keys, who)
	r.Algorithms = r.uses()
	return r, nil
}

// signaturesAbove lists the algorithms of all signatures from an issuer's certificate up to its root.
func signaturesAbove(name string, issuers []ca.IssuerInfo) (out []string) {
	for range issuers {
		at := slices.IndexFunc(issuers, func(i ca.IssuerInfo) bool { return i.Name == name })
		if at < 0 {
			break
		}

		i := issuers[at]
		for _, der := range slices.Concat([][]byte{i.DER}, i.Above) {
			x, err := certfile.Parse(der)
			if err != nil {
				return append(out, Unknown)
			}
			out = append(out, signatureOf(x))
		}

		if i.Parent == i.Name {
			return out
		}
		name = i.Parent
	}

	return append(out, Unknown) // a CA did not load
}

func (r *Report) addGroup(g Group, issuers []ca.IssuerInfo) {
	g.Resistant = resistance(append(signaturesAbove(g.Issuer, issuers), g.Key, g.Signature)...)
	r.Groups = append(r.Groups, g)
	r.Certificates += g.Certificates
	if g.Resistant == Yes {
		r.Resistant += g.Certificates
		return
	}

	if g.Resistant == Partly {
		r.Partly += g.Certificates
	}
	if g.LastExpiry.After(r.LastClassical) {
		r.LastClassical = g.LastExpiry
	}
}

// addIssuer adds an issuer, and the CAs with keys elsewhere that it has signed.
func (r *Report) addIssuer(i ca.IssuerInfo, issuers []ca.IssuerInfo) error {
	x, err := certfile.Parse(i.DER)
	if err != nil {
		return fmt.Errorf("reading the certificate of %s: %w", i.Name, err)
	}

	add := func(c CA) {
		c.Key = keyOf(c.cert)
		c.Signature = signatureOf(c.cert)
		c.NotAfter = c.cert.NotAfter
		c.Resistant = resistance(append(signaturesAbove(i.Name, issuers), c.Key, c.Signature)...)
		if !r.CountedAt.After(c.NotAfter) {
			r.CAs = append(r.CAs, c)
		}
	}

	own := CA{Name: i.Name, HSMKey: i.Key, cert: x}
	if i.Parent != i.Name {
		own.Parent = i.Parent
	}
	if !i.Revoked {
		add(own)
	}

	for _, s := range i.Subordinates {
		if s.Revoked == nil {
			add(CA{Name: s.Name, Parent: i.Name, cert: s.Cert})
		}
	}

	return nil
}

func keyGroups(keys []keys.Key, who admin.Principal) (out []KeyGroup) {
	names := map[[2]string][]string{}
	for _, k := range keys {
		for _, v := range k.Versions {
			live := v.Info.State != hsmstore.KeyDestroyed && !v.Info.Lost()
			visible := who.May(rbac.ReadKeys, rbac.Resource{Key: k.Name}) || who.May(rbac.ReadKeys, rbac.Resource{Key: v.ClusterKey})
			if live && visible {
				kind := [2]string{v.Info.Algorithm, k.Purpose}
				names[kind] = append(names[kind], v.ClusterKey)
			}
		}
	}

	for kind, list := range names {
		slices.Sort(list)
		out = append(out, KeyGroup{Algorithm: kind[0], Purpose: kind[1], Resistant: resistance(kind[0]), Names: list})
	}

	slices.SortFunc(out, func(a, b KeyGroup) int {
		return cmp.Or(cmp.Compare(a.Algorithm, b.Algorithm), cmp.Compare(a.Purpose, b.Purpose))
	})
	return out
}

// uses sums the report up by the algorithm of keys.
func (r *Report) uses() (out []Use) {
	all := map[string]*Use{}
	use := func(name string) *Use {
		if all[name] == nil {
			all[name] = &Use{Algorithm: name, Resistant: resistance(name)}
		}
		return all[name]
	}
	for _, g := range r.Groups {
		use(g.Key).Certificates += g.Certificates
	}

	for _, c := range r.CAs {
		use(c.Key).CAs++
	}
	for _, k := range r.Keys {
		use(k.Algorithm).Keys += len(k.Names)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		out = append(out, *all[name])
	}

	return out
}

package certprofile

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"chancery/ca/csr"
	"chancery/ca/san"
	"chancery/internal/dn"
)

// Samples returns typical requests under the profile, without signatures, with which a new profile is tried before the vote. There are two
// for each kind of key and of name: one with all attributes that the profile takes, and one with only the required attributes and the CN.
func (p *Profile) Samples() (out []*CSR, err error) {
	names := [][]san.Name{nil}
	for _, kind := range p.Names.Kinds {
		names = append(names, []san.Name{p.sampleName(kind)})
	}

	for _, alg := range p.Keys {
		pub, err := sampleKey(alg)
		if err != nil {
			return nil, err
		}
		spki, err := x509.MarshalPKIXPublicKey(pub)
		if err != nil {
			return nil, fmt.Errorf("encoding a sample key: %w", err)
		}

		for _, some := range names {
			for _, all := range []bool{false, true} {
				subject := p.sampleSubject(some, all)
				der, err := subject.DER()
				if err != nil {
					continue // the profile's rules permit only a value that cannot be encoded
				}
				r := &x509.CertificateRequest{
					PublicKey: pub, RawSubjectPublicKeyInfo: spki, RawSubject: der, Subject: pkix.Name{CommonName: subject.CommonName()},
				}
				out = append(out, &CSR{CertificateRequest: r, Names: some, SPKI: sha256.Sum256(spki)})
			}
		}
	}

	return out, nil
}

func (p *Profile) sampleSubject(names []san.Name, all bool) (subject dn.Name) {
	values := map[string]string{"C": "DE", dn.Email: "sample@example.com"}
	if len(names) > 0 {
		if !p.FreeCommonName() || names[0].Kind == san.DNS {
			values[dn.CN] = names[0].Value
		}
		if names[0].Kind == san.Email {
			values[dn.Email] = names[0].Value
		}
	}

	for _, rule := range p.subject.permit {
		values[rule.Type] = strings.Replace(rule.Value, "*", "a", 1)
	}

	for _, typ := range p.Taken() {
		if values[typ] == "" {
			values[typ] = "sample"
		}
		always := typ == dn.CN || slices.Contains(p.subject.require, typ)
		if all || always {
			subject = append(subject, dn.Attribute{Type: typ, Value: values[typ]})
		}
	}

	// A template gets the CN of the request even if the profile does not take it.
	lacksCN := subject.CommonName() == "" && values[dn.CN] != ""
	if p.Template != "" && lacksCN {
		return subject.WithCommonName(values[dn.CN])
	}

	return subject
}

// sampleName returns a name that the profile's first rule for the kind permits.
func (p *Profile) sampleName(kind san.Kind) san.Name {
	value := map[san.Kind]string{san.IP: "192.0.2.1", san.SID: "S-1-5-21-1-2-3-1104", san.Device: "SAMPLE"}[kind]
	if at := slices.IndexFunc(p.Names.Permit, func(r NameRule) bool { return r.Kind == kind }); at >= 0 {
		value = p.Names.Permit[at].Value
	}

	if value == "" {
		value = "example.com"
	} else if value[0] == '.' {
		value = "sample" + value
	}

	hasAtSign := kind == san.Email || kind == san.UPN
	switch {
	case kind == san.IP:
		value, _, _ = strings.Cut(value, "/")
	case kind == san.Device:
		value = strings.TrimSuffix(value, "*")
	case kind == san.URI && !strings.Contains(value, ":"):
		value = "spiffe://" + value + "/sample"
	case hasAtSign && !strings.Contains(value, "@"):
		value = "sample@" + value
	}

	return san.Name{Kind: kind, Value: value}
}

// sampleKey returns a public key. For RSA its modulus is only a random odd number without small factors, because generating a
// real key would take seconds.
func sampleKey(alg KeyAlgorithm) (crypto.PublicKey, error) {
	size, isRSA := strings.CutPrefix(string(alg), "RSA-")
	if !isRSA {
		key, err := csr.GenerateKey(string(alg))
		if err != nil {
			return nil, err
		}
		return key.Public(), nil
	}

	bits, err := strconv.Atoi(size)
	if err != nil {
		return nil, err
	}

	for {
		b := make([]byte, bits/8)
		rand.Read(b)
		b[0] |= 0x80
		b[len(b)-1] |= 1
		if n := new(big.Int).SetBytes(b); !hasSmallFactor(n) {
			return &rsa.PublicKey{N: n, E: 65537}, nil
		}
	}
}

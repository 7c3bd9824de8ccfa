package vault

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/mldsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"chancery/enrol/mounts"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/kms"
)

// layoutRequest says how an answer is written.
type layoutRequest struct {
	Format      text `json:"format"`
	KeyFormat   text `json:"private_key_format"` // der is the traditional form of each kind of key, and still PEM
	WithoutRoot flag `json:"remove_roots_from_chain"`
}

func (l layoutRequest) checkLayout() error {
	if !slices.Contains([]text{"", "pem", "der", "pem_bundle"}, l.Format) {
		return kms.Refuse(refusal.Invalid, "format must be pem, der or pem_bundle")
	}
	if !slices.Contains([]text{"", "der", "pem", "pkcs8"}, l.KeyFormat) {
		return kms.Refuse(refusal.Invalid, "private_key_format must be der, pem or pkcs8")
	}
	return nil
}

// issuedAnswer must have no other certificate: Vault Agent takes any that it finds in any member for the CA.
type issuedAnswer struct {
	Certificate string   `json:"certificate"`
	Issuer      string   `json:"issuing_ca"`
	Chain       []string `json:"ca_chain,omitempty"`
	Serial      string   `json:"serial_number"`
	Expiration  int64    `json:"expiration"`
	IssuerKey   string   `json:"authority_key_id,omitzero"`
	Key         string   `json:"private_key,omitzero"`
	KeyType     string   `json:"private_key_type,omitzero"`
}

func (l layoutRequest) answer(issued *mounts.Issued) (any, error) {
	cert, err := x509.ParseCertificate(issued.DER)
	if err != nil {
		return nil, fmt.Errorf("reading an issued certificate: %w", err)
	}

	out := issuedAnswer{
		Certificate: l.encode(certfile.Certificate, issued.DER), Issuer: l.encode(certfile.Certificate, issued.Path[0]),
		Serial: vaultSerial(issued.Serial), Expiration: issued.NotAfter.Unix(),
	}
	for i, der := range issued.Path {
		if isRoot := i == len(issued.Path)-1; !isRoot || !bool(l.WithoutRoot) {
			out.Chain = append(out.Chain, l.encode(certfile.Certificate, der))
		}
	}

	bundle := append([]string{out.Certificate}, out.Chain...)
	if cert.IsCA { // Vault begins the chain of a CA with that CA
		out.Chain = bundle
	} else {
		out.IssuerKey = vaultSerial(fmt.Sprintf("%x", cert.AuthorityKeyId))
	}

	if issued.Key != nil {
		block, kind, err := l.keyBlock(issued.Key)
		if err != nil {
			return nil, fmt.Errorf("encoding a generated key: %w", err)
		}
		out.Key = l.encode(block.Type, block.Bytes)
		out.KeyType = kind
		bundle = slices.Insert(bundle, 0, out.Key)
	}

	if l.Format == "pem_bundle" {
		out.Certificate = strings.Join(bundle, "\n")
	}

	return out, nil
}

func (l layoutRequest) keyBlock(key crypto.Signer) (block pem.Block, kind string, err error) {
	kind = "ed25519"
	switch key := key.(type) {
	case *rsa.PrivateKey:
		kind = "rsa"
		block = pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	case *mldsa.PrivateKey:
		kind = "ml-dsa"
	case *ecdsa.PrivateKey:
		kind = "ec"
		block.Type = "EC PRIVATE KEY"
		block.Bytes, err = x509.MarshalECPrivateKey(key)
	}

	if l.KeyFormat == "pkcs8" || block.Type == "" {
		block.Type = "PRIVATE KEY"
		block.Bytes, err = x509.MarshalPKCS8PrivateKey(key)
	}

	return block, kind, err
}

func (l layoutRequest) encode(kind string, der []byte) string {
	if l.Format == "der" {
		return base64.StdEncoding.EncodeToString(der)
	}
	return barePEM(kind, der)
}

// barePEM has no final newline, which templates add themselves.
func barePEM(kind string, ders ...[]byte) string {
	var text []byte
	for _, der := range ders {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
	}
	return strings.TrimSuffix(string(text), "\n")
}

// vaultSerial writes an even number of hex digits in pairs.
func vaultSerial(hex string) string {
	var pairs []string
	for pair := range slices.Chunk([]byte(hex), 2) {
		pairs = append(pairs, string(pair))
	}
	return strings.Join(pairs, ":")
}

var plainSerial = strings.NewReplacer(":", "", "-", "", " ", "", "\n", "").Replace

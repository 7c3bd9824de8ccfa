package oldvault

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json/jsontext"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/internal/certfile"
	"chancery/internal/plaintext"
)

// Mount is a PKI mount without its certificates.
type Mount struct {
	Path        string
	TTL, MaxTTL time.Duration             // of roles that set none
	Issuers     []*Issuer                 // the issuers with a key in Vault, the default issuer first
	Roles       map[string]jsontext.Value // their settings, by name
}

// Issuer is a CA of a mount.
type Issuer struct {
	Name        string // its own or else its ID, made fit for a folder
	Certificate *x509.Certificate
	Chain       []string // PEM, of the CAs above it
	CRL         []byte   // DER; nil: it has none
	CRLURLs     []string

	refs []string // by which roles name it, or another certificate for its key and subject
}

// IsSameCA reports whether a certificate has the issuer's key and subject.
func (i *Issuer) IsSameCA(c *x509.Certificate) bool {
	return bytes.Equal(c.RawSubjectPublicKeyInfo, i.Certificate.RawSubjectPublicKeyInfo) &&
		bytes.Equal(c.RawSubject, i.Certificate.RawSubject)
}

func (i *Issuer) signed(c *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, i.Certificate.RawSubject) &&
		i.Certificate.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

// ReadMount reads the settings, issuers and roles of the mount at a path.
func (c *Client) ReadMount(ctx context.Context, path string) (*Mount, error) {
	m := &Mount{Path: strings.Trim(path, "/"), Roles: map[string]jsontext.Value{}}

	// Any token with a right below a mount may read this, unlike sys/mounts.
	about, err := read[struct {
		Type   string `json:"type"`
		Path   string `json:"path"`
		Config struct {
			TTL    uint32 `json:"default_lease_ttl"`
			MaxTTL uint32 `json:"max_lease_ttl"`
		} `json:"config"`
	}](ctx, c, "sys/internal/ui/mounts/"+m.Path)
	if errors.Is(err, ErrDenied) || errors.Is(err, errNotFound) {
		return nil, fmt.Errorf("there is no mount %s in Vault, or the token has no right below it; check VAULT_NAMESPACE too", m.Path)
	}
	if err != nil {
		return nil, err
	}
	if about.Type != "pki" {
		return nil, fmt.Errorf("the mount %s has the type %s, not pki", m.Path, plaintext.Visible(about.Type))
	}

	m.TTL = time.Duration(about.Config.TTL) * time.Second
	m.MaxTTL = time.Duration(about.Config.MaxTTL) * time.Second
	if err := c.readIssuers(ctx, m); err != nil {
		return nil, err
	}

	names, err := list(ctx, c, m.Path+"/roles")
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		if m.Roles[name], err = read[jsontext.Value](ctx, c, m.Path+"/roles/"+name); err != nil {
			return nil, err
		}
	}

	return m, nil
}

type issuerData struct {
	ID          string   `json:"issuer_id"`
	Name        string   `json:"issuer_name"`
	KeyID       string   `json:"key_id"`
	Certificate string   `json:"certificate"`
	Chain       []string `json:"ca_chain"`
	CRLURLs     []string `json:"crl_distribution_points"`
}

func (c *Client) readIssuers(ctx context.Context, m *Mount) error {
	all, err := get[struct {
		Keys []string `json:"keys"`
		Info map[string]struct {
			Default bool `json:"is_default"`
		} `json:"key_info"`
	}](ctx, c, m.Path+"/issuers", "list")
	if err != nil && !errors.Is(err, errNotFound) {
		return err
	}

	urls, err := read[issuerData](ctx, c, m.Path+"/config/urls")
	if err != nil && !errors.Is(err, errNotFound) {
		return err
	}
	if at := slices.IndexFunc(all.Keys, func(id string) bool { return all.Info[id].Default }); at > 0 {
		all.Keys[0], all.Keys[at] = all.Keys[at], all.Keys[0]
	}

	for _, id := range all.Keys {
		data, err := read[issuerData](ctx, c, m.Path+"/issuer/"+id)
		if err != nil {
			return err
		}
		if data.KeyID == "" { // only a link of a chain
			continue
		}

		if len(data.CRLURLs) == 0 {
			data.CRLURLs = urls.CRLURLs
		}
		if err := c.addIssuer(ctx, m, data); err != nil {
			return err
		}
	}

	if len(m.Issuers) == 0 {
		return fmt.Errorf("the mount %s has no issuer with a key, or Vault is older than 1.11", m.Path)
	}

	m.Issuers[0].refs = append(m.Issuers[0].refs, "default", "")
	return nil
}

func (c *Client) addIssuer(ctx context.Context, m *Mount, data issuerData) error {
	cert, err := parseCertificate(data.Certificate)
	if err != nil {
		return fmt.Errorf("issuer %s: %w", plaintext.Visible(data.ID), err)
	}

	if data.Name == "" {
		data.Name = data.ID
	}
	if at := slices.IndexFunc(m.Issuers, func(i *Issuer) bool { return i.IsSameCA(cert) }); at >= 0 {
		m.Issuers[at].refs = append(m.Issuers[at].refs, data.ID, data.Name)
		return nil
	}

	one := &Issuer{Name: fitName(data.Name), Certificate: cert, CRLURLs: data.CRLURLs, refs: []string{data.ID, data.Name}}
	if len(data.Chain) > 1 {
		one.Chain = data.Chain[1:]
	}

	crl, err := read[struct {
		PEM string `json:"crl"`
	}](ctx, c, m.Path+"/issuer/"+data.ID+"/crl")
	if err != nil && !errors.Is(err, errNotFound) {
		return err
	}

	if block, _ := pem.Decode([]byte(crl.PEM)); block != nil {
		one.CRL = block.Bytes
	}

	m.Issuers = append(m.Issuers, one)
	return nil
}

func parseCertificate(text string) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, errors.New("it has no PEM certificate")
	}
	return certfile.Parse(block.Bytes)
}

var unfit = regexp.MustCompile(`[^a-z0-9]+`)

// fitName returns a name that suits a policy, an issuer and a file. If it has to change the name, a digest keeps it distinct.
func fitName(name string) string {
	const longest = 50
	fit := strings.Trim(unfit.ReplaceAllString(strings.ToLower(name), "-"), "-")
	if fit == name && fit != "" && len(fit) <= longest {
		return fit
	}
	sum := sha256.Sum256([]byte(name))
	return strings.TrimPrefix(fmt.Sprintf("%s-%x", fit[:min(len(fit), longest)], sum[:3]), "-")
}

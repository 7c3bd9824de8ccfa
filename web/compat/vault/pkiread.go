package vault

import (
	"context"
	"net/http"
	"slices"
	"time"

	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

const (
	pemChain = "application/pem-certificate-chain"
	pemCRL   = "X509 CRL"
)

func (c *call) issuerDER(ctx context.Context) (any, error) {
	_, path, err := c.Mounts.Path(ctx, c.mount)
	if err != nil {
		return nil, err
	}
	return gateway.Raw{Status: http.StatusOK, ContentType: "application/pkix-cert", Body: path[0]}, nil
}

func (c *call) issuerPEM(ctx context.Context) (any, error) { return c.rawText(ctx, "ca", pemChain) }
func (c *call) chainPEM(ctx context.Context) (any, error) {
	return c.rawText(ctx, "ca_chain", "application/pkix-cert")
}
func (c *call) crlPEM(ctx context.Context) (any, error) {
	return c.rawText(ctx, "crl", "application/x-pem-file")
}

func (c *call) rawText(ctx context.Context, what, contentType string) (any, error) {
	text, err := c.published(ctx, what)
	if err != nil {
		return nil, err
	}
	return gateway.Raw{Status: http.StatusOK, ContentType: contentType, Body: []byte(text)}, nil
}

// published returns the PEM of ca, ca_chain or crl.
func (c *call) published(ctx context.Context, what string) (string, error) {
	if what == "crl" {
		crls, err := c.Mounts.CRLs(ctx, c.mount)
		return barePEM(pemCRL, crls...), err
	}

	_, path, err := c.Mounts.Path(ctx, c.mount)
	if err != nil {
		return "", err
	}
	if what == "ca" {
		path = path[:1]
	}

	return barePEM(certfile.Certificate, path...), nil
}

func (c *call) crlDER(ctx context.Context) (any, error) {
	crls, err := c.Mounts.CRLs(ctx, c.mount)
	if err != nil {
		return nil, err
	}
	if len(crls) != 1 {
		return nil, kms.Refuse(refusal.Invalid, "the issuer has %d CRLs, and DER holds one; read crl/pem", len(crls))
	}
	return gateway.Raw{Status: http.StatusOK, ContentType: "application/pkix-crl", Body: crls[0]}, nil
}

type certificateAnswer struct {
	Certificate string `json:"certificate"`
	Chain       string `json:"ca_chain,omitzero"`
	Revoked     int64  `json:"revocation_time"`
	RevokedText string `json:"revocation_time_rfc3339"`
}

func (c *call) readCertificate(ctx context.Context) (any, error) {
	if slices.Contains([]string{"ca", "ca_chain", "crl"}, c.key) {
		text, err := c.published(ctx, c.key)
		if err != nil {
			return nil, err
		}
		if c.key == "ca_chain" {
			return certificateAnswer{Certificate: text, Chain: text}, nil
		}
		return certificateAnswer{Certificate: text}, nil
	}

	found, err := c.Mounts.Certificate(ctx, c.enroller(), c.mount, plainSerial(c.key))
	if refusal.Is(err, refusal.NotFound, refusal.BadSerial) {
		return nothing, nil
	}
	if err != nil {
		return nil, err
	}

	out := certificateAnswer{Certificate: barePEM(certfile.Certificate, found.DER)}
	if found.Revoked != nil {
		out.Revoked = found.Revoked.At.Unix()
		out.RevokedText = found.Revoked.At.UTC().Format(time.RFC3339)
	}

	return out, nil
}

type namesAnswer struct {
	Keys []string `json:"keys"`
}

func (c *call) listRoles(context.Context) (any, error) {
	names := c.mount.RolesOf(c.enroller())
	if len(names) == 0 {
		return nothing, nil
	}
	return namesAnswer{names}, nil
}

// roleAnswer has Chancery's members: a role of Vault has dozens that a profile decides here.
type roleAnswer struct {
	Profile     string   `json:"profile"`
	Names       []string `json:"names"`
	GenerateKey string   `json:"generate_key"`
	TTL         int64    `json:"ttl"`
	MaxTTL      int64    `json:"max_ttl"`
}

func (c *call) describeRole(context.Context) (any, error) {
	if !slices.Contains(c.mount.RolesOf(c.enroller()), c.key) {
		return nothing, nil
	}
	r := c.mount.Roles[c.key]
	return roleAnswer{
		Profile: r.Profile, Names: r.Names, GenerateKey: r.GenerateKey,
		TTL: int64(r.TTL.Std() / time.Second), MaxTTL: int64(r.MaxTTL.Std() / time.Second),
	}, nil
}

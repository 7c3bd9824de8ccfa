package requests

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/certpath"
	"chancery/feature/request"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/phrase"
)

// adoptIssuer takes over a CA from elsewhere, or installs a new certificate of an adopted CA.
var adoptIssuer = kind[admin.AdoptIssuerParameters]{
	Name:     admin.AdoptIssuer,
	Acts:     adoptIssuerActs,
	Describe: describeAdoption,
	Effect:   adoptionEffect,
	handle: func(s Services) request.Handler[admin.AdoptIssuerParameters] {
		return request.Handler[admin.AdoptIssuerParameters]{Check: s.Issuers.checkAdoptIssuer, Execute: s.Issuers.adoptIssuer}
	},
}

func adoptIssuerActs(p admin.AdoptIssuerParameters) ([]string, error) {
	act, err := adoptedIssuer(p).Act()
	return []string{act}, err
}

func adoptedIssuer(p admin.AdoptIssuerParameters) adopt.Issuer {
	return adopt.Issuer{
		Name:      p.Name,
		KeyName:   p.Key,
		DER:       p.Certificate,
		Above:     p.Chain,
		Others:    p.OtherChains,
		Points:    p.CRLURLs,
		CRLNumber: p.CRLNumber,
		CRLThis:   p.CRLTime.Truncate(time.Second),
		Revoked:   p.Revoked,
		Renews:    p.Renews,
	}
}

func adoptionEffect(p admin.AdoptIssuerParameters) (request.Effect, error) {
	if p.Renews {
		return request.Effect{}, nil
	}
	return request.Effect{Issuers: []request.Issuer{{Name: p.Name, Key: p.Key, Adopted: true}}}, nil
}

func describeAdoption(p admin.AdoptIssuerParameters) (d request.Description) {
	if p.Renews {
		d = request.Reversible(phrase.Of("install a new certificate for the CA %s", p.Name),
			phrase.Of("The CA keeps its key and serves the new certificate in its chain."))
		d.Heading = phrase.Of("New certificate for an existing CA")
	} else {
		revocations := phrase.Count(p.Revoked, "%s revocation", "%s revocations")
		d = request.Reversible(phrase.Of("adopt the CA %s", p.Name),
			phrase.Of("Chancery will issue this CA’s certificates with the key %s. This imports %s.", p.Key, revocations))
		d.Heading = phrase.Of("CA to adopt")
	}

	cert, err := certfile.Parse(p.Certificate)
	if err != nil {
		d.Unreadable = fmt.Errorf("its certificate cannot be read: %w", err)
		return d
	}

	d.Rows = append([]request.Row{request.Fact("Name", p.Name), request.Fact("Key", p.Key)}, certificateRows(cert)...)
	for _, der := range p.Chain {
		if above, err := certfile.Parse(der); err == nil {
			d.Rows = append(d.Rows, request.Fact("Parent CA", dn.Text(above.RawSubject)))
		}
	}
	for _, other := range ca.CrossCertificatesOf(p.OtherChains) {
		d.Rows = append(d.Rows, request.Fact("Also chains to", other.Root()))
	}

	if !p.Renews {
		d.Rows = append(d.Rows, request.Fact("CRL number", p.CRLNumber), request.Fact("Imported revocations", p.Revoked),
			request.Fact("Previous CRL URLs", strings.Join(p.CRLURLs, " ")))
	}
	return d
}

// certificateRows show what the certificate of a CA allows, since nobody can tell from its bytes.
func certificateRows(cert *x509.Certificate) []request.Row {
	pathLength := phrase.Of("any number")
	if cert.MaxPathLen > 0 || cert.MaxPathLenZero {
		pathLength = phrase.Of("%s", cert.MaxPathLen)
	}

	fingerprint := strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(cert.Raw)), " ", ":") // as openssl writes it
	none := phrase.Of("none")
	permitted, excluded := certpath.Rules(cert)
	return []request.Row{
		request.Fact("Subject", dn.Text(cert.RawSubject)),
		request.Fact("Issuer", dn.Text(cert.RawIssuer)),
		request.Fact("Serial", hex.EncodeToString(cert.SerialNumber.Bytes())),
		request.Fact("Validity", phrase.Of("%s to %s", cert.NotBefore, cert.NotAfter)),
		request.Fact("Public key", certfile.KeyType(cert.PublicKey)),
		request.Fact("SHA-256 fingerprint", fingerprint),
		request.Fact("Path length constraint", pathLength),
		request.Fact("Permitted names", joinOr(permitted, none)),
		request.Fact("Excluded names", joinOr(excluded, none)),
	}
}

// checkAdoptIssuer refuses a request that is bound to fail, before any officer is asked.
func (a Issuers) checkAdoptIssuer(ctx context.Context, p admin.AdoptIssuerParameters) error {
	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()
	_, err := a.Adoptions.Adoptable(ctx, adoptedIssuer(p))
	return err
}

func (a Issuers) adoptIssuer(ctx context.Context, g *admin.Grant, p admin.AdoptIssuerParameters) (any, error) {
	spec := adoptedIssuer(p)
	if err := a.Adoptions.Adopt(ctx, g, spec); err != nil {
		return nil, err
	}
	if err := a.Publisher.FreshCRLs(ctx); err != nil {
		a.Log.Warn("the first CRL of an adopted issuer is late", "err", err)
	}
	sum := sha256.Sum256(spec.DER)
	return map[string]any{"issuer": spec.Name, "certificate_sha256": hex.EncodeToString(sum[:]), "crl_number_above": spec.CRLNumber}, nil
}

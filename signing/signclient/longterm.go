package signclient

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/formats/trust"
	"chancery/internal/certfile"
	"chancery/signing/signapi"
)

// longTermSource gets long-term validation data for PDFs from the server, and from other CAs what the server does not know.
type longTermSource struct {
	server Server
	key    string
	warn   func(text string)
}

// Validation implements pdf.Source.
func (l longTermSource) Validation(ctx context.Context, of []*x509.Certificate) (*pdf.Validation, error) {
	body := signapi.ValidationRequest{Key: l.key}
	for _, c := range of {
		body.Certificates = append(body.Certificates, c.Raw)
	}

	var answer signapi.Validation
	if _, err := callAPI(ctx, l.server, signapi.GetValidationData.Operation, rand.Text(), body, &answer); err != nil {
		return nil, err
	}

	v := &pdf.Validation{}
	for _, der := range answer.Certificates {
		c, err := certfile.Parse(der)
		if err != nil {
			return nil, fmt.Errorf("reading a certificate from the server: %w", err)
		}
		v.Certificates = append(v.Certificates, c)
	}

	for _, der := range answer.CRLs {
		list, err := certfile.ParseCRL(der)
		if err != nil {
			return nil, fmt.Errorf("reading a CRL from the server: %w", err)
		}
		v.CRLs = append(v.CRLs, list)
	}

	warnings, err := completeValidation(newCRLCache(ctx), v, of)
	for _, warning := range warnings {
		l.warn(warning)
	}
	return v, err
}

// maxFetchedIssuers bounds the chains that are followed from certificate to certificate.
const maxFetchedIssuers = 16

// completeValidation adds the certificates and CRLs of other CAs, up to their roots. Signatures and timestamps usually omit these roots.
// It returns a warning for each CA below an omitted issuer that does not say where its status is. Any other gap is an error,
// here or in [pdf.Extend].
func completeValidation(lists *trust.CRLCache, v *pdf.Validation, of []*x509.Certificate) (warnings []string, _ error) {
	given := slices.Concat(of, v.Certificates)
	known := slices.Clone(given)

	for i := 0; i < min(len(known), len(given)+maxFetchedIssuers); i++ {
		c := known[i]
		if slices.ContainsFunc(known[:i], c.Equal) || v.HasStatus(c, known) {
			continue
		}

		issuer, list, err := fetchStatus(lists, c, known)
		if err != nil {
			if slices.ContainsFunc(c.IssuingCertificateURL, trust.IsHTTP) && slices.ContainsFunc(c.CRLDistributionPoints, trust.IsHTTP) {
				return nil, fmt.Errorf("fetching the revocation data of %s: %w; try again, or use the level B-T", c.Subject, err)
			}
			if c.IsCA && issuerAmong(given, c) == nil {
				v.Unchecked = append(v.Unchecked, c)
				warnings = append(warnings, fmt.Sprintf("the document has no revocation data for the CA %s, "+
					"so verifiers must get them online or trust that CA directly: %v", formats.QuoteName(formats.NameOf(c)), err))
			}
			continue
		}

		v.CRLs = append(v.CRLs, list)
		if !slices.ContainsFunc(known, issuer.Equal) {
			v.Certificates = append(v.Certificates, issuer)
			known = append(known, issuer)
		}
	}

	return warnings, nil
}

// fetchStatus returns the issuer of a certificate, which it downloads unless it is known, and the CRL that covers the certificate.
func fetchStatus(lists *trust.CRLCache, c *x509.Certificate, known []*x509.Certificate) (*x509.Certificate, *x509.RevocationList, error) {
	issuer := issuerAmong(known, c)
	if issuer == nil {
		var err error
		if issuer, err = fetchIssuer(lists, c); err != nil {
			return nil, nil, err
		}
	}

	list, err := lists.CRLFor(c, issuer)
	return issuer, list, err
}

// issuerAmong returns the certificate of the CA that has signed c, or nil.
func issuerAmong(certificates []*x509.Certificate, c *x509.Certificate) *x509.Certificate {
	for _, up := range certificates {
		if bytes.Equal(up.RawSubject, c.RawIssuer) && c.CheckSignatureFrom(up) == nil {
			return up
		}
	}
	return nil
}

// maxIssuerFile bounds the file that a certificate names as its issuer's, in bytes.
const maxIssuerFile = 1 << 20

// fetchIssuer finds the certificate of the CA that has signed c: among the system's roots, or where c says (RFC 5280 §4.2.2.1).
func fetchIssuer(lists *trust.CRLCache, c *x509.Certificate) (*x509.Certificate, error) {
	chains, err := c.Verify(x509.VerifyOptions{KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	if err == nil && len(chains[0]) > 1 {
		return chains[0][1], nil
	}

	err = errors.New("its certificate does not say where to get that of its issuer")
	for _, url := range c.IssuingCertificateURL {
		if !trust.IsHTTP(url) {
			continue
		}

		var issuer *x509.Certificate
		if issuer, err = fetchIssuerAt(lists, url, c); err == nil {
			return issuer, nil
		}
	}
	return nil, err
}

func fetchIssuerAt(lists *trust.CRLCache, url string, c *x509.Certificate) (*x509.Certificate, error) {
	file, err := lists.Download(url, maxIssuerFile)
	if err != nil {
		return nil, err
	}
	ders, err := certfile.Certificates(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}

	for _, der := range ders {
		issuer, err := certfile.Parse(der)
		if err != nil || issuerAmong([]*x509.Certificate{issuer}, c) == nil {
			continue
		}

		// The file travels without TLS. A root is checked here, and any other CA when its own issuer is fetched.
		isRoot := bytes.Equal(issuer.RawSubject, issuer.RawIssuer)
		if !isRoot || issuer.CheckSignature(issuer.SignatureAlgorithm, issuer.RawTBSCertificate, issuer.Signature) == nil {
			return issuer, nil
		}
	}
	return nil, fmt.Errorf("%s does not have the certificate of its issuer", url)
}

// Stamp implements pdf.Source.
func (l longTermSource) Stamp(ctx context.Context, digest []byte) ([]byte, error) {
	body := signapi.DigestRequest{Key: l.key, Hash: "sha256", Digest: digest}
	var answer signapi.Timestamp
	_, err := callAPI(ctx, l.server, signapi.TimestampDocument.Operation, rand.Text(), body, &answer)
	if err == nil && len(answer.Token) == 0 {
		err = errors.New("the server sent no time-stamp")
	}
	return answer.Token, err
}

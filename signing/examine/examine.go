// Package examine reports on a file's signatures: whether they are valid under this CA's trust anchors, and where the audit log records
// them. The API and the console use it.
package examine

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"

	"chancery/audit"
	"chancery/ca"
	"chancery/formats"
	"chancery/formats/trust"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/signing"
)

// Authority has the methods that this package needs from the CA; *ca.Authority implements it.
type Authority interface {
	// Roots returns the certificates of all roots, DER.
	Roots() [][]byte
	Issuers(ctx context.Context) ([]ca.IssuerInfo, error)
	// CertificateByDER finds a certificate of this CA, or refuses (*refusal.Error).
	CertificateByDER(ctx context.Context, der []byte) (*ca.Certificate, error)
}

// Signatures finds the signatures that were made here; *signing.Signer implements it.
type Signatures interface {
	// Entry finds where the audit log has a signature, by its value. Errors: audit.ErrNotFound.
	Entry(ctx context.Context, value []byte) (index uint64, proofURL string, err error)
	// Keyring has the public OpenPGP keys of the cluster. An error means that the keyring is temporarily incomplete.
	Keyring(ctx context.Context, requester string) ([]byte, error)
}

// Report is the result of examining a file.
type Report struct {
	Format     string     `json:"format,omitempty"`
	Valid      bool       `json:"valid"`             // there is a signature, and each of them is valid or foreign
	Problem    string     `json:"problem,omitempty"` // why there is none, or none that can be read
	Signatures []Judgment `json:"signatures"`
}

// Judgment is the verdict on one signature.
type Judgment struct {
	trust.Verdict
	Ledger *Entry `json:"ledger,omitempty"` // none: the signature was not made here
}

// Entry is where the audit log has a signature.
type Entry struct {
	Index    uint64 `json:"index"`
	ProofURL string `json:"proof_url"`
}

// Examiner examines files.
type Examiner struct {
	CA         Authority
	Signatures Signatures
	Client     *http.Client // fetches the CRLs of other CAs
	Log        *slog.Logger
}

// File examines a file; format and detached are as for [trust.File]. A file without a signature that can be read has a report
// too. Errors: formats.ErrUnsupported for an unknown format.
func (e *Examiner) File(ctx context.Context, requester string, file *os.File, format string, detached []byte) (*Report, error) {
	anchors, err := e.anchors(ctx)
	if err != nil {
		return nil, err
	}

	var missing error // matters only to signatures that those keys can have made
	anchors.Keyring, missing = e.Signatures.Keyring(ctx, requester)
	out := &Report{Signatures: []Judgment{}}
	found, err := trust.File(file, format, detached, anchors)
	if errors.Is(err, formats.ErrUnsigned) || errors.Is(err, formats.ErrMalformed) {
		out.Problem = err.Error()
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	if missing != nil && !found.Valid && signing.ByOpenPGP(found.Format) {
		return nil, missing
	}

	out.Format, out.Valid = found.Format, found.Valid
	for _, v := range found.Signatures {
		one := Judgment{Verdict: v}
		index, proof, err := e.Signatures.Entry(ctx, v.Artefact)
		if err == nil {
			one.Ledger = &Entry{index, proof}
		} else if !errors.Is(err, audit.ErrNotFound) {
			return nil, err
		}
		out.Signatures = append(out.Signatures, one)
	}

	return out, nil
}

// anchors returns the trust anchors of this CA: its roots, and what it knows of its certificates.
func (e *Examiner) anchors(ctx context.Context) (a trust.Anchors, err error) {
	a.Roots = x509.NewCertPool()
	for _, der := range e.CA.Roots() {
		root, err := certfile.Parse(der)
		if err != nil {
			return a, fmt.Errorf("reading a root: %w", err)
		}
		a.Roots.AddCert(root)
	}

	issuers, err := e.CA.Issuers(ctx)
	if err != nil {
		return a, err
	}

	inGoodStanding := map[string]bool{} // by DER; an offline root's intermediates are not in the inventory
	for _, i := range issuers {
		inGoodStanding[string(i.DER)] = !i.Revoked && i.ExternalParent == ""

		c, err := certfile.Parse(i.DER)
		if err != nil {
			return a, fmt.Errorf("reading the certificate of issuer %s: %w", i.Name, err)
		}
		a.Between = append(a.Between, c)
	}

	lists := trust.NewCRLCache(ctx, e.Client)
	a.Revoked = func(c, issuer *x509.Certificate) (*trust.Revocation, error) {
		found, err := e.CA.CertificateByDER(ctx, c.Raw)
		var denial *refusal.Error
		switch {
		case errors.As(err, &denial) && inGoodStanding[string(c.Raw)]:
			return nil, nil
		case errors.As(err, &denial): // another CA issued it, or this one before its audit log began
			return lists.Revoked(c, issuer)
		case err != nil:
			e.Log.Warn("revocation could not be looked up", "err", err)
			return nil, errors.New("the database does not respond")
		case found.Revoked != nil:
			return &trust.Revocation{At: found.Revoked.At, Reason: int(found.Revoked.Reason), Since: found.Revoked.Since}, nil
		}
		return nil, nil
	}

	return a, nil
}

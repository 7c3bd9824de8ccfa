package ra

import (
	"context"
	"errors"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/credential"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
)

// Renewal is the request of a client that has authenticated with the certificate to be renewed.
type Renewal struct {
	Certificate, CSR []byte // DER
	Address          string
	IdempotencyKey   string
}

// Renew issues another certificate to the holder of a valid one: under the same profile, for the same names and subject, and for at
// most the same lifetime. Errors: [*credential.Denial], and the refusal Denied if the old certificate was revoked meanwhile.
func (s *Service) Renew(ctx context.Context, r Renewal) (*ca.Certificate, error) {
	proof, err := s.Credentials.Check(ctx, credential.RenewByAPI, r.Certificate)
	if err != nil {
		return nil, err
	}
	undo, err := s.Credentials.CountRenewal(proof)
	if err != nil {
		return nil, err
	}

	old := proof.Record
	issued, err := s.issue(ctx, ca.Request{
		Profile:   old.Profile,
		Issuer:    old.Issuer,
		CSR:       r.CSR,
		Renews:    proof.Certificate,
		Requester: credential.RenewalPrefix + old.Serial,
		Client:    r.Address,
		Evidence:  proof.RenewalEvidence(),

		RenewsUntil: proof.Origin.Ends,
	}, r.IdempotencyKey)
	if err != nil {
		undo()
		return nil, err
	}

	err = s.Credentials.Confirm(ctx, proof)
	if refusal.Is(err, refusal.Denied) {
		return nil, errors.Join(err, s.Revoker.Revoke(ctx, revocation.Undelivered(issued)))
	}
	if err != nil {
		return nil, err
	}
	return issued, nil
}

// Renewable is a set of certificates whose clients a caller may tell to renew early. Early renewal is the first step of a revocation,
// and needs the same permission.
type Renewable struct {
	service *Service
	by      admin.Principal
	next    func(context.Context) ([]string, error) // returns the next serials, and none at the end
}

// RenewEarly tells the ACME clients of the certificates when to renew, and returns the number of certificates.
func (r *Renewable) RenewEarly(ctx context.Context, w renewal.Window) (int, error) {
	return r.service.Renewals.RenewEarly(ctx, w, r.by.Actor(), "", r.next)
}

// RenewableBySerial yields the given serials. It refuses all of them if one is unknown or not permitted.
func (s *Service) RenewableBySerial(ctx context.Context, by admin.Principal, serials []string) (*Renewable, error) {
	var found []string
	for _, serial := range serials {
		cert, err := s.Find(ctx, by, serial)
		if err != nil {
			return nil, err
		}
		if err := by.Require(rbac.RevokeCertificates, cert.Resource()); err != nil {
			return nil, err
		}
		found = append(found, cert.Serial)
	}

	next := func(context.Context) ([]string, error) {
		batch := found
		found = nil
		return batch, nil
	}
	return &Renewable{s, by, next}, nil
}

// RenewableBySearch yields the valid certificates that a search finds, and leaves out certificates that are not permitted.
func (s *Service) RenewableBySearch(by admin.Principal, search string, now time.Time) (*Renewable, error) {
	terms, err := certsearch.Parse(search, now)
	if err != nil {
		return nil, err
	}

	query := ca.Query{At: now, Terms: terms, Within: ca.Readable(by), Limit: searchPage}
	more := true
	next := func(ctx context.Context) (batch []string, err error) {
		for len(batch) == 0 && more {
			page, err := s.Inventory.Certificates(ctx, query)
			if err != nil {
				return nil, err
			}

			for _, cert := range page.Certificates {
				valid := cert.Revoked == nil && cert.NotAfter.After(now)
				if valid && by.May(rbac.RevokeCertificates, cert.Resource()) {
					batch = append(batch, cert.Serial)
				}
			}

			query.Before = page.Next
			more = page.Next != 0
		}
		return batch, nil
	}
	return &Renewable{s, by, next}, nil
}

const searchPage = 500

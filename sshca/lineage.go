package sshca

import (
	"context"
	"errors"

	"chancery/audit"
	"chancery/feature/lineage"
	"chancery/internal/refusal"
	"chancery/sshca/sshapi"
)

// CertificateKind is an SSH certificate among the descendants of a credential.
const CertificateKind lineage.Kind = "ssh-certificate"

func endings() []lineage.Ending {
	body := func(serial, reason string) any { return sshapi.RevokeRequest{Serial: serial, Reason: reason} }
	return []lineage.Ending{{Kind: CertificateKind, Operation: sshapi.Revoke.Operation, Body: body}}
}

func (s *Service) tracer() lineage.Tracer {
	return lineage.Tracer{
		Stage: lineage.Certificates,
		Forms: []lineage.Form{{Prefix: "ssh", Placeholder: "SERIAL", Read: s.startAtLine}},
		Find:  s.findCertificates,
	}
}

// startAtLine begins a search at the first certificate of the line of renewals to which a serial belongs.
func (s *Service) startAtLine(ctx context.Context, text string) (from lineage.Start, exists bool, err error) {
	serial, err := ParseSerial(text)
	if err != nil {
		return from, false, err
	}
	c, err := s.cfg.Storage.BySerial(ctx, serial)
	if errors.Is(err, audit.ErrNotFound) {
		return from, false, refusal.New(refusal.NotFound, "of", "there is no SSH certificate %s", serial)
	}
	if err != nil {
		return from, false, err
	}

	origin, err := s.originOf(ctx, c)
	if err != nil {
		return from, false, err
	}
	return lineage.Start{Line: origin.Serial, Names: c.ValidPrincipals, Only: CertificateKind}, true, nil
}

// findCertificates adds the certificates that are valid.
func (s *Service) findCertificates(ctx context.Context, search lineage.Search) error {
	if !search.CanLeadTo(CertificateKind) {
		return nil
	}

	return s.eachValid(ctx, func(c Certificate) error {
		origin, err := s.originOf(ctx, c)
		if err != nil {
			return err
		}

		serial := Serial(c.Serial).String()
		_, until := Validity(c.Certificate)
		d := lineage.Descendant{
			Kind: CertificateKind, ID: serial, Names: c.ValidPrincipals, Through: lineage.Through(serial, origin), Expires: until,
		}

		found := lineage.Finding{Sure: lineage.Certain}
		if origin.Serial != search.Line {
			if found, err = search.Evaluate(ctx, d, origin); err != nil {
				return err
			}
		}
		search.Add(found, d)
		return nil
	})
}

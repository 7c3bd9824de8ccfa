package health

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/feature/healthcheck"
	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// SigningLimitSource compares the signing limits that officers have approved with the limits that the policies need.
type SigningLimitSource interface {
	InUse(ctx context.Context) bool
	Report(ctx context.Context) (adminapi.SigningLimits, error)
}

// SigningLimits describes the signing limits that the officers have yet to approve. It is empty in development.
type SigningLimits struct {
	Lacking   bool // there is a signer, and it has none
	Differing int  // entries that a request for the signing limits would change

	Unread error // why the signer's file of them cannot be read
}

func (p *Parts) readSigningLimits(ctx context.Context, s *Stored) error {
	if p.Dev || !p.SigningLimits.InUse(ctx) {
		return nil
	}

	report, err := p.SigningLimits.Report(ctx)
	if unread, ofFile := errors.AsType[*fs.PathError](err); ofFile {
		s.SigningLimits.Unread = unread
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the signing limits: %w", err)
	}
	s.SigningLimits = SigningLimits{Lacking: report.Enforced == "", Differing: len(report.Needed)}
	return nil
}

// signingLimits advises a request for the signing limits. Neither case is a finding: the signing limits may only lack a built-in profile
// that nobody uses, and without any, the CRLs have findings of their own.
func (e serverChecks) signingLimits() {
	const remedy = "chancery hsm ceilings propose"

	if err := e.SigningLimits.Unread; err != nil {
		e.add(healthcheck.Finding{
			Kind: SignerUnread, Severity: healthcheck.Broken, Subject: "signing limits", Err: protocol.ErrSigner,
			Text:   phrase.Of("The signer's signing limits cannot be read: %s", err),
			Remedy: phrase.Literal("sudo chancery-hsm status"),
		})
		return
	}

	if e.SigningLimits.Lacking {
		e.report.Notes = append(e.report.Notes, api.Note{
			Check:  noteNoLimits,
			Text:   "The signer has no signing limits yet, and signs no certificate, CRL or file until the officers approve limits",
			Remedy: remedy,
		})
		return
	}

	if e.SigningLimits.Differing > 0 {
		e.report.Notes = append(e.report.Notes, api.Note{
			Check: noteLimitsDiffer,
			Text: fmt.Sprintf(
				"The signing limits differ from what the policies need, so clients may be refused. Entries that differ: %d",
				e.SigningLimits.Differing),
			Remedy: remedy,
		})
	}
}

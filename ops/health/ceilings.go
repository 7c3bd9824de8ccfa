package health

import (
	"context"
	"fmt"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/feature/healthcheck"
)

// CeilingSource compares the signing limits that officers have approved with the limits that the policies need.
type CeilingSource interface {
	InUse(ctx context.Context) bool
	Report(ctx context.Context) (adminapi.Ceilings, error)
}

// Ceilings describes the signing limits that the officers have yet to approve. It is empty in development.
type Ceilings struct {
	Lacking   bool // there is a signer, and it has none
	Differing int  // entries that a request for the signing limits would change
}

func (p *Parts) readCeilings(ctx context.Context, s *Stored) error {
	if p.Dev || !p.Ceilings.InUse(ctx) {
		return nil
	}

	report, err := p.Ceilings.Report(ctx)
	if err != nil {
		return fmt.Errorf("reading the signing limits: %w", err)
	}
	s.Ceilings = Ceilings{Lacking: report.Enforced == "", Differing: len(report.Needed)}
	return nil
}

// ceilings advises a request for the signing limits. Neither case is a finding: the signing limits may only lack a built-in profile that
// nobody uses, and without any, the CRLs have findings of their own.
func (j serverChecks) ceilings() {
	const cure = "chancery hsm ceilings propose"

	if j.Ceilings.Lacking {
		j.report.Notes = append(j.report.Notes, api.Note{
			Check: noteNoLimits,
			Text: healthcheck.Say(
				"The signer has no signing limits yet, and signs no certificate, CRL or file until the officers approve limits"),
			Cure: cure,
		})
		return
	}

	if j.Ceilings.Differing > 0 {
		j.report.Notes = append(j.report.Notes, api.Note{
			Check: noteLimitsDiffer,
			Text: healthcheck.Say(
				"The signing limits differ from what the policies need, so clients may be refused. Entries that differ: %d",
				j.Ceilings.Differing),
			Cure: cure,
		})
	}
}

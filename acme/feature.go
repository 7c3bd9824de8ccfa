package acme

import (
	"context"

	"chancery/admin/policy"
	"chancery/feature"
	"chancery/feature/connect"
)

// Feature declares enrolment by ACME.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.ACME,
		Profiles:    []string{"attested-device"},
		PolicyKinds: []feature.PolicyKind{policyKind()},
		Templates:   []connect.Template{template()},
		Records:     records(),
		Manifest:    manifestMember(),
		Endings:     endings(),
	}
}

// Stored returns the feature's operations on its database rows.
func Stored(rows StoredRows) feature.Stored {
	s := stored{rows}
	return feature.Stored{
		Name:       feature.ACME,
		Replayers:  replayers,
		Backup:     s.backup,
		Export:     s.export(),
		ExportNote: exportNote,
	}
}

// Running returns the feature's behaviour in a running server.
func (s *Server) Running() feature.Running {
	return feature.Running{
		Name:     feature.ACME,
		Routes:   []feature.Route{{Prefix: "/acme/", Handler: s.Handler()}},
		Loops:    []feature.Loop{s.Run},
		Policies: feature.Reviewer{Check: s.checkPolicies, Warn: s.warnOfPolicies},
		Health:   s.healthCheck(),
		Fixes:    func(_ context.Context, set *policy.Set) ([]feature.Fix, error) { return fixesOf(set, s.cfg.Names), nil },
		Connect: connect.Handler{
			Plan: s.Office.planConnection, Give: s.Office.giveAccountKey, Collect: s.Office.collectAccountKey, Arrival: s.Office.arrival,
		},
		Tracer: descendants{s.cfg.Storage}.tracer(),
	}
}

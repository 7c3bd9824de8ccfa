package signing

import (
	"chancery/admin"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/request"
)

// Feature declares the signing of files and digests, and timestamps.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.Signing,
		Profiles:    []string{"code-signing", "document-signing", "time-stamping"},
		PolicyKinds: []feature.PolicyKind{policyKind()},
		Purposes:    purposes(),
		Allowances:  allowances,
		Requests:    request.List{SignFile, SignRelease},
		Templates:   templates(),
		Records:     records(),
	}
}

// Running returns the feature's behaviour in a running server.
func (s *Signer) Running() feature.Running {
	return feature.Running{
		Name:   feature.Signing,
		Health: s.healthCheck(),
		Fixes:  s.fixes,
		Actions: map[string]admin.Action{
			SignFile.Name: SignFile.Bind(request.Handler[Order]{Terms: orderTerms, Execute: s.signGranted}),
			SignRelease.Name: SignRelease.Bind(request.Handler[admin.ReleaseParameters]{
				Recheck: s.recheckRelease, Terms: s.releaseTerms, Execute: acceptRelease,
			}),
		},
		Assessors: Assessors(s),
		Connect:   connect.Handler{Plan: s.planConnection},
		Policies:  feature.Reviewer{Check: s.checkPolicies, Warn: warnOfPolicies},
	}
}

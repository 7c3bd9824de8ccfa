package devices

import (
	"net/http"

	"chancery/feature"
	"chancery/feature/connect"
)

// Feature declares the enrolment of devices by EST and SCEP.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.Devices,
		Profiles:    []string{DefaultProfile, RAProfile},
		PolicyKinds: []feature.PolicyKind{policyKind()},
		Purposes:    []feature.Purpose{envelopePurpose()},
		Templates:   []connect.Template{template()},
		Records:     records(),
		Endings:     endings(),
		Allowances:  allowances,
	}
}

// Stored returns the feature's operations on its database rows.
func Stored(invitations Storage) feature.Stored {
	s := stored{invitations}
	return feature.Stored{
		Name:   feature.Devices,
		Export: []feature.ExportFile{{Name: "invitations.jsonl", Write: s.export}},
	}
}

// Running returns the feature's behaviour in a running server. The two protocols are packages above this one, so it is given their
// handlers.
func (s *Service) Running(est, scep http.Handler, node Node) feature.Running {
	return feature.Running{
		Name: feature.Devices,
		Routes: []feature.Route{
			{Prefix: ESTPrefix, Handler: est},
			{Prefix: SCEPPrefix, Handler: scep, Plain: true},
		},
		Policies: feature.Reviewer{Check: checkPolicies, Warn: s.warnOfPolicies},
		Health:   s.healthCheck(node),
		Connect:  connect.Handler{Plan: planConnection},
		Tracer:   stored{s.cfg.Storage}.tracer(),
	}
}

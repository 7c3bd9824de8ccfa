package devices

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/feature"
	"chancery/internal/phrase"
)

// policyKind declares the provisioner of devices.
func policyKind() feature.PolicyKind {
	return feature.PolicyKind{
		Name:          PolicyKind,
		Called:        phrase.Form("the device provisioner %s"),
		AdmitsClients: true,
		Folder:        "enrolments",
		Read:          feature.Reads(Read),
		Requesters:    feature.ListsOf(Read),
		Example:       `{"protocols": ["est", "scep"], "profile": "network-device", "names": ["dns:**.net.example"]}`,
		Form: []feature.Field{
			{Path: "protocols", Control: feature.Ticks, Values: "est scep"},
			{Path: "names", Control: feature.Lines, Values: "dns:**.net.example"},
			{Path: "profile", Control: feature.OneLine, Values: DefaultProfile, Templates: feature.ProfileNames},
			{Path: "issuer", Control: feature.OneLine, Values: "issuing", Templates: feature.IssuerNames, Folded: true},
			{
				Path: "service_accounts.requesters", Control: feature.Lines, Values: "machine:mdm/*", Templates: feature.RequesterNames,
				Folded: true,
			},
		},
	}
}

// checkPolicies refuses a provisioner of devices that could never serve a request. Its key may come later, or with the same vote.
func checkPolicies(_ context.Context, r *feature.Review) error {
	for _, p := range ProvisionersOf(r.After, false) {
		if !r.Changed(PolicyKind, p.Name) {
			continue
		}

		err := r.CheckRoute(r.After, p.Profile, p.Issuer, p.CheckProfile)
		if err != nil && staysStopped(r, p) {
			err = nil
		}
		if key, exists := r.Key(p.SCEP.Key); err == nil && exists {
			err = feature.WithoutCode(p.CheckKeyPurpose(key.Purpose))
		}
		if err != nil {
			return fmt.Errorf("enrolment %s: %w", p.Name, err)
		}
	}

	return nil
}

// staysStopped reports whether server/names is all that stops a provisioner, both before and after a change.
func staysStopped(r *feature.Review, next *Provisioner) bool {
	isStopped := func(under *policy.Set, p *Provisioner) bool {
		check := func(set *policy.Set) error { return r.CheckRoute(set, p.Profile, p.Issuer, p.CheckProfile) }
		return feature.OnlyNameListStops(under, check)
	}

	wasStopped := func(old *Provisioner) bool { return old.Name == next.Name && isStopped(r.Before, old) }
	return isStopped(r.After, next) && slices.ContainsFunc(ProvisionersOf(r.Before, false), wasStopped)
}

// warnOfPolicies says what a change means for devices.
func (s *Service) warnOfPolicies(_ context.Context, r *feature.Review, _ admin.Principal) (feature.Warnings, error) {
	var warnings []phrase.Phrase
	for _, c := range r.Changes {
		if c.Kind == PolicyKind && c.Document == nil {
			warnings = append(warnings, phrase.Of("the devices of provisioner %s could no longer enrol or renew", c.Name))
		}
	}

	for _, p := range ProvisionersOf(r.After, false) {
		if r.Changed(PolicyKind, p.Name) {
			warnings = append(warnings, p.Warnings()...)
			warnings = append(warnings, feature.UnusableRoots(p.Name, p.Roots(), time.Now())...)
			if p.TakesClientCertificates() && !s.cfg.ESTListener {
				warnings = append(warnings, phrase.Of(
					"provisioner %s takes no certificates by EST, so no device renews, until the server has the setting listen.est",
					p.Name))
			}

			if _, exists := r.Key(p.SCEP.Key); p.Serves(SCEP) && !exists {
				warnings = append(warnings,
					phrase.Of("provisioner %s serves SCEP once there is a key %s of the purpose envelope", p.Name, p.SCEP.Key))
			}

			continue
		}

		err := r.CheckRoute(r.After, p.Profile, p.Issuer, p.CheckProfile)
		if err != nil && r.CheckRoute(r.Before, p.Profile, p.Issuer, p.CheckProfile) == nil {
			warnings = append(warnings, phrase.Of("provisioner %s would refuse every device: %v", p.Name, err))
		}
	}
	return feature.Warnings{Access: warnings}, nil
}

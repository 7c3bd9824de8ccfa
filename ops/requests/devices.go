package requests

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"chancery/admin/policy"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// checkDevices refuses a provisioner of devices that could never serve a request. Its key may come later, or with the same vote.
func (a Policies) checkDevices(now *policy.Set, changes []policy.Change) error {
	after := applied(now, changes)
	for _, p := range devices.ProvisionersOf(after, false) {
		if !isChanged(changes, devices.PolicyKind, p.Name) {
			continue
		}
		err := a.checkRoute(after, p.Profile, p.Issuer, p.CheckProfile)
		if key, exists := a.KeyNamed(p.SCEP.Key); err == nil && exists {
			err = withoutCode(p.CheckKeyPurpose(key.Purpose))
		}
		if err != nil {
			return fmt.Errorf("enrolment %s: %w", p.Name, err)
		}
	}
	return nil
}

// KeyNamed finds a key whose ceremony was finished.
func (a Policies) KeyNamed(name string) (key hsmstore.KeyInfo, exists bool) {
	all := a.Keys()
	at := slices.IndexFunc(all, func(k hsmstore.KeyInfo) bool { return k.Name == name && k.State != hsmstore.KeyUnproved })
	if at < 0 {
		return key, false
	}
	return all[at], true
}

// deviceWarnings says what a change means for devices.
func (a Policies) deviceWarnings(now *policy.Set, changes []policy.Change) (warnings []string) {
	after := applied(now, changes)
	for _, c := range changes {
		if c.Kind == devices.PolicyKind && c.Document == nil {
			warnings = append(warnings, fmt.Sprintf("the devices of provisioner %s could no longer enrol or renew", c.Name))
		}
	}
	for _, p := range devices.ProvisionersOf(after, false) {
		if isChanged(changes, devices.PolicyKind, p.Name) {
			warnings = append(warnings, p.Warnings()...)
			warnings = append(warnings, unusableRoots(p.Name, p.Roots(), time.Now())...)
			if p.TakesClientCertificates() && !a.ESTListener {
				warnings = append(warnings, fmt.Sprintf(
					"provisioner %s takes no certificates by EST, so no device renews, until the server has the setting listen.est",
					p.Name))
			}
			if _, exists := a.KeyNamed(p.SCEP.Key); p.Serves(devices.SCEP) && !exists {
				warnings = append(warnings,
					fmt.Sprintf("provisioner %s serves SCEP once there is a key %s of the purpose envelope", p.Name, p.SCEP.Key))
			}
			continue
		}
		err := a.checkRoute(after, p.Profile, p.Issuer, p.CheckProfile)
		if err != nil && a.checkRoute(now, p.Profile, p.Issuer, p.CheckProfile) == nil {
			warnings = append(warnings, fmt.Sprintf("provisioner %s would refuse every device: %v", p.Name, err))
		}
	}
	return warnings
}

// unusableRoots warns of each root of a provisioner that is not valid now.
func unusableRoots(provisioner string, roots []*x509.Certificate, now time.Time) (warnings []string) {
	for _, root := range roots {
		name := refusal.Clip(root.Subject.String())
		switch {
		case now.After(root.NotAfter):
			warnings = append(warnings, fmt.Sprintf("the root %q of provisioner %s has expired, on %s, and vouches for no device",
				name, provisioner, root.NotAfter.Format(time.DateOnly)))
		case now.Before(root.NotBefore):
			warnings = append(warnings, fmt.Sprintf("the root %q of provisioner %s is not valid yet, and vouches for no device before %s",
				name, provisioner, root.NotBefore.Format(time.RFC3339)))
		}
	}
	return warnings
}

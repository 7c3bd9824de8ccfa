package devices

import (
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature"
)

// allowances derives the signing limit of each provisioner whose RA has its key in software. The signer cannot tell that key from any
// other, so the RA's certificate needs an allowance that is not only for the signer's own keys.
func allowances(s feature.Stock) signlimit.Needs {
	needs := signlimit.Needs{}
	for _, p := range ProvisionersOf(s.Policies, s.Dev) {
		if !p.Serves(SCEP) || s.Keys[p.SCEP.Key].Purpose != audit.PurposeSecret {
			continue
		}

		ofRA := ca.ProfileAllowances(s.Policies)[RAProfile]
		for _, a := range ofRA {
			a.Certificates.OwnKeys = false
		}
		needs[PolicyKind+" "+p.Name] = ofRA
	}
	return needs
}

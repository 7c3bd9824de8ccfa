package requests

import (
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

var (
	classicalIssuers = []string{"P-256", "P-384", "RSA-3072", "RSA-4096"}
	issuerAlgorithms = slices.Concat(classicalIssuers, keyalg.MLDSA)
)

// issuerPlan returns the key and the certificate that the parameters of admin.MakeIssuer ask for.
func issuerPlan(p admin.IssuerParameters) (key hsmstore.KeySpec, spec ca.IssuerSpec, err error) {
	subject, err := certprofile.SubjectDER(p.Subject)
	if err != nil {
		return key, spec, err
	}
	if !keyalg.Among(issuerAlgorithms, p.Algorithm) {
		return key, spec, phrase.Errorf("algorithm %q cannot be used for issuers; allowed: %s",
			audit.Text(p.Algorithm, 64), strings.Join(issuerAlgorithms, ", "))
	}

	for _, name := range append([]string{p.Name, p.Parent}, p.HSMs...) {
		if err := hsmconfig.CheckName("issuer or HSM", name); err != nil {
			return key, spec, err
		}
	}

	key = hsmstore.KeySpec{Name: p.Name, Purpose: audit.PurposeIssuer, Algorithm: p.Algorithm, Subject: subject, HSMs: p.HSMs}
	spec = ca.IssuerSpec{Name: p.Name, Profile: p.Profile, KeyName: p.Name, RawSubject: subject, Parent: p.Parent}
	spec.Limits, err = certprofile.ParseConstraints(p.Permit, p.Deny)
	return key, spec, err
}

// checkLimitsMatch refuses a name constraint of a new CA that matches nothing. Its certificate could never be corrected.
func checkLimitsMatch(permit, deny []string) error {
	limits, _ := certprofile.ParseConstraints(permit, deny) // the other checks of the request refuse what cannot be read
	if mistakes := limits.MistakesIn("limits"); len(mistakes) > 0 {
		return refusal.New(refusal.BadProfile, "limits", "%s", mistakes[0])
	}
	return nil
}

// IssuerAct returns the act that allows the certificate of a root or an intermediate to be signed.
func IssuerAct(i ca.IssuerSpec) string {
	if i.Parent == i.Name {
		return quorum.SignRootAct(i.Name)
	}
	return quorum.SignCAAct(i.Parent, i.Name)
}

// CheckFirstIssuer refuses an algorithm that the built-in profiles of issuers do not certify.
func CheckFirstIssuer(algorithm string) error {
	if keyalg.IsMLDSA(algorithm) {
		return fmt.Errorf("%s cannot be used for the first issuers, which certify the server itself for browsers; "+
			"add a post-quantum root afterwards with chancery ceremony run", algorithm)
	}
	key, _, _ := strings.Cut(algorithm, "-SHA")
	if !slices.Contains(classicalIssuers, key) || !keyalg.Among(classicalIssuers, algorithm) {
		return fmt.Errorf("%.64q cannot be used for the first issuers; allowed: %s, and another hash as in RSA-3072-SHA384",
			algorithm, strings.Join(classicalIssuers, ", "))
	}
	return nil
}

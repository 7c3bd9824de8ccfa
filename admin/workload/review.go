package workload

import (
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chancery/admin/patterns"
	"chancery/internal/phrase"
)

// Mistakes returns the patterns that no token can match.
func (l *Login) Mistakes() []patterns.Mistake {
	const exactly = "it is compared letter by letter, so write it out"
	mistakes := slices.Concat(
		patterns.Exact.LiteralStars("issuer", []string{l.Issuer}, exactly),
		patterns.Exact.LiteralStars("audiences", l.Audiences, exactly),
	)

	for _, name := range slices.Sorted(maps.Keys(l.Roles)) {
		r := l.Roles[name]
		mistakes = slices.Concat(mistakes,
			impossibleNames("roles."+name+".namespaces", r.Namespaces, namespaceForm),
			impossibleNames("roles."+name+".service_accounts", r.Accounts, accountForm),
			r.claimMistakes("roles."+name+".claims", l.Method),
		)
	}
	return mistakes
}

// The name of a namespace is one label, and the name of a service account may have several (kubernetes.io, "Object Names and IDs").
var (
	namespaceForm = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?$`)
	accountForm   = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)
)

func impossibleNames(member string, names []string, form *regexp.Regexp) (mistakes []patterns.Mistake) {
	const why = "in Kubernetes a name ends with a letter or digit, and that of a namespace has no dot"
	for _, pattern := range names {
		if !form.MatchString(strings.ReplaceAll(pattern, "*", "a")) {
			mistakes = append(mistakes, patterns.Mistake{Member: member, Pattern: pattern, Why: why})
		}
	}
	return mistakes
}

func (r *Role) claimMistakes(member string, m Method) (mistakes []patterns.Mistake) {
	for _, name := range slices.Sorted(maps.Keys(r.Claims)) {
		if why := whyNoSuchClaim(name, m); why != "" {
			mistakes = append(mistakes, patterns.Mistake{Member: member, Pattern: name, Why: why})
		}
		mistakes = append(mistakes, claimSyntax(r.Glob).LiteralStars(member+"."+name, r.Claims[name], patterns.NeedsGlob)...)
	}
	return mistakes
}

// whyNoSuchClaim says why no token has a claim of that name, or returns "".
func whyNoSuchClaim(name string, m Method) string {
	pointer, isOfPods := podClaims[name]
	brokenPointer := strings.HasPrefix(name, "/") && !jsontext.Pointer(name).IsValid()

	switch {
	case isOfPods && m == Kubernetes:
		return fmt.Sprintf("the token of a pod has this claim at %s", podPointer+pointer)
	case name == "" || brokenPointer || strings.Contains(name, "*"):
		return "write out the name of a claim, or a JSON pointer like /realm_access/roles"
	}
	return ""
}

// rotatingIssuers are the issuers of EKS, GKE and AKS, where the provider holds the keys. EKS replaces its key every seven days (Amazon EKS
// User Guide, "Fetch signing keys to validate OIDC tokens").
var rotatingIssuers = []string{
	"https://oidc.eks.*", "https://oidc-eks.*", "https://container.googleapis.com/*", "https://*.oic.prod-aks.azure.com/*",
}

// Warnings says what officers should know before they approve a login.
func (l *Login) Warnings() (all []phrase.Phrase) {
	if len(l.Keys) > 0 && ReplacesItsKeys(l.Issuer) {
		all = append(all, phrase.Of(
			"login %s will refuse every pod once the provider replaces the cluster's key, as EKS does every seven days; "+
				"leave keys out, and they are fetched", l.Name))
	}
	if l.Method == JWT && l.Issuer == "" {
		all = append(all, phrase.Of("login %s names no issuer, so it accepts only tokens without the claim iss, like Nomad's", l.Name))
	}
	return all
}

// ReplacesItsKeys reports whether an issuer belongs to a managed cluster, whose keys must be fetched.
func ReplacesItsKeys(issuer string) bool { return patterns.Glob.MatchAny(rotatingIssuers, issuer) }

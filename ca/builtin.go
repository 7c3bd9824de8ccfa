package ca

import (
	"crypto/x509"
	"encoding/json/jsontext"
	"slices"

	"chancery/admin/policy"
	"chancery/ca/certprofile"
)

// clientProfiles are the general profiles for TLS clients. Officers who activate their own version of one have decided who gets
// client certificates.
var clientProfiles = []string{"tls-client", "mtls"}

// bypassesClientProfiles reports whether a built-in profile gives client certificates to anyone who may request certificates, as the
// [clientProfiles] do. A profile that lists its requesters is reached only through a provisioner, on which officers vote.
func bypassesClientProfiles(name string) bool {
	p := certprofile.Builtin()[name]
	if p == nil || slices.Contains(clientProfiles, name) {
		return false
	}

	openToAll := p.For(certprofile.Requests) && len(p.Requesters) == 0
	// A certificate without extended key usages is good for every use (RFC 5280 §4.2.1.12).
	anyUse := len(p.ExtKeyUsage) == 0 || slices.Contains(p.EKU, x509.ExtKeyUsageAny)
	forClients := anyUse || slices.Contains(p.EKU, x509.ExtKeyUsageClientAuth)

	return openToAll && forClients
}

// BuiltinProfiles returns the profiles that come with the program, as they apply beside the active policies.
//
// They must not undo what officers decided. If officers have activated their own tls-client or mtls, the other built-in profiles
// that give client certificates to anyone need approval for each certificate.
func BuiltinProfiles(active []policy.Document) (out []policy.Document) {
	limited := slices.ContainsFunc(clientProfiles, func(name string) bool { return hasProfile(active, name) })
	for _, p := range certprofile.Shipped() {
		text := jsontext.Value(p.JSON)
		if limited && bypassesClientProfiles(p.Name) {
			text = slices.Concat([]byte(`{"approval":true,`), p.JSON[1:])
			_ = text.Canonicalize() // this only sorts the members of JSON that the program itself ships
		}
		out = append(out, policy.Document{Kind: ProfilePolicy, Name: p.Name, State: policy.Active, JSON: text})
	}
	return out
}

// WithBuiltinProfiles adds to the active policies the built-in profiles that none of them replaces.
func WithBuiltinProfiles(active []policy.Document) []policy.Document {
	replaced := func(d policy.Document) bool { return hasProfile(active, d.Name) }
	return slices.Concat(active, slices.DeleteFunc(BuiltinProfiles(active), replaced))
}

func hasProfile(list []policy.Document, name string) bool {
	return slices.ContainsFunc(list, func(d policy.Document) bool { return d.Kind == ProfilePolicy && d.Name == name })
}

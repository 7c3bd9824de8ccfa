package ca

import (
	"encoding/json/jsontext"
	"slices"

	"chancery/admin/policy"
	"chancery/ca/certprofile"
)

// loginProfiles give what tls-client and mtls give, and more.
var loginProfiles = []string{"person", "service", "smartcard-logon", "vpn", "wifi", "workload"}

// BuiltinProfiles returns the profiles that come with the program, as they apply beside the active policies. They must not undo
// what officers decided: where these have their own tls-client or mtls, each certificate of the login profiles needs approval.
func BuiltinProfiles(active []policy.Document) (out []policy.Document) {
	limited := hasProfile(active, "tls-client") || hasProfile(active, "mtls")
	for _, p := range certprofile.Shipped() {
		text := jsontext.Value(p.JSON)
		if limited && slices.Contains(loginProfiles, p.Name) {
			text = slices.Concat([]byte(`{"approval":true,`), p.JSON[1:])
			_ = text.Canonicalize() // only sorts the members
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

package plaintext

import "strings"

// Requester puts the ledger's notation for a caller into words: machine:shop/officer:ada is "shop (created by ada)".
func Requester(notation string) string {
	kind, name, _ := strings.Cut(notation, ":")
	switch {
	case notation == "admin-token" || notation == "api:admin-token":
		return "the admin token"
	case kind == "officer":
		return name
	case kind == "oidc":
		return name + " (single sign-on)"
	case kind != "machine":
		return notation
	}
	name, owner, owned := strings.Cut(name, "/")
	if name == "@cli" {
		return Requester(owner) + " (command line)"
	}
	if !owned {
		return name
	}
	return name + " (created by " + Requester(owner) + ")"
}

package plaintext

import (
	"cmp"
	"strings"
)

// Requester puts the audit log's notation for a caller into words: machine:shop/officer:ada is "shop (created by ada)".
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

// roleWords has the names that users see for the roles that are stored as sealer and opener.
var roleWords = map[string]string{"sealer": "encrypt", "opener": "decrypt"}

// Roles lists stored roles as users write them: "sealer,key=orders" is "encrypt,key=orders".
func Roles(stored []string) string {
	var words []string
	for _, text := range stored {
		role, _, _ := strings.Cut(text, ",")
		words = append(words, cmp.Or(roleWords[role], role)+text[len(role):])
	}
	return strings.Join(words, " ")
}

// StoredRole returns the stored name of a role that a person wrote.
func StoredRole(word string) string {
	for stored, shown := range roleWords {
		if shown == word {
			return stored
		}
	}
	return word
}

package plaintext

import (
	"cmp"
	"strings"
)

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

package sets

import (
	"strings"

	"filippo.io/age"
)

// OpenedBy reports whether a file's text has the private half of one of the keys. A reference to a key on hardware is no secret.
func (k Keys) OpenedBy(text string) bool {
	identities, _ := age.ParseIdentities(strings.NewReader(text)) // most files are no keys
	for _, identity := range identities {
		var public string
		switch key := identity.(type) {
		case *age.HybridIdentity:
			public = key.Recipient().String()
		case *age.X25519Identity:
			public = key.Recipient().String()
		}

		if public != "" && strings.Contains(k.Text, public) {
			return true
		}
	}
	return false
}

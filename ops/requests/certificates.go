package requests

import (
	"chancery/ca"
	"chancery/ca/revocation"
)

// Certificates issues certificates whose profile needs approval, and revokes more than one person may.
type Certificates struct {
	Authority *ca.Authority
	Revoker   *revocation.Revoker
	PublicURL string // base of the link to an issued certificate
}

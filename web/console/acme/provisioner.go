package acme

import (
	"strings"

	"chancery/acme"
	"chancery/web/console/kit"
)

// Provisioner is what the pages of policies show of one, besides its document.
type Provisioner struct {
	Directory string
	Profile   kit.Untrusted
	Names     kit.Untrusted
	EAB       bool
}

// DescribeProvisioner gives only the directory if the document cannot be read. Its own page says what is wrong.
func DescribeProvisioner(site *kit.Site, name string, document []byte) Provisioner {
	described := Provisioner{Directory: acme.DirectoryURL(site.PublicURL, name)}
	if p, err := acme.ReadProvisioner(name, document); err == nil {
		described.Profile = kit.Untrusted(strings.Join(p.Offered(), ", "))
		described.Names = kit.Untrusted(strings.Join(p.Names.Permit, ", "))
		described.EAB = p.ExternalAccount
	}
	return described
}

package acme

import (
	"strings"

	"chancery/acme"
	"chancery/web/console/kit"
)

// describeProvisioner gives only the directory if the document cannot be read. Its own page says what is wrong.
func describeProvisioner(site *kit.Site, name string, document []byte) kit.Provisioner {
	described := kit.Provisioner{Directory: acme.DirectoryURL(site.PublicURL, name)}
	if p, err := acme.ReadProvisioner(name, document); err == nil {
		described.Profile = kit.Untrusted(strings.Join(p.Offered(), ", "))
		described.Names = kit.Untrusted(strings.Join(p.Names.Permit, ", "))
		described.EAB = p.ExternalAccount
	}
	return described
}

package kit

import (
	"cmp"
	"fmt"

	"chancery/internal/doclink"
	"chancery/web/console/urls"
)

// manualPages has the page of the manual that explains each page of the console: by the key of its title, or else by its menu item.
var manualPages = map[string]string{
	"account":      "docs/operating/users.md",
	"acme":         "docs/certificates/acme.md",
	"approvals":    "docs/concepts/approvals.md",
	"auth":         "docs/operating/service-accounts.md",
	"backups":      "docs/operating/backup.md",
	"cas":          "docs/certificates/authorities.md",
	"certificates": "docs/certificates/issuing.md",
	"connect":      "docs/operating/service-accounts.md",
	"dashboard":    "docs/operating/monitoring.md",
	"devices":      "docs/certificates/devices.md",
	"downloads":    "docs/operating/console.md#download-the-clients",
	"endpoints":    "docs/certificates/issuing.md",
	"hsm":          "docs/operating/hsms.md",
	"keys":         "docs/operating/keys.md",
	"ledger":       "docs/security/verifying.md",
	"machines":     "docs/operating/service-accounts.md",
	"officers":     "docs/operating/users.md",
	"policies":     "docs/operating/policies.md",
	"sealing":      "docs/encryption/keys.md",
	"settings":     "docs/reference/settings.md",
	"signing":      "docs/signing/keys.md",
	"ssh":          "docs/certificates/ssh.md",

	"adopt.title":             "docs/operating/keys.md#adopt-a-key-in-place",
	"ask.title":               "docs/concepts/approvals.md",
	"connect.door.acme":       "docs/certificates/acme.md",
	"connect.door.encryption": "docs/tutorials/encrypting-data.md",
	"connect.door.github":     "docs/tutorials/signing-in-ci.md",
	"connect.door.gitlab":     "docs/tutorials/signing-in-ci.md",
	"connect.door.kubernetes": "docs/clients/cert-manager.md",
	"connect.door.signing":    "docs/signing/README.md",
	"drill.title":             "docs/certificates/compromise.md",
	"export-key.title":        "docs/operating/keys.md#export-a-key",
	"import.title":            "docs/operating/keys.md#import-a-key",
	"logins.title":            "docs/operating/command-line.md",
	"nav.algorithms":          "docs/certificates/post-quantum.md",
	"pack.title":              "docs/tutorials/yearly-audit.md",
	"rotate-key.title":        "docs/operating/keys.md#rotate-a-key",
	"schedule.title":          "docs/operating/keys.md#rotate-a-key",
	"sign.title":              "docs/signing/README.md",
	"subordinate.title":       "docs/certificates/authorities.md#sign-an-external-subordinate-ca",
}

// Manual returns the address of the manual for this page.
func (v *View) Manual() urls.Path {
	return urls.Manual(cmp.Or(manualPages[v.titleKey], manualPages[v.Page], "docs/operating/console.md"))
}

// Cited returns the address of the section that a message cites, or "" if it cites none.
func (v *View) Cited(message any) urls.Path {
	cited := doclink.Find(fmt.Sprint(message))
	if len(cited) == 0 {
		return ""
	}
	return urls.Manual(cited[0])
}

package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// superseded has the released commands that another command covers, each with that command. They keep working for scripts, but no
// help, message or page of the manual names them.
var superseded = map[string]string{
	"acme provisioner create": "connect --for acme",
	"audit recover":           "recover audit-log-only",
	"auth":                    "login, logout, whoami, context and logins",
	"backup create":           "backup",
	"ceremony verify":         "audit verify --transcript",
	"encryption create":       "key create --purpose encryption",
	"encryption list":         "key list --usable",
	"encryption rotate":       "key rotate",
	"encryption show":         "key show --usage",
	"encryption trace":        "audit list --ciphertext",
	"enrol create":            "connect --for devices",
	"hsm rehearse":            "backup verify --manifest",
	"hsm replace":             "recover replace-hsms",
	"hsm restore":             "recover from-manifest",
	"key activity":            "audit list --key NAME --summary",
	"key verify":              "verify --key",
	"profile activate":        "policy edit profile",
	"profile create":          "policy edit profile",
	"profile draft":           "policy edit profile",
	"ssh create":              "connect --for ssh",
}

func hideSuperseded(root *cobra.Command) {
	for path, successor := range superseded {
		c := group(root, strings.Fields(path)...)
		c.Hidden = true
		c.Example = ""
		c.Long = strings.TrimSpace(c.Long + "\n\nThis command is kept for scripts. See: chancery " + successor)
	}
}

package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api/rbac"
)

// The annotations in which a command carries its declaration.
const (
	permissionsKey = "chancery.permissions"
	reasonKey      = "chancery.needs-none"
)

// Needs declares the permissions that the requests of c need at the server, and returns c. They are listed in its help.
// If one of them changes something, c gets --dry-run unless it has its own. Call it last, when RunE and the flags are set.
func Needs(c *cobra.Command, permissions ...rbac.Permission) *cobra.Command {
	c.Annotations = map[string]string{permissionsKey: rbac.Join(permissions, " ")}
	c.Long = cmp.Or(c.Long, c.Short+".") + fmt.Sprintf("\n\nRequired permissions: %s.", rbac.Join(permissions, ", "))
	changes := slices.ContainsFunc(permissions, func(p rbac.Permission) bool { return !strings.HasSuffix(string(p), ".read") })
	if changes && c.Flags().Lookup("dry-run") == nil {
		addDryRun(c)
	}
	return c
}

// NeedsNone declares why c needs no permission, and returns c.
func NeedsNone(c *cobra.Command, reason string) *cobra.Command {
	c.Annotations = map[string]string{reasonKey: reason}
	return c
}

// Declared returns the permissions that c has declared, or its reason for needing none.
func Declared(c *cobra.Command) (permissions []rbac.Permission, reason string) {
	for name := range strings.FieldsSeq(c.Annotations[permissionsKey]) {
		permissions = append(permissions, rbac.Permission(name))
	}
	return permissions, c.Annotations[reasonKey]
}

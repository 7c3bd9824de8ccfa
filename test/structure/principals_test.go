package structure_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The admin token may do everything, so an auditor must be able to list the places that act in its name. Code that reads for the
// server itself uses a reader without a principal, such as kms.Inventory.
func TestOnlyAuthenticationMakesTheAdminToken(t *testing.T) {
	allowed := []string{
		"web/identity.go",         // a request has presented it
		"admin/workload/token.go", // a request has presented it, or a short token that was made from it
		"admin/serviceaccount.go", // it is the owner of a service account
	}
	makesIt := regexp.MustCompile(`Kind: +(admin\.)?ByAdminToken`)

	eachGoFile(t, func(name, text string) {
		isTest := strings.HasSuffix(name, "_test.go") || within(name, "test")
		if isTest || slices.Contains(allowed, name) {
			return
		}
		if makesIt.MatchString(text) {
			t.Errorf("%s makes the principal of the admin token, want only %v to do so", name, allowed)
		}
	})
}

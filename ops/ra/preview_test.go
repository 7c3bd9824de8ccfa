package ra_test

import (
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
)

func TestOnlyPolicyAuthorsPreviewADraft(t *testing.T) {
	f := newFixture()
	draft := []byte("{}")

	must(f.NewPreviewer(unlimited.Principal, "tls-server", nil))
	must(f.NewPreviewer(caller(admin.ByOfficer, "administrator").Principal, "tls-server", draft))

	_, err := f.NewPreviewer(unlimited.Principal, "tls-server", draft)
	wantForbidden(t, err, rbac.WritePolicies)
}

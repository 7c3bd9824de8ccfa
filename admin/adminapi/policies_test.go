package adminapi_test

import (
	"encoding/json/v2"
	"testing"

	"chancery/admin/adminapi"
	"chancery/test/kit/expect"
)

// Settings without acme.names give the default provisioner an empty document. A reader takes a missing one for no provisioner.
func TestEmptyDefaultProvisionerIsListed(t *testing.T) {
	text, err := json.Marshal(adminapi.PolicyList{DefaultProvisioner: []byte("{}")})
	expect.Outcome(t, "Marshal", err, "")
	expect.Contains(t, "the list", string(text), `"default_provisioner":{}`)
}

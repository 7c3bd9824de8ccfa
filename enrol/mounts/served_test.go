package mounts

import (
	"fmt"
	"testing"

	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/feature"
	"chancery/test/kit/expect"
)

func TestSigningAloneAllowsOnlyLoginsOfJobs(t *testing.T) {
	const job = `{"method": "jwt", "issuer": "https://ci.example", "roles": {"r": {"claims": {"sub": ["a"]}, "grants": [%q]}}}`

	for document, refusal := range map[string]string{
		fmt.Sprintf(job, "signer"):   "",
		fmt.Sprintf(job, "enroller"): "the feature vault is disabled",
		`{"method": "approle"}`:      "the feature vault is disabled",
	} {
		r := feature.NewReview(policy.NewSet(), policy.Change{Kind: workload.PolicyKind, Name: "ci", Document: []byte(document)})
		r.On = feature.Only(feature.Signing)
		expect.Outcome(t, document, new(Service).checkPolicies(t.Context(), r), refusal)
	}
}

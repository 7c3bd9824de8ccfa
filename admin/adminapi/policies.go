package adminapi

import (
	"encoding/json/jsontext"
	"time"

	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/api/rbac"
)

// The operations on policies.
var (
	// ListPolicies lists the policies in force, including built-in policies.
	ListPolicies = api.Get[PolicyList]("/api/v1/policies", rbac.ReadPolicies)
	// ShowPolicy lists the versions of one policy, newest first.
	ShowPolicy = api.Get[PolicyList]("/api/v1/policies/{kind}/{name}", rbac.ReadPolicies)
	// DraftPolicy saves a draft.
	DraftPolicy = api.Post[DraftRequest, Policy]("/api/v1/policies/{kind}/{name}", rbac.WritePolicies, api.Created).UpTo(MaxPolicyBody)
	// PlanPolicies checks policy changes as a request would be checked, and reports whom they affect.
	PlanPolicies = api.Post[PlanRequest, PolicyPlan]("/api/v1/policies/plan", rbac.Propose, api.ReadOnly).UpTo(MaxPolicyBody)
	// PreviewProfile previews the certificate that a profile would issue for a CSR.
	PreviewProfile = api.Post[PreviewRequest, Preview]("/api/v1/profiles/{name}/preview", rbac.ReadPolicies, api.Cancellable)
	// ShadowProfile compares another CA's certificates with those that a profile would issue.
	ShadowProfile = api.Post[ShadowRequest, ShadowResults]("/api/v1/profiles/{name}/shadow", rbac.ReadPolicies, api.Cancellable)
)

// Policy is a version of a policy as the API shows it.
type Policy struct {
	Kind     string         `json:"kind"`
	Name     string         `json:"name"`
	Version  uint64         `json:"version"` // 0: built in
	State    policy.State   `json:"state"`
	Author   string         `json:"author,omitempty"`
	Made     *time.Time     `json:"made,omitempty"`
	Leaf     uint64         `json:"leaf,omitempty"` // entry that put the policy into force
	Document jsontext.Value `json:"document"`
}

// PolicyList holds the policies in force, or the versions of one.
type PolicyList struct {
	Policies []Policy `json:"policies"`
	// DefaultProvisioner is the built-in ACME provisioner as the configuration file defines it, while no policy does. It may be {}.
	DefaultProvisioner jsontext.Value `json:"default_provisioner,omitzero"`
}

// DraftRequest is the body of POST /api/v1/policies/{kind}/{name}.
type DraftRequest struct {
	Document jsontext.Value `json:"document"`
}

// PreviewRequest is the body of POST /api/v1/profiles/{name}/preview.
type PreviewRequest struct {
	CSR      string         `json:"csr"`               // PEM
	Issuer   string         `json:"issuer"`            // "": as for an issuance
	Document jsontext.Value `json:"document,omitzero"` // of a profile that is not in force; absent: the profile in force
}

// Preview is the response to a [PreviewRequest].
type Preview struct {
	Certificate string   `json:"certificate"` // PEM, under a signature that never verifies
	Issuer      string   `json:"issuer"`
	Notices     []string `json:"notices"`            // of the lints
	LeftOut     []string `json:"left_out,omitempty"` // what the request asks for and the certificate lacks
}

// ShadowRequest is the body of POST /api/v1/profiles/{name}/shadow.
type ShadowRequest struct {
	Certificates [][]byte       `json:"certificates"`      // DER
	Issuer       string         `json:"issuer"`            // "": as for an issuance
	Document     jsontext.Value `json:"document,omitzero"` // of a profile that is not in force; absent: the profile in force
}

// ShadowResults is the response to POST /api/v1/profiles/{name}/shadow.
type ShadowResults struct {
	Results []ShadowResult `json:"results"` // in the order of the request
}

// ShadowResult is what a profile would have made of one certificate.
type ShadowResult struct {
	Refused string             `json:"refused,omitempty"` // the rule that refuses it
	Differs []ShadowDifference `json:"differs"`
}

// ShadowDifference is a field in which this CA's certificate would differ.
type ShadowDifference struct {
	Member string `json:"member"`
	Was    string `json:"was"`
	Would  string `json:"would"`
}

// PlanRequest is the body of POST /api/v1/policies/plan.
type PlanRequest struct {
	Changes []policy.Change `json:"changes"`
}

// PolicyPlan says in words whom changes of policies would affect.
type PolicyPlan struct {
	Warnings []string `json:"warnings"`
}

// MaxPolicyBody bounds a request that can carry policies. It leaves room for indentation, so that a long policy is refused by its own
// limit, whose message says how to continue.
const MaxPolicyBody = 4 * quorum.MaxParameters

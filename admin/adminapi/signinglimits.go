package adminapi

import (
	"encoding/json/jsontext"

	"chancery/admin/signlimit"
	"chancery/api"
	"chancery/api/rbac"
)

// ShowLimits shows each key's signing limits, and where they differ from what the policies need.
var ShowLimits = api.Get[SigningLimits]("/api/v1/hsm/ceilings", rbac.ReadApprovals)

// SigningLimits is the response to GET /api/v1/hsm/ceilings.
type SigningLimits struct {
	Digest   string            `json:"digest,omitempty"`   // of Approved; "": there are none
	Enforced string            `json:"enforced,omitempty"` // the digest of the signing limits that this node enforces
	Approved signlimit.Entries `json:"approved"`
	Needed   signlimit.Entries `json:"needed"` // the change after which they allow what the policies need, and no more
}

// Draft is the body of POST /api/v1/approvals/terms. The response is the same, with the terms among its parameters.
type Draft struct {
	Action     string         `json:"action"`
	Parameters jsontext.Value `json:"parameters"`
}

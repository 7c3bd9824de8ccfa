package signer

import (
	"encoding/json/v2"
	"fmt"

	"chancery/admin/signlimit"
	"chancery/audit/cosign"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/witnessed"
)

// witnessedJob unwraps an [protocol.OpSignWitnessed]. A malformed frame becomes an empty request, which ends the worker.
func witnessedJob(f protocol.Frame) job {
	evidence, inner := protocol.ParseSignWitnessed(f)

	j := plainJob(inner)
	if inner.Op == protocol.OpSignApproved {
		j = approvedJob(inner)
	}
	j.evidence = evidence
	return j
}

// checkWitnessed refuses a request whose intent the witnesses of its key have not seen. witnesses is nil if the key has none, and
// encoded is the request's evidence, or empty.
func checkWitnessed(witnesses *cosign.Quorum, q witnessed.Request, encoded []byte, clock signlimit.Clock) error {
	if witnesses == nil {
		return nil
	}

	var evidence witnessed.Evidence
	if len(encoded) > 0 {
		if err := json.Unmarshal(encoded, &evidence); err != nil {
			return fmt.Errorf("the evidence of the witnesses is malformed: %.200v", err)
		}
	}
	return witnessed.Check(witnesses, q, evidence, clock)
}

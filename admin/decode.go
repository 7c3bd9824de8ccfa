package admin

import (
	"encoding/json/v2"
	"errors"

	"chancery/admin/approvalterms"
)

// DecodeParameters reads the parameters of an action, strictly. It passes over their terms, which package approvalterms reads.
func DecodeParameters[P any](parameters []byte) (p P, err error) {
	if err := json.Unmarshal(approvalterms.Without(parameters), &p, json.RejectUnknownMembers(true)); err != nil {
		return p, errors.New("the parameters do not fit this action; chancery hsm and chancery key build them")
	}
	return p, nil
}

package admin

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
)

// statedByAction lists the parameters, besides the reason, that the requester supplies and that nothing is checked against, neither
// before the vote nor when the request runs.
var statedByAction = map[string][]string{
	SignFile:    {"statement"},   // the server never sees the file
	RevokeMany:  {"search"},      // the list is what is revoked, and the search is not repeated
	AdoptKey:    {"attestation"}, // the attestation is recorded as it came
	AdoptIssuer: {"crl_sha256"},  // the server does not get that CRL
}

// StatedParameters returns the names of those parameters of a request that are only the requester's statement. Whatever shows a
// request to officers says so beside them.
func StatedParameters(action string, parameters []byte) (names []string) {
	var given map[string]jsontext.Value
	if json.Unmarshal(parameters, &given) != nil {
		return nil
	}

	for _, name := range slices.Concat([]string{"reason"}, statedByAction[action]) {
		if _, ok := given[name]; ok {
			names = append(names, name)
		}
	}
	return names
}

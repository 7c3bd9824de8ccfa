package mounts

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"regexp"
	"strings"

	"chancery/admin/oidc"
	"chancery/admin/workload"
)

// cluster is the metadata that a Kubernetes cluster publishes about its tokens, at /.well-known/openid-configuration and at /openid/v1/jwks
// (Kubernetes documentation, "Service account issuer discovery").
type cluster struct {
	Issuer string         `json:"issuer,omitzero"`
	Keys   jsontext.Value `json:"keys,omitzero"` // the member of a JWK set
}

var objectStart = regexp.MustCompile(`\{\s*"`)

var errNoCluster = errors.New("paste the whole output of kubectl, with the cluster's issuer and its keys")

// readCluster reads those two documents, in either order, and passes over the prompts of a shell around them. It also reads its own
// encoding, which has both.
func readCluster(text string) (c cluster, err error) {
	for at := objectStart.FindStringIndex(text); at != nil; at = objectStart.FindStringIndex(text) {
		start := at[0]
		document := jsontext.NewDecoder(strings.NewReader(text[start:]))
		if json.UnmarshalDecode(document, &c) != nil {
			return cluster{}, errNoCluster
		}
		text = text[start+int(document.InputOffset()):]
	}

	if c.Issuer == "" {
		return cluster{}, errNoCluster
	}

	// Pasted keys would end with the provider's next rotation, so these are fetched.
	if workload.ReplacesItsKeys(c.Issuer) {
		c.Keys = nil
		return c, nil
	}
	if c.Keys.Kind() != '[' || c.Keys.Compact() != nil {
		return cluster{}, errNoCluster
	}
	return c, nil
}

func (c cluster) trust() oidc.Trust {
	if c.Keys == nil {
		return oidc.Trust{Issuer: c.Issuer}
	}
	return oidc.Trust{Issuer: c.Issuer, Keys: []string{`{"keys":` + string(c.Keys) + `}`}}
}

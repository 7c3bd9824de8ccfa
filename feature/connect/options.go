// Package connect is the vocabulary of the request connect-program, which sets something up in one vote: a program with its key, policy
// and credential, or a provisioner with its keys.
//
// The request is one action with one set of [Parameters]. What they mean depends on their [Use], which a feature declares as an [Template]
// without a server, and for which it binds a [Handler] to a server. Package ops/setup drives both, and names no use.
package connect

import (
	"encoding/json/jsontext"
	"slices"
	"strings"
	"time"

	"chancery/admin"
)

// Use is what a program is connected for.
type Use string

// Options holds the options for connecting a program. A [Plan] fills in what is left out.
type Options struct {
	Name string `json:"name"` // of the service account, the login, the cluster or the provisioner
	Use  Use    `json:"use,omitzero"`
	Days int    `json:"days,omitzero"` // the number of days that the credential is valid

	Key          string `json:"key,omitzero"` // the key is generated if there is no key of that name
	Purpose      string `json:"purpose,omitzero"`
	Algorithm    string `json:"algorithm,omitzero"`
	TokenDigest  string `json:"token_digest,omitzero"` // see [admin.TokenDigest]
	AWS          bool   `json:"aws,omitzero"`          // the program needs an AWS access key
	VendorBackup bool   `json:"vendor_backup,omitzero"`

	Approval  bool     `json:"approval,omitzero"`   // each use of the key waits for approvers, who check the files
	Approvers []string `json:"approvers,omitempty"` // one of these users approves, in place of the officers
	Jobs

	Domains   []string `json:"domains,omitempty"` // and networks, for which the provisioner issues
	Profile   string   `json:"profile,omitzero"`
	Many      bool     `json:"many,omitzero"`      // the external account key registers any number of ACME clients
	Exclusive *bool    `json:"exclusive,omitzero"` // open ACME directories refuse the domains; a plan makes that the default

	Namespace string `json:"namespace,omitzero"`
	Cluster   string `json:"cluster,omitzero"` // JSON: its OpenID configuration and its JWK set; a cluster that is known needs none

	Users []string `json:"users,omitempty"` // the requesters who get SSH certificates under their own names

	Provisioner jsontext.Value `json:"provisioner,omitzero"` // for a use that gives [NoCredential]: the whole policy
}

// IsExclusive reports whether a planned connection reserves its domains.
func (o Options) IsExclusive() bool { return o.Exclusive != nil && *o.Exclusive }

// Parameters are the parameters of [admin.ConnectProgram]: the options, and what they require on this server.
type Parameters struct {
	admin.Why
	Options
	Owner    string         `json:"owner"`              // of the credential: the requester
	Generate []string       `json:"generate,omitempty"` // Key, and the key for AWS access keys or for timestamps
	Policy   jsontext.Value `json:"policy,omitzero"`    // of the key or provisioner; none: it stays as it is
	Login    jsontext.Value `json:"login,omitzero"`     // the policy of the login that the request gives
	Default  jsontext.Value `json:"default,omitzero"`   // in requests up to 0.5.0: the policy of the default provisioner

	Names jsontext.Value `json:"names,omitzero"`  // the policy server/names, if it must be widened for the domains
	Added []string       `json:"added,omitempty"` // the domains and networks that it gains

	Replaces  uint64 `json:"replaces,omitzero"`  // with a Provisioner: the entry that put the provisioner of that name into force
	Unchanged bool   `json:"unchanged,omitzero"` // that provisioner already matches the options
}

// IsFulfilled reports whether there is nothing to ask for.
func (p Parameters) IsFulfilled() bool { return p.Unchanged && len(p.Generate) == 0 }

// Lifetime returns how long the credential is valid.
func (p Parameters) Lifetime() time.Duration { return time.Duration(p.Days) * 24 * time.Hour }

// ReplacesProvisioner reports whether the request puts another document in the place of a document that is in force.
func (p Parameters) ReplacesProvisioner() bool { return p.Replaces != 0 && !p.Unchanged }

// Result describes what the operation created.
type Result struct {
	Key         string `json:"key,omitzero"`
	Account     string `json:"service_account,omitzero"`
	Provisioner string `json:"provisioner,omitzero"`
	Login       string `json:"login,omitzero"`
	AccountKey  string `json:"kid,omitzero"`
	Manifests   string `json:"manifests,omitzero"` // folder on the server
}

// DescribeCluster is the command that prints the Cluster of a [Options].
const DescribeCluster = "kubectl get --raw /.well-known/openid-configuration; kubectl get --raw /openid/v1/jwks"

// AWSKey is the name of the key from which all AWS access keys are derived.
const AWSKey = "aws-access"

// Items splits lists as users type them.
func Items(lists ...string) []string {
	return strings.Fields(strings.NewReplacer(",", " ", ";", " ", "、", " ").Replace(strings.Join(lists, " ")))
}

// Domains is [Items] for domains. A provisioner's domain includes its subdomains, so "*.corp.example" means corp.example.
func Domains(lists ...string) (out []string) {
	for _, d := range Items(lists...) {
		d = strings.Trim(strings.TrimPrefix(strings.ToLower(d), "*."), ".")
		if !slices.Contains(out, d) {
			out = append(out, d)
		}
	}
	return out
}

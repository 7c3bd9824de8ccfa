package connect

import (
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature/request"
	"chancery/hsmstore/protocol/keyalg"
)

// Template is the template of a use, as its feature declares it.
type Template struct {
	Use   Use
	Place int // in lists, from 1; the first is the default
	Gives Gift

	// PolicyKind is the kind of the policy that the request puts into force.
	PolicyKind string
	// Example is a name that the console's form suggests.
	Example string
	// DefaultName returns the name to use when the options have no name. If it is nil, a name is needed.
	DefaultName func(Options) string
	// VariantOf is the use on whose form this use is a choice; "": it has a form of its own.
	VariantOf Use

	// TakesApproval is set if the policy of the key can make each use wait for approval.
	TakesApproval bool

	// CertifiesDomains is set if clients get X.509 certificates for the domains, which the policy server/names must therefore allow.
	CertifiesDomains bool

	// These are for a use that gives a [Token] or a [Login].
	Roles       []rbac.Role // the roles that the service account gets for the key
	Purposes    []string    // the purposes that the key may have; the first is the default
	Algorithm   string      // of a new key, by default
	Encrypts    bool        // a new key works only once a manifest has it
	ExistingKey bool        // a new key would be of no use, as it has encrypted nothing

	// Lines returns the snippet to paste, unless it has a [Secret].
	Lines func(Site, Options, Credential) []Snippet
	// Traces is for a use that is not for one key. It may be nil if its [Handler] finds the arrival.
	Traces func(Parameters) Traces

	// Describe puts the request into words, for a use that is not for one key.
	Describe func(Parameters) request.Description

	// SecretAct returns the act that officers sign for the credential of a use that gives a [Secret].
	SecretAct func(Parameters) string

	// These are for a use that gives [NoCredential]. Title names it in messages.
	Title string
	// Outline returns the provisioner for options that have only domains or users.
	Outline func(Options) ([]byte, error)
	// NewKey returns a key of Generate. If it is nil, the key has the purpose and the algorithm of the options.
	NewKey func(p Parameters, name string) (admin.KeyParameters, error)
}

// Gift is the kind of credential that a request results in.
type Gift int

// The kinds.
const (
	Token        Gift = iota // a service account with an API token, which the requester has made; the policy is the policy of its key
	Secret                   // a credential that the feature makes for a new provisioner, and that the requester collects
	NoCredential             // the request is for a provisioner and its keys alone
	Login                    // a login at which the jobs of a CI system log in by their ID tokens; the policy is the policy of their key
	PodLogin                 // a login at which the pods of a namespace log in; the policy is the policy of the mount which they ask
)

// GivesToken is for templates.
func (o Template) GivesToken() bool { return o.Gives == Token }

// GivesLogin is for templates.
func (o Template) GivesLogin() bool { return o.Gives == Login }

// GivesPodLogin is for templates.
func (o Template) GivesPodLogin() bool { return o.Gives == PodLogin }

// GivesSecret is for templates.
func (o Template) GivesSecret() bool { return o.Gives == Secret }

// TracesOf returns by what the requests of a connection are recognized.
func (o Template) TracesOf(p Parameters) Traces {
	switch {
	case o.Gives == Token:
		return Traces{Requesters: []string{"machine:" + p.Name + "/"}}
	case o.Gives == Login:
		return Traces{Requesters: []string{"login:" + p.Name + "/"}, Paths: []string{"/auth/" + p.Name + "/login/"}}
	case o.Traces != nil:
		return o.Traces(p)
	}
	return Traces{}
}

// IsForKey reports whether the credential is for using one key, which the options name.
func (o Template) IsForKey() bool { return o.Gives == Token || o.Gives == Login }

// Assignments returns the roles that a program needs for a key.
func (o Template) Assignments(key string) (list []rbac.Assignment) {
	for _, role := range o.Roles {
		list = append(list, rbac.Assignment{Role: role, Key: key})
	}
	return list
}

// ServiceAccount returns the service account of a use that gives a [Token].
func (o Template) ServiceAccount(p Parameters) admin.PlannedServiceAccount {
	return admin.PlannedServiceAccount{
		Name: p.Name, Owner: p.Owner, Token: p.TokenDigest, Roles: o.Assignments(p.Key), Lifetime: p.Lifetime(),
	}
}

// Changes returns the policies to put into force. The policy of a key comes before the login, so that no job is let in without it.
func (o Template) Changes(p Parameters) []policy.Change {
	var changes []policy.Change
	if p.Names != nil {
		changes = append(changes, policy.Change{Kind: ca.ServerPolicy, Name: ca.NamesDocument, Document: p.Names})
	}

	changes = append(changes, o.ownChange(p)...)
	if o.Gives == Login || o.Gives == PodLogin {
		changes = append(changes, policy.Change{Kind: workload.PolicyKind, Name: p.Name, Document: p.Login})
	}
	if p.Default != nil {
		changes = append(changes, policy.Change{Kind: o.PolicyKind, Name: "default", Document: p.Default})
	}
	return changes
}

// ownChange returns the change of the kind PolicyKind, if there is one.
func (o Template) ownChange(p Parameters) []policy.Change {
	switch {
	case o.Gives == NoCredential && !p.Unchanged:
		return []policy.Change{{Kind: o.PolicyKind, Name: p.Name, Document: p.Provisioner}}
	case o.Gives == NoCredential, p.Policy == nil:
		return nil
	}
	return []policy.Change{{Kind: o.PolicyKind, Name: o.policyName(p), Document: p.Policy}}
}

func (o Template) policyName(p Parameters) string {
	if o.IsForKey() {
		return p.Key
	}
	return p.Name
}

// NewKeys returns the keys to generate.
func (o Template) NewKeys(p Parameters) (list []admin.KeyParameters, err error) {
	newKey := o.NewKey
	if newKey == nil {
		newKey = WishedKey
	}

	for _, name := range p.Generate {
		key, err := newKey(p, name)
		if err != nil {
			return nil, err
		}
		list = append(list, key)
	}
	return list, nil
}

// WishedKey returns the key that the options describe. Any other name is the name of [AWSKey].
func WishedKey(p Parameters, name string) (admin.KeyParameters, error) {
	if name != p.Key {
		return admin.KeyParameters{Name: name, Purpose: audit.PurposeSecret.String(), Algorithm: keyalg.HMAC256}, nil
	}
	return admin.KeyParameters{Name: name, Purpose: p.Purpose, Algorithm: p.Algorithm}, nil
}

// Templates is a list of templates, ordered by their places.
type Templates []Template

// Find returns the template of a use; "" stands for the first. Errors: *refusal.Error.
func (all Templates) Find(use Use) (Template, error) {
	var uses []Use
	for _, o := range all {
		if o.Use == use || use == "" {
			return o, nil
		}
		uses = append(uses, o.Use)
	}
	return Template{}, Refuse("use", "the use must be one of %v", uses)
}

// Lines returns, for each kind of program, the lines that connect it and try its key. w has the name, and may have use, key and purpose.
func (all Templates) Lines(s Site, w Options, c Credential) []Snippet {
	if o, _ := all.Find(w.Use); o.Lines != nil && (w.Key != "" || !o.IsForKey()) {
		return o.Lines(s, w, c)
	}
	whoami := s.Program("chancery") + " whoami --context " + quote(w.Name)
	return []Snippet{NewSnippet("chancery", "Chancery", s.Login("chancery", w.Name, c), whoami)}
}

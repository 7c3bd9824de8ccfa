package kms

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/patterns"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/internal/jsondoc"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// The kinds of policy documents. A document of PolicyKind has the name of its key.
const (
	PolicyKind = "sealing"
	StoreKind  = "xks"
)

// Patterns match a value exactly, or by prefix if they end in "*". An empty list matches everything.
type Patterns []string

// Match reports whether a value is allowed.
func (ps Patterns) Match(value string) bool {
	return len(ps) == 0 || patterns.FinalStar.MatchAny(ps, value)
}

// whoamiOfAdminToken is the admin token as chancery whoami prints it, and as the policies of profiles name it.
const whoamiOfAdminToken = "api:" + quorum.AdminToken

func (ps Patterns) matchRequester(requester string) bool {
	return ps.Match(requester) || requester == quorum.AdminToken && slices.Contains(ps, whoamiOfAdminToken)
}

// Policy restricts an encryption key beyond what the roles encrypt and decrypt allow. The policy has the name of its key, and every
// field is optional. In names and context values, a final * matches any ending.
type Policy struct {
	// Sealers lists who may encrypt, as "chancery whoami" names them. "machine:app/officer:ada" is the service account app that ada
	// created, and "machine:app/*" is that account regardless of its creator. The default is anyone who has the role.
	Sealers Patterns `json:"sealers,omitzero"`
	// Openers lists who may decrypt, in the same form. Without this field no service account may decrypt, except in development
	// mode and for an external key store that lists the key. Write ["nobody"] to admit no caller at all.
	Openers Patterns `json:"openers,omitzero"`
	// Context lists the names that every encryption context must contain, each with its allowed values, for example
	// {customer: ["*"]}. The context of a Vault request has the name "vault", the ID of a key that MariaDB fetches has the name
	// "name", and a content key has "content", "kid" and "period". AES through PKCS #11 has no context.
	Context map[string]Patterns `json:"context,omitzero"`
	// PerHour is the maximum number of uses in one clock hour, over all versions, tenant keys and nodes. The default, 0, sets no quota.
	PerHour uint64 `json:"per_hour,omitzero"`
	// OldestVersion retires all earlier versions, which decrypt nothing until you lower the number again. It cannot be above the
	// version that encrypts.
	OldestVersion int `json:"oldest_version,omitzero"`
	// WaitDays is how long a version or a tenant key must be out of use before it can be destroyed: 7 to 3650 days, by default 30.
	// Any change of the policy restarts the waiting period of retired versions.
	WaitDays int `json:"wait_days,omitzero"`
	// VendorBackup lets the key encrypt although it is in no Chancery backup. Use it for adopted keys and for HSM
	// clusters that the vendor backs up. The officers vouch for that backup, and Chancery does not check it.
	VendorBackup bool `json:"vendor_backup,omitzero"`
	// PKCS1 lets an RSA decryption key accept PKCS #1 v1.5 padding as well as OAEP. An invalid v1.5 ciphertext decrypts to random
	// bytes instead of an error, because padding errors would help an attacker to decrypt other messages.
	PKCS1 bool `json:"pkcs1,omitzero"`
	// Aliases lists further names of the key, which may contain capitals and slashes, for example [prod/Orders]. Roles still name
	// the key itself.
	Aliases []string `json:"aliases,omitzero"`
	// Family lets programs create tenant keys below this key without a vote. Removing it stops all of these tenant keys.
	Family *Family `json:"family,omitzero"`
}

// RequesterLists returns the lists that name callers.
func (p Policy) RequesterLists() []requesters.List {
	callers := []requesters.Kind{
		requesters.ServiceAccount, requesters.Login, requesters.Officer, requesters.SingleSignOn, requesters.AdminToken,
		requesters.APIAdminToken.Exactly(),
	}
	orNobody := append(slices.Clone(callers), requesters.Nobody)

	lists := []requesters.List{
		{Member: "sealers", Patterns: p.Sealers, Callers: orNobody},
		{Member: "openers", Patterns: p.Openers, Callers: orNobody},
	}
	if p.Family == nil {
		return lists
	}

	return append(lists,
		requesters.List{Member: "family.creators", Patterns: p.Family.Creators, Callers: orNobody},
		requesters.List{Member: "family.only", Patterns: slices.Sorted(maps.Keys(p.Family.Only)), Callers: callers},
	)
}

// Mistakes returns the patterns of contexts and of tenant keys that match nothing.
func (p Policy) Mistakes() (mistakes []patterns.Mistake) {
	const onlyFinal = "a * can only come at the end"
	names := slices.Sorted(maps.Keys(p.Context))
	mistakes = patterns.Exact.LiteralStars("context", names, "it is compared letter by letter, so write it out")
	for _, name := range names {
		mistakes = append(mistakes, patterns.FinalStar.LiteralStars("context."+name, p.Context[name], onlyFinal)...)
	}

	if p.Family == nil {
		return mistakes
	}
	for _, pattern := range p.Family.Names {
		if strings.HasPrefix(pattern, awsOwnNames) {
			mistakes = append(mistakes, patterns.Mistake{Member: "family.names", Pattern: pattern, Why: "AWS keeps these names for itself"})
		}
	}
	return mistakes
}

// Wait returns the days for which a key must be out of use before it is destroyed.
func (p Policy) Wait() int { return cmp.Or(p.WaitDays, 30) }

// ReadPolicy reads the JSON of a policy, strictly.
func ReadPolicy(text []byte) (Policy, error) {
	var p Policy
	if err := jsondoc.Decode(text, &p); err != nil {
		return Policy{}, err
	}

	switch {
	case p.OldestVersion < 0:
		return Policy{}, errors.New("oldest_version must be the number of a version")
	case p.WaitDays != 0 && (p.WaitDays < 7 || p.WaitDays > 3650):
		return Policy{}, errors.New("wait_days must be 7 to 3650")
	case p.Sealers != nil && len(p.Sealers) == 0, p.Openers != nil && len(p.Openers) == 0:
		return Policy{}, errors.New(`sealers and openers cannot be empty; name requesters, or write ["nobody"]`)
	}

	for _, alias := range p.Aliases {
		if err := checkName(alias); err != nil {
			return Policy{}, errors.New(refusal.As(err).Detail)
		}
	}

	if err := p.Family.check(); err != nil {
		return Policy{}, err
	}

	return p, nil
}

// maxContext bounds a context, in bytes: it is stored with each use.
const maxContext = 8 << 10

// checkRequester checks the permission, and that the policy lists the caller.
func (k *Key) checkRequester(c Caller, permission rbac.Permission) error {
	role := rbac.Encrypter
	allowed := k.Policy.Sealers
	if permission == rbac.DecryptData {
		role = rbac.Decrypter
		allowed = k.Policy.Openers
	}

	switch {
	case !k.Allows(c.Principal, permission):
		return Refuse(refusal.Denied, "%s lacks the permission %s; the role %s,key=%s has it",
			c.Requester(), permission, plaintext.Roles([]string{string(role)}), k.Name)
	case k.policyErr != nil:
		return Refuse(refusal.Denied, "this node cannot read the policy of key %s: %v", k.Name, k.policyErr)
	case !allowed.matchRequester(c.Requester()):
		return Refuse(refusal.Denied, "the policy of key %s does not list %s among its %ss", k.Name, c.Requester(), role)
	// An administrator creates service accounts alone, and unlike a signature a disclosure cannot be revoked.
	case permission == rbac.DecryptData && allowed == nil && c.Kind == admin.ByServiceAccount && !k.dev && !c.InStore:
		return Refuse(refusal.Denied,
			"a service account decrypts only after a vote: list %s under openers in sealing/%s.json, and run chancery apply -f DIR",
			c.Requester(), k.Name)
	}

	return nil
}

// checkAccess checks purpose, permission and policy.
func (k *Key) checkAccess(c Caller, purpose audit.Purpose, permission rbac.Permission, context map[string]string) error {
	if k.Purpose != purpose {
		return Refuse(refusal.WrongUsage, "key %s has the purpose %s; this needs one for %s", k.Name, k.Purpose, purpose)
	}

	k = k.governing()
	if err := k.checkRequester(c, permission); err != nil {
		return err
	}

	size := 0
	for name, value := range context {
		size += len(name) + len(value) + 16
	}
	if size > maxContext {
		return Refuse(refusal.Invalid, "the context is larger than %d bytes", maxContext)
	}

	for name, values := range k.Policy.Context {
		if value, there := context[name]; !there || !values.Match(value) {
			return Refuse(refusal.Denied, "the policy of key %s requires a context with an allowed value for %q", k.Name, name)
		}
	}

	return nil
}

// checkBoth checks the access of a caller who gets a key, or could decrypt by encrypting.
func (k *Key) checkBoth(c Caller, context map[string]string) error {
	if k.Allows(c.Principal, rbac.EncryptData) != k.Allows(c.Principal, rbac.DecryptData) {
		return Refuse(refusal.Denied, "this needs both roles, encrypt,key=%s and decrypt,key=%[1]s; %s has only one",
			k.governing().Name, c.Requester())
	}
	if err := k.checkAccess(c, audit.PurposeEncryption, rbac.EncryptData, context); err != nil {
		return err
	}
	return k.checkAccess(c, audit.PurposeEncryption, rbac.DecryptData, context)
}

// Store describes an external key store (XKS) through which AWS KMS uses encryption keys. The policy has the name of the store. The
// server logs each refusal as "xks denied", with the list that refused and the values that AWS sent.
type Store struct {
	Name string `json:"-"`
	// Keys lists the encryption keys that AWS may use. It is required.
	Keys []string `json:"keys"`
	// ServiceAccounts names the one or two service accounts as which AWS authenticates. With two, you can replace one credential while the
	// other still works.
	ServiceAccounts []string `json:"machines"`
	// Principals lists the allowed callers in AWS, by ARN. An AWS service calls as "SERVICE.amazonaws.com" or "AWS Internal", so
	// list those too. A final * matches any ending. The default is any caller.
	Principals Patterns `json:"principals,omitzero"`
	// KeyARNs lists the allowed keys in AWS KMS, by ARN. The default is any key.
	KeyARNs Patterns `json:"key_arns,omitzero"`
	// Services lists the AWS services through which a call may come. With this list, direct calls are refused.
	Services Patterns `json:"via_services,omitzero"`
	// Glob makes every * in these three lists match any text, as in "arn:aws:iam::*:role/app". By default only a final * does.
	Glob bool `json:"glob,omitzero"`
}

func (s *Store) syntax() patterns.Syntax { return patterns.FinalStar.OrGlob(s.Glob) }

// Allows reports whether one of the store's three lists allows a value. An empty list allows all.
func (s *Store) Allows(list Patterns, value string) bool {
	return len(list) == 0 || s.syntax().MatchAny(list, value)
}

// Mistakes returns the patterns that match nothing which AWS sends.
func (s *Store) Mistakes() []patterns.Mistake {
	mistakes := slices.Concat(
		s.syntax().LiteralStars("principals", s.Principals, patterns.NeedsGlob),
		s.syntax().LiteralStars("key_arns", s.KeyARNs, patterns.NeedsGlob),
		s.syntax().LiteralStars("via_services", s.Services, patterns.NeedsGlob),
	)

	// AWS's own policies take the number of an account for all its callers, and an alias or an ID for a key.
	for _, pattern := range s.Principals {
		if isAccountNumber := strings.Trim(pattern, "0123456789") == ""; isAccountNumber {
			mistakes = append(mistakes, patterns.Mistake{
				Member: "principals", Pattern: pattern, Why: "AWS names a caller by its ARN, like arn:aws:iam::111122223333:*",
			})
		}
	}
	for _, pattern := range s.KeyARNs {
		if !patterns.CanBegin(pattern, "arn:") || strings.Contains(pattern, ":alias/") {
			mistakes = append(mistakes, patterns.Mistake{
				Member: "key_arns", Pattern: pattern, Why: "AWS names a key by its ARN, like arn:aws:kms:eu-west-1:111122223333:key/*",
			})
		}
	}

	return mistakes
}

// StorePath returns the XksProxyUriPath of a store.
func StorePath(name string) string { return "/xks/" + name + "/kms/xks/v1" }

// ReadStore reads the JSON of a key store, strictly.
func ReadStore(name string, text []byte) (*Store, error) {
	s := &Store{Name: name}
	if err := jsondoc.Decode(text, s); err != nil {
		return nil, err
	}

	switch {
	case strings.Contains(name, ".") || hsmconfig.CheckName("key store", name) != nil:
		return nil, errors.New("the name of a key store is part of its path; use a-z, 0-9, '_' and '-'")
	case slices.ContainsFunc(slices.Concat(s.Keys, s.ServiceAccounts), func(n string) bool { return hsmconfig.CheckName("", n) != nil }):
		return nil, errors.New("keys and machines must be lists of names")
	case len(s.Keys) == 0:
		return nil, errors.New("keys must name at least one encryption key")
	case len(s.ServiceAccounts) == 0 || len(s.ServiceAccounts) > 2:
		return nil, errors.New("machines must name one or two service accounts, whose tokens are the credentials")
	}

	return s, nil
}

// Stores lists the key stores in force, by name.
func (s *Service) Stores(ctx context.Context) ([]*Store, error) {
	c, err := s.catalogue(ctx)
	if err != nil {
		return nil, err
	}
	return c.stores, nil
}

// Package sshca issues and revokes OpenSSH certificates.
//
// Officers put a [CA] into force. It has a key for users and one for hosts, each with roles that say who gets which principals. Users and
// programs ask as themselves ([Service.Sign]). A host spends an invitation once, and then renews with its own key. Renewal needs only the
// old certificate, and [Revocations] only the audit log, so both outlast the loss of the database.
package sshca

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/admin/patterns"
	"chancery/admin/policy"
	"chancery/admin/requesters"
	"chancery/admin/signlimit"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/enrol/namerules"
	"chancery/hsmstore/hsmconfig"
	"chancery/internal/jsondoc"
	"chancery/internal/period"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// PolicyKind is the kind of a [CA].
const PolicyKind = "ssh"

// What a policy, or a request, leaves out.
const (
	DefaultName  = "default" // of a CA, and of a role
	KeyAlgorithm = "P-256"
	userLifetime = 8 * time.Hour
	hostLifetime = 30 * 24 * time.Hour
)

// MaxLifetime bounds every certificate.
const MaxLifetime = 366 * 24 * time.Hour

// Type is whom a certificate identifies.
type Type string

// The types.
const (
	User Type = "user"
	Host Type = "host"
)

// Purpose returns the purpose of the keys which sign certificates of the type.
func (t Type) Purpose() audit.Purpose {
	if t == Host {
		return audit.PurposeSSHHost
	}
	return audit.PurposeSSHUser
}

// CA is an SSH certificate authority, with one signing key for users and another for hosts.
type CA struct {
	Name   string `json:"-"`
	Entry  uint64 `json:"-"` // the entry that put the CA into force; 0: the CA is built in
	Broken error  `json:"-"` // this node cannot read it, so it signs nothing

	// Users holds the key and the roles for user certificates.
	Users *Signer `json:"users,omitzero"`

	// Hosts holds the key and the roles for host certificates.
	Hosts *Signer `json:"hosts,omitzero"`

	digest [32]byte
}

// Signer is the part of an SSH CA for either users or hosts.
type Signer struct {
	// Key names the signing key. The default is ssh-user or ssh-host, and ssh-NAME-user or ssh-NAME-host for a CA that is not named
	// default. Servers trust keys, so the users of CAs that share a key can log in to each other's servers.
	Key string `json:"key,omitzero"`

	// Path is the mount in Vault's API, after /v1/. The default is ssh or ssh-host, and ssh-NAME or ssh-NAME-host for a CA that is not
	// named default.
	Path string `json:"path,omitzero"`

	// Roles specifies, by role name, who gets which certificates. A request that names no role gets the role default if it fits, or
	// else the only role that fits.
	Roles map[string]*Role `json:"roles"`

	// SigningLimit holds the signing limit for this key.
	SigningLimit signlimit.Limits `json:"ceiling,omitzero"`

	Type Type `json:"-"`
	CA   *CA  `json:"-"`
}

// Role specifies who gets which SSH certificates.
type Role struct {
	// Requesters lists who may ask: officer:NAME for users with a passkey, group:GROUP or oidc:SUBJECT for single sign-on,
	// machine:NAME/* or login:LOGIN/ROLE/*. A final * matches any ending, except in a group's name. Hosts can also enrol by
	// invitation.
	Requesters []string `json:"requesters,omitzero"`

	// Principals lists, for users, account names, patterns with *, or names with one value in braces, such as {user} or ci-{account}.
	// For hosts, it lists rules with dns: and ip:. A * alone allows every principal, including root; any other * matches no \ or /. An
	// account name has up to 128 bytes: letters of any script, digits, the characters _.-@$+:=#'/, single spaces, and one backslash.
	Principals []string `json:"principals"`

	// Deny lists rules whose principals are always refused, ignoring case and accents. A rule without a domain applies in all domains,
	// so administrator also refuses CORP\Administrator and administrator@corp.example.
	Deny []string `json:"deny,omitzero"`

	// TTL is the default lifetime. The default is 8h for users and 30d for hosts.
	TTL period.Duration `json:"ttl,omitzero"`

	// MaxTTL is the longest lifetime that a request may ask for, at most 366d. The default is the value of ttl.
	MaxTTL period.Duration `json:"max_ttl,omitzero"`

	// Domain is the mail domain of users with single sign-on, whose {user} is then the part of the address before the @. A role with a
	// domain accepts only addresses of that domain.
	Domain string `json:"domain,omitzero"`

	// Extensions lists the extensions of user certificates. The default is permit-pty, permit-port-forwarding,
	// permit-agent-forwarding, permit-X11-forwarding and permit-user-rc. You can also list no-touch-required and vendors' extensions,
	// such as "login@github.com={user}". A request can omit extensions, but cannot choose their values.
	Extensions []string `json:"extensions,omitzero"`

	// CriticalOptions lists verify-required, which makes a FIDO token ask for its PIN and refuses other keys, and vendors' options.
	// OpenSSH refuses a certificate with a critical option that it does not know.
	CriticalOptions []string `json:"critical_options,omitzero"`

	// ForceCommand is the only command that a user certificate can run.
	ForceCommand string `json:"force_command,omitzero"`

	// SourceAddress lists the networks or addresses from which a user certificate works.
	SourceAddress []string `json:"source_address,omitzero"`

	// Renewal lets invited hosts renew their certificates, and is on by default. If it is off, a host needs a new invitation each
	// time.
	Renewal *bool `json:"renewal,omitzero"`

	Name   string  `json:"-"`
	Signer *Signer `json:"-"`

	hosts, deniedHosts namerules.Rules
}

// Read reads the JSON of a CA, strictly, and fills in its defaults.
func Read(name string, text []byte) (*CA, error) {
	c := &CA{Name: name, digest: policy.Digest(PolicyKind, name, text)}
	if err := jsondoc.Decode(text, c); err != nil {
		return nil, err
	}
	if name != strings.ToLower(name) { // as the names of keys are, so two CAs would share theirs
		return nil, errors.New("the name of an SSH CA is in lower case")
	}
	if c.Users == nil && c.Hosts == nil {
		return nil, errors.New("it needs users, hosts or both")
	}

	for _, t := range []Type{User, Host} {
		if s := c.Signer(t); s != nil {
			s.Type = t
			s.CA = c
			if err := s.check(); err != nil {
				return nil, fmt.Errorf("%ss.%w", t, err)
			}
		}
	}

	if c.Users != nil && c.Hosts != nil && c.Users.Key == c.Hosts.Key {
		return nil, errors.New("users and hosts need a key each")
	}

	return c, nil
}

// Signer returns the part for a type, or nil.
func (c *CA) Signer(t Type) *Signer {
	if t == Host {
		return c.Hosts
	}
	return c.Users
}

// Signers lists the parts that it has.
func (c *CA) Signers() []*Signer {
	return slices.DeleteFunc([]*Signer{c.Users, c.Hosts}, func(s *Signer) bool { return s == nil })
}

var (
	roleName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,63}$`)
	pathForm = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*(/[A-Za-z0-9][\w.-]*)*$`)
)

func (s *Signer) check() error {
	base := "ssh-" + s.CA.Name
	if s.CA.Name == DefaultName {
		base = "ssh"
	}
	s.Key = cmp.Or(s.Key, base+"-"+string(s.Type))
	if s.Type == Host {
		base += "-host"
	}

	s.Path = cmp.Or(s.Path, base)
	if err := hsmconfig.CheckName("key", s.Key); err != nil {
		return fmt.Errorf("key: %w", err)
	}

	first, _, _ := strings.Cut(s.Path, "/")
	if !pathForm.MatchString(s.Path) || slices.Contains([]string{"sys", "auth", "transit"}, first) {
		return errors.New("path: write it like ssh-client-signer, outside sys, auth and transit")
	}
	if err := s.SigningLimit.Check(); err != nil {
		return err
	}
	if len(s.Roles) == 0 {
		return errors.New("roles: there is none")
	}

	for _, name := range slices.Sorted(maps.Keys(s.Roles)) {
		r := s.Roles[name]
		if r == nil || !roleName.MatchString(name) {
			return phrase.Errorf("roles: %q needs settings, and a name of letters, digits, hyphens, underscores and dots",
				refusal.Clip(name))
		}
		r.Name = name
		r.Signer = s
		if err := cmp.Or(r.checkRequesters(), r.checkPrincipals(), r.checkLifetimes(), r.checkOptions()); err != nil {
			return fmt.Errorf("roles.%s: %w", name, err)
		}
	}

	return nil
}

// SortedRoles lists the roles by name.
func (s *Signer) SortedRoles() []*Role {
	return slices.SortedFunc(maps.Values(s.Roles), func(a, b *Role) int { return strings.Compare(a.Name, b.Name) })
}

// Resource returns what a role of Chancery must cover: the key counts as the issuer, and this role as the profile.
func (r *Role) Resource() rbac.Resource {
	return rbac.Resource{Issuer: r.Signer.Key, Profile: r.Name}
}

// Renews reports whether invited hosts renew their certificates.
func (r *Role) Renews() bool { return r.Signer.Type == Host && (r.Renewal == nil || *r.Renewal) }

// groupPrefix begins a requester that stands for a group at the OpenID provider.
const groupPrefix = "group:"

func (r *Role) checkRequesters() error {
	if len(r.Requesters) == 0 && r.Signer.Type == User {
		return errors.New("requesters is empty; name who may ask, like officer:*, group:staff or machine:deploy/*")
	}
	// Officers read a role's limits after a semicolon, so a semicolon in a requester could pass for a limit.
	if slices.ContainsFunc(r.Requesters, func(pattern string) bool { return strings.Contains(pattern, ";") }) {
		return errors.New("requesters cannot contain a semicolon")
	}
	return nil
}

// RequesterLists returns the lists that name callers.
func (c *CA) RequesterLists() (lists []requesters.List) {
	callers := []requesters.Kind{
		requesters.Officer, requesters.Group, requesters.SingleSignOn, requesters.ServiceAccount, requesters.Login, requesters.AdminToken,
	}
	for _, s := range c.Signers() {
		for _, r := range s.SortedRoles() {
			member := fmt.Sprintf("%ss.roles.%s.requesters", s.Type, r.Name)
			lists = append(lists, requesters.List{Member: member, Patterns: r.Requesters, Callers: callers})
		}
	}
	return lists
}

// Mistakes returns the rules and options with a name in braces that none of their role's requesters has.
func (c *CA) Mistakes() (mistakes []patterns.Mistake) {
	const why = "none of the role's requesters has this value"
	for _, s := range c.Signers() {
		for _, r := range s.SortedRoles() {
			member := fmt.Sprintf("%ss.roles.%s", s.Type, r.Name)
			for _, text := range slices.Concat(r.Principals, r.Extensions, r.CriticalOptions) {
				if slices.ContainsFunc(variable.FindAllString(text, -1), r.nobodyHas) {
					mistakes = append(mistakes, patterns.Mistake{Member: member, Pattern: text, Why: why})
				}
			}
		}
	}
	return mistakes
}

func (r *Role) checkLifetimes() error {
	usual := period.Duration(userLifetime)
	if r.Signer.Type == Host {
		usual = period.Duration(hostLifetime)
	}
	r.TTL = cmp.Or(r.TTL, min(usual, cmp.Or(r.MaxTTL, usual)))
	r.MaxTTL = cmp.Or(r.MaxTTL, r.TTL)
	if r.TTL > r.MaxTTL || r.MaxTTL.Std() > MaxLifetime {
		return errors.New("ttl must be at most max_ttl, and both at most 366d")
	}
	return nil
}

// devCA is the SSH CA of a development CA, until officers define an SSH CA of that name.
const devCA = `{"users": {"roles": {"default": {"requesters": ["*"], "principals": ["*", "{user}"], "max_ttl": "1y"}}},
	"hosts": {"roles": {"default": {"requesters": ["*"], "principals": ["*"], "max_ttl": "1y"}}}}`

// CAsOf reads the CAs of a set of policies.
func CAsOf(set *policy.Set, dev bool) (all []*CA) {
	documents := set.Kind(PolicyKind)
	if _, defined := set.Find(PolicyKind, DefaultName); dev && !defined {
		documents = append(documents, policy.Document{Name: DefaultName, JSON: []byte(devCA)})
	}

	for _, d := range documents {
		c, err := Read(d.Name, d.JSON)
		if err != nil { // a newer version wrote it
			c = &CA{Name: d.Name, Broken: err}
		}
		c.Entry = d.Leaf
		all = append(all, c)
	}

	return all
}

// Describe says who gets what by a role, for officers.
func (r *Role) Describe() phrase.Phrase {
	who := slices.Clone(r.Requesters)
	if r.Signer.Type == Host {
		who = append(who, "invited hosts")
	}
	return phrase.Of("role %s gives %s certificates for %s to %s, for up to %s",
		r.Name, r.Signer.Type, strings.Join(r.Principals, ", "), strings.Join(who, ", "), r.MaxTTL)
}

// Limits lists what narrows the certificates of a role, and what else they say of their holder, as the policy has it.
func (r *Role) Limits() (all []string) {
	for _, setting := range [][2]string{
		{"deny", strings.Join(r.Deny, ", ")}, {"domain", r.Domain}, {"force_command", r.ForceCommand},
		{"source_address", strings.Join(r.SourceAddress, ", ")}, {"critical_options", strings.Join(r.CriticalOptions, ", ")},
		{"extensions", strings.Join(vendors(r.Extensions), ", ")},
	} {
		if setting[1] != "" {
			all = append(all, fmt.Sprintf("%s: %q", setting[0], setting[1])) // a command could pose as further limits
		}
	}
	return all
}

// Lacks says whom a CA does not serve, which matters if it replaces a CA that did.
func (c *CA) Lacks() (all []phrase.Phrase) {
	if c.Users == nil {
		all = append(all, phrase.Of("no user gets a certificate of SSH CA %s, and machines stop trusting those that exist", c.Name))
	}
	if c.Hosts == nil {
		all = append(all, phrase.Of("no host gets a certificate of SSH CA %s, and machines stop trusting those that exist", c.Name))
	}
	return all
}

// Warnings says what officers should know before they approve a CA.
func (c *CA) Warnings() (all []phrase.Phrase) {
	for _, s := range c.Signers() {
		for _, r := range s.SortedRoles() {
			if s.Type == User && r.allowsUser(root, nil) {
				all = append(all, phrase.Of("role %s of SSH CA %s lets %s log in as root on every server that trusts it",
					r.Name, c.Name, strings.Join(r.Requesters, ", ")))
			}
			for _, option := range vendors(r.CriticalOptions) {
				all = append(all, phrase.Of("OpenSSH refuses the certificates of role %s of SSH CA %s, "+
					"as it does not know their critical option %s", r.Name, c.Name, optionName(option)))
			}
			if s.Type == Host && slices.Contains(r.Principals, "*") {
				all = append(all, phrase.Of("role %s of SSH CA %s certifies hosts of any name", r.Name, c.Name))
			}
		}
	}

	return all
}

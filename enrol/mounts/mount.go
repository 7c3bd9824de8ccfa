// Package mounts gives certificates to programs that have logged in, by the rules of a PKI [Mount]. The packages below it serve devices.
//
// ACME proves a name from outside. Here officers say instead which requesters may have which names, and a rule can depend on the
// requester's namespace and account. Rules are applied to the prepared certificate, so it does not matter where in a request
// a name came from.
//
// A private key that Vault's "issue" endpoint generates passes through the server's memory. What a short-lived CA signs is not in the
// audit log.
package mounts

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/admin/workload"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/enrol/namerules"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/jsondoc"
	"chancery/internal/period"
	"chancery/internal/refusal"
)

// PolicyKind is the kind of a [Mount].
const PolicyKind = "mount"

// The types of mounts, by Vault's names.
const (
	PKI     = "pki"
	Transit = "transit" // another path to the encryption keys
)

// Mount is a path of Vault's API, with the rules for who gets which certificates there.
type Mount struct {
	Name   string `json:"-"`
	Entry  uint64 `json:"-"` // the entry that put the mount into force; 0: the mount is built in
	Broken error  `json:"-"` // this node cannot read it, so it serves nothing

	// Type is "pki" (the default) or "transit". A transit mount is another path for the transit engine, with the same keys.
	Type string `json:"type,omitzero"`

	// Path is the part of the URL after /v1/. The default is the name of the policy. It may contain slashes, but cannot be below
	// another mount, sys, auth or transit.
	Path string `json:"path,omitzero"`

	// Issuer is the CA that signs, or its successor once it is closed. The default is the issuer of each role's profile.
	Issuer string `json:"issuer,omitzero"`

	// Roles specifies, by role name, who gets which certificates.
	Roles map[string]*Role `json:"roles,omitzero"`

	// Intermediate lets programs such as SPIRE get short-lived CA certificates at root/sign-intermediate.
	Intermediate *Intermediate `json:"intermediate,omitzero"`
}

// Role specifies who gets which certificates at sign/ROLE and issue/ROLE.
type Role struct {
	// Profile is the certificate profile, which must not need approval. The default is workload, which is for TLS servers and clients
	// with any common name.
	Profile string `json:"profile,omitzero"`

	// Requesters lists who may use the role, such as "login:k8s/web/*", "machine:deploy/*" or "admin-token". A final * matches any
	// ending.
	Requesters []string `json:"requesters,omitzero"`

	// Names lists the rules that every name and subject attribute must match, such as "dns:*.{namespace}.svc". The rule "*" allows
	// whatever the profile allows. A value in braces fills one label or segment, and a label cannot combine it with another value or
	// with *. The rule matches nothing if the value contains / or *, or in a host name a dot or a capital letter.
	Names []string `json:"names,omitzero"`

	// TTL is the lifetime if the request specifies none. The default is 32d.
	TTL period.Duration `json:"ttl,omitzero"`

	// MaxTTL is the longest lifetime; longer requests are shortened with a warning. The default is the profile's validity.
	MaxTTL period.Duration `json:"max_ttl,omitzero"`

	// GenerateKey is the type of key that the server generates for issue/ROLE: P-256, P-384, P-521, RSA-2048, RSA-3072, RSA-4096 or
	// Ed25519. By default, the requester must send a CSR.
	GenerateKey string `json:"generate_key,omitzero"`

	rules namerules.Rules
}

// Intermediate approves in advance short-lived CAs whose keys are outside Chancery. Each such CA has path length 0 and is limited to
// TLS.
type Intermediate struct {
	// Issuer is the CA that signs. It must be online and allow a CA below it. The default is the mount's issuer.
	Issuer string `json:"issuer,omitzero"`

	// Requesters lists who may request a CA certificate.
	Requesters []string `json:"requesters,omitzero"`

	// MaxTTL is the longest lifetime of such a CA, at most 30d.
	MaxTTL period.Duration `json:"max_ttl,omitzero"`

	// Permit lists the permitted name constraints, such as "uri:example.org". Kinds of names without a rule are forbidden.
	Permit []string `json:"permit,omitzero"`

	// Deny lists the excluded name constraints.
	Deny []string `json:"deny,omitzero"`
}

// Approval returns the terms that the CA applies.
func (i *Intermediate) Approval() ca.StandingApproval {
	return ca.StandingApproval{Issuer: i.Issuer, Permit: i.Permit, Deny: i.Deny}
}

// DefaultProfile is for roles that name none.
const DefaultProfile = "workload"

const (
	defaultTTL        = period.Duration(32 * 24 * time.Hour) // as in Vault
	defaultCALifetime = period.Duration(7 * 24 * time.Hour)
	maxCALifetime     = period.Duration(30 * 24 * time.Hour)
)

// ReadMount reads the JSON of a mount, strictly, and fills in its defaults.
func ReadMount(name string, text []byte) (*Mount, error) {
	m := &Mount{Name: name}
	if err := jsondoc.Decode(text, m); err != nil {
		return nil, err
	}
	m.Type = cmp.Or(m.Type, PKI)
	m.Path = cmp.Or(strings.Trim(m.Path, "/"), name)

	if err := workload.CheckPath(m.Path); err != nil {
		return nil, err
	}
	if first, _, _ := strings.Cut(m.Path, "/"); slices.Contains([]string{"sys", "auth", Transit}, first) {
		return nil, fmt.Errorf("the path %s is taken; choose another", first)
	}

	check := m.checkPKI
	if m.Type != PKI {
		check = m.checkTransit
	}
	if err := check(); err != nil {
		return nil, err
	}

	return m, nil
}

func (m *Mount) checkTransit() error {
	if m.Type != Transit {
		return errors.New("type must be pki or transit")
	}
	if m.Issuer != "" || len(m.Roles) > 0 || m.Intermediate != nil {
		return errors.New("a mount of the type transit takes only a path")
	}
	return nil
}

func (m *Mount) checkPKI() error {
	if len(m.Roles) == 0 && m.Intermediate == nil {
		return errors.New("a PKI mount needs roles, or intermediate")
	}

	for _, name := range m.RoleNames() {
		if err := m.Roles[name].check(name); err != nil {
			return fmt.Errorf("roles.%s: %w", refusal.Clip(name), err)
		}
	}

	if m.Intermediate == nil {
		return nil
	}

	m.Intermediate.Issuer = cmp.Or(m.Intermediate.Issuer, m.Issuer)
	if err := m.Intermediate.check(); err != nil {
		return fmt.Errorf("intermediate: %w", err)
	}

	return nil
}

// RoleNames lists the roles in order.
func (m *Mount) RoleNames() []string { return slices.Sorted(maps.Keys(m.Roles)) }

func (r *Role) check(name string) (err error) {
	if err := workload.CheckRoleName(name); err != nil {
		return err
	}
	if r == nil {
		return errors.New("it is empty")
	}

	r.Profile = cmp.Or(r.Profile, DefaultProfile)
	if len(r.Requesters) == 0 {
		return errNoRequesters
	}
	if r.MaxTTL != 0 && r.TTL > r.MaxTTL {
		return errors.New("ttl is longer than max_ttl")
	}
	if r.GenerateKey != "" && !slices.Contains(GeneratedKeys(), r.GenerateKey) {
		return fmt.Errorf("generate_key must be one of %s", strings.Join(GeneratedKeys(), ", "))
	}

	r.rules, err = namerules.Read(r.Names)
	return err
}

// Variables lists the names in braces that a role's rules use.
func (r *Role) Variables() []string { return r.rules.Variables() }

// CheckProfile refuses a profile under which the role, or one of its rules, could not work.
func (r *Role) CheckProfile(p *certprofile.Profile) error {
	switch {
	case !p.For(certprofile.Requests):
		return fmt.Errorf("profile %s is not for requests", p.Name)
	case p.Approval:
		return fmt.Errorf("profile %s needs the officers' approval, which Vault clients cannot wait for", p.Name)
	case r.GenerateKey != "" && !slices.Contains(p.Keys, certprofile.KeyAlgorithm(r.GenerateKey)):
		return fmt.Errorf("profile %s does not allow the key %s", p.Name, r.GenerateKey)
	}

	if err := r.rules.CheckProfile(p); err != nil {
		return err
	}

	overlaps := func(pattern string) bool {
		return workload.Matches(p.Requesters, pattern) || slices.ContainsFunc(p.Requesters, func(own string) bool {
			return workload.Matches([]string{pattern}, own) || own == adminRequester && pattern == quorum.AdminToken
		})
	}
	if len(p.Requesters) > 0 && !slices.ContainsFunc(r.Requesters, overlaps) && !slices.Contains(r.Requesters, "nobody") {
		return fmt.Errorf("profile %s is for none of the role's requesters; it is for %s", p.Name, strings.Join(p.Requesters, ", "))
	}

	return nil
}

func (i *Intermediate) check() error {
	i.MaxTTL = cmp.Or(i.MaxTTL, defaultCALifetime)
	switch {
	case len(i.Requesters) == 0:
		return errNoRequesters
	case i.Issuer == "":
		return errors.New("name the issuer, which must allow a CA below it")
	case slices.ContainsFunc(i.Requesters, func(r string) bool { return strings.HasSuffix(r, "*") && !strings.Contains(r, "/") }):
		return errors.New("requesters must name a service account or a login, like machine:spire/* or login:k8s/spire/*")
	case i.MaxTTL > maxCALifetime:
		return fmt.Errorf("max_ttl must be at most %s; officers vote on a CA that lasts longer (chancery ca sign)", maxCALifetime)
	case len(i.Permit) == 0:
		return errors.New("permit is empty; list the names that these CAs may certify, like uri:example.org")
	}

	limits, err := certprofile.ParseConstraints(i.Permit, i.Deny)
	if err != nil {
		return err
	}

	shipped, err := certprofile.Read(ca.BriefCAProfile, certprofile.ShippedProfiles()[ca.BriefCAProfile])
	if err != nil {
		return err
	}

	_, err = shipped.WithLimits(limits) // some rules cannot be written into a certificate
	return err
}

var errNoRequesters = errors.New(`requesters is empty; name who may ask, like login:k8s/web/* or machine:deploy/*, or write ["nobody"]`)

// RequesterLists returns the lists that name callers.
func (m *Mount) RequesterLists() (lists []requesters.List) {
	callers := []requesters.Kind{
		requesters.Login, requesters.ServiceAccount, requesters.AdminToken, requesters.APIAdminToken, requesters.Nobody,
	}
	for _, name := range m.RoleNames() {
		member := "roles." + name + ".requesters"
		lists = append(lists, requesters.List{Member: member, Patterns: m.Roles[name].Requesters, Callers: callers})
	}

	if m.Intermediate != nil {
		lists = append(lists, requesters.List{Member: "intermediate.requesters", Patterns: m.Intermediate.Requesters, Callers: callers})
	}

	return lists
}

// devMount is the mount of a development CA, until officers define a mount at that path.
var devMount = `{"roles": {"default": {"requesters": ["*"], "names": ["*"], "generate_key": "` + keyalg.Best() + `"}}}`

// MountsOf reads the mounts of a set of policies.
func MountsOf(set *policy.Set, dev bool) (all []*Mount) {
	read := func(name string, text []byte, entry uint64) {
		m, err := ReadMount(name, text)
		if err != nil { // a newer version wrote it
			m = &Mount{Name: name, Path: name, Type: PKI, Broken: err}
		}
		m.Entry = entry
		all = append(all, m)
	}

	for _, d := range set.Kind(PolicyKind) {
		read(d.Name, d.JSON, d.Leaf)
	}
	if dev && !slices.ContainsFunc(all, func(m *Mount) bool { return m.Name == PKI || Overlap(m.Path, PKI) }) {
		read(PKI, []byte(devMount), 0)
	}

	return all
}

// Overlap reports whether one path is the other, or below it.
func Overlap(a, b string) bool {
	return strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}

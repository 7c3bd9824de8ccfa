package workload

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/oidc"
	"chancery/admin/patterns"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/jsondoc"
	"chancery/internal/period"
	"chancery/internal/phrase"
)

// PolicyKind is the kind of a [Login].
const PolicyKind = "login"

// Method is how a program proves who it is.
type Method string

// The methods, by Vault's names.
const (
	Kubernetes  Method = "kubernetes"
	JWT         Method = "jwt"
	AppRole     Method = "approle"
	Certificate Method = "cert"
)

// Methods lists all methods.
var Methods = []Method{Kubernetes, JWT, AppRole, Certificate}

// TakesJWT reports whether an issuer vouches for the program. Otherwise it is a service account.
func (m Method) TakesJWT() bool { return m == Kubernetes || m == JWT }

// Login lets programs exchange a credential, such as a Kubernetes or CI token, for a temporary token of Chancery.
type Login struct {
	Name  string `json:"-"`
	Entry uint64 `json:"-"` // the entry that put the login into force; 0: the login is built in

	// Method is `kubernetes`, `jwt`, `approle` or `cert`. The last two take only `path`, `ttl` and `max_ttl`.
	Method Method `json:"method"`

	// Path is the part of the URL between /v1/auth/ and /login, and may contain slashes. The default is the name of the policy.
	Path string `json:"path,omitzero"`

	oidc.Trust

	// Audiences lists the accepted audiences; a token must have one of them. The default is the server's public_url and earlier_urls.
	Audiences []string `json:"audiences,omitzero"`

	// DefaultRole is the role for a login request that names none.
	DefaultRole string `json:"default_role,omitzero"`

	// Roles specifies, by role name, which pods or jobs can log in and what they may do. Changing a role revokes its temporary tokens.
	Roles map[string]*Role `json:"roles,omitzero"`

	Lifetimes // for roles that have none

	issuer *oidc.Issuer
	broken error // this node cannot use it
}

// Lifetimes limits how long temporary tokens are valid. A role's values override the login's values.
type Lifetimes struct {
	// TTL is a token's lifetime from the login, and from each renewal. The default is 1h, and the maximum is 1d.
	TTL period.Duration `json:"ttl,omitzero"`

	// MaxTTL is a token's longest lifetime from the login, including renewals. The default and maximum is 32d.
	MaxTTL period.Duration `json:"max_ttl,omitzero"`
}

// The default is Vault's limit: Vault Agent asks for all its certificates again after each login.
const (
	defaultTTL  = period.Duration(time.Hour)
	maxTTL      = period.Duration(24 * time.Hour)
	maxLifetime = period.Duration(32 * 24 * time.Hour)
)

// withDefaults fills in what is missing, from other lifetimes and then from the defaults.
func (l Lifetimes) withDefaults(other Lifetimes) Lifetimes {
	l.MaxTTL = cmp.Or(l.MaxTTL, other.MaxTTL, maxLifetime)
	l.TTL = cmp.Or(l.TTL, min(cmp.Or(other.TTL, defaultTTL), l.MaxTTL))
	return l
}

func (l Lifetimes) check() error {
	switch {
	case l.TTL > maxTTL:
		return fmt.Errorf("ttl must be at most %s; programs renew their tokens", maxTTL)
	case l.MaxTTL > maxLifetime:
		return fmt.Errorf("max_ttl must be at most %s; programs then log in again", maxLifetime)
	case l.TTL > l.MaxTTL:
		return errors.New("ttl is longer than max_ttl")
	}
	return nil
}

// Role specifies which pods or jobs can log in, and what they may then do.
type Role struct {
	// Namespaces lists the allowed Kubernetes namespaces, and is required for the method kubernetes. Each * matches any text, as in
	// "*-prod".
	Namespaces []string `json:"namespaces,omitzero"`

	// Accounts lists the allowed Kubernetes service accounts, and is required for the method kubernetes. Each * matches any text.
	Accounts []string `json:"service_accounts,omitzero"`

	// Claims maps claims to their allowed values, and is required for the method jwt. Every listed claim must have one of its values,
	// and a final * matches any ending. If a claim is a list, one element must match. Quote numbers and booleans, and name nested
	// claims by a JSON pointer, such as /realm_access/roles.
	Claims map[string][]string `json:"claims,omitzero"`

	// Glob makes each * in claims match any text, including / and :, like Vault's bound_claims_type=glob.
	Glob bool `json:"glob,omitzero"`

	// Grants lists the roles that the program gets: enroller (the default), registration-officer, signer, encrypt and decrypt, or
	// auditor. A role can be limited, as in "encrypt,key=orders".
	Grants []string `json:"grants,omitzero"`

	Lifetimes

	assignments []rbac.Assignment
	digest      []byte // of everything by which a token got in
}

// Assignments returns what the role grants.
func (r *Role) Assignments() []rbac.Assignment { return slices.Clone(r.assignments) }

var (
	// A segment never is . or .., which proxies would resolve.
	validPath = regexp.MustCompile(`^\w[\w.-]{0,63}(/\w[\w.-]{0,63}){0,5}$`)
	validRole = regexp.MustCompile(`^\w[\w.-]{0,63}$`)
)

// CheckPath checks the path of a login or a mount.
func CheckPath(path string) error {
	if !validPath.MatchString(path) {
		return errors.New("path must be 1 to 6 names with slashes between them, each of letters, digits, hyphens, underscores and dots")
	}
	return nil
}

// CheckRoleName checks the name of a role of a login or a mount.
func CheckRoleName(name string) error {
	if !validRole.MatchString(name) {
		return errors.New("the name must have 1 to 64 letters, digits, hyphens, underscores and dots")
	}
	return nil
}

// ReadLogin reads the JSON of a login, strictly. It allows http on this machine, which only a development server then uses.
func ReadLogin(name string, text []byte) (*Login, error) {
	l := &Login{Name: name}
	if err := jsondoc.Decode(text, l); err != nil {
		return nil, cmp.Or(nestedClaim(text), err)
	}
	l.Path = cmp.Or(strings.Trim(l.Path, "/"), name)

	if err := CheckPath(l.Path); err != nil {
		return nil, err
	}
	if first, _, _ := strings.Cut(l.Path, "/"); first == "token" {
		return nil, errors.New("the path token is taken; choose another")
	}
	if !slices.Contains(Methods, l.Method) {
		return nil, errors.New("method must be kubernetes, jwt, approle or cert")
	}

	if err := l.withDefaults(Lifetimes{}).check(); err != nil {
		return nil, err
	}
	if !l.Method.TakesJWT() {
		if l.Issuer+l.KeysURL+l.Roots+l.BearerFile+l.DefaultRole != "" || len(l.Keys)+len(l.Audiences)+len(l.Roles) > 0 {
			return nil, fmt.Errorf("the method %s takes only path, ttl and max_ttl: service accounts log in with their own roles", l.Method)
		}
		return l, nil
	}

	if err := l.checkRoles(); err != nil {
		return nil, err
	}
	if l.Method == Kubernetes && l.Issuer == "" {
		return nil, oidc.ErrNoIssuer
	}
	if err := l.Check(true); err != nil {
		return nil, err
	}

	return l, nil
}

// nestedClaim explains the mistake of a login whose claims are nested as the token's are. It returns nil for other mistakes.
func nestedClaim(text []byte) error {
	var login struct {
		Roles map[string]struct {
			Claims map[string]any `json:"claims"`
		} `json:"roles"`
	}
	if json.Unmarshal(text, &login) != nil {
		return nil
	}

	for _, role := range slices.Sorted(maps.Keys(login.Roles)) {
		claims := login.Roles[role].Claims
		for _, name := range slices.Sorted(maps.Keys(claims)) {
			if below := firstLeaf(claims[name]); below != "" {
				pointer := jsontext.Pointer("").AppendToken(name) + below
				return phrase.Errorf("roles.%s.claims: write a nested claim as one name, like %s", audit.Text(role, 64),
					audit.Text(string(pointer), 200))
			}
		}
	}
	return nil
}

// firstLeaf returns the pointer to the first value in nested objects, or "" if there is no object with a member.
func firstLeaf(value any) jsontext.Pointer {
	members, _ := value.(map[string]any)
	if len(members) == 0 {
		return ""
	}

	first := slices.Min(slices.Collect(maps.Keys(members)))
	return jsontext.Pointer("").AppendToken(first) + firstLeaf(members[first])
}

func (l *Login) checkRoles() error {
	switch {
	case len(l.Roles) == 0:
		return errors.New("roles must have at least one role")
	case l.DefaultRole != "" && l.Roles[l.DefaultRole] == nil:
		return errors.New("default_role is not among the roles")
	case slices.Contains(l.Audiences, ""):
		return errors.New("an audience is empty")
	}

	for _, name := range slices.Sorted(maps.Keys(l.Roles)) {
		if err := l.readRole(name, l.Roles[name]); err != nil {
			return fmt.Errorf("roles.%s: %w", audit.Text(name, 64), err)
		}
	}

	return nil
}

func (l *Login) readRole(name string, r *Role) error {
	if err := CheckRoleName(name); err != nil {
		return err
	}
	if r == nil {
		return errors.New("it is empty")
	}
	if err := r.checkBounds(l.Method); err != nil {
		return err
	}

	r.Lifetimes = r.withDefaults(l.Lifetimes)
	if err := r.check(); err != nil {
		return err
	}
	if r.Grants == nil {
		r.Grants = []string{string(rbac.Enroller)}
	}

	for _, text := range r.Grants {
		a, err := rbac.ParseAssignment(text)
		if err != nil {
			return fmt.Errorf("grants: %q is not one of enroller, registration-officer, signer, encrypt, decrypt and auditor, "+
				"or has a wrong limit; write it like signer,key=release", audit.Text(text, 200))
		}
		r.assignments = append(r.assignments, a)
	}

	if len(r.assignments) == 0 {
		return errors.New("grants is empty; to disable the role, remove it")
	}
	if err := admin.CheckProgramRoles(r.assignments); err != nil {
		return fmt.Errorf("grants: %w", err)
	}

	// The digest covers everything by which a token got in and what it was given, so any change of these revokes the role's tokens.
	terms, err := json.Marshal([]any{l.Method, l.Issuer, l.Audiences, r}, json.Deterministic(true))
	if err != nil {
		return err
	}

	digest := audit.Digest("login-role", terms)
	r.digest = digest[:16]
	return nil
}

func (r *Role) checkBounds(m Method) error {
	if m == JWT {
		if r.Namespaces != nil || r.Accounts != nil {
			return errors.New("namespaces and service_accounts are for the method kubernetes; use claims")
		}
		return checkClaims(r.Claims, r.Glob)
	}

	if len(r.Namespaces) == 0 || len(r.Accounts) == 0 {
		return errors.New(`list namespaces and service_accounts; ["*"] stands for all`)
	}
	if slices.ContainsFunc(slices.Concat(r.Namespaces, r.Accounts), func(name string) bool { return !kubernetesName.MatchString(name) }) {
		return errors.New("namespaces and service_accounts have lower-case names, one in each item; * stands for any text")
	}
	if len(r.Claims) == 0 {
		return nil
	}

	return checkClaims(r.Claims, r.Glob)
}

var kubernetesName = regexp.MustCompile(`^[a-z0-9*][a-z0-9.*-]*$`)

func claimSyntax(glob bool) patterns.Syntax { return patterns.FinalStar.OrGlob(glob) }

func checkClaims(claims map[string][]string, glob bool) error {
	if len(claims) == 0 {
		return errors.New(
			"claims is empty: any job on that CI system could log in; name your repository, like repository: [example/app]")
	}

	// A value that matches the empty text is empty itself, or has nothing but stars.
	for name, values := range claims {
		restrictsNothing := len(values) == 0 || claimSyntax(glob).MatchAny(values, "")
		if restrictsNothing {
			return fmt.Errorf("claims.%s: list values, each with more than a *, like refs/tags/*", audit.Text(name, 64))
		}
	}
	return nil
}

// Matches reports whether a value is one of the patterns, or begins like a pattern that ends in *.
func Matches(list []string, value string) bool { return patterns.FinalStar.MatchAny(list, value) }

// LoginsOf reads the logins of a set of policies, and adds the logins that are built in: they give a service account only what it has.
func LoginsOf(set *policy.Set) (all []*Login) {
	for _, d := range set.Kind(PolicyKind) {
		l, err := ReadLogin(d.Name, d.JSON)
		if err != nil {
			// A newer version wrote it. It stays in the list, so that it refuses programs with a reason.
			l = &Login{Name: d.Name, Path: d.Name, broken: err}
		}
		l.Entry = d.Leaf
		all = append(all, l)
	}

	for _, m := range []Method{AppRole, Certificate} {
		name := string(m)
		if !slices.ContainsFunc(all, func(l *Login) bool { return l.Name == name || l.Path == name }) {
			all = append(all, &Login{Name: name, Path: name, Method: m})
		}
	}

	return all
}

// Logins lists the logins in force. Callers do not change them.
func (s *Service) Logins(ctx context.Context) ([]*Login, error) {
	set, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if set == s.set {
		return s.logins, nil
	}

	all := LoginsOf(set)
	for i, l := range all {
		if at := slices.IndexFunc(s.logins, func(old *Login) bool { return old.Name == l.Name && old.Entry == l.Entry }); at >= 0 {
			// An unchanged login is kept, with the issuer's keys that it has fetched.
			all[i] = s.logins[at]
		} else if l.Method.TakesJWT() {
			l.issuer, l.broken = oidc.NewIssuer(l.Trust, s.cfg.Client, s.cfg.Loopback)
		}
	}

	s.set = set
	s.logins = all
	return all, nil
}

// Failures returns why logins refuse every program on this node, by their names. It asks issuers for keys that are due, so that a mistake
// shows before the first program comes, and a fix shows without any program.
func (s *Service) Failures(ctx context.Context) (map[string]error, error) {
	all, err := s.Logins(ctx)
	if err != nil {
		return nil, err
	}

	failures := map[string]error{}
	for _, l := range all {
		if s.cfg.OnlyJobs && !l.IsForSigningJobs() {
			continue
		}

		why := l.broken
		if why == nil && l.issuer != nil {
			why = l.issuer.Failure(ctx, s.cfg.Now())
		}
		if why != nil {
			failures[l.Name] = why
		}
	}

	return failures, nil
}

// EndedBy lists the roles whose tokens do not work under other logins.
func (l *Login) EndedBy(others []*Login) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.Roles)), func(name string) bool {
		return slices.ContainsFunc(others, func(o *Login) bool { return o.Name == l.Name && o.hasRole(name, l.Roles[name].digest) })
	})
}

// Ended returns the rows that revoke the tokens which a change of policies has invalidated. Without them, those tokens would work again if
// the officers undid the change.
func Ended(before, after *policy.Set) (rows []audit.RowChange) {
	logins := LoginsOf(after)
	for _, old := range LoginsOf(before) {
		if !slices.ContainsFunc(logins, func(l *Login) bool { return l.Name == old.Name && l.Method == old.Method }) {
			rows = append(rows, endScope("login:"+old.Name))
			continue
		}
		for _, role := range old.EndedBy(logins) {
			rows = append(rows, endScope("login:"+old.Name+"/"+role))
		}
	}

	return rows
}

func (l *Login) hasRole(name string, digest []byte) bool {
	return l.Roles[name] != nil && slices.Equal(l.Roles[name].digest, digest)
}

// Lifetime returns the limits of a role's tokens, or with nil of a service account's.
func (l *Login) Lifetime(r *Role) Lifetimes {
	if r != nil {
		return r.Lifetimes
	}
	return l.withDefaults(Lifetimes{})
}

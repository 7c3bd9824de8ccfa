package rbac

import (
	"slices"
	"strings"

	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// Resource is the object to which a permission applies. A field that does not apply is "".
type Resource struct {
	Issuer, Profile, Key string // names
}

// Assignment gives a role, for everything or for one issuer, profile or key. A limited role has only those permissions that
// can be limited that way.
type Assignment struct {
	Role    Role   `json:"role"`
	Issuer  string `json:"issuer,omitempty"`
	Profile string `json:"profile,omitempty"`
	Key     string `json:"key,omitempty"`
}

// Allows reports whether a gives a permission on a resource.
func (a Assignment) Allows(p Permission, on Resource) bool {
	rule, known := permissions[p]
	if !known || !slices.Contains(rule.roles, a.Role) {
		return false
	}

	// A limited role gives nothing of a permission that cannot be limited in that way, rather than all of it.
	within := func(limit, value string, d dimension) bool {
		if limit == "" {
			return true
		}
		canBeLimited := rule.scope&d != 0
		return canBeLimited && limit == value
	}
	return within(a.Issuer, on.Issuer, byIssuer) && within(a.Profile, on.Profile, byProfile) && within(a.Key, on.Key, byKey)
}

// AllowsAny reports whether a gives a permission on anything at all.
func (a Assignment) AllowsAny(p Permission) bool {
	return a.Allows(p, Resource{Issuer: a.Issuer, Profile: a.Profile, Key: a.Key})
}

// String formats an assignment for [ParseAssignment]: "signer,key=release".
func (a Assignment) String() string {
	var s strings.Builder
	s.WriteString(string(a.Role))
	for _, f := range []struct{ name, value string }{{"issuer", a.Issuer}, {"profile", a.Profile}, {"key", a.Key}} {
		if f.value != "" {
			s.WriteString("," + f.name + "=" + f.value)
		}
	}
	return s.String()
}

// ParseAssignment reads a role with its limits: "registration-officer,issuer=issuing,profile=tls-server".
func ParseAssignment(s string) (a Assignment, err error) {
	role, rest, limited := strings.Cut(s, ",")
	a.Role = Role(plaintext.StoredRole(role))

	for limited {
		var field string
		field, rest, limited = strings.Cut(rest, ",")
		name, value, _ := strings.Cut(field, "=")
		into, known := map[string]*string{"issuer": &a.Issuer, "profile": &a.Profile, "key": &a.Key}[name]
		knownAndUnset := known && *into == ""
		if !knownAndUnset || value == "" {
			return a, phrase.Errorf("role %q: %q is not a limit; allowed, each once: issuer=NAME, profile=NAME, key=NAME",
				plaintext.Normalize(s, 200), plaintext.Normalize(field, 100))
		}
		*into = value
	}

	return a, a.Check()
}

// Check checks that the role exists and accepts these limits.
func (a Assignment) Check() error {
	if !slices.Contains(Roles, a.Role) {
		return phrase.Errorf("there is no role %q; allowed: %v", plaintext.Normalize(string(a.Role), 64), RoleWords())
	}

	for _, limit := range []string{a.Issuer, a.Profile, a.Key} {
		if plaintext.Normalize(limit, 128) != limit || strings.ContainsAny(limit, ",=") {
			return phrase.Errorf("role %s: a limit is the name of an issuer, profile or key", a.Role)
		}
	}

	limited := a != Assignment{Role: a.Role}
	if limited && !slices.ContainsFunc(Permissions(), a.AllowsAny) {
		return phrase.Errorf("role %s has no permission that can be limited to %s", a.Role,
			strings.TrimPrefix(a.String(), string(a.Role)+","))
	}

	return nil
}

// CheckAssignments checks the roles of one person or service account, and the separation of duties: an auditor holds no other role.
func CheckAssignments(as []Assignment) error {
	seen := map[Assignment]bool{}
	for _, a := range as {
		if err := a.Check(); err != nil {
			return err
		}
		if seen[a] {
			return phrase.Errorf("role %s is listed twice", a)
		}

		seen[a] = true
		if a.Role == Auditor && len(as) > 1 {
			return phrase.Errorf("an auditor can have no other role: auditors must not change anything")
		}
	}

	return nil
}

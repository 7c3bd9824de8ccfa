package sessions

import (
	"encoding/json/v2"
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
)

// signOn is what an OpenID provider said of a person, besides the subject.
type signOn struct {
	Roles  []rbac.Assignment `json:"roles"`
	User   string            `json:"user"`
	Groups []string          `json:"groups"`
}

// EncodeRoles returns [Session.Roles] of a person with single sign-on. Without a user's name it is the list of roles alone, which
// older nodes read too.
func EncodeRoles(p admin.Principal) (string, error) {
	var kept any = signOn{Roles: p.Assignments, User: p.User, Groups: p.Groups}
	if p.User == "" {
		kept = p.Assignments
	}
	text, err := json.Marshal(kept)
	if err != nil {
		return "", fmt.Errorf("keeping the roles of a session: %w", err)
	}
	return string(text), nil
}

// SignedOn is the inverse of [EncodeRoles].
func SignedOn(subject, roles string) (admin.Principal, error) {
	var kept signOn
	var into any = &kept
	if strings.HasPrefix(roles, "[") {
		into = &kept.Roles
	}
	if err := json.Unmarshal([]byte(roles), into); err != nil {
		return admin.Principal{}, fmt.Errorf("reading the roles of a session: %w", err)
	}
	return admin.Principal{Kind: admin.ByOIDC, Name: subject, Assignments: kept.Roles, User: kept.User, Groups: kept.Groups}, nil
}

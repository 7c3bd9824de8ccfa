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

// EncodeRoles returns [Session.Roles] of a person with single sign-on.
func EncodeRoles(p admin.Principal) (string, error) {
	text, err := json.Marshal(signOn{Roles: p.Assignments, User: p.User, Groups: p.Groups})
	if err != nil {
		return "", fmt.Errorf("keeping the roles of a session: %w", err)
	}
	return string(text), nil
}

// SignedOn is the inverse of [EncodeRoles].
func SignedOn(subject, roles string) (admin.Principal, error) {
	var kept signOn
	var into any = &kept
	if strings.HasPrefix(roles, "[") { // release 0.5.0 stores only the roles of a person without a user's name
		into = &kept.Roles
	}
	if err := json.Unmarshal([]byte(roles), into); err != nil {
		return admin.Principal{}, fmt.Errorf("reading the roles of a session: %w", err)
	}
	return admin.Principal{Kind: admin.ByOIDC, Name: subject, Assignments: kept.Roles, User: kept.User, Groups: kept.Groups}, nil
}

package admin

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
)

// An invitation or an external account key is a credential that another credential has made. It carries its origin, and works only while
// its creator could make it again. Nothing has to be found and revoked when access expires or is revoked, so nothing can be missed.

// Origin identifies the access with which something was created. A name alone does not: a service account can be revoked and created
// again, and a person removed and added again. The zero value knows only the name, as in rows of releases before 0.4.0.
type Origin struct {
	Kind     PrincipalKind `json:"kind,omitzero"`
	Account  string        `json:"account,omitzero"` // of a service account: its ID
	UserList uint64        `json:"roster,omitzero"`  // of a person on the user list: its version
	Token    *ShortToken   `json:"token,omitzero"`   // if a short token was presented
}

// ShortToken holds what package workload needs in order to find out whether a token was revoked, even after it has expired.
type ShortToken struct {
	Login   string   `json:"login,omitzero"`
	Role    string   `json:"role,omitzero"`
	Terms   []byte   `json:"terms,omitzero"`
	Subject string   `json:"subject,omitzero"`
	Roles   []string `json:"roles,omitzero"`
	Marks   []byte   `json:"marks"`
}

// Origin returns what something that the principal creates must carry.
func (p Principal) Origin() Origin {
	return Origin{Kind: p.Kind, Account: p.Account, UserList: p.Roster, Token: p.Token}
}

// Text returns an origin as it is stored: as JSON, or "" if it is not known.
func (o Origin) Text() (string, error) {
	if o.Kind == "" {
		return "", nil
	}
	text, err := json.Marshal(o)
	if err != nil {
		return "", fmt.Errorf("encoding the origin of a credential: %w", err)
	}
	return string(text), nil
}

// ParseOrigin is the inverse of [Origin.Text].
func ParseOrigin(text string) (o Origin, err error) {
	if text == "" {
		return Origin{}, nil
	}
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return Origin{}, fmt.Errorf("reading the origin of a credential: %w", err)
	}
	return o, nil
}

// Creators finds the creator of a credential, with the roles that the creator has now. Errors: [ErrAccessEnded].
type Creators interface {
	Creator(ctx context.Context, c Creator) (Principal, error)
}

// Creator is who created something, and when.
type Creator struct {
	Requester string
	Origin    Origin
	At        time.Time
}

// ErrAccessEnded means that a [Creator] no longer has the access that it had.
var ErrAccessEnded = errors.New("the access of its creator has ended")

// Creator returns a creator with the roles that it has now, if it is the admin token, a person or a service account. Errors:
// [ErrAccessEnded], and errors from the storage.
func (m *ServiceAccounts) Creator(ctx context.Context, c Creator) (Principal, error) {
	kind, name, _ := strings.Cut(c.Requester, ":")
	switch {
	case c.Requester == quorum.AdminToken || c.Requester == "api:"+quorum.AdminToken:
		return m.adminTokenAsCreator(ctx)
	case kind == "officer":
		return m.personAsCreator(ctx, name, c.Origin.UserList)
	case kind == "machine":
		return m.accountAsCreator(ctx, c)
	case kind == "oidc":
		// The provider names a person's roles only at a sign-in, and never says that somebody has left. So what such a person created lasts
		// until it expires or is revoked, and this role stands for the role with which it was created.
		return Principal{Kind: ByOIDC, Name: name, Assignments: []rbac.Assignment{{Role: rbac.RegistrationOfficer}}}, nil
	}

	return Principal{}, ErrAccessEnded
}

func (m *ServiceAccounts) adminTokenAsCreator(ctx context.Context) (Principal, error) {
	token, err := m.owner(ctx, quorum.AdminToken)
	if err != nil {
		return Principal{}, err
	}
	if token.Kind != ByAdminToken {
		return Principal{}, ErrAccessEnded
	}
	return token, nil
}

// personAsCreator finds a person who has been on every user list since a version. A person who was removed and added again has a new
// access, and does not count. If the version is 0, it is not known, and only the user list in force is checked.
func (m *ServiceAccounts) personAsCreator(ctx context.Context, name string, since uint64) (Principal, error) {
	history, err := m.Approvals.UserLists(ctx)
	if err != nil {
		return Principal{}, err
	}

	for _, change := range history.Changes {
		_, listed := change.UserList.Officer(name)
		cameLater := since != 0 && change.UserList.Version > since
		if cameLater && !listed {
			return Principal{}, ErrAccessEnded
		}
	}

	userList := history.Current()
	person, listed := userList.Officer(name)
	if !listed {
		return Principal{}, ErrAccessEnded
	}
	return PrincipalOf(userList, person).Following(m.Lineage), nil
}

// accountAsCreator finds a service account that has a credential with access. That need not be its original credential: tokens are replaced
// as a matter of routine.
func (m *ServiceAccounts) accountAsCreator(ctx context.Context, c Creator) (Principal, error) {
	credentials, err := m.credentialsOfCreator(ctx, c)
	if err != nil {
		return Principal{}, fmt.Errorf("reading the service account %s: %w", c.Requester, err)
	}

	for _, one := range credentials {
		who, err := m.principalWithoutUse(ctx, one)
		if !errors.Is(err, ErrUnknownServiceAccount) {
			return who, err
		}
	}
	return Principal{}, ErrAccessEnded
}

func (m *ServiceAccounts) credentialsOfCreator(ctx context.Context, c Creator) ([]ServiceAccount, error) {
	if c.Origin.Account != "" {
		return m.Storage.Credentials(ctx, c.Origin.Account)
	}

	// Without an ID it is the account of that name, unless that is younger than what it is said to have created.
	live, err := m.Storage.LiveServiceAccounts(ctx, m.now())
	another := func(one ServiceAccount) bool { return one.Requester() != c.Requester || one.Created.After(c.At) }
	return slices.DeleteFunc(slices.Clone(live), another), err
}

// RequesterWithdrawn implements [Config.RequesterWithdrawn]. An account that has merely expired does not count: it may have been created
// for this one request. Nor does an account whose credential was replaced, which is routine.
func (m *ServiceAccounts) RequesterWithdrawn(ctx context.Context, p quorum.Proposal) (bool, error) {
	if !strings.HasPrefix(p.Requester, "machine:") {
		return false, nil
	}
	credentials, err := m.credentialsOfRequester(ctx, p)
	if err != nil {
		return false, fmt.Errorf("reading the service account %s: %w", p.Requester, err)
	}

	for _, one := range credentials {
		if revoked := one.Replaced.IsZero() && !one.Revoked.IsZero(); revoked {
			return true, nil
		}

		// A request does not record its credential, so it is cancelled on the revocation of any key that could have made it, even a key
		// that was replaced since.
		couldHaveAsked := one.Expires.After(p.NotBefore)
		if !couldHaveAsked || !m.checksKeyOf(one) {
			continue
		}
		err := m.CheckKey(ctx, one.Secret, one.Created)
		if _, stopped := errors.AsType[KeyError](err); stopped {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
	return false, nil
}

// credentialsOfRequester finds the account that had the requester's name when a request was made.
func (m *ServiceAccounts) credentialsOfRequester(ctx context.Context, p quorum.Proposal) ([]ServiceAccount, error) {
	existedThen := func(one ServiceAccount) bool {
		revokedBefore := !one.Revoked.IsZero() && one.Revoked.Before(p.NotBefore)
		return one.Requester() == p.Requester && !one.Created.After(p.NotBefore) && !revokedBefore
	}

	// An account that was created while the clock ran ahead looks younger than its own requests.
	createdAhead := func(one ServiceAccount) bool { return one.Requester() == p.Requester && one.Created.After(m.now()) }

	live, err := m.Storage.LiveServiceAccounts(ctx, m.now())
	if err != nil {
		return nil, err
	}
	for _, one := range live {
		if existedThen(one) || createdAhead(one) {
			return m.Storage.Credentials(ctx, one.AccountID())
		}
	}

	// Only a requester without access costs a search of all accounts that ever existed.
	all, err := m.Storage.ServiceAccounts(ctx, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(all), func(one ServiceAccount) bool { return !existedThen(one) }), nil
}

// Requester returns how entries name the account.
func (one ServiceAccount) Requester() string {
	return Principal{Kind: ByServiceAccount, Name: one.Name, Owner: one.Owner}.Requester()
}

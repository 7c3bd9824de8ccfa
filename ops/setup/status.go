package setup

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/feature/connect"
)

// State says whether a connection still gives access.
type State string

// The states.
const (
	Connected    State = "connected"
	Expired      State = "expired"
	Disconnected State = "disconnected"
)

// Status is what has become of a connection, and what would end it. Keys are never a part of that, because others may use them.
type Status struct {
	State State
	// Account is the ID of the service account to revoke, if the connection has one.
	Account string
	// Changes are what officers must approve otherwise.
	Changes []policy.Change
}

// Status reads the state of a connection whose request is done.
func (s *Service) Status(ctx context.Context, c Connection) (Status, error) {
	if c.Template.GivesToken() {
		accounts, err := s.ServiceAccounts.List(ctx)
		return accountStatus(c, accounts, time.Now()), err
	}

	inForce, err := s.Policies.Book.InForce(ctx)
	if err != nil {
		return Status{}, err
	}
	status, err := policyStatus(c, inForce)
	if err != nil {
		return Status{}, err
	}

	for i, change := range status.Changes {
		if change.Document == nil {
			continue
		}
		if status.Changes[i].Document, err = s.Policies.Book.Canonical(change.Kind, change.Name, change.Document); err != nil {
			return Status{}, err
		}
	}
	return status, nil
}

// accountStatus looks for the account that a connection's request created. Others of its name may have been created and revoked while
// the request was pending, and one that was created after its expiry belongs to something else.
func accountStatus(c Connection, all []admin.ServiceAccount, now time.Time) Status {
	var own *admin.ServiceAccount
	for _, one := range all {
		isCandidate := one.Name == c.Name && one.Replaced.IsZero() && !one.Created.Before(c.Since.Time)
		if isCandidate && one.HasAccess(now) && one.Created.Before(c.Until) {
			return Status{State: Connected, Account: one.AccountID()}
		}
		if isCandidate && (own == nil || one.Created.Before(own.Created)) {
			own = &one
		}
	}

	switch {
	case own == nil || !own.Revoked.IsZero():
		return Status{State: Disconnected}
	case !own.HasAccess(now):
		return Status{State: Expired}
	}
	return Status{State: Connected, Account: own.AccountID()}
}

// policyStatus finds the policies that admit a connection's clients. A login comes before the mount that it leads to.
func policyStatus(c Connection, inForce *policy.Set) (Status, error) {
	kinds := []string{c.Template.PolicyKind}
	switch c.Template.Gives {
	case connect.Login: // the policy of the key stays
		kinds = []string{workload.PolicyKind}
	case connect.PodLogin:
		kinds = []string{workload.PolicyKind, c.Template.PolicyKind}
	}

	status := Status{State: Disconnected}
	for _, kind := range kinds {
		document, admits := inForce.Find(kind, c.Name)
		if admits && kind == workload.PolicyKind && !trustsSameIssuer(document.JSON, c.Login) {
			return status, nil // the name now belongs to something else
		}

		change := policy.Change{Kind: kind, Name: c.Name}
		if admits && c.Template.GivesPodLogin() { // other namespaces may share both policies
			var err error
			if change.Document, admits, err = withoutRole(document.JSON, c.Namespace); err != nil {
				return Status{}, fmt.Errorf("reading the policy %s/%s: %w", kind, c.Name, err)
			}
		}

		if admits {
			status.State = Connected
			status.Changes = append(status.Changes, change)
		}
	}
	return status, nil
}

// trustsSameIssuer compares a login with the one that a request set. The request has none if it left the login as it was.
func trustsSameIssuer(inForce, requested []byte) bool {
	var now, then workload.Login
	if json.Unmarshal(inForce, &now) != nil || json.Unmarshal(requested, &then) != nil {
		return true
	}
	return now.Method == then.Method && now.Issuer == then.Issuer
}

// withoutRole removes a role from a policy. The result is nil if no role remains.
func withoutRole(document []byte, role string) (rest []byte, hadRole bool, err error) {
	var members, roles map[string]jsontext.Value
	if err := json.Unmarshal(document, &members); err != nil || members["roles"] == nil {
		return nil, false, err
	}
	if err := json.Unmarshal(members["roles"], &roles); err != nil {
		return nil, false, err
	}

	_, hadRole = roles[role]
	delete(roles, role)
	if len(roles) == 0 {
		return nil, hadRole, nil
	}

	if members["roles"], err = json.Marshal(roles, json.Deterministic(true)); err != nil {
		return nil, false, err
	}
	rest, err = json.Marshal(members, json.Deterministic(true))
	return rest, hadRole, err
}

// LastUse returns when a connection last got a certificate or used its key; zero: never.
func (s *Service) LastUse(ctx context.Context, c Connection) (time.Time, error) {
	finders := []func(context.Context, Connection) (*connect.Arrival, error){s.arrivalAtFeature, s.useOfKey, s.newestCertificate}
	for _, find := range finders {
		found, err := find(ctx, c)
		if err != nil {
			return time.Time{}, err
		}
		if found != nil && found.Progress == connect.Arrived {
			return found.At, nil
		}
	}
	return time.Time{}, nil
}

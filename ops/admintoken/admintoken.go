// Package admintoken decides whether the admin token, the credential for setting up a new CA, still works.
//
// The token stops for good at the first of these events: an administrator can log in, it expires, or somebody revokes it. Its service
// accounts and short tokens stop with it, because they ask for its state at every use. There is one exception: while the users could not
// get a request approved without it ([admin.SelfSufficient]), it stays, because nobody could repair the CA otherwise.
//
// The first event follows from the history of the user list, which only grows. The other two are recorded in the audit log, and a recovery
// repeats that entry. So neither the removal of the administrator, nor a clock that is set back, nor an older database revives the token.
package admintoken

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/refusal"
)

const (
	// Lifetime is how long a new token works at most.
	Lifetime = 7 * 24 * time.Hour
	// UpgradePeriod is how long a token from before tokens expired works after the first start of this version.
	UpgradePeriod = 30 * 24 * time.Hour
)

// RevokeCommand is the command that revokes the token.
const RevokeCommand = "chancery service-account revoke " + quorum.AdminToken

// The token's rows in the table of settings. Each is written once.
const (
	hashSetting  = "admin-token"
	termsSetting = "admin-token-terms"
	endSetting   = "admin-token-ended"
)

// terms say how long a token works.
type terms struct {
	Expires  int64 `json:"expires"`           // in seconds since 1970
	Changes  int   `json:"changes"`           // how often the user list had changed when the terms began
	Upgraded bool  `json:"upgraded,omitzero"` // clients may depend on the token although there is an administrator
}

func (t terms) encode() []byte {
	return fmt.Appendf(nil, `{"expires":%d,"changes":%d,"upgraded":%t}`, t.Expires, t.Changes, t.Upgraded)
}

// Create returns the rows of a new token, given its SHA-256 and how often the user list has changed so far.
func Create(hash [32]byte, changes int, now time.Time) []audit.RowChange {
	return []audit.RowChange{
		ca.PutSetting{Name: hashSetting, Value: hash[:]},
		ca.PutSetting{Name: termsSetting, Value: terms{Expires: now.Add(Lifetime).Unix(), Changes: changes}.encode()},
	}
}

// Subject is how the OpServiceAccount entry that ends the token names it.
var Subject = audit.Digest("machine", []byte(quorum.AdminToken))

// End returns the row of the entry that ends the token. If the token has that row already, storing it is audit.ErrExists.
func End() audit.RowChange { return ca.PutSetting{Name: endSetting, Value: []byte{1}} }

// Settings reads the table of settings.
type Settings interface {
	// Setting returns a value, or audit.ErrNotFound.
	Setting(ctx context.Context, name string) ([]byte, error)
}

// Config holds the dependencies of a [Token].
type Config struct {
	Ledger    admin.EnrolmentLedger
	Settings  Settings
	UserLists func(context.Context) (admin.History, error)
	Nodes     admin.Nodes
	Dev       bool // in development mode the token never stops
	Now       func() time.Time
}

// Token is the admin token of a CA. It is safe for concurrent use.
type Token struct {
	cfg   Config
	hash  []byte
	terms terms
	ended atomic.Bool // saves reads, since the end is permanent
}

// Open reads the token. If an earlier version created it, its [UpgradePeriod] begins, with the user list as it has changed so far.
func Open(ctx context.Context, cfg Config, changes int) (*Token, error) {
	hash, err := cfg.Settings.Setting(ctx, hashSetting)
	if err != nil {
		return nil, fmt.Errorf("reading the hash of the admin token: %w", err)
	}

	stored, err := cfg.Settings.Setting(ctx, termsSetting)
	if errors.Is(err, audit.ErrNotFound) {
		stored = terms{Expires: cfg.Now().Add(UpgradePeriod).Unix(), Changes: changes, Upgraded: true}.encode()
		err = cfg.Ledger.Write(ctx, ca.PutSetting{Name: termsSetting, Value: stored})
	}
	if errors.Is(err, audit.ErrExists) { // another node was faster
		stored, err = cfg.Settings.Setting(ctx, termsSetting)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the expiry of the admin token: %w", err)
	}

	t := &Token{cfg: cfg, hash: hash}
	if err := json.Unmarshal(stored, &t.terms); err != nil {
		return nil, fmt.Errorf("reading the expiry of the admin token: %w", err)
	}
	return t, nil
}

// Matches compares a text with the token in constant time, whether or not the token still works.
func (t *Token) Matches(text string) bool {
	sum := sha256.Sum256([]byte(text))
	return subtle.ConstantTimeCompare(sum[:], t.hash) == 1
}

// State describes the token of a production CA. The zero value is a token that has stopped.
type State struct {
	Works   bool
	Expires time.Time
	Needed  bool // no request could be approved without it, so it neither expires nor can be revoked
}

// Stopped reports whether the token is refused. With an error it is refused too.
func (t *Token) Stopped(ctx context.Context) (bool, error) {
	if t.cfg.Dev {
		return false, nil
	}
	state, err := t.State(ctx)
	return !state.Works, err
}

// State returns the present state, and records an expiry when it first sees it. In development mode it returns the zero value.
func (t *Token) State(ctx context.Context) (State, error) {
	if t.cfg.Dev || t.ended.Load() {
		return State{}, nil
	}

	_, err := t.cfg.Settings.Setting(ctx, endSetting)
	isRecorded := err == nil
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return State{}, fmt.Errorf("reading the state of the admin token: %w", err)
	}

	users, err := t.cfg.UserLists(ctx)
	if err != nil {
		return State{}, err
	}
	if isRecorded || t.terms.wasReplacedIn(users) {
		t.ended.Store(true)
		return State{}, nil
	}

	state := State{Works: true, Expires: time.Unix(t.terms.Expires, 0).UTC(), Needed: !admin.SelfSufficient(users.Current())}
	if state.Needed || t.cfg.Now().Before(state.Expires) {
		return state, nil
	}
	return State{}, t.end(ctx, "server", "the admin token has expired")
}

// wasReplacedIn reports whether any user list since the terms began has made the token unnecessary.
func (t terms) wasReplacedIn(history admin.History) bool {
	lists := []quorum.UserList{history.Base}
	for _, change := range history.Changes {
		lists = append(lists, change.UserList)
	}
	lists = lists[min(t.Changes, len(lists)-1):]

	if !t.Upgraded {
		return slices.ContainsFunc(lists, IsReplacedBy)
	}

	// A passkey has always stopped the token, so the upgrade changes nothing about that.
	stops := func(users quorum.UserList) bool { return HasPasskey(users) && admin.SelfSufficient(users) }
	return HasPasskey(lists[0]) || slices.ContainsFunc(lists, stops)
}

// IsReplacedBy reports whether a new token stops as soon as a user list is in force.
func IsReplacedBy(users quorum.UserList) bool {
	hasAdministrator := slices.ContainsFunc(users.Officers, func(o quorum.Officer) bool {
		return admin.PrincipalOf(users, o).May(rbac.ManageOfficers, rbac.Resource{})
	})
	return (hasAdministrator || HasPasskey(users)) && admin.SelfSufficient(users)
}

// HasPasskey reports whether an administrator or a crypto officer can sign in to the console. Earlier versions refused the token only then.
func HasPasskey(users quorum.UserList) bool {
	return slices.ContainsFunc(users.Officers, func(o quorum.Officer) bool {
		return len(o.Passkeys) > 0 && admin.PrincipalOf(users, o).May(rbac.ManageServiceAccounts, rbac.Resource{})
	})
}

// Revoke stops the token for good, without a vote. It succeeds if the token has stopped already. Errors: *admin.PermissionError,
// *refusal.Error, and errors from the audit log.
func (t *Token) Revoke(ctx context.Context, by admin.Principal, reason string) error {
	if err := by.Require(rbac.ManageServiceAccounts, rbac.Resource{}); err != nil {
		return err
	}
	if t.cfg.Dev {
		return refusal.New(refusal.WrongState, "", "the admin token cannot be revoked in development mode")
	}

	// An older node would go on accepting the token.
	if err := admin.CheckOneVersion(ctx, t.cfg.Nodes); err != nil {
		return err
	}

	state, err := t.State(ctx)
	switch {
	case err != nil:
		return err
	case !state.Works:
		return nil
	case state.Needed:
		return refusal.New(refusal.WrongState, "", "without the admin token no request could be approved, because officers cannot vote on "+
			"their own requests; first add an administrator with chancery people add")
	}
	return t.end(ctx, by.Requester(), "admin token: "+reason)
}

// end records that the token has stopped.
func (t *Token) end(ctx context.Context, by, reason string) error {
	var f audit.Fields
	f.Hash(audit.TagSubject, Subject)
	f.Text(audit.TagRequester, by)
	f.Text(audit.TagState, "revoked")
	f.Text(audit.TagReason, audit.Text(reason, 256))

	_, err := t.cfg.Ledger.Append(ctx, audit.Event(audit.OpServiceAccount, f), End())
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return fmt.Errorf("recording the end of the admin token: %w", err)
	}

	t.ended.Store(true)
	return nil
}

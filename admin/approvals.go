package admin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
)

// Executor carries out the acts of a grant, and spends each act just before carrying it out. The result is stored as JSON of at most 16
// KiB, and the text of err is stored too. Anyone who may read requests sees both, so neither may contain a secret.
//
// Package ops/requests has the executors that every CA needs, and adds the executors of the features. Begin with Keys.Actions in its
// keys.go.
type Executor func(ctx context.Context, g *Grant, parameters []byte) (result any, err error)

// Action is one kind of operation that officers must approve.
type Action struct {
	// Acts derives the acts that the grant must list from the parameters, which are canonical JSON. It refuses parameters that
	// could not be carried out, with an error that the requester will read.
	Acts func(ctx context.Context, parameters []byte) ([]string, error)

	// Complete adds what the parameters imply, unless an officer has signed them. It may be nil.
	Complete func(ctx context.Context, parameters []byte) ([]byte, error)

	// Read reports whether this version can decode the parameters. If it cannot, the request is left to other nodes. It may be nil.
	Read func(parameters []byte) error

	// Execute runs once, after the officers have approved.
	Execute Executor

	// MayAsk refuses a requester for whom the parameters were not written. It may be nil.
	MayAsk func(requester string, parameters []byte) error

	// Obstacle reports what the operation still lacks and an operator can supply, such as the PIN of an HSM's security officer. Meanwhile
	// the request stays pending and keeps its votes, until it expires or is cancelled. It may be nil.
	Obstacle func(ctx context.Context, effort Effort, parameters []byte) error

	// Recheck reports why a pending request would be refused if it were made now, for example because an identical request has
	// run. It touches no HSM token, and only informs the officers. It may be nil.
	Recheck func(ctx context.Context, parameters []byte) error

	// Overtaken reports that a request would undo something that was decided after it was made; made is the index of its audit log entry.
	// After [ErrOvertaken] the request is shown as obsolete, and after any error it fails if it is approved. It may be nil.
	Overtaken func(ctx context.Context, made uint64, parameters []byte) error

	// Terms returns the certificates or signatures that the request approves, once there are signing limits. A pending request is cancelled
	// if the answer changes, or becomes a *refusal.Error. It may be nil.
	Terms func(ctx context.Context, parameters []byte) (approvalterms.Terms, error)
}

// ErrUnchecked is the obstacle of a request that needs a PIN which has not been tried on its HSM yet. The next sweep tries it.
var ErrUnchecked = errors.New("it is checked within ten seconds")

// ErrOvertaken is wrapped by the finding of an [Action.Overtaken].
var ErrOvertaken = errors.New("this request would undo a later change, so make a new request")

// Effort is how far an [Action.Obstacle] may go to find out.
type Effort int

// The efforts.
const (
	// LastResult touches no HSM token and repeats the result of the last probe. It serves anyone who may read a request.
	LastResult Effort = iota
	// Probe may try PINs on HSM tokens, including the SO's PINs. It is for a request that was just made, has its votes, or has met
	// [ErrUnchecked], so it needs no approval. Package hsmstore/internal/pincheck limits the tries, so as not to lock a token.
	Probe
)

// Config configures [Approvals]. Every field without a comment must be set.
type Config struct {
	Ledger    Ledger
	Storage   Storage
	UserLists History           // the user lists up to the one in force; the caller checked it against the audit log, see [History.Check]
	Actions   map[string]Action // by Proposal.Action; the approvals service adds [quorum.ChangeUserList]
	// UserListChanged notifies others of a user list that came into force; it may be nil. Its return value appears in the result of the
	// act.
	UserListChanged func(ctx context.Context, h History) error
	// CheckUserList refuses a change of the user list that would lose something which only the officers can unlock; it may be nil.
	CheckUserList func(ctx context.Context, now, next quorum.UserList) error
	// Ended returns row changes to commit when a proposal ends, such as notifications; it may be nil.
	Ended func(rec Record, to State, reason string) []audit.RowChange
	// Proposed may vote on a new proposal before its requester is answered; it may be nil.
	Proposed func(ctx context.Context, id string)
	// RequesterWithdrawn reports whether a proposal was made by a service account that has since been revoked, or stopped by
	// the revocation of its key; it may be nil.
	RequesterWithdrawn func(ctx context.Context, p quorum.Proposal) (bool, error)

	// TokenOver reports whether the admin token has stopped, so that only users can make requests; nil: it never stops.
	TokenOver func(context.Context) (bool, error)
	Nodes     Nodes // may be nil
	// HoldStoppedNode reports whether a node is not running, and then keeps it from writing until release; it may be nil.
	HoldStoppedNode func(ctx context.Context, node string) (release func(), stopped bool, err error)
	// SignerTerms adds to requests what a signer must know; nil: no request has terms.
	SignerTerms SignerTerms
	// AwaitOtherNodes returns when this node knows what others have carried out; it may be nil.
	AwaitOtherNodes func(ctx context.Context)
	Log             *slog.Logger     // nil: slog.Default
	Now             func() time.Time // nil: time.Now
}

// Approvals is the approvals service, which records proposals and votes and carries out approved proposals. [Approvals.Run] must run.
type Approvals struct {
	cfg Config

	// awaited is the index of the newest entry that ended a request on another node, and whose effects this node has waited for.
	awaited atomic.Uint64

	mu       sync.Mutex
	userList inForce          // the newest user list that this process has verified
	queue    []job            // grants that wait for [Approvals.Run]; they exist only here, so a crash loses them
	made     map[[32]byte]int // by proposal: the grants that this process has made, or is making

	unrecorded []outcome     // outcomes of grants that have ended while the audit log took no entries; only Run uses it
	queued     chan struct{} // wakes [Approvals.Run]
}

// NewApprovals checks cfg.
func NewApprovals(cfg Config) (*Approvals, error) {
	if cfg.Ledger == nil || cfg.Storage == nil {
		return nil, errors.New("admin: Config.Ledger and Config.Storage must be set")
	}
	if err := cfg.UserLists.Current().Check(); err != nil {
		return nil, fmt.Errorf("officers: %w", err)
	}

	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.SignerTerms == nil {
		cfg.SignerTerms = noTerms{}
	}
	if cfg.AwaitOtherNodes == nil {
		cfg.AwaitOtherNodes = func(context.Context) {}
	}

	b := &Approvals{cfg: cfg, userList: inForceOf(cfg.UserLists), made: map[[32]byte]int{}, queued: make(chan struct{}, 1)}

	// The approvals service owns the user list, so it adds that action itself, to a copy of the caller's map.
	b.cfg.Actions = map[string]Action{}
	maps.Copy(b.cfg.Actions, cfg.Actions)
	userListActs := func(_ context.Context, parameters []byte) ([]string, error) { return UserListActs(parameters) }
	readUserList := func(parameters []byte) error {
		_, err := UserListActs(parameters)
		return err
	}
	b.cfg.Actions[quorum.ChangeUserList] = Action{Acts: userListActs, Read: readUserList, Execute: b.changeUserList}
	return b, nil
}

// Terms are the values to which a proposal is bound: the audit log, the user list in force, and the rule by which that user list decides.
type Terms struct {
	Ledger         audit.LedgerID
	UserList       quorum.UserList
	UserListDigest [32]byte
	PolicyDigest   [32]byte
	// ForSigner means that a request may need terms for the signer too, which [Approvals.WithTerms] adds to its parameters.
	ForSigner bool
}

// Terms returns the current terms for proposals. Errors: any from the storage, and audit.ErrTampered for a user list that the officers did
// not approve.
func (b *Approvals) Terms(ctx context.Context) (Terms, error) {
	f, err := b.refresh(ctx)
	t := f.terms(b.cfg.Ledger.ID())
	t.ForSigner = b.cfg.SignerTerms.InUse(ctx)
	return t, err
}

// Draft makes an unsigned proposal. An officer calls it on their own machine and signs the result; for other requesters
// [Approvals.Propose] calls it. The parameters must be canonical, and a lifetime of 0 means [quorum.DefaultLifetime].
func (t Terms) Draft(
	action string, acts []string, parameters []byte, requester string, now time.Time, lifetime time.Duration,
) quorum.Proposal {
	if lifetime == 0 {
		lifetime = quorum.DefaultLifetime
	}

	p := quorum.Proposal{
		Ledger:     t.Ledger,
		Action:     action,
		Parameters: quorum.ParametersDigest(parameters),
		Acts:       acts,
		Policy:     t.PolicyDigest,
		UserList:   t.UserListDigest,
		Requester:  requester,
		NotBefore:  now.UTC().Truncate(time.Second),
	}

	p.Expires = p.NotBefore.Add(lifetime.Truncate(time.Second))

	// The nonce makes every proposal unique, so that votes cannot be replayed for a later request with the same content.
	rand.Read(p.Nonce[:])
	return p
}

package setup

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/kms"
	"chancery/ops/requests"
)

// Service plans and carries out [admin.ConnectProgram].
type Service struct {
	Keys     requests.Keys
	Policies requests.Policies
	// Machines is made on demand, as it needs the board that this group is a part of.
	Machines   *admin.Machines
	NewBinding func(context.Context, acme.Binding) (acme.Binding, error)
	Binding    func(ctx context.Context, id string) (acme.Binding, error)
	// SaveManifests writes the manifests that a new encryption key waits for, unless [requests.WithManifests] does.
	// It returns their folder.
	SaveManifests func(context.Context) (dir string, err error)
	Stores        func(context.Context) ([]*kms.Store, error)
	Dev           bool
}

// Planner is what the API and the console need of a [Service].
type Planner interface {
	Plan(ctx context.Context, requester string, w requests.Wish) (requests.ConnectParameters, error)
	HasBackupToken(ctx context.Context) (bool, error)
	UnusedAccountKey(ctx context.Context, r Result) (b acme.Binding, ok bool, err error)
}

// Result is what the act made.
type Result struct {
	Key         string `json:"key,omitzero"`
	Account     string `json:"service_account,omitzero"`
	Provisioner string `json:"provisioner,omitzero"`
	AccountKey  string `json:"kid,omitzero"`
	Manifests   string `json:"manifests,omitzero"` // folder on the server
}

// Actions implements [requests.Group].
func (s *Service) Actions() map[string]admin.Action {
	return map[string]admin.Action{admin.ConnectProgram: {MayAsk: mayAsk, Acts: s.check, Obstacle: s.ready, Execute: s.connect}}
}

func mayAsk(requester string, parameters []byte) error {
	p, err := requests.DecodeParameters[requests.ConnectParameters](parameters)
	if err != nil {
		return err
	}
	if requester != p.Owner && requester != admin.LoginProposer(p.Owner) {
		return fmt.Errorf("owner: the credential belongs to its requester, which is %s", requester)
	}
	return nil
}

// checkTime bounds the reading of the database for a check.
const checkTime = 20 * time.Second

func (s *Service) check(parameters []byte) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), checkTime)
	defer cancel()
	p, err := s.planned(ctx, parameters)
	if err != nil {
		return nil, err
	}
	if p.IsFulfilled() {
		return nil, ErrFulfilled
	}
	return p.Acts()
}

// ErrFulfilled refuses a request that would do nothing.
var ErrFulfilled = errors.New("the provisioner is already in force like this")

// planned reads parameters, which must be what their wish takes now.
func (s *Service) planned(ctx context.Context, parameters []byte) (requests.ConnectParameters, error) {
	p, err := requests.DecodeParameters[requests.ConnectParameters](parameters)
	if err != nil {
		return p, err
	}
	now, err := s.Plan(ctx, p.Owner, p.Wish)
	if err != nil {
		return p, err
	}
	now.Why = p.Why
	if !reflect.DeepEqual(now, p) {
		return p, errors.New("the key or its policy has changed since this request was written; ask again")
	}
	return p, nil
}

func (s *Service) ready(ctx context.Context, effort admin.Effort, parameters []byte) error {
	p, err := requests.DecodeParameters[requests.ConnectParameters](parameters)
	if err != nil {
		return nil // the act fails
	}
	keys, err := p.NewKeys()
	if err != nil {
		return nil
	}
	for _, key := range keys {
		if err := s.Keys.Actions()[admin.GenerateKey].Obstacle(ctx, effort, key); err != nil {
			return err
		}
	}
	return nil
}

// connect carries out the request. The policy comes first, so that the key is never without it, and the credential last, so that
// a request that was interrupted can be made again under the same name.
func (s *Service) connect(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := s.planned(ctx, parameters)
	if err != nil {
		return nil, err
	}
	if p.Use.PolicyKind() != "" {
		return s.connectDevices(ctx, g, p)
	}
	if err := s.Policies.Book.Activate(ctx, g, p.Changes(), "officers"); err != nil {
		return nil, err
	}
	if p.Use == requests.ACME {
		return s.createAccountKey(ctx, g, p)
	}
	if err := s.generateKeys(ctx, g, p); err != nil {
		return nil, err
	}
	if _, err := s.Machines.Create(ctx, g, p.Machine()); err != nil {
		return nil, err
	}
	result := Result{Key: p.Key, Account: p.Name}
	if p.Use.Encrypts() && slices.Contains(p.Generate, p.Key) {
		if result.Manifests, err = s.SaveManifests(ctx); err != nil {
			return nil, fmt.Errorf("key and service account exist, but the key encrypts nothing until a manifest is written: %w", err)
		}
	}
	return result, nil
}

// generateKeys uses one ceremony, because a token accepts a warrant only once.
func (s *Service) generateKeys(ctx context.Context, g *admin.Grant, p requests.ConnectParameters) error {
	specs, err := p.KeySpecs()
	if err != nil {
		return err
	}
	if len(specs) == 0 {
		return nil
	}
	_, err = s.Keys.HSM.Lifecycle.GenerateKeys(ctx, g, specs...)
	return err
}

// connectDevices generates the key first: if that fails, the provisioner that was to be replaced still serves its devices.
func (s *Service) connectDevices(ctx context.Context, g *admin.Grant, p requests.ConnectParameters) (any, error) {
	if err := s.generateKeys(ctx, g, p); err != nil {
		return nil, err
	}
	if err := s.Policies.Book.Activate(ctx, g, p.Changes(), "officers"); err != nil {
		return nil, err
	}
	return Result{Key: p.Key, Provisioner: p.Name}, nil
}

func (s *Service) createAccountKey(ctx context.Context, g *admin.Grant, p requests.ConnectParameters) (any, error) {
	if err := g.Spend(p.AccountKeyAct()); err != nil {
		return nil, err
	}
	b, err := s.NewBinding(ctx, acme.Binding{Provisioner: p.Name, Label: p.Name, Creator: p.Owner, Expires: time.Now().Add(p.Lifetime())})
	if err != nil {
		return nil, fmt.Errorf("the provisioner exists, but has no external account key: %w", err)
	}
	return Result{Provisioner: p.Name, AccountKey: b.ID}, nil
}

package setup

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"chancery/admin"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/ops/requests"
)

// Service plans and carries out [admin.ConnectProgram].
type Service struct {
	Declared feature.List
	Features []feature.Running // including features that are off
	On       feature.Set

	Keys            requests.Keys
	Policies        requests.Policies
	ServiceAccounts *admin.ServiceAccounts
	Traffic         Traffic
	// SaveManifests writes the manifests that a new encryption key waits for, unless [requests.WithManifests] does.
	// It returns their folder.
	SaveManifests func(context.Context) (dir string, err error)
	Dev           bool
}

// Planner has the methods that the API and the console need from a [Service].
type Planner interface {
	Plan(ctx context.Context, requester string, w connect.Options) (connect.Parameters, error)
	HasBackupToken(ctx context.Context) (bool, error)
	Collect(ctx context.Context, site connect.Site, p connect.Parameters, r connect.Result) ([]connect.Snippet, error)
	Arrival(ctx context.Context, c Connection) (*connect.Arrival, error)
	Status(ctx context.Context, c Connection) (Status, error)
	LastUse(ctx context.Context, c Connection) (time.Time, error)
}

// Actions implements [requests.Group].
func (s *Service) Actions() map[string]admin.Action {
	handler := request.Handler[connect.Parameters]{MayAsk: mayAsk, Check: s.check, Obstacle: s.ready, Execute: s.connect}
	return map[string]admin.Action{admin.ConnectProgram: requests.Connect(s.Declared).Bind(handler)}
}

// handler returns the handler of the feature which offers a use.
func (s *Service) handler(use connect.Use) connect.Handler {
	offering := s.Declared.Offering(use)
	for _, f := range s.Features {
		if f.Name == offering {
			return f.Connect
		}
	}
	return connect.Handler{}
}

func mayAsk(requester string, p connect.Parameters) error {
	if requester != p.Owner && requester != admin.LoginProposer(p.Owner) {
		return fmt.Errorf("owner: the credential belongs to its requester, which is %s", requester)
	}
	return nil
}

// checkTime bounds the reading of the database for a check.
const checkTime = 20 * time.Second

func (s *Service) check(ctx context.Context, p connect.Parameters) error {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	if _, err := s.checkPlanned(ctx, p); err != nil {
		return err
	}
	if p.IsFulfilled() {
		return ErrFulfilled
	}
	return nil
}

// ErrFulfilled refuses a request that would do nothing.
var ErrFulfilled = errors.New("the provisioner is already in force like this")

// checkPlanned refuses parameters that are not what their options require now, and otherwise returns their template.
func (s *Service) checkPlanned(ctx context.Context, p connect.Parameters) (connect.Template, error) {
	now, err := s.Plan(ctx, p.Owner, p.Options)
	if err != nil {
		return connect.Template{}, err
	}

	now.Why = p.Why
	if !reflect.DeepEqual(now, p) {
		return connect.Template{}, errors.New("the key or its policy has changed since this request was written; ask again")
	}
	return s.Declared.Templates().Find(p.Use)
}

// ready returns what the keys wait for. Parameters that make no sense are no obstacle: the operation fails.
func (s *Service) ready(ctx context.Context, effort admin.Effort, p connect.Parameters) error {
	template, err := s.Declared.Templates().Find(p.Use)
	if err != nil {
		return nil
	}
	keys, err := template.NewKeys(p)
	if err != nil {
		return nil
	}

	for _, key := range keys {
		if err := s.Keys.ReadyToGenerate(ctx, effort, key); err != nil {
			return err
		}
	}
	return nil
}

// connect carries out the request. The policy comes first, so that the key is never without it, and the credential last, so that
// a request that was interrupted can be made again under the same name.
func (s *Service) connect(ctx context.Context, g *admin.Grant, p connect.Parameters) (any, error) {
	template, err := s.checkPlanned(ctx, p)
	if err != nil {
		return nil, err
	}
	if template.Gives == connect.NoCredential {
		return s.provision(ctx, g, template, p)
	}

	if err := s.Policies.Book.Activate(ctx, g, template.Changes(p), "officers"); err != nil {
		return nil, err
	}
	if template.Gives == connect.Secret {
		return s.handler(p.Use).Give(ctx, g, p)
	}

	if err := s.generateKeys(ctx, g, template, p); err != nil {
		return nil, err
	}
	if template.Gives == connect.Login || template.Gives == connect.PodLogin {
		return connect.Result{Key: p.Key, Login: p.Name}, nil
	}
	if _, err := s.ServiceAccounts.Create(ctx, g, template.ServiceAccount(p)); err != nil {
		return nil, err
	}

	result := connect.Result{Key: p.Key, Account: p.Name}
	if template.Encrypts && slices.Contains(p.Generate, p.Key) {
		if result.Manifests, err = s.SaveManifests(ctx); err != nil {
			return nil, fmt.Errorf("key and service account exist, but the key encrypts nothing until a manifest is written: %w", err)
		}
	}
	return result, nil
}

// generateKeys uses one ceremony, because an HSM accepts a signed approval only once.
func (s *Service) generateKeys(ctx context.Context, g *admin.Grant, template connect.Template, p connect.Parameters) error {
	specs, err := requests.KeysToConnect(s.Keys.KeyService.Purposes, template, p)
	if err != nil {
		return err
	}
	if len(specs) == 0 {
		return nil
	}
	_, err = s.Keys.HSM.Lifecycle.GenerateKeys(ctx, g, specs...)
	return err
}

// provision generates the keys first: if that fails, the provisioner that was to be replaced still serves its clients.
func (s *Service) provision(ctx context.Context, g *admin.Grant, template connect.Template, p connect.Parameters) (any, error) {
	if err := s.generateKeys(ctx, g, template, p); err != nil {
		return nil, err
	}
	if err := s.Policies.Book.Activate(ctx, g, template.Changes(p), "officers"); err != nil {
		return nil, err
	}
	return connect.Result{Key: p.Key, Provisioner: p.Name}, nil
}

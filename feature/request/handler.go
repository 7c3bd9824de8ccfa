package request

import (
	"context"
	"encoding/json"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/internal/refusal"
)

// Handler implements a request in a server. All but Execute may be nil. [admin.Action] says when the approvals service calls each.
type Handler[P any] struct {
	MayAsk func(requester string, p P) error
	// Complete adds what the parameters of an unsigned request imply, and reports whether that has changed them.
	Complete func(ctx context.Context, p *P) (changed bool, err error)
	// Permit refuses what the configuration file of this server rules out. The configuration may change while a request waits, so Permit is
	// called when the request is made, whenever it is checked again, and before it runs.
	Permit func(ctx context.Context, p P) error
	// Check refuses a request that is bound to fail, before any officer is asked.
	Check     func(ctx context.Context, p P) error
	Recheck   func(ctx context.Context, p P) error
	Obstacle  func(ctx context.Context, effort admin.Effort, p P) error
	Overtaken func(ctx context.Context, made uint64, p P) error
	Terms     func(ctx context.Context, p P) (approvalterms.Terms, error)
	Execute   func(ctx context.Context, g *admin.Grant, p P) (result any, err error)
}

// Bind returns the action that the approvals service takes.
func (r Request[P]) Bind(h Handler[P]) admin.Action {
	b := bound[P]{r, h}
	action := admin.Action{Acts: b.acts, Read: b.read, Execute: b.execute}

	if h.MayAsk != nil {
		action.MayAsk = b.mayAsk
	}
	if h.Complete != nil {
		action.Complete = b.complete
	}
	if h.Recheck != nil {
		action.Recheck = b.recheck
	}
	if h.Obstacle != nil {
		action.Obstacle = b.obstacle
	}
	if h.Overtaken != nil {
		action.Overtaken = b.overtaken
	}
	if h.Terms != nil {
		action.Terms = b.terms
	}
	return action
}

// bound decodes the parameters for each function of a handler.
type bound[P any] struct {
	request Request[P]
	handler Handler[P]
}

func (b bound[P]) read(parameters []byte) error {
	_, err := b.request.Decode(parameters)
	return err
}

func (b bound[P]) complete(ctx context.Context, parameters []byte) ([]byte, error) {
	p, err := b.request.Decode(parameters)
	if err != nil {
		return nil, err
	}
	changed, err := b.handler.Complete(ctx, &p)
	if err != nil {
		return nil, err
	}
	if !changed {
		return parameters, nil
	}

	text, err := json.Marshal(p) // v2 would leave a policy that is {} out
	if err != nil {
		return nil, err
	}
	return quorum.CanonicalParameters(text)
}

func (b bound[P]) permitted(ctx context.Context, parameters []byte) (P, error) {
	p, err := b.request.Decode(parameters)
	if err != nil {
		return p, err
	}
	if b.handler.Permit == nil {
		return p, nil
	}
	return p, b.handler.Permit(ctx, p)
}

func (b bound[P]) acts(ctx context.Context, parameters []byte) ([]string, error) {
	p, err := b.permitted(ctx, parameters)
	if err != nil {
		return nil, err
	}
	if b.handler.Check != nil {
		if err := b.handler.Check(ctx, p); err != nil {
			return nil, err
		}
	}
	return b.request.Acts(p)
}

func (b bound[P]) execute(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := b.permitted(ctx, parameters)
	if err != nil {
		return nil, err
	}
	return b.handler.Execute(ctx, g, p)
}

func (b bound[P]) recheck(ctx context.Context, parameters []byte) error {
	p, err := b.permitted(ctx, parameters)
	if err != nil {
		return err
	}
	return b.handler.Recheck(ctx, p)
}

func (b bound[P]) mayAsk(requester string, parameters []byte) error {
	p, err := b.request.Decode(parameters)
	if err != nil {
		return err
	}
	return b.handler.MayAsk(requester, p)
}

func (b bound[P]) obstacle(ctx context.Context, effort admin.Effort, parameters []byte) error {
	p, err := b.request.Decode(parameters)
	if err != nil {
		return err
	}
	return b.handler.Obstacle(ctx, effort, p)
}

func (b bound[P]) terms(ctx context.Context, parameters []byte) (approvalterms.Terms, error) {
	p, err := b.request.Decode(parameters)
	if err != nil {
		return approvalterms.Terms{}, refusal.New(refusal.BadProposal, "parameters", "%v", err)
	}
	return b.handler.Terms(ctx, p)
}

func (b bound[P]) overtaken(ctx context.Context, made uint64, parameters []byte) error {
	p, err := b.request.Decode(parameters)
	if err != nil {
		return err
	}
	return b.handler.Overtaken(ctx, made, p)
}

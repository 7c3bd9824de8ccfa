// Package request defines the common form of all requests that officers can decide.
//
// A [Request] needs no server. It turns typed parameters into acts, the exact sentences that officers sign, and says in words what they
// mean. The command line runs it too, so an officer never has to trust what the server says a request means. A server binds a [Handler]
// to it, which refuses what is bound to fail before any officer is asked, and does the work under the grant that the votes produced.
package request

import (
	"fmt"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/audit"
)

// Request is one action with its parameters P.
type Request[P any] struct {
	Name string
	// Read decodes the parameters. If it is nil, they are the JSON of a P, without other members.
	Read func(parameters []byte) (P, error)
	// Acts returns the text that officers sign.
	Acts func(P) ([]string, error)
	// Describe says what the request is for, and what follows from it. A test fails for a request without a description.
	Describe func(P) Description
	// Effect is needed by a request that changes policies, or brings keys or CAs, so that it changes their signing limits too.
	Effect func(P) (Effect, error)
	// CheckTerms refuses terms that approve something else than the parameters ask for. It may be nil.
	CheckTerms func(P, approvalterms.Terms) error
}

// Decode reads parameters, without their terms.
func (r Request[P]) Decode(parameters []byte) (P, error) {
	if r.Read != nil {
		return r.Read(approvalterms.Without(parameters))
	}
	return admin.DecodeParameters[P](parameters)
}

// Declared is a [Request] with any parameters.
type Declared interface {
	name() string
	derive(parameters []byte) ([]string, error)
	describe(parameters []byte) Description
	hasEffect() bool
	effect(parameters []byte) (Effect, bool)
}

func (r Request[P]) name() string { return r.Name }

func (r Request[P]) derive(parameters []byte) ([]string, error) {
	p, err := r.Decode(parameters)
	if err != nil {
		return nil, err
	}
	acts, err := r.Acts(p)
	if err != nil {
		return nil, err
	}

	// Officers sign the terms too, so terms that cannot be shown make the request unreadable.
	t, err := approvalterms.Of(r.Name, parameters)
	if err != nil {
		return nil, err
	}
	if r.CheckTerms != nil {
		if err := r.CheckTerms(p, t); err != nil {
			return nil, err
		}
	}

	return acts, nil
}

// List is the requests that a program knows.
type List []Declared

// find returns nil for an unknown action.
func (l List) find(action string) Declared {
	for _, r := range l {
		if r.name() == action {
			return r
		}
	}
	return nil
}

// Actions lists the names of all requests.
func (l List) Actions() (actions []string) {
	for _, r := range l {
		actions = append(actions, r.name())
	}
	return actions
}

// Derive returns the acts that follow from the parameters of an action.
func (l List) Derive(action string, parameters []byte) ([]string, error) {
	r := l.find(action)
	if r == nil {
		return nil, fmt.Errorf("this chancery does not know the action %q; use the same version as the server", audit.Text(action, 64))
	}
	return r.derive(parameters)
}

package request

import (
	"chancery/admin/policy"
	"chancery/audit"
)

// Effect is what a request adds to, or changes in, the data that signing limits are derived from.
type Effect struct {
	Policies []policy.Change
	Keys     []Key
	Issuers  []Issuer
}

// Key is a key, or one version of it.
type Key struct {
	Name      string
	Purpose   audit.Purpose
	Algorithm string
}

// Issuer is a CA that a request creates or adopts.
type Issuer struct {
	Name, Key     string
	Root, Adopted bool
	HSMs          []string // the HSMs that hold its key, if the request names them
}

// Effect returns the effect of an action. It reports false for an action that has no effect, and for parameters that the action refuses.
func (l List) Effect(action string, parameters []byte) (Effect, bool) {
	if r := l.find(action); r != nil {
		return r.effect(parameters)
	}
	return Effect{}, false
}

func (r Request[P]) effect(parameters []byte) (Effect, bool) {
	if r.Effect == nil {
		return Effect{}, false
	}

	p, err := r.Decode(parameters)
	if err != nil {
		return Effect{}, false
	}
	e, err := r.Effect(p)
	return e, err == nil
}

// WithEffects lists the actions that have an effect.
func (l List) WithEffects() (actions []string) {
	for _, r := range l {
		if r.hasEffect() {
			actions = append(actions, r.name())
		}
	}
	return actions
}

func (r Request[P]) hasEffect() bool { return r.Effect != nil }

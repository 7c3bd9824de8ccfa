// Package request is the one shape of all that officers can decide.
//
// A [Request] needs no server. It turns typed parameters into acts, the exact sentences that officers sign, and says in words what they
// mean. The command line runs it too, so an officer never has to trust what the server says a request means. A server binds a [Handler]
// to it, which refuses what is bound to fail before any officer is asked, and does the work under the grant that the votes produced.
package request

import (
	"fmt"

	"chancery/admin"
	"chancery/admin/terms"
	"chancery/audit"
)

// Request is one action with its parameters P.
type Request[P any] struct {
	Name string
	// Read decodes the parameters. If it is nil, they are the JSON of a P, without other members.
	Read func(parameters []byte) (P, error)
	// Acts returns what officers sign.
	Acts func(P) ([]string, error)
	// Brief says what it is for, and what follows from it. A test fails for a request without one.
	Brief func(P) Brief
	// Describe explains the parameters wherever they are shown, and Advise says what follows from them to officers who have yet to
	// vote. Either may be nil.
	Describe, Advise func(P) []Line
	// Effect is needed by a request that changes policies, or brings keys or CAs, so that it changes their ceilings too.
	Effect func(P) (Effect, error)
	// CheckTerms refuses terms that approve something else than the parameters ask for. It may be nil.
	CheckTerms func(P, terms.Terms) error
}

// Line is one line about a request at the command line. Its text may quote the requester.
type Line struct {
	Label string // such as "means" or "warning"; "": it continues the line before
	Text  string
}

// Linef formats a line.
func Linef(label, format string, args ...any) Line {
	return Line{Label: label, Text: fmt.Sprintf(format, args...)}
}

// Lines gives several texts the same label.
func Lines(label string, texts []string) (lines []Line) {
	for _, text := range texts {
		lines = append(lines, Line{Label: label, Text: text})
	}
	return lines
}

// Decode reads parameters, without their terms.
func (r Request[P]) Decode(parameters []byte) (P, error) {
	if r.Read != nil {
		return r.Read(terms.Without(parameters))
	}
	return admin.DecodeParameters[P](parameters)
}

// Declared is a [Request] with any parameters.
type Declared interface {
	name() string
	mean(parameters []byte) (Meaning, error)
	brief(parameters []byte) (Brief, bool)
	hasEffect() bool
	effect(parameters []byte) (Effect, bool)
}

// Meaning is all that follows from the parameters of a request alone.
type Meaning struct {
	Acts                []string
	Description, Advice []Line
	Terms               []terms.Line
}

func (r Request[P]) name() string { return r.Name }

func (r Request[P]) mean(parameters []byte) (Meaning, error) {
	p, err := r.Decode(parameters)
	if err != nil {
		return Meaning{}, err
	}
	acts, err := r.Acts(p)
	if err != nil {
		return Meaning{}, err
	}

	// Officers sign the terms too, so those that cannot be shown make the request unreadable.
	t, err := terms.Of(r.Name, parameters)
	if err != nil {
		return Meaning{}, err
	}
	if r.CheckTerms != nil {
		if err := r.CheckTerms(p, t); err != nil {
			return Meaning{}, err
		}
	}

	m := Meaning{Acts: acts, Terms: t.Words()}
	if r.Describe != nil {
		m.Description = r.Describe(p)
	}
	if r.Advise != nil {
		m.Advice = r.Advise(p)
	}
	return m, nil
}

// List is the requests that a program knows.
type List []Declared

// Meaning reads the parameters of an action.
func (l List) Meaning(action string, parameters []byte) (Meaning, error) {
	for _, r := range l {
		if r.name() == action {
			return r.mean(parameters)
		}
	}
	return Meaning{}, fmt.Errorf("this chancery does not know the action %q; use the same version as the server", audit.Text(action, 64))
}

// Derive returns the acts that follow from the parameters of an action.
func (l List) Derive(action string, parameters []byte) ([]string, error) {
	m, err := l.Meaning(action, parameters)
	return m.Acts, err
}

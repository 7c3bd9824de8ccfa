package request

import (
	"context"

	"chancery/admin"
	"chancery/internal/phrase"
)

// Assessment holds what only a server can say about a request. Officers do not sign it.
type Assessment struct {
	// Title replaces the title of the description in the console, if it is not zero.
	Title phrase.Phrase
	// Figures say how much a pending request would affect if it ran now.
	Figures []phrase.Phrase
	// Warnings say what and whom a pending request would stop or change.
	Warnings []phrase.Phrase
	// Rows continue the rows of the description. They are never printed into a pipe.
	Rows []Row
}

// Viewer is who reads a request, and when.
type Viewer struct {
	admin.Principal
	// Decided is set once the vote is over. The present state of the server then says nothing about the effects of the request.
	Decided bool
}

// Assessor assesses the requests of one action.
type Assessor func(ctx context.Context, v Viewer, parameters []byte) (Assessment, error)

// Assessor decodes the parameters for a function. Parameters that this version cannot read have no assessment.
func (r Request[P]) Assessor(assess func(context.Context, Viewer, P) (Assessment, error)) Assessor {
	return func(ctx context.Context, v Viewer, parameters []byte) (Assessment, error) {
		p, err := r.Decode(parameters)
		if err != nil {
			return Assessment{}, nil
		}

		a, err := assess(ctx, v, p)
		a.Rows = withoutEmpty(a.Rows)
		return a, err
	}
}

// Describer puts requests into words on a server. Nothing that it fails to find out may keep officers from voting, so its methods
// return no errors.
type Describer interface {
	Describe(ctx context.Context, action string, parameters []byte) Description
	Assess(ctx context.Context, v Viewer, action string, parameters []byte) Assessment
}

package request

import (
	"context"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/phrase"
)

// Brief is a request in the words of the person who must decide. The console, the command line and the API all show this one.
type Brief struct {
	// Wish continues "ada wants to". With a capital letter, it is the request's title in lists.
	Wish phrase.Phrase
	// Consequences are whole sentences about what follows. Every request has at least one.
	Consequences []phrase.Phrase
	// Final is set if it cannot be undone.
	Final bool
}

// Wishes returns the brief of something that can be undone.
func Wishes(wish phrase.Phrase, consequences ...phrase.Phrase) Brief {
	return Brief{Wish: wish, Consequences: consequences}
}

// ForGood returns the brief of something that cannot be undone.
func ForGood(wish phrase.Phrase, consequences ...phrase.Phrase) Brief {
	return Brief{Wish: wish, Consequences: append(consequences, phrase.Of("This cannot be undone.")), Final: true}
}

// Sentence says who wants what.
func (b Brief) Sentence(who string) phrase.Phrase { return phrase.Of("%s wants to %s.", who, b.Wish) }

// Brief puts a request into words. Lists also show requests that another version has made, so it has words for anything.
func (l List) Brief(action string, parameters []byte) Brief {
	for _, r := range l {
		if r.name() != action {
			continue
		}
		if b, ok := r.brief(parameters); ok {
			return b
		}
	}

	return Wishes(phrase.Of("carry out %s", audit.Text(action, 64)),
		phrase.Of("This version of Chancery cannot say what that would do. Read the parameters before you vote."))
}

func (r Request[P]) brief(parameters []byte) (Brief, bool) {
	p, err := r.Decode(parameters)
	if err != nil || r.Brief == nil {
		return Brief{}, false
	}

	b := r.Brief(p)
	return b, !b.Wish.IsZero()
}

// Actions lists the names of all requests.
func (l List) Actions() (actions []string) {
	for _, r := range l {
		actions = append(actions, r.name())
	}
	return actions
}

// Briefer puts requests into words on a server.
type Briefer interface {
	Brief(ctx context.Context, action string, parameters []byte) Brief
	// Figures says how much a request would affect if it ran now, if the reader may know.
	Figures(ctx context.Context, reader admin.Principal, action string, parameters []byte) []phrase.Phrase
}

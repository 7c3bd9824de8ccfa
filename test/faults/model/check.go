package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// late is how long after its answer a call of unknown outcome may still take effect, such as from the queue of a paused node.
const late = 2 * time.Minute

var promises = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(before, call, _ any) (bool, any) { return before.(state).step(call.(Call)) },
}

// Violation is an object whose calls the models do not allow, or for which that could not be decided.
type Violation struct {
	Object    string
	Undecided bool
	Calls     []Call // the last that could be put in order, and the first that could not
}

func (v Violation) String() string {
	var text strings.Builder
	if v.Undecided {
		fmt.Fprintf(&text, "%s: the check of its calls did not end in time", v.Object)
	} else {
		fmt.Fprintf(&text, "%s: no order of its calls keeps the promises", v.Object)
	}
	for _, c := range v.Calls {
		fmt.Fprintf(&text, "\n  %s", c)
	}
	return text.String()
}

// Check returns the number of objects, and the first violations among them. The search for each object may take the given time.
func (h *History) Check(patience time.Duration) (objects int, found []Violation) {
	const enough = 10
	byObject := h.operations()
	for _, object := range slices.Sorted(maps.Keys(byObject)) {
		operations := byObject[object]
		result := porcupine.CheckOperationsTimeout(promises, operations, patience)
		if result == porcupine.Ok {
			continue
		}

		found = append(found, Violation{object, result == porcupine.Unknown, excerpt(operations, patience)})
		if len(found) == enough {
			break
		}
	}

	return len(byObject), found
}

// operations returns the calls that count, by object, each with the time in which it may have taken effect.
func (h *History) operations() map[string][]porcupine.Operation {
	h.mu.Lock()
	defer h.mu.Unlock()

	byObject := map[string][]porcupine.Operation{}
	for _, c := range h.calls {
		mayHaveHappened := c.Outcome == OK || c.Outcome == Unknown && c.Op.permits()
		if c.Op == "" || !mayHaveHappened || h.undone(c) {
			continue
		}

		effect := span{c.Start, c.End}
		if c.Lags {
			effect.from = h.knownAt(c.Start)
		}
		if c.Outcome == Unknown {
			effect.to += late
		}
		byObject[c.Object] = append(byObject[c.Object], porcupine.Operation{Input: c, Call: int64(effect.from), Return: int64(effect.to)})
	}

	return byObject
}

// undone reports whether a recovery may have undone a call.
func (h *History) undone(c Call) bool {
	return c.Volatile && slices.ContainsFunc(h.lost, func(lost span) bool { return c.End >= lost.from && c.Start <= lost.to })
}

// knownAt returns the time up to which every node must know everything, at a later time.
func (h *History) knownAt(at time.Duration) (known time.Duration) {
	for _, calm := range h.calms {
		if calm.to <= at {
			known = max(known, calm.from)
		}
	}
	return known
}

// excerpt returns the calls around the place where the longest order that the models allow ends.
func excerpt(operations []porcupine.Operation, patience time.Duration) (calls []Call) {
	const around = 8
	slices.SortFunc(operations, func(a, b porcupine.Operation) int { return cmp.Compare(a.Input.(Call).End, b.Input.(Call).End) })

	ordered := 0
	_, info := porcupine.CheckOperationsVerbose(promises, operations, patience)
	for _, orders := range info.PartialLinearizations() {
		for _, order := range orders {
			ordered = max(ordered, len(order))
		}
	}

	for _, operation := range operations[max(0, ordered-around):min(len(operations), ordered+around)] {
		calls = append(calls, operation.Input.(Call))
	}
	return calls
}

package model

// Op is what a call means to a model.
type Op string

// What was acknowledged stays, unchanged (P3).
const (
	Store Op = "store" // the object now exists, with Value
	Load  Op = "load"  // the object has Value, or is [Missing]
)

// Missing is the Value of an object that the server does not know.
const Missing = "missing"

// What was stopped does not work until it is started again (P4, P12): keys, tokens, accounts and certificates.
const (
	Stop  Op = "stop"
	Start Op = "start"
	Use   Op = "use" // the object has worked, or was called good
)

// Spend gets the one result that an object can have, which Value names. The objects are invitations, external account keys, orders,
// idempotency keys and the numbers of CRLs.
const Spend Op = "spend"

// Count is one use under a limit, by whatever node. Number is the highest limit that can have been in force.
const Count Op = "count"

// Rise shows a Number that never falls.
const Rise Op = "rise"

// A request runs only with the votes of two officers, and has one end (P7).
const (
	Vote Op = "vote" // by the officer Value
	Show Op = "show" // the request has the state Value
)

// state is what the models know of one object. Each model has its own fields.
type state struct {
	stored  string
	stopped bool
	spent   string
	counted int64
	highest int64

	firstVoter string
	hasQuorum  bool
	ending     string // "done" or "cancelled"
}

// step applies a call, and reports whether the models allow it in this state.
func (s state) step(c Call) (allowed bool, next state) {
	switch c.Op {
	case Store:
		s.stored = c.Value
		return true, s
	case Load:
		return s.stored == "" || s.stored == c.Value, s

	case Stop, Start:
		s.stopped = c.Op == Stop
		return true, s
	case Use:
		return !s.stopped, s

	case Spend:
		allowed = s.spent == "" || s.spent == c.Value
		s.spent = c.Value
		return allowed, s

	case Count:
		s.counted++
		return s.counted <= c.Number, s

	case Rise:
		allowed = c.Number >= s.highest
		s.highest = c.Number
		return allowed, s

	case Vote:
		if s.firstVoter == "" {
			s.firstVoter = c.Value
		}
		s.hasQuorum = s.hasQuorum || c.Value != s.firstVoter
		return true, s
	case Show:
		return s.show(c.Value)
	}

	return false, s
}

// show evaluates the state of a request.
func (s state) show(shown string) (allowed bool, next state) {
	switch shown {
	case "pending":
		return s.ending == "", s
	case "cancelled":
		allowed = s.ending != "done"
	case "done":
		allowed = s.hasQuorum && s.ending != "cancelled"
	case "approved":
		return s.hasQuorum && s.ending == "", s
	default: // it has failed or expired, which gives nobody anything
		return true, s
	}

	s.ending = shown
	return allowed, s
}

// permits reports whether an operation allows later calls. If its outcome is unknown, it is assumed to have happened. All others
// only forbid, and are then assumed not to have happened. So doubt never makes a violation.
func (op Op) permits() bool { return op == Start || op == Vote }

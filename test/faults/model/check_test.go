package model

import (
	"testing"
	"time"

	"chancery/test/kit/expect"
)

// call is an acknowledged call from one second to another.
func call(from, to time.Duration, op Op, value string) Call {
	return Call{Kind: string(op), Object: "x", Op: op, Value: value, Start: from * time.Second, End: to * time.Second, Outcome: OK}
}

func numbered(from, to time.Duration, op Op, number int64) Call {
	c := call(from, to, op, "")
	c.Number = number
	return c
}

func unknown(c Call) Call   { c.Outcome = Unknown; return c }
func refused(c Call) Call   { c.Outcome = Refused; return c }
func lagging(c Call) Call   { c.Lags = true; return c }
func volatile(c Call) Call  { c.Volatile = true; return c }
func elsewhere(c Call) Call { c.Object = "y"; return c }

func TestModels(t *testing.T) {
	const good, bad = 0, 1 // violations
	stop := call(1, 2, Stop, "")
	lateStop := call(300, 301, Stop, "")
	votes := []Call{call(1, 2, Vote, "alice"), call(3, 4, Vote, "bob")}

	// Every history has a calm from second 100 to 110, and a lost time from 200 to 210.
	for name, test := range map[string]struct {
		want  int
		calls []Call
	}{
		"what was stored is there":           {good, []Call{call(1, 2, Store, "a"), call(3, 4, Load, "a")}},
		"what was stored is missing":         {bad, []Call{call(1, 2, Store, "a"), call(3, 4, Load, Missing)}},
		"what was stored has changed":        {bad, []Call{call(1, 2, Store, "a"), call(3, 4, Load, "b")}},
		"what may be stored is missing":      {good, []Call{unknown(call(1, 2, Store, "a")), call(3, 4, Load, Missing)}},
		"a recovery loses the lost time":     {good, []Call{volatile(call(201, 202, Store, "a")), call(220, 221, Load, Missing)}},
		"a recovery loses what is older":     {bad, []Call{volatile(call(1, 2, Store, "a")), call(220, 221, Load, Missing)}},
		"a recovery loses a withdrawal":      {bad, []Call{call(201, 202, Stop, ""), call(220, 221, Use, "")}},
		"a use during the stop":              {good, []Call{stop, call(1, 5, Use, "")}},
		"a use after the stop":               {bad, []Call{stop, call(3, 4, Use, "")}},
		"a use of another object":            {good, []Call{stop, elsewhere(call(3, 4, Use, ""))}},
		"a refused use after the stop":       {good, []Call{stop, refused(call(3, 4, Use, ""))}},
		"a use after a start":                {good, []Call{stop, call(3, 4, Start, ""), call(5, 6, Use, "")}},
		"a use after a refused start":        {bad, []Call{stop, refused(call(3, 4, Start, "")), call(5, 6, Use, "")}},
		"a start that takes effect late":     {good, []Call{unknown(call(0, 0, Start, "")), stop, call(5, 6, Use, "")}},
		"a start that is long past":          {bad, []Call{unknown(call(0, 0, Start, "")), lateStop, call(302, 303, Use, "")}},
		"a lag before a calm has ended":      {good, []Call{stop, lagging(call(109, 112, Use, ""))}},
		"a lag beyond a calm":                {bad, []Call{stop, lagging(call(111, 112, Use, ""))}},
		"a lag behind a stop in the calm":    {good, []Call{call(105, 106, Stop, ""), lagging(call(111, 112, Use, ""))}},
		"the same result twice":              {good, []Call{call(1, 2, Spend, "a"), call(3, 4, Spend, "a")}},
		"two results at once":                {bad, []Call{call(1, 2, Spend, "a"), call(1, 2, Spend, "b")}},
		"uses up to a limit that is raised":  {good, []Call{numbered(1, 4, Count, 2), numbered(2, 3, Count, 1)}},
		"a use beyond the limit":             {bad, []Call{numbered(1, 2, Count, 1), numbered(1, 2, Count, 1)}},
		"a number rises":                     {good, []Call{numbered(1, 2, Rise, 1), numbered(3, 4, Rise, 1), numbered(5, 6, Rise, 2)}},
		"a number falls":                     {bad, []Call{numbered(1, 2, Rise, 2), numbered(3, 4, Rise, 1)}},
		"a request runs with a quorum":       {good, append(votes, call(5, 6, Show, "done"))},
		"a request runs with a lost answer":  {good, []Call{votes[0], unknown(votes[1]), call(5, 6, Show, "done")}},
		"a request runs on one's two votes":  {bad, []Call{votes[0], call(3, 4, Vote, "alice"), call(5, 6, Show, "done")}},
		"a cancelled request runs":           {bad, append(votes, call(3, 4, Show, "cancelled"), call(5, 6, Show, "done"))},
		"a request that is done waits again": {bad, append(votes, call(5, 6, Show, "done"), call(7, 8, Show, "pending"))},
	} {
		h := NewHistory()
		h.Calm(100*time.Second, 110*time.Second)
		h.Lost(200*time.Second, 210*time.Second)
		for _, c := range test.calls {
			h.Add(c)
		}

		_, found := h.Check(time.Minute)
		expect.Equal(t, "violations where "+name, len(found), test.want)
	}
}

func TestAViolationShowsItsCalls(t *testing.T) {
	h := NewHistory()
	for second := range time.Duration(100) {
		h.Add(call(2*second, 2*second+1, Use, ""))
	}
	h.Add(call(99, 99, Stop, "here"))

	_, found := h.Check(time.Minute)
	if len(found) != 1 {
		t.Fatalf("Check found %v, want one violation", found)
	}
	expect.Contains(t, "the violation", found[0].String(), "stop: ok here")
}

// So many calls overlap that no machine can try all their orders.
func TestAnUndecidedHistoryDoesNotPass(t *testing.T) {
	h := NewHistory()
	for range 100 {
		h.Add(numbered(1, 2, Count, 99))
	}

	_, found := h.Check(10 * time.Millisecond)
	if len(found) != 1 || !found[0].Undecided {
		t.Errorf("Check found %v, want one undecided object", found)
	}
}

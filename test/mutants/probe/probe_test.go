package probe

import "testing"

func TestMutationShiftsOnlyTheBoundary(t *testing.T) {
	mutation = "on"
	t.Cleanup(func() { mutation = "" })

	for a := range 3 {
		const b = 1
		intact := [...]bool{Less("off", a, b), AtMost("off", a, b), Greater("off", a, b), AtLeast("off", a, b)}
		if want := [...]bool{a < b, a <= b, a > b, a >= b}; intact != want {
			t.Errorf("the comparisons of %d and %d = %v, want %v", a, b, intact, want)
		}

		mutated := [...]bool{Less("on", a, b), AtMost("on", a, b), Greater("on", a, b), AtLeast("on", a, b)}
		if want := [...]bool{a <= b, a < b, a >= b, a > b}; mutated != want {
			t.Errorf("the mutated comparisons of %d and %d = %v, want %v", a, b, mutated, want)
		}
	}
}

package recoverypolicy

import (
	"encoding/json/v2"
	"reflect"

	"chancery/audit"
)

// Format is how one row change appears in the decision journal. Secrets and personal data stay out.
type Format struct {
	Name string // never changes
	Of   reflect.Type

	// Part returns what the journal holds of a row of that type, and Decode reads it back.
	Part   func(audit.RowChange) audit.RowChange
	Decode func([]byte) (audit.RowChange, error)
}

// Whole journals a row as it is.
func Whole[P audit.RowChange](name string) Format {
	return Part(name, func(p P) P { return p })
}

// Part journals only what a function keeps of a row. That may be a row of another type, which it stands for.
func Part[P, Kept audit.RowChange](name string, keep func(P) Kept) Format {
	return Format{
		Name: name,
		Of:   reflect.TypeFor[P](),
		Part: func(p audit.RowChange) audit.RowChange { return keep(p.(P)) },
		Decode: func(text []byte) (audit.RowChange, error) {
			var p Kept
			err := json.Unmarshal(text, &p)
			return p, err
		},
	}
}

package record

import (
	"fmt"
	"strings"
	"time"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/internal/plaintext"
)

// Personal is the value behind a commitment of an entry.
type Personal struct {
	Name        string   `json:"name"`
	Value       []string `json:"value"`                  // one per line; null: it was erased
	RetainUntil string   `json:"retain_until,omitempty"` // day
}

func (p Personal) String() string {
	if p.Value == nil {
		return "erased; the commitment stays"
	}

	shown := make([]string, len(p.Value))
	for i, v := range p.Value {
		shown[i] = v
		if strings.ContainsAny(v, ",()\"") || v != plaintext.Visible(v) { // a client wrote it, perhaps to look like several values
			shown[i] = plaintext.Quote(v)
		}
	}

	return fmt.Sprintf("%s (kept until %s)", strings.Join(shown, ", "), p.RetainUntil)
}

// OpenPersonal opens the commitments of an entry as far as possible, and checks each value against its commitment.
func OpenPersonal(index uint64, l audit.Leaf, openings []whyapi.Opening) ([]Personal, error) {
	opened := map[audit.Tag]Personal{}
	for _, stored := range openings {
		o := audit.Opening{Tag: audit.Tag(stored.Tag), Value: stored.Value}
		copy(o.Salt[:], stored.Salt)

		// After some notes of a batch were erased, the others are stored with the erasure. The intent has the root over all of them.
		matches := o.Opens(l)
		if stored.Entry != index {
			uses, _ := l.Uses() // no notes fit an entry that lists no uses
			matches = o.Tag == audit.TagNotes && uses.OpenNotes(o.Value)
		}
		if !matches {
			return nil, fmt.Errorf("%w: the stored opening for %s of entry %d does not match its commitment",
				audit.ErrTampered, o.Tag, index)
		}

		opened[o.Tag] = Personal{Value: o.Lines(), RetainUntil: stored.RetainUntil.Format(time.DateOnly)}
	}

	var all []Personal
	for _, f := range l.Fields {
		if f.Tag.Committed() {
			p := opened[f.Tag]
			p.Name = f.Tag.String()
			all = append(all, p)
		}
	}

	return all, nil
}

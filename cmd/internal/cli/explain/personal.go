package explain

import (
	"fmt"
	"strings"
	"time"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/cmdline"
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

// Open opens the commitments of an entry as far as possible, and checks each value against its commitment.
func Open(index uint64, l audit.Leaf, openings []whyapi.Opening) ([]Personal, error) {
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
			return nil, tampered("the stored opening for %s of entry %d does not match its commitment", o.Tag, index)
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

// caller is who has asked for a use.
type caller struct {
	Requester string     `json:"requester"`
	Personal  []Personal `json:"personal,omitempty"`
}

func (u *provedUse) caller() (caller, error) {
	if u.intent.Op.ListsUses() {
		return u.callerInBatch()
	}

	personal, err := Open(u.Intent.Index, u.intent, u.Openings)
	return caller{Requester: textOf(u.intent, audit.TagRequester), Personal: personal}, err
}

// listed returns the uses of a batch, among which is the use at u.Position.
func (u *provedUse) listed() (audit.Uses, error) {
	uses, err := u.intent.Uses()
	if err != nil {
		return uses, tampered("entry %d: %v", u.Intent.Index, err)
	}

	isListed := u.Position >= 0 && u.Position < len(uses.List)
	if !isListed || u.done.Withheld(u.Position) {
		return uses, tampered("entry %d has released no use %d", u.Done.Index, u.Position)
	}
	return uses, nil
}

// callerInBatch leaves out the notes of the other callers.
func (u *provedUse) callerInBatch() (caller, error) {
	uses, err := u.listed()
	if err != nil {
		return caller{}, err
	}

	note := Personal{Name: "note"}
	for _, o := range u.Openings {
		if !uses.OpenNotes(o.Value) {
			return caller{}, tampered("the stored notes of entry %d do not match it", u.Intent.Index)
		}
		note.RetainUntil = o.RetainUntil.Format(time.DateOnly)
	}

	own := uses.List[u.Position]
	c := caller{Requester: own.Requester}
	switch {
	case !uses.HasNote(u.Position):
		c.Personal = []Personal{{Name: note.Name}}
	case own.Note != "":
		note.Value = strings.Split(strings.TrimSuffix(string(own.Note), "\n"), "\n")
		c.Personal = []Personal{note}
	}

	return c, nil
}

func (c caller) rows(t *table) {
	t.row("requester", "%s", cmdline.RequesterWithNotation(t.out, c.Requester))
	for _, p := range c.Personal {
		t.row(p.Name, "%s", p)
	}
}

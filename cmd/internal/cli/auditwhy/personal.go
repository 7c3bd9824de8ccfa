package auditwhy

import (
	"strings"
	"time"

	"chancery/audit"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/provenance/record"
)

// caller is who has asked for a use.
type caller struct {
	Requester string            `json:"requester"`
	Personal  []record.Personal `json:"personal,omitempty"`
}

func (u *provedUse) caller() (caller, error) {
	if u.intent.Op.ListsUses() {
		return u.callerInBatch()
	}

	personal, err := record.OpenPersonal(u.Intent.Index, u.intent, u.Openings)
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

	note := record.Personal{Name: "note"}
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
		c.Personal = []record.Personal{{Name: note.Name}}
	case own.Note != "":
		note.Value = strings.Split(strings.TrimSuffix(string(own.Note), "\n"), "\n")
		c.Personal = []record.Personal{note}
	}

	return c, nil
}

func (c caller) rows(t *table) {
	t.row("requester", "%s", cmdline.RequesterWithNotation(c.Requester))
	for _, p := range c.Personal {
		t.row(p.Name, "%s", p)
	}
}

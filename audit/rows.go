package audit

// AdoptRows has the storage take the rows that grant and revoke access as they are, and authenticate them from then on.
type AdoptRows struct {
	Counts []string // for each kind of row, its name and how many there are
	Digest [32]byte // of these rows
}

// RowChange implements [RowChange].
func (AdoptRows) RowChange() {}

// Entry returns the event that the row change commits with.
func (a AdoptRows) Entry(node, reason string) Entry {
	f := rowFields("rows-adopted", node, a.Counts)
	f.Hash(TagSubject, a.Digest)
	f.Text(TagReason, reason)
	return Event(OpConfig, f)
}

// RepairRows has the storage undo what somebody else has done to those rows. It is [ErrConflict] if they are not protected.
type RepairRows struct{ Tables []string }

// RowChange implements [RowChange].
func (RepairRows) RowChange() {}

// Entry returns the event that the row change commits with.
func (r RepairRows) Entry(node string) Entry {
	return Event(OpConfig, rowFields("rows-repaired", node, r.Tables))
}

func rowFields(state, node string, findings []string) (f Fields) {
	var list [][]byte
	for _, finding := range findings {
		list = append(list, []byte(finding))
	}

	f.Text(TagState, state)
	f.Text(TagRequester, "node:"+node)
	f.List(TagFindings, list...)
	return f
}

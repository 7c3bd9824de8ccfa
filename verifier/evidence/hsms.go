package evidence

import (
	"cmp"
	"encoding/binary"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// hsms lists the HSMs, with the signatures that are only counted: checkpoints, and the tests of each HSM.
type hsms struct {
	list *table

	span    span
	devices map[string]Device // as the server states them
	byName  map[string]*hsm
	all     []*hsm
}

type hsm struct {
	name, serial, state string
	device              Device // zero if the server states none

	joined    time.Time
	removedBy uint64 // the entry; 0: it was not

	tests, checkpoints uint64
}

func newHSMs(open opener, period span, m Manifest) *hsms {
	columns := []string{"HSM", "Token", "State", "Joined (UTC)", "Test signatures", "Checkpoint signatures"}
	if m.Version > 1 {
		columns = append(columns, "Manufacturer and model (stated by the server)")
	}

	return &hsms{
		list:    open("hsms", columns...),
		devices: m.Stated.Devices,
		span:    period,
		byName:  map[string]*hsm{},
	}
}

func (hs *hsms) event(e check.Entry) {
	l := e.Leaf
	h := hs.byName[l.Text(leaf.TagMember)]

	switch {
	case l.Op == leaf.OpHSMAdd:
		h = &hsm{name: l.Text(leaf.TagMember), serial: l.Text(leaf.TagSerialNumber), state: "active", joined: timeOf(l)}
		h.device = hs.devices[h.name+" "+h.serial]
		hs.byName[h.name] = h
		hs.all = append(hs.all, h)

	case l.Op == leaf.OpHSMState && h != nil:
		h.state = cmp.Or(l.Text(leaf.TagState), h.state)
		if h.state == "removed" {
			h.removedBy = cmp.Or(h.removedBy, e.Index)
		}

	case l.Op == leaf.OpCounts && hs.span.has(e.Index):
		hs.addCounts(l)
	}
}

// addCounts reads four items for each HSM: its name, its tests, its checkpoints, and the head of its journal.
func (hs *hsms) addCounts(l *leaf.Leaf) {
	items, _ := leaf.List(l.Get(leaf.TagCounts)) // A list that cannot be read counts nothing.
	for ; len(items) >= 4; items = items[4:] {
		h, tests, checkpoints := hs.byName[string(items[0])], items[1], items[2]
		if h != nil && len(tests) == 8 && len(checkpoints) == 8 {
			h.tests += binary.BigEndian.Uint64(tests)
			h.checkpoints += binary.BigEndian.Uint64(checkpoints)
		}
	}
}

// deviceAt returns the device of the HSM that had a name at an entry. The first keys are generated before their HSMs have entries.
func (hs *hsms) deviceAt(name string, entry uint64) Device {
	for _, h := range hs.all {
		if h.name == name && (h.removedBy == 0 || h.removedBy > entry) {
			return h.device
		}
	}
	return Device{}
}

func (hs *hsms) finish() {
	for _, h := range hs.all {
		if h.removedBy == 0 || h.removedBy >= hs.span.first {
			hs.list.add(h.name, "serial "+h.serial, h.state, timeText(h.joined), number(h.tests), number(h.checkpoints),
				cmp.Or(h.device.Model, "unknown"))
		}
	}
}

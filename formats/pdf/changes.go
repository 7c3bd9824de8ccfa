package pdf

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
)

// level is the severity of a change made after a signature. A signer can forbid changes above a level.
type level int

const (
	nothing    level = iota
	proving          // validation data: certificates, revocation, document time-stamps
	signing          // further signatures
	filling          // fields of the form
	annotating       // annotations, and signatures that draw over a page
	rewriting        // everything else: what was signed may look different now
)

// change is a difference between a signed revision and the file.
type change struct {
	num   int // the object's number
	level level
	what  string
	field string // the name of a field that was filled in
}

// history compares the revision that was signed with the file as it is.
type history struct {
	old, now *file
	uses     map[int][]use
	fields   map[int]field // of now, by the numbers of fields and widgets
	// containers are the object streams in which old looks for objects.
	containers map[int]bool
	proofs     map[int]bool // objects below the validation data in now; nil: not looked for yet
	found      []change
}

func (h *history) add(num int, l level, format string, a ...any) {
	h.found = append(h.found, change{num: num, level: l, what: fmt.Sprintf(format, a...)})
}

// touched lists the objects whose places differ between two revisions.
func touched(old, now *file) map[int]bool {
	sections := map[*section]int{}
	for _, x := range old.sections {
		sections[x]++
	}
	for _, x := range now.sections {
		sections[x]--
	}

	nums := map[int]bool{}
	for x, n := range sections {
		if n == 0 {
			continue
		}
		for _, e := range x.entries {
			if old.place(e.num) != now.place(e.num) {
				nums[e.num] = true
			}
		}
	}

	return nums
}

// changes classifies each object that differs between old and now. uses are the uses of all such objects, in now.
func changes(old, now *file, uses map[int][]use) ([]change, error) {
	h := &history{old: old, now: now, uses: uses, fields: map[int]field{}, containers: map[int]bool{}}
	if old.root != now.root {
		h.add(now.root.num, rewriting, "another catalog")
	}

	fields, err := now.fields()
	if err != nil {
		return nil, err
	}

	for _, one := range fields {
		h.fields[one.ref.num] = one
		if one.widget != (ref{}) {
			h.fields[one.widget.num] = one
		}
	}

	for _, x := range old.sections {
		for _, e := range x.entries {
			if e.kind == packed {
				h.containers[int(e.at)] = true
			}
		}
	}

	for _, num := range slices.Sorted(maps.Keys(touched(old, now))) {
		if err := h.evaluate(num); err != nil {
			return nil, err
		}
	}

	return h.found, nil
}

func (f *file) current(num int) (object, error) { return f.get(ref{num, f.generation(num)}) }

func (h *history) evaluate(num int) error {
	a, err := h.old.current(num)
	if err != nil {
		return err
	}

	b, err := h.now.current(num)
	if err != nil {
		return err
	}

	same, err := h.same(a, b)
	if err != nil || same {
		return err
	}
	if h.containers[num] {
		h.add(num, rewriting, "an object stream with signed objects was changed")
		return nil
	}

	if a == nil {
		return h.appeared(num)
	}
	if len(h.uses[num]) == 0 { // invisible; any object that referred to it is checked itself
		return nil
	}
	if b == nil {
		h.add(num, rewriting, "an object that is in use was deleted")
		return nil
	}

	return h.changed(num, a, b)
}

// appeared classifies a new object. It is visible only through changed objects, which are checked themselves, unless a signed
// object already refers to it: then it fills a hole that was left for it.
func (h *history) appeared(num int) error {
	for _, u := range h.uses[num] {
		if u.from == 0 {
			continue
		}

		o, err := h.old.current(u.from)
		if err != nil {
			return err
		}

		awaited := u.key == unclear
		visit(o, "", "", func(_, _ name, o object) {
			r, ok := o.(ref)
			awaited = awaited || ok && r.num == num
		})
		if awaited {
			h.add(num, rewriting, "an object was added for a dangling reference in object %d", u.from)
			return nil
		}
	}

	return nil
}

// usedAs reports whether an object is used under some keys only.
func (h *history) usedAs(num int, keys ...name) bool {
	return !slices.ContainsFunc(h.uses[num], func(u use) bool { return !slices.Contains(keys, u.key) })
}

// changed classifies an object by what it is for.
func (h *history) changed(num int, a, b object) error {
	old, _ := a.(dict)
	now, _ := b.(dict)
	dicts := old != nil && now != nil
	_, isField := h.fields[num]
	_, list := a.(array)

	if part, ok := h.defaultResource(num); ok && dicts {
		if part == "" {
			return h.resources(num, old, now)
		}
		h.resource(num, part, old, now)
		return nil
	}

	switch {
	case dicts && num == h.now.root.num:
		return h.catalog(num, old, now)
	case dicts && old["Type"] == name("Page"):
		return h.page(num, old, now)
	case dicts && (isField || old["Subtype"] == name("Widget")):
		return h.field(num, old, now)
	case dicts && h.usedAs(num, "AcroForm"):
		return h.form(num, old, now)
	case list && h.usedAs(num, "Fields", "AcroForm"):
		return h.formFields(num, a, b)
	case list && h.usedAs(num, "Annots"):
		return h.annotations(num, a, b)
	case dicts && h.usedAs(num, "Annots", "Popup", "IRT", "Parent", "K"):
		h.add(num, annotating, "an annotation was changed")
	case h.usedAs(num, "AP"):
		return h.appearance(num)
	case h.usedAs(num, "DSS", "Certs", "CRLs", "OCSPs", "VRI") || h.isValidationData(num):
		h.add(num, proving, "validation data")
	case h.usedAs(num, "Info", "Metadata"):
		h.add(num, proving, "title and other document metadata")
	default:
		h.add(num, rewriting, "the content was changed")
	}

	return nil
}

// same compares values; streams by their data as they are stored.
func (h *history) same(a, b object) (bool, error) {
	s, ok := a.(*stream)
	t, also := b.(*stream)
	if ok != also {
		return false, nil
	}
	if !ok {
		return equal(a, b), nil
	}
	if s.length != t.length || !equal(s.dict, t.dict) {
		return false, nil
	}

	return sameData(io.NewSectionReader(h.now.src, s.at, s.length), io.NewSectionReader(h.now.src, t.at, t.length))
}

func sameData(a, b io.Reader) (bool, error) {
	x, y := make([]byte, 32<<10), make([]byte, 32<<10)
	for {
		n, err := io.ReadFull(a, x)
		m, err2 := io.ReadFull(b, y)
		if !bytes.Equal(x[:n], y[:m]) {
			return false, nil
		}
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return true, nil
		}
		if err != nil || err2 != nil {
			return false, fmt.Errorf("comparing streams: %w", err)
		}
	}
}

// equal compares values; 792.0 and 792 are the same number.
func equal(a, b object) bool {
	switch x := a.(type) {
	case array:
		y, ok := b.(array)
		return ok && slices.EqualFunc(x, y, equal)
	case dict:
		y, ok := b.(dict)
		return ok && maps.EqualFunc(x, y, equal)
	case int64, real:
		if a == b {
			return true
		}
		m, ok := numeric(a)
		n, also := numeric(b)
		return ok && also && m == n
	}

	return a == b
}

func numeric(o object) (float64, bool) {
	switch n := o.(type) {
	case int64:
		return float64(n), true
	case real:
		f, err := strconv.ParseFloat(string(n), 64)
		return f, err == nil
	}
	return 0, false
}

// differing lists the keys whose values differ.
func differing(a, b dict) []name {
	keys := map[name]bool{}
	for k := range a {
		keys[k] = true
	}
	for k := range b {
		keys[k] = true
	}
	maps.DeleteFunc(keys, func(k name, _ bool) bool { return equal(a[k], b[k]) })
	return slices.Sorted(maps.Keys(keys))
}

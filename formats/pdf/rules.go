package pdf

import "slices"

// The rules define what may differ in each kind of object that later signatures, form filling and annotation have to change.
// Anything else counts as rewriting.

func (h *history) catalog(num int, old, now dict) error {
	for _, key := range differing(old, now) {
		switch key {
		case "AcroForm":
			a, err := h.old.dictOf(old[key])
			if err != nil {
				return err
			}
			b, err := h.now.dictOf(now[key])
			if err != nil {
				return err
			}
			if err := h.form(num, a, b); err != nil {
				return err
			}
		case "DSS", "Extensions", "Version":
			h.add(num, proving, "validation data")
		case "Metadata":
			h.add(num, proving, "title and other document metadata")
		default:
			h.add(num, rewriting, "the catalog has a different /%s", key)
		}
	}

	return nil
}

func (h *history) form(num int, old, now dict) error {
	for _, key := range differing(old, now) {
		switch {
		case key == "Fields":
			if err := h.formFields(num, old[key], now[key]); err != nil {
				return err
			}
		case key == "SigFlags":
		case (key == "DA" || key == "DR") && old[key] == nil:
			h.add(num, filling, "a font was added to the form")
		case key == "DR":
			a, err := h.old.dictOf(old[key])
			if err != nil {
				return err
			}
			b, err := h.now.dictOf(now[key])
			if err != nil {
				return err
			}
			if err := h.resources(num, a, b); err != nil {
				return err
			}
		default:
			h.add(num, rewriting, "the form has a different /%s", key)
		}
	}

	return nil
}

// resources classifies the default resources of the form (ISO 32000-1 Table 218).
func (h *history) resources(num int, old, now dict) error {
	for _, key := range differing(old, now) {
		if key == "ProcSet" { // obsolete, and an array (§14.2)
			continue
		}

		a, err := h.old.dictOf(old[key])
		if err != nil {
			return err
		}

		b, err := h.now.dictOf(now[key])
		if err != nil {
			return err
		}
		h.resource(num, key, a, b)
	}

	return nil
}

// resource classifies changes to one kind of resource. An XObject there is not visible on its own: PDFBox, and therefore DSS, stores the
// XObject of each visible signature there, replacing the previous XObject. Fonts may be added but not changed, because fields are rendered
// with them.
func (h *history) resource(num int, kind name, old, now dict) {
	changed := slices.ContainsFunc(differing(old, now), func(one name) bool { return old[one] != nil })
	switch {
	case kind == "XObject":
		h.add(num, signing, "the form has different XObjects among its resources")
	case kind == "Font" && !changed:
		h.add(num, filling, "a font was added to the form")
	default:
		h.add(num, rewriting, "the form has a different /%s among its resources", kind)
	}
}

// defaultResource reports whether an object is the default resources of the form ("") or one kind of them, and nothing
// else: pages can share theirs with the form.
func (h *history) defaultResource(num int) (kind name, ok bool) {
	form, err := h.now.form()
	if err != nil || len(h.uses[num]) == 0 {
		return "", false
	}

	home, _ := form["DR"].(ref)
	if slices.ContainsFunc(h.uses[num], func(u use) bool { return u.key != "DR" && (home == ref{} || u.from != home.num) }) {
		return "", false
	}
	if home.num == num {
		return "", true
	}

	all, err := h.now.dictOf(form["DR"])
	if err != nil {
		return "", false
	}

	for key, o := range all {
		if r, isRef := o.(ref); isRef && r.num == num {
			return key, true
		}
	}

	return "", false
}

// formFields allows new fields for signatures.
func (h *history) formFields(num int, old, now object) error {
	added, removed, err := h.elements(old, now)
	if err != nil {
		return err
	}
	if removed {
		h.add(num, rewriting, "fields were removed from the form")
	}

	for _, o := range added {
		r, _ := o.(ref)
		if one, ok := h.fields[r.num]; ok && one.kind == "Sig" && one.ref == r {
			if err := h.signature(r.num, one, false); err != nil {
				return err
			}
			continue
		}
		h.add(r.num, rewriting, "a new field was added to the form")
	}

	return nil
}

// signature notes a field for a signature; over indicates that it draws over a page.
func (h *history) signature(num int, one field, over bool) error {
	sig, err := h.now.dictOf(one.dict["V"])
	if err != nil {
		return err
	}

	switch {
	case over:
		h.add(num, annotating, "signature field %q draws over a page", one.name)
	case sig["Type"] == name("DocTimeStamp"):
		h.add(num, proving, "document time-stamp %q", one.name)
	case sig == nil:
		h.add(num, signing, "empty signature field %q", one.name)
	default:
		h.add(num, signing, "further signature %q", one.name)
	}

	return nil
}

func (h *history) page(num int, old, now dict) error {
	for _, key := range differing(old, now) {
		if key != "Annots" {
			h.add(num, rewriting, "a page has a different /%s", key)
		} else if err := h.annotations(num, old[key], now[key]); err != nil {
			return err
		}
	}
	return nil
}

// annotations classifies a page's current annotations.
func (h *history) annotations(num int, old, now object) error {
	added, removed, err := h.elements(old, now)
	if err != nil {
		return err
	}
	if removed {
		h.add(num, annotating, "annotations were removed from a page")
	}

	for _, o := range added {
		r, _ := o.(ref)
		d, err := h.now.dictOf(o)
		if err != nil {
			return err
		}

		one, ok := h.fields[r.num]
		switch {
		case d["Subtype"] != name("Widget"):
			h.add(r.num, annotating, "an annotation was added")
		case !ok || r == ref{} || one.kind != "Sig":
			h.add(r.num, rewriting, "a form field was added to a page")
		default:
			box, err := h.now.box(d["Rect"])
			if err != nil {
				return err
			}
			if err := h.signature(r.num, one, box.visible()); err != nil {
				return err
			}
		}
	}

	return nil
}

// elements compares arrays: what was added, and whether anything was removed or reordered.
func (h *history) elements(old, now object) (added array, removed bool, err error) {
	a, err := h.old.arrayOf(old)
	if err != nil {
		return nil, false, err
	}

	b, err := h.now.arrayOf(now)
	if err != nil {
		return nil, false, err
	}

	for _, o := range b {
		if len(a) > 0 && equal(a[0], o) {
			a = a[1:]
		} else {
			added = append(added, o)
		}
	}

	return added, len(a) > 0, nil
}

// field classifies an existing field or widget: an empty signature field may be signed, other fields may be filled in.
func (h *history) field(num int, old, now dict) error {
	one, ok := h.fields[num]
	if !ok { // one of several widgets
		parent, _ := old["Parent"].(ref)
		one = h.fields[parent.num]
	}

	may := []name{"V", "AP", "AS", "M", "MK", "F"}
	if signed, err := h.signed(one); err != nil {
		return err
	} else if _, flags := now["F"].(int64); signed || now["F"] != nil && !flags {
		may = nil
	}

	for _, key := range differing(old, now) {
		if !slices.Contains(may, key) {
			h.add(num, rewriting, "field %q has a different /%s", one.name, key)
			return nil
		}
	}

	if one.kind == "Sig" {
		return h.signature(num, one, false)
	}

	h.add(num, filling, "field %q was filled in", one.name)
	h.found[len(h.found)-1].field = one.name
	return nil
}

// signed reports whether a field had its signature in the old revision already.
func (h *history) signed(one field) (bool, error) {
	was, err := h.old.dictOf(one.ref)
	return one.kind == "Sig" && was["V"] != nil, err
}

// appearance classifies the appearance of existing annotations and fields.
func (h *history) appearance(num int) error {
	l := filling
	for _, u := range h.uses[num] {
		one, ok := h.fields[u.from]
		if !ok {
			l = max(l, annotating)
			continue
		}

		signed, err := h.signed(one)
		if err != nil {
			return err
		}
		if signed {
			l = rewriting
		}
	}

	h.add(num, l, "an annotation or field looks different")
	return nil
}

// maxProofs bounds the walk through validation data, in objects.
const maxProofs = 1 << 16

// isValidationData reports whether an object belongs to the validation data alone. Below /VRI their keys are digests of signatures
// (ETSI EN 319 142-1 §5.4.2.3), so the key alone does not show this.
func (h *history) isValidationData(num int) bool {
	if h.proofs == nil {
		h.proofs = map[int]bool{}
		if root, err := h.now.dictOf(h.now.root); err == nil {
			h.collect(root["DSS"], 0)
		}
	}
	return h.proofs[num] && !slices.ContainsFunc(h.uses[num], func(u use) bool { return !h.proofs[u.from] && u.key != "DSS" })
}

func (h *history) collect(o object, depth int) {
	visit(o, "", "", func(_, _ name, o object) {
		r, ok := o.(ref)
		if !ok || h.proofs[r.num] || depth > maxNesting || len(h.proofs) == maxProofs {
			return
		}
		h.proofs[r.num] = true
		if o, err := h.now.get(r); err == nil {
			h.collect(o, depth+1)
		}
	})
}

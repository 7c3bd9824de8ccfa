package pdf

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"chancery/formats"
)

// Prepare implements [formats.Format].
func (Format) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	w, err := readOptions(o)
	if err != nil {
		return nil, err
	}

	doc, err := openFile(f)
	if err != nil {
		return nil, withRepairHint(err)
	}

	w.dict["Type"], w.dict["Filter"], w.dict["SubFilter"] = name("Sig"), name("Adobe.PPKLite"), name("ETSI.CAdES.detached")
	u, err := doc.sign(w)
	if err != nil {
		return nil, withRepairHint(err)
	}

	p, err := seal(u, "pdf", o.Hash)
	if err != nil {
		return nil, err
	}

	p.advice = u.advice
	return p, nil
}

// sign puts a signature into a field.
func (f *file) sign(w options) (*update, error) {
	// 1. The author and earlier signers allow it, and nothing active is inside if that matters.
	fields, err := f.fields()
	if err != nil {
		return nil, err
	}
	if err := f.allows(fields, w); err != nil {
		return nil, err
	}

	active, err := f.inspect()
	if err != nil {
		return nil, err
	}
	if w.passive && len(active) > 0 {
		return nil, unsupported(
			"the PDF has active content, which this signature refuses: %s; remove it, or print the document to a new PDF",
			strings.Join(active, ", "))
	}

	if err := f.pdfaPart().keep(&w); err != nil {
		return nil, err
	}

	// 2. The field, whether old or new, gets the signature as its value.
	u, err := f.update()
	if err != nil {
		return nil, err
	}

	at := slices.IndexFunc(fields, func(one field) bool { return w.field != "" && one.name == w.field })
	if at < 0 {
		err = u.newField(fields, w)
	} else {
		err = u.useField(fields[at], w)
	}
	if err != nil {
		return nil, err
	}

	// 3. The form says that there are signatures, which forbids rewriting the file (Table 219).
	form, err := u.child(u.file.root, "AcroForm")
	if err != nil {
		return nil, err
	}

	d, err := u.edit(form)
	if err != nil {
		return nil, err
	}
	d["SigFlags"] = int64(3)
	if u.visible {
		return u, u.keepAppearance(d, fields)
	}
	return u, nil
}

// keepAppearance deals with a form that asks readers to draw its fields themselves (Table 218), as LibreOffice writes it. Poppler then
// omits a signature's appearance. The request is removed unless the values of fields depend on it, or earlier signatures cover it.
func (u *update) keepAppearance(form dict, fields []field) error {
	needed, err := u.file.resolve(form["NeedAppearances"])
	if err != nil || needed != true {
		return err
	}

	for _, f := range fields {
		value, err := u.file.resolve(f.dict["V"])
		if err != nil {
			return err
		}

		written, isText := value.(text)
		isEmpty := value == nil || value == name("Off") || isText && decodeText(written) == ""
		if !isEmpty {
			u.advice = append(u.advice, "some readers will not draw the signature, because the form has NeedAppearances; "+
				"to avoid that, run qpdf --generate-appearances OLD NEW before the first signature")
			return nil
		}
	}

	form["NeedAppearances"] = false
	return nil
}

// allows checks the options against what earlier signatures permit (ISO 32000-1 §12.8.2.2).
func (f *file) allows(fields []field, w options) error {
	for _, one := range fields {
		if one.kind != "Sig" || one.dict["V"] == nil {
			continue
		}
		if w.replace {
			return unsupported("signature %q is part of the PDF's history, and cannot be replaced; sign beside it, or an earlier copy",
				one.name)
		}
		if w.certify != 0 {
			return unsupported("only the first signature can certify a PDF, and %q already exists", one.name)
		}

		p, err := f.permission(one)
		if err != nil {
			return err
		}

		exists := slices.ContainsFunc(fields, func(f field) bool { return w.field != "" && f.name == w.field })
		switch {
		case p == 1 && !w.stamp:
			return unsupported(
				"signature %q forbids every change, further signatures too; sign an earlier copy, or use a detached signature (format cms)",
				one.name)
		case p == 2 && w.box.visible() && !exists:
			return unsupported(
				"signature %q allows filling in existing fields, but not drawing a new one; omit rect, or name an empty signature field",
				one.name)
		}
	}

	return nil
}

// checkNewName catches the name of a new field that was meant to be the name of an empty field. Readers often show only the last part of a
// field's name, so that case is refused: a signature cannot be moved afterwards. Any other name gets a warning.
func (u *update) checkNewName(fields []field, wanted string) error {
	if wanted == "" {
		return nil
	}

	var empty []string
	for _, f := range fields {
		if f.kind != "Sig" || f.dict["V"] != nil {
			continue
		}
		if lastPart := f.name[strings.LastIndex(f.name, ".")+1:]; strings.EqualFold(lastPart, wanted) {
			return unsupported("there is no field %q; for the empty signature field %.100q, give that full name", wanted, f.name)
		}
		empty = append(empty, f.name)
	}

	if len(empty) > 0 {
		const maxListed = 10
		u.advice = append(u.advice, fmt.Sprintf("there is no field %q, so it is added; the signature fields %.100q stay empty",
			wanted, empty[:min(len(empty), maxListed)]))
	}
	return nil
}

// newField makes a field that is its own widget (§12.5.6.19, §12.7.4.5).
func (u *update) newField(fields []field, w options) error {
	if strings.Contains(w.field, ".") {
		return unsupported("there is no field %q, and the name of a new one must not contain a dot", w.field)
	}

	taken := func(n string) bool {
		return slices.ContainsFunc(fields, func(f field) bool { return f.name == n || strings.HasPrefix(f.name, n+".") })
	}
	if w.field != "" && taken(w.field) {
		return unsupported("%q is a group of fields; name one of them", w.field)
	}

	if err := u.checkNewName(fields, w.field); err != nil {
		return err
	}

	for i := len(fields) + 1; w.field == ""; i++ {
		if n := fmt.Sprintf("Signature%d", i); !taken(n) {
			w.field = n
		}
	}

	if w.looks && !w.box.visible() {
		return unsupported("page, text, font and picture are for a visible signature: give its position with rect=x1,y1,x2,y2, in points")
	}

	page, err := u.file.page(max(1, w.page))
	if err != nil {
		return err
	}

	if w.box.visible() {
		if w.box, err = u.file.toPageSpace(page, w.box); err != nil {
			return err
		}
	}

	widget := dict{
		"Type": name("Annot"), "Subtype": name("Widget"), "FT": name("Sig"), "T": encodeText(w.field),
		"F": int64(132), "P": page, "Rect": w.box.array(), // printed and locked (Table 165)
	}
	if err := u.fill(widget, widget, w, page); err != nil {
		return err
	}

	r := u.add(widget)
	if err := u.extend(page, "Annots", r); err != nil {
		return err
	}

	form, err := u.child(u.file.root, "AcroForm")
	if err != nil {
		return err
	}

	return u.extend(form, "Fields", r)
}

// useField signs a field that the author made.
func (u *update) useField(one field, w options) error {
	switch {
	case one.kind != "Sig":
		return unsupported("field %q is not a signature field", one.name)
	case one.dict["V"] != nil:
		return unsupported("field %q is already signed; name another one, or none", one.name)
	case w.box.visible() || w.page != 0:
		return unsupported("field %q already has a position on a page: omit rect and page", one.name)
	case one.widget == ref{}:
		return unsupported("field %q appears in several places; a signature may have only one", one.name)
	}

	if seed, err := u.file.dictOf(one.dict["SV"]); err != nil {
		return err
	} else if flags, _ := seed["Ff"].(int64); flags != 0 {
		return unsupported("field %q has signature constraints (/SV) that are not supported", one.name)
	}

	d, err := u.edit(one.ref)
	if err != nil {
		return err
	}

	widget, err := u.edit(one.widget)
	if err != nil {
		return err
	}
	if w.box, err = u.file.box(widget["Rect"]); err != nil {
		return err
	}

	if w.attached && !w.box.visible() {
		return unsupported("field %q is invisible, so it shows no font or picture", one.name)
	}

	page, _ := widget["P"].(ref)
	if err := u.fill(d, widget, w, page); err != nil {
		return err
	}

	widget["V"] = d["V"] // Poppler does not look above a widget for it
	return nil
}

// fill sets the field's value and, if it is visible, the widget's appearance.
func (u *update) fill(d, widget dict, w options, page ref) error {
	if err := u.transform(d, w); err != nil {
		return err
	}

	r := u.add(&value{w.dict, w.reserve})
	d["V"] = r

	if w.certify != 0 {
		perms, err := u.child(u.file.root, "Perms")
		if err != nil {
			return err
		}
		p, err := u.edit(perms)
		if err != nil {
			return err
		}
		p["DocMDP"] = r
	}

	drawn := blob{dict: dict{"Type": name("XObject"), "Subtype": name("Form"), "BBox": box{}.array()}}
	if w.box.visible() {
		u.visible = true
		rotate, err := u.file.rotation(page)
		if err != nil {
			return err
		}
		if drawn, err = u.appearance(w.box, w.look, rotate); err != nil {
			return err
		}
	}

	widget["AP"] = dict{"N": u.add(drawn)}
	return nil
}

// box reads a rectangle, whose corners may appear in any order (§7.9.5).
func (f *file) box(o object) (b box, err error) {
	a, err := f.arrayOf(o)
	if err != nil || len(a) != len(b) {
		return box{}, err
	}
	for i, v := range a {
		if b[i], err = f.numberOf(v); err != nil {
			return box{}, err
		}
	}
	return box{min(b[0], b[2]), min(b[1], b[3]), max(b[0], b[2]), max(b[1], b[3])}, nil
}

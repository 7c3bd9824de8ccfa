package pdf_test

import (
	"bytes"
	"compress/zlib"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// with returns the objects of [base] with others in their place.
func with(more map[int]string) map[int]string {
	all := base()
	maps.Copy(all, more)
	return all
}

// annotated returns the first page of a file that was made from [base] and signed, with more on it.
func annotated(signed []byte, more string) string {
	return fmt.Sprintf("<</Type /Page /Parent 2 0 R /Contents 4 0 R /Resources <</Font <</F 5 0 R>>>> /Annots [%d 0 R %s]>>",
		number(signed, "/Annots ["), more)
}

// Visible changes after a signature are not covered by it, and are reported.
//
// Threat SIG-01 (signing): PDF edited after signing. Defence: changes reported.
func TestAttack_SIG_01_ChangeAfterSignature(t *testing.T) {
	s := softsigner.New(t, "P-256")
	form := "<</FT /Tx /Subtype /Widget /Rect [0 0 90 9] /T (amount) %s>>"
	signed := sign(t, s, document(with(map[int]string{
		1:  "<</Type /Catalog /Pages 2 0 R /AcroForm <</Fields [20 0 R]>>>>",
		3:  "<</Type /Page /Parent 2 0 R /Contents [4 0 R 30 0 R] /Resources <</Font <</F 5 0 R>>>> /Annots [20 0 R 22 0 R]>>",
		20: fmt.Sprintf(form, "/V (1) /AP <</N 21 0 R>>"),
		21: stream("/Subtype /Form /BBox [0 0 90 9]", "BT ET"),
		22: "<</Subtype /Text /Rect [0 0 9 9] /Contents (note)>>",
		23: stream("", "BT /F 24 Tf 72 700 Td (The price is 999) Tj ET"), // present but invisible
	})))

	valid(t, signed, 1)
	page := "<</Type /Page /Parent 2 0 R /Contents [%s 30 0 R] /Resources <</Font <</F 5 0 R>>>> /Annots [20 0 R 22 0 R 33 0 R %s]>>"
	if !bytes.Contains(signed, []byte("/Annots [20 0 R 22 0 R 33 0 R]")) {
		t.Fatal("the signature field has another number than this test thinks")
	}

	other := stream("", "BT /F 24 Tf 72 700 Td (The price is 999) Tj ET")
	for name, attack := range map[string]struct {
		objects map[int]string
		object  int // that must be named
	}{
		"replace the text":    {map[int]string{4: other}, 4},
		"hide the text":       {map[int]string{4: ""}, 4},
		"replace the font":    {map[int]string{5: "<</Type /Font /Subtype /Type1 /BaseFont /Symbol>>"}, 5},
		"show what lay ready": {map[int]string{3: fmt.Sprintf(page, "23 0 R", "")}, 3},
		"fill a hole":         {map[int]string{30: other}, 30},
		"fewer pages":         {map[int]string{2: "<</Type /Pages /Kids [6 0 R] /Count 1>>"}, 2},
		"another tree":        {map[int]string{1: "<</Type /Catalog /Pages 40 0 R>>", 40: "<</Type /Pages /Kids [] /Count 0>>"}, 1},
		"rename a field": {map[int]string{20: strings.Replace(fmt.Sprintf(form, "/V (1) /AP <</N 21 0 R>>"), "amount", "refund", 1)},
			20},
		"draw the signature":   {map[int]string{32: stream("/Subtype /Form /BBox [0 0 9 9]", "0 0 9 9 re f")}, 32},
		"the page gets fields": {map[int]string{3: fmt.Sprintf(page, "4 0 R", "40 0 R"), 40: fmt.Sprintf(form, "")}, 40},
	} {
		t.Run(name, func(t *testing.T) {
			all, err := signatures(t, resave(signed, attack.objects))
			if err != nil && errors.Is(err, formats.ErrUnsigned) {
				return // the new catalog has no form: the file is unsigned for everyone
			}
			if err != nil {
				t.Fatal(err)
			}

			want := fmt.Sprintf("(object %d)", attack.object)
			if err := all[0].Err; !errors.Is(err, formats.ErrTampered) || !strings.Contains(err.Error(), "modifiedAfterSigning") ||
				!strings.Contains(err.Error(), want) {
				t.Errorf("error is %v, without %q", err, want)
			}
		})
	}

	for name, allowed := range map[string]struct {
		objects map[int]string
		note    string
	}{
		"the same again": {map[int]string{5: base()[5], 4: base()[4]}, ""},
		"unused object":  {map[int]string{40: other}, ""},
		"filled field": {map[int]string{20: fmt.Sprintf(form, "/V (2) /AP <</N 40 0 R>>"), 40: other},
			`modifiedAfterSigning: after signature "Signature2": field "amount" was filled in (object 20)`},
		"new looks": {map[int]string{21: other}, "an annotation or field looks different (object 21)"},
		"annotation": {map[int]string{3: fmt.Sprintf(page, "4 0 R", "40 0 R"), 40: "<</Subtype /FreeText /Rect [0 0 9 9]>>"},
			"an annotation was added (object 40)"},
		"changed annotation": {map[int]string{22: "<</Subtype /Text /Rect [0 0 9 9] /Contents (other)>>"},
			"an annotation was changed (object 22)"},
		"title": {map[int]string{8: "<</Title (Other)>>"}, "title and other document metadata (object 8)"},
	} {
		t.Run(name, func(t *testing.T) {
			if notes := valid(t, resave(signed, allowed.objects), 1); !strings.Contains(notes, allowed.note) ||
				allowed.note == "" && notes != "" {
				t.Errorf("notes are %q, without %q", notes, allowed.note)
			}
		})
	}
}

// Only one /ByteRange is right: all but the bytes of /Contents.
//
// Threat SIG-02 (signing): Deceptive PDF ByteRange. Defence: rejected.
func TestAttack_SIG_02_WrongByteRange(t *testing.T) {
	signed := sign(t, softsigner.New(t, "P-256"), document(base()))
	var a, b, c, d int
	at := bytes.Index(signed, []byte("/ByteRange ")) + len("/ByteRange ")
	if _, err := fmt.Sscanf(string(signed[at:at+60]), "[%d %d %d %d]", &a, &b, &c, &d); err != nil {
		t.Fatal(err)
	}

	for name, r := range map[string]string{
		"gap wider than Contents": fmt.Sprintf("[0 %d %d %d]", b-1, c, d),
		"gap wider behind":        fmt.Sprintf("[0 %d %d %d]", b, c+1, d-1),
		"overlap":                 fmt.Sprintf("[0 %d %d %d]", c+1, c, d),
		"not from the beginning":  fmt.Sprintf("[1 %d %d %d]", b-1, c, d),
		"negative":                fmt.Sprintf("[0 %d %d %d]", b, c, -d),
		"three pairs":             fmt.Sprintf("[0 %d %d %d 0 0]", b, c, d),
		"not to the end":          fmt.Sprintf("[0 %d %d %d]", b, c, d-20),
		"behind the end":          fmt.Sprintf("[0 %d %d %d]", b, c, d+20),
		"empty":                   "[]",
		"names":                   "[/a /b /c /d]",
		"missing":                 "null",
	} {
		t.Run(name, func(t *testing.T) {
			bad := bytes.Clone(signed)
			copy(bad[at:], r+strings.Repeat(" ", len("[0 9999999999999 9999999999999 9999999999999]")-len(r)))
			all, err := signatures(t, bad)
			if err != nil {
				t.Fatalf("Signatures: %v", err)
			}
			expect.ErrorIs(t, "the signature", all[0].Err, formats.ErrTampered)
		})
	}

	for name, change := range map[string]func(b []byte){
		"data behind the signature": func(b []byte) { b[c-2] = '1' },
		"space in the signature":    func(b []byte) { b[c-2], b[c-3] = ' ', ' ' },
		"shorter signature":         func(b []byte) { copy(b[c-8:], "> /X <0>") },
	} {
		bad := bytes.Clone(signed)
		change(bad)
		if all, err := signatures(t, bad); err != nil || all[0].Err == nil {
			t.Errorf("%s: Signatures = %+v, %v; want a signature that is not valid", name, all, err)
		}
	}
}

// Files built to exhaust or confuse readers are refused at once.
//
// Threat SIG-03 (signing): PDF loops and bombs. Defence: bounded parsing.
func TestAttack_SIG_03_PDFThatExhaustsReaders(t *testing.T) {
	tier.Real(t)

	var bomb bytes.Buffer
	z := zlib.NewWriter(&bomb)
	_, _ = z.Write(make([]byte, 65<<20))
	z.Close()

	file := document(base())
	loop := func(objects map[int]string) []byte { return document(with(objects)) }
	at := len(file)
	stm := func(dict string) []byte {
		return fmt.Appendf(bytes.Clone(file), "50 0 obj\n%s\nendobj\nstartxref\n%d\n%%%%EOF",
			stream("/Type /XRef /Filter /FlateDecode "+dict, bomb.String()), at)
	}
	signed := sign(t, softsigner.New(t, "P-256"), file)

	for name, test := range map[string]struct {
		file []byte
		err  error
	}{
		"sections in a circle": {fmt.Appendf(bytes.Clone(file), "xref\n0 0\ntrailer <</Root 1 0 R /Prev %d>>\nstartxref\n%d\n%%%%EOF",
			at, at), formats.ErrMalformed},
		"cross-references bomb": {stm("/W [1 1 1] /Size 8000000 /Root 1 0 R"), formats.ErrMalformed},
		"width of nothing":      {stm("/W [0 0 0] /Size 8000000 /Root 1 0 R"), formats.ErrMalformed},
		"pages in a circle":     {loop(map[int]string{2: "<</Type /Pages /Kids [2 0 R]>>"}), formats.ErrMalformed},
		"page is missing":       {loop(map[int]string{2: "<</Type /Pages /Kids [77 0 R]>>"}), formats.ErrMalformed},
		"fields in a circle": {loop(map[int]string{1: "<</Pages 2 0 R /AcroForm <</Fields [20 0 R]>>>>", 20: "<</T (a) /Kids [21 0 R]>>",
			21: "<</T (b) /Kids [20 0 R]>>"}), formats.ErrMalformed},
		"length of itself": {loop(map[int]string{1: "<</Pages 2 0 R /AcroForm 20 0 R>>", 20: "<</Length 20 0 R>>\nstream\n\nendstream"}),
			formats.ErrMalformed},
		"deep":             {loop(map[int]string{1: strings.Repeat("[", 1000)}), formats.ErrMalformed},
		"key twice":        {loop(map[int]string{1: "<</Pages 2 0 R /Pages 3 0 R>>"}), formats.ErrMalformed},
		"with a password":  {qpdf(t, file, "--encrypt", "secret", "owner", "256", "--"), formats.ErrUnsupported},
		"data in front":    {append([]byte("MZ"), file...), formats.ErrMalformed},
		"data behind":      {append(bytes.Clone(file), "PK"...), formats.ErrMalformed},
		"archive behind":   {append(bytes.Clone(file), "PK\x05\x06"+strings.Repeat("\x00", 18)...), formats.ErrMalformed},
		"object behind":    {append(bytes.Clone(file), "4 0 obj\n<<>>\nendobj"...), formats.ErrMalformed},
		"beginning behind": {append(bytes.Clone(file), "startxref\n9"...), formats.ErrMalformed},
		"much behind":      {append(bytes.Clone(file), strings.Repeat("x", 2000)...), formats.ErrMalformed},
		"no end":           {file[:len(file)-10], formats.ErrMalformed},
		"empty":            {nil, formats.ErrMalformed},
	} {
		err := prepare(t, test.file)
		if !errors.Is(err, test.err) {
			t.Errorf("%s: signing says %v, want %v", name, err, test.err)
		}
	}

	// Programs that fix files would find this object, which no cross-reference leads to.
	more := fmt.Appendf(bytes.Clone(signed), "4 0 obj\n%s\nendobj\nstartxref\n%d\n%%%%EOF\n",
		stream("", "BT ET"), number(signed, "startxref"))
	if all, err := signatures(t, more); err != nil || !errors.Is(all[0].Err, formats.ErrTampered) {
		t.Errorf("object without a cross-reference: %v, %+v", err, all)
	}
	valid(t, append(bytes.Clone(signed), "\r\n \n"...), 1)
}

// What the author certified stays as it was allowed.
//
// Threat SIG-04 (signing): Certified PDF altered. Defence: the author's permissions enforced.
func TestAttack_SIG_04_ChangeOfCertifiedDocument(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for p, test := range map[string]struct{ sign, draw, annotate bool }{
		"1": {false, false, false},
		"2": {true, false, false},
		"3": {true, true, true},
	} {
		certified := sign(t, s, document(base()), "certify", p)
		expect.Lacks(t, "qpdf --check: output", softsigner.Must(t, "", "qpdf", "--check", write(t, certified)), "WARNING")
		if err := prepare(t, certified); (err == nil) != test.sign || err != nil && !errors.Is(err, formats.ErrUnsupported) {
			t.Errorf("P%s, signing again: got %v; want it allowed: %t, and otherwise ErrUnsupported", p, err, test.sign)
		}

		if err := prepare(t, certified, "rect", "0,0,100,100"); (err == nil) != test.draw {
			t.Errorf("P%s, drawing a signature: got %v, want it allowed: %t", p, err, test.draw)
		}
		expect.ErrorIs(t, "P"+p+", certified twice", prepare(t, certified, "certify", "3"), formats.ErrUnsupported)

		all, err := signatures(t, resave(certified,
			map[int]string{3: annotated(certified, "40 0 R"), 40: "<</Subtype /FreeText /Rect [0 0 99 99] /Contents (999)>>"}))
		if err != nil || (all[0].Err == nil) != test.annotate || !strings.Contains(strings.Join(all[0].Notes, ""), "object 40") {
			t.Errorf("P%s, an annotation over the page: got %+v, %v; want a note on object 40, and valid: %t",
				p, all, err, test.annotate)
		}
		expect.Contains(t, "the change that nobody vouches for", all[0].Change, "object 40")
		if test.sign {
			valid(t, sign(t, s, certified), 2)
		}

		// A program that does not care signs with a drawing over the page.
		sneaky := resave(certified, map[int]string{3: annotated(certified, "40 0 R"),
			number(certified, "/AcroForm "): fmt.Sprintf("<</Fields [%d 0 R 40 0 R] /SigFlags 3>>", number(certified, "/Annots [")),
			40:                              "<</FT /Sig /T (x) /Subtype /Widget /Rect [0 0 99 99] /AP <</N 41 0 R>>>>",
			41:                              stream("/Subtype /Form /BBox [0 0 9 9]", "0 0 9 9 re f")})
		all, err = signatures(t, sneaky)
		if err != nil || (all[0].Err == nil) != test.draw ||
			!strings.Contains(strings.Join(all[0].Notes, ""), `"x" draws over a page (object 40)`) {
			t.Errorf("P%s, a signature over the page: got %+v, %v; want a note that it draws, and valid: %t",
				p, all, err, test.draw)
		}
	}
}

// Documents that act, or fetch what they show, are listed and refused where that is wanted.
//
// Threat SIG-05 (signing): Active PDF content. Defence: listed; rejected on request.
func TestAttack_SIG_05_ActiveContent(t *testing.T) {
	for want, objects := range map[string]map[int]string{
		"JavaScript (object 20)":                    {20: "<</S /JavaScript /JS (app.alert\\(1\\))>>"},
		"OpenAction (object 1)":                     {1: "<</Pages 2 0 R /OpenAction <</S /URI /URI (https://example.com)>>>>"},
		"Launch (object 22)":                        {22: "<</A <</S /Launch /F (cmd.exe)>>>>"},
		"AA (object 3)":                             {3: "<</Type /Page /AA <</O 30 0 R>>>>"},
		"data from another file (object 20)":        {20: "<</Length 0 /F (other)>>\nstream\n\nendstream"},
		"Sound (object 20), SubmitForm (object 21)": {20: "<</S /Sound>>", 21: "<</S /SubmitForm>>"},
	} {
		for form, b := range map[string][]byte{"classic": document(with(objects))} {
			if err := prepare(t, b, "active", "refuse"); !errors.Is(err, formats.ErrUnsupported) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", form, err, want)
			}
			if err := prepare(t, b, "active", "allow"); err != nil {
				t.Errorf("Prepare with %s allowed: %v", want, err)
			}
		}
	}

	calm := with(map[int]string{1: "<</Pages 2 0 R /OpenAction [3 0 R /Fit]>>", 20: "<</Type /StructElem /S /Sound>>"})
	if err := prepare(t, document(calm), "active", "refuse"); err != nil {
		t.Error(err)
	}

	packed := qpdf(t, document(with(map[int]string{
		1: "<</Type /Catalog /Pages 2 0 R /OpenAction 20 0 R>>", 20: "<</S /JavaScript /JS (1)>>",
	})), "--object-streams=generate")
	if err := prepare(t, packed, "active", "refuse"); err == nil || !strings.Contains(err.Error(), "JavaScript") {
		t.Errorf("in an object stream: %v", err)
	}
}

func TestALaterSignerVouchesForAChange(t *testing.T) {
	s := softsigner.New(t, "P-256")
	once := sign(t, s, document(base()))
	changed := resave(once, map[int]string{3: annotated(once, "40 0 R"), 40: "<</Subtype /FreeText /Rect [0 0 9 9]>>"})

	all, err := signatures(t, sign(t, s, changed))
	expect.Outcome(t, "Signatures", err, "")
	expect.Equal(t, "the changes that nobody vouches for", all[0].Change+all[1].Change, "")
}

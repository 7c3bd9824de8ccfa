package pdf_test

import (
	"errors"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// Signatures of others stay good when another program signs visibly, or writes numbers in another way; nothing that can be
// seen may change with that.
func TestOthersSignToo(t *testing.T) {
	for file, n := range map[string]int{"two-visible-by-pdfbox.pdf": 2, "encrypted-by-pyhanko.pdf": 1} {
		b := read(t, "testdata/"+file)
		valid(t, b, n)
		valid(t, sign(t, softsigner.New(t, "P-256"), b, "rect", "100,100,200,150"), n+1)
	}

	s := softsigner.New(t, "P-256")
	form := func(dr string) string { return "<</Fields [] /DR " + dr + ">>" }
	signed := sign(t, s, document(with(map[int]string{
		1:  "<</Type /Catalog /Pages 2 0 R /AcroForm 20 0 R>>",
		2:  "<</Type /Pages /Kids [3 0 R 6 0 R] /Count 2 /MediaBox [0 0 595.0 842]>>",
		20: form("21 0 R"),
		21: "<</XObject 22 0 R /Font 23 0 R /ProcSet [/PDF]>>",
		22: "<</FRM 24 0 R>>",
		23: "<</F 5 0 R>>",
		24: stream("/Subtype /Form /BBox [0 0 9 9]", "0 0 9 9 re f"),
		25: "<</Type /Font /Subtype /Type1 /BaseFont /Symbol>>",
		26: "<</FRM 24 0 R>>",
	})))

	fields := signed[strings.LastIndex(string(signed), "/Fields ["):]
	form = func(dr string) string {
		return "<<" + string(fields[:strings.IndexByte(string(fields), ']')+1]) + " /SigFlags 3 /DR " + dr + ">>"
	}
	for name, c := range map[string]struct {
		objects map[int]string
		bad     bool
	}{
		"another drawing": {objects: map[int]string{22: "<</FRM 30 0 R>>", 30: stream("/Subtype /Form /BBox [0 0 9 9]", "")}},
		"another drawing, in place": {
			objects: map[int]string{21: "<</XObject <</FRM 24 0 R /B 24 0 R>> /Font 23 0 R /ProcSet [/PDF /Text]>>"},
		},
		"all within the form": {objects: map[int]string{20: form("<</XObject 26 0 R /Font <</F 5 0 R>>>>")}},
		"a new font":          {objects: map[int]string{23: "<</F 5 0 R /G 25 0 R>>"}},
		"the same size": {
			objects: map[int]string{2: "<</Type /Pages /Kids [3 0 R 6 0 R] /Count 2 /MediaBox [0 0.0 595 842.00]>>"},
		},
		"another size": {
			objects: map[int]string{2: "<</Type /Pages /Kids [3 0 R 6 0 R] /Count 2 /MediaBox [0 0.1 595 842.00]>>"}, bad: true,
		},
		"another font for old texts": {objects: map[int]string{23: "<</F 25 0 R>>"}, bad: true},
		"the same, in place":         {objects: map[int]string{21: "<</XObject 22 0 R /Font <</F 25 0 R>>>>"}, bad: true},
		"the font itself":            {objects: map[int]string{5: "<</Type /Font /Subtype /Type1 /BaseFont /Symbol>>"}, bad: true},
		"fonts that are gone":        {objects: map[int]string{20: form("<<>>")}, bad: true},
		"patterns":                   {objects: map[int]string{21: "<</XObject 22 0 R /Font 23 0 R /Pattern <</P 24 0 R>>>>"}, bad: true},
	} {
		t.Run(name, func(t *testing.T) {
			all, err := signatures(t, resave(signed, c.objects))
			if err != nil {
				t.Fatalf("Signatures: %v", err)
			}
			if errors.Is(all[0].Err, formats.ErrTampered) != c.bad {
				t.Errorf("the signature has the error %v, want ErrTampered: %t", all[0].Err, c.bad)
			}
		})
	}

	// Validation data may be updated under arbitrary keys.
	proved := sign(t, s, document(with(map[int]string{
		1: "<</Type /Catalog /Pages 2 0 R /DSS 40 0 R>>", 40: "<</VRI 41 0 R>>", 41: "<</0A1B 42 0 R /2C3D 43 0 R>>", 42: "<</Cert []>>",
		43: "<</Cert []>>",
		6:  "<</Type /Page /Parent 2 0 R /PieceInfo 43 0 R>>",
	})))
	notes := valid(t, resave(proved, map[int]string{42: "<</Cert [60 0 R]>>", 60: stream("", "x")}), 1)
	expect.Lacks(t, "the notes after an update of validation data", notes, "modifiedAfterSigning")

	if all, err := signatures(t, resave(proved, map[int]string{43: "<</Cert [1]>>"})); err != nil ||
		!errors.Is(all[0].Err, formats.ErrTampered) {
		t.Errorf("an object of a page among the proofs: %+v, %v", all, err)
	}

	// Where pages share their resources with the form, a drawing there is seen.
	shared := sign(t, s, document(with(map[int]string{
		1:  "<</Type /Catalog /Pages 2 0 R /AcroForm 20 0 R>>",
		3:  "<</Type /Page /Parent 2 0 R /Contents 4 0 R /Resources 21 0 R>>",
		20: "<</Fields [] /DR 21 0 R>>",
		21: "<</XObject <</A 24 0 R>> /Font <</F 5 0 R>>>>",
		24: stream("/Subtype /Form /BBox [0 0 9 9]", "0 0 9 9 re f"), 30: stream("/Subtype /Form /BBox [0 0 99 99]", "0 0 99 99 re f"),
	})))

	all, err := signatures(t, resave(shared, map[int]string{21: "<</XObject <</A 30 0 R>> /Font <</F 5 0 R>>>>"}))
	if err != nil || !errors.Is(all[0].Err, formats.ErrTampered) {
		t.Errorf("a drawing on a page: %+v, %v", all, err)
	}
}

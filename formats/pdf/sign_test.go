package pdf_test

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// contract returns a form with fields to sign and to fill in.
func contract() []byte {
	return document(with(map[int]string{
		1:  "<</Type /Catalog /Pages 2 0 R /AcroForm 20 0 R>>",
		3:  "<</Type /Page /Parent 2 0 R /Contents 4 0 R /Resources <</Font <</F 5 0 R>>>> /Annots [22 0 R 24 0 R 25 0 R 26 0 R 27 0 R]>>",
		20: "<</Fields [21 0 R 23 0 R 25 0 R 26 0 R 27 0 R]>>",
		21: "<</T (party) /Kids [22 0 R]>>", // a group: its field inherits the kind
		22: "<</T (seller) /Parent 21 0 R /FT /Sig /Subtype /Widget /Rect [300 100 100 50] /P 3 0 R /Lock <</Type /SigFieldLock /Action " +
			"/Include /Fields [(amount)]>>>>",
		23: "<</T <feff004b00e40075006600650072> /FT /Sig /Kids [24 0 R]>>", // the widget is an object of its own
		24: "<</Parent 23 0 R /Subtype /Widget /Rect [300 200 500 250] /P 3 0 R>>",
		25: "<</T (amount) /FT /Tx /Subtype /Widget /Rect [0 0 90 9] /P 3 0 R>>",
		26: "<</T (remark) /FT /Tx /Subtype /Widget /Rect [0 0 90 9] /P 3 0 R>>",
		27: "<</T (strict) /FT /Sig /Subtype /Widget /Rect [0 0 0 0] /SV <</Ff 1 /Filter /Other>> /P 3 0 R>>",
	}))
}

// Fields that the author made are signed in their places, in whatever way they are written.
func TestExistingFields(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for name, b := range map[string][]byte{"classic": contract(), "streams": qpdf(t, contract(), "--object-streams=generate")} {
		t.Run(name, func(t *testing.T) {
			one := sign(t, s, b, "field", "party.seller")
			two := sign(t, s, one, "field", "Käufer", "text", "seen")
			notes := valid(t, two, 2)
			expect.Contains(t, "our verifier: notes", notes, `further signature "Käufer"`)
			expect.Lacks(t, "our verifier: notes", notes, "modifiedAfterSigning")

			out := pdfsig(t, two, s)
			if strings.Count(out, "Signature is Valid.") != 2 {
				t.Errorf("pdfsig: want two valid signatures:\n%s", out)
			}
			expect.Contains(t, "pdfsig: output", out, "Signature Field Name: party.seller")
			expect.Lacks(t, "qpdf --check: output", softsigner.Must(t, "", "qpdf", "--check", write(t, two)), "WARNING")
		})
	}
}

func TestNameOfANewFieldIsCheckedAgainstEmptyFields(t *testing.T) {
	prepare := func(field string) (formats.Prepared, error) {
		return pdf.Format{}.Prepare(open(t, contract()), formats.Options{Fields: pairs([]string{"field", field})})
	}

	_, err := prepare("Seller")
	expect.Error(t, "Prepare with the last part of a name", err, `the empty signature field "party.seller"`)

	p, err := prepare("seler")
	expect.Outcome(t, "Prepare with a misspelt name", err, "")
	expect.Contains(t, "the advice", strings.Join(formats.Advice(p), "\n"), `"party.seller"`)
}

func TestVisibleSignatureOnAFormThatNeedsAppearances(t *testing.T) {
	form := func(value string) []byte {
		return document(with(map[int]string{
			1:  "<</Type /Catalog /Pages 2 0 R /AcroForm <</Fields [20 0 R] /NeedAppearances true>>>>",
			3:  "<</Type /Page /Parent 2 0 R /Contents 4 0 R /Resources <</Font <</F 5 0 R>>>> /Annots [20 0 R]>>",
			20: "<</T (remark) /FT /Tx /Subtype /Widget /Rect [0 0 90 9] /P 3 0 R /V " + value + ">>",
		}))
	}
	visible := []string{"rect", "20,20,180,90", "text", "Approved"}

	signed := sign(t, softsigner.New(t, "P-256"), form("<FEFF>"), visible...)
	valid(t, signed, 1)
	expect.Contains(t, "pdftotext", softsigner.Must(t, "", "pdftotext", write(t, signed), "-"), "Approved")

	p, err := pdf.Format{}.Prepare(open(t, form("(filled in)")), formats.Options{Fields: pairs(visible)})
	expect.Outcome(t, "Prepare of a form with a value", err, "")
	expect.Contains(t, "the advice", strings.Join(formats.Advice(p), "\n"), "NeedAppearances")
}

// A field can lock others when it is signed.
func TestLockedFields(t *testing.T) {
	signed := sign(t, softsigner.New(t, "P-256"), contract(), "field", "party.seller")
	fill := func(num int, name string) error {
		all, err := signatures(t,
			resave(signed, map[int]string{num: "<</T (" + name + ") /FT /Tx /Subtype /Widget /Rect [0 0 90 9] /P 3 0 R /V (1)>>"}))
		if err != nil {
			t.Fatal(err)
		}
		return all[0].Err
	}

	if err := fill(25, "amount"); !errors.Is(err, formats.ErrTampered) {
		t.Errorf("a locked field was filled in: %v", err)
	}
	if err := fill(26, "remark"); err != nil {
		t.Errorf("a free field was filled in: %v", err)
	}
}

func TestRefusedWishes(t *testing.T) {
	b := contract()
	signed := sign(t, softsigner.New(t, "P-256"), b, "field", "party.seller")
	for want, o := range map[string]formats.Options{
		"use format cms":                     {Detached: true},
		"no field \"colour\"":                {Fields: pairs([]string{"colour", "red"})},
		"x1 < x2":                            {Fields: pairs([]string{"rect", "9,9,1,1"})},
		"four numbers":                       {Fields: pairs([]string{"rect", "NaN,0,1,1"})},
		"not \"1,2,3\"":                      {Fields: pairs([]string{"rect", "1,2,3"})},
		"no page 3; it has 2 pages":          {Fields: pairs([]string{"rect", "0,0,100,100", "page", "3"})},
		"from 1, not \"0\"":                  {Fields: pairs([]string{"page", "0"})},
		"give its position with rect":        {Fields: pairs([]string{"text", "seen"})},
		"has no '愛' (U+611B)":                {Fields: pairs([]string{"rect", "0,0,100,100", "text", "愛"})},
		"does not fit into 3 × 3":            {Fields: pairs([]string{"rect", "0,0,3,3"})},
		"certify must be 1":                  {Fields: pairs([]string{"certify", "4"})},
		"refuse or allow":                    {Fields: pairs([]string{"active", "maybe"})},
		"\"party.seller\" is already signed": {Fields: pairs([]string{"field", "party.seller"})},
		"\"party\" is a group":               {Fields: pairs([]string{"field", "party"})},
		"must not contain a dot":             {Fields: pairs([]string{"field", "party.buyer"})},
		"\"amount\" is not a signature":      {Fields: pairs([]string{"field", "amount"})},
		"has signature constraints":          {Fields: pairs([]string{"field", "strict"})},
		"omit rect and page":                 {Fields: pairs([]string{"field", "Käufer", "page", "1"})},
		"only the first signature":           {Fields: pairs([]string{"certify", "2"})},
		"cannot be replaced":                 {Replace: true},
		"use SHA-256":                        {Hash: crypto.SHA1},
		"from 1 to 4194304 bytes":            {Reserve: -1},
	} {
		_, err := pdf.Format{}.Prepare(open(t, signed), o)
		expect.ErrorIs(t, "Prepare", err, formats.ErrUnsupported)
		expect.Error(t, "Prepare", err, want)
	}
}

func TestEmbedRefuses(t *testing.T) {
	path := write(t, document(base()))
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	p, err := pdf.Format{}.Prepare(f, formats.Options{Reserve: 100})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Embed(io.Discard, make([]byte, 101)); !errors.Is(err, formats.ErrUnsupported) ||
		!strings.Contains(err.Error(), "Reserve of 101") {
		t.Errorf("signature without room: %v", err)
	}

	if err := p.Embed(io.Discard, make([]byte, 100)); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile(path, bytes.Replace(document(base()), []byte("100"), []byte("999"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	expect.Error(t, "Embed after a change of the file", p.Embed(io.Discard, make([]byte, 100)), "was changed while waiting")
}

func TestFrameRefuses(t *testing.T) {
	good := formats.Statement{Format: "pdf", Hash: "sha256", Digest: make([]byte, 32), Artefact: make([]byte, 32)}
	if _, err := (pdf.Format{}).Frame(good); err != nil {
		t.Error(err)
	}

	for _, bad := range []formats.Statement{
		{Format: "cms", Hash: "sha256", Digest: good.Digest, Artefact: good.Artefact},
		{Format: "pdf", Hash: "sha512", Digest: good.Digest, Artefact: good.Artefact},
		{Format: "pdf", Hash: "sha256", Digest: good.Digest, Artefact: good.Artefact, Fields: map[string]string{"reason": "x"}},
	} {
		_, err := (pdf.Format{}).Frame(bad)
		expect.ErrorIs(t, fmt.Sprintf("Frame(%+v)", bad), err, formats.ErrStatement)
	}
}

func TestUnsigned(t *testing.T) {
	_, err := signatures(t, contract())
	expect.ErrorIs(t, "Signatures", err, formats.ErrUnsigned)
}

// What widely used programs write is signed as it is: entries of objects that do not exist, with an impossible generation
// (MuPDF, and for numbers that are in use old versions of iText), and data after the end, as DOS, proxies and mailers add
// them.
func TestCommonFiles(t *testing.T) {
	s := softsigner.New(t, "P-256")
	plain := document(base())
	for name, b := range map[string][]byte{
		"MuPDF": bytes.Replace(plain, []byte("65535 f"), []byte("65536 f"), 1),
		"iText 1": bytes.Replace(resave(plain, map[int]string{40: ""}), []byte("0000000000 00001 f"),
			[]byte("0000000000 65536 n"), 1),
		"Control-Z":       append(bytes.Clone(plain), 0x1a),
		"comment of HTML": append(bytes.Clone(plain), "<!-- served by proxy 3 -->\r\n"...),
		"blocks":          append(bytes.Clone(plain), make([]byte, 128<<10)...),
		"blocks of text":  append(bytes.Clone(plain), strings.Repeat(" \r\n", 5000)...),
	} {
		signed := sign(t, s, b, "rect", "50,50,250,100")
		if !bytes.HasPrefix(signed, b) {
			t.Errorf("%s: the old bytes changed", name)
		}

		valid(t, signed, 1)
		out := pdfsig(t, signed, s)
		expect.Contains(t, fmt.Sprintf("pdfsig on %v: output", name), out, "Signature is Valid.")
		expect.Contains(t, fmt.Sprintf("pdfsig on %v: output", name), out, "Total document signed")

		before, _ := softsigner.Run(t, "", "qpdf", "--check", write(t, b))
		if out, _ := softsigner.Run(t, "", "qpdf", "--check", write(t, signed)); strings.Count(out,
			"WARNING") > strings.Count(before, "WARNING") {
			t.Errorf("%s: qpdf warns more than it did before signing:\n%s", name, out)
		}
	}

	// Data after a signature is not covered by it.
	if all, err := signatures(t, append(sign(t, s, plain), "<!-- served by proxy 3 -->"...)); err != nil ||
		!errors.Is(all[0].Err, formats.ErrTampered) {
		t.Errorf("data behind a signature: %+v, %v", all, err)
	}

	cut := sign(t, s, plain)
	if all, err := signatures(t, cut[:len(cut)-1]); err != nil || all[0].Err == nil || !strings.Contains(all[0].Err.Error(), "cut off") {
		t.Errorf("without its last byte: got %+v, %v; want a signature that is cut off", all, err)
	}
}

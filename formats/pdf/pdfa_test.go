package pdf_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// archival has Ghostscript write a document of a part of PDF/A. With inks, its output intent is CMYK, and otherwise it has none.
func archival(t *testing.T, part int, inks bool) []byte {
	t.Helper()
	program := "/Times-Roman findfont 12 scalefont setfont 72 700 moveto (Invoice 7) show showpage"
	strategy := "UseDeviceIndependentColor"
	if inks {
		strategy = "CMYK"
		program = `[/_objdef {profile} /type /stream /OBJ pdfmark [{profile} <</N 4>> /PUT pdfmark
			[{profile} (/usr/share/color/icc/ghostscript/default_cmyk.icc) (r) file /PUT pdfmark
			[{Catalog} <</OutputIntents [<</Type /OutputIntent /S /GTS_PDFA1 /OutputConditionIdentifier (press)
			/DestOutputProfile {profile}>>]>> /PUT pdfmark ` + program
	}

	out := filepath.Join(t.TempDir(), "archival.pdf")
	softsigner.Must(t, "", "gs", "-q", "-dBATCH", "-dNOPAUSE", "--permit-file-read=/usr/share/color/icc/ghostscript/",
		fmt.Sprintf("-dPDFA=%d", part), "-sColorConversionStrategy="+strategy, "-sDEVICE=pdfwrite", "-o", out, "-c", program)
	return read(t, out)
}

func TestPDFAIsKept(t *testing.T) {
	tier.Real(t)
	const veraPDF = "../../bin/foreign-pdfa/bin/verapdf"
	if _, err := exec.LookPath(veraPDF); err != nil {
		t.Skip("veraPDF is missing: make bin/foreign-pdfa")
	}

	o := visible("name", "山田 Łukasz", "reason", "Approved", "certify", "2")
	o.Attachments = map[string][]byte{"font": read(t, japaneseFont), "picture": asPNG(t, logo())}

	s := softsigner.New(t, "P-256")
	files := map[string][]byte{}
	for _, part := range []int{1, 2, 3} {
		for _, inks := range []bool{false, true} {
			plain := archival(t, part, inks)
			files[fmt.Sprintf("visible-%d-%t.pdf", part, inks)] = signWith(t, plain, o)
			files[fmt.Sprintf("stamped-%d-%t.pdf", part, inks)] = stamp(t, s, sign(t, s, plain))
		}
	}

	// The validator must notice a fault in a signature: this one is not printed.
	const faulty = "unprinted.pdf"
	files[faulty] = bytes.Replace(files["visible-2-true.pdf"], []byte("/F 132"), []byte("/F 128"), 1)

	dir := t.TempDir()
	for name, b := range files {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	report, _ := softsigner.Run(t, "", veraPDF, "--format", "text", "--verbose", dir) // it fails for the faulty file
	expect.Contains(t, "veraPDF", report, "FAIL "+filepath.Join(dir, faulty))
	if passed := strings.Count(report, "PASS "+dir); passed != len(files)-1 {
		t.Errorf("veraPDF accepts %d documents, want %d:\n%s", passed, len(files)-1, report)
	}
}

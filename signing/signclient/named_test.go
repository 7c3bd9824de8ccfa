package signclient_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/signing/signclient"
	"chancery/test/fake/softsigner"
)

// Where a signed file was asked for, a detached signature is never written: neither over --out nor, silently, beside a file
// that is not what its name says.
func TestSignedFileOrNone(t *testing.T) {
	own := softsigner.New(t, "P-256")
	msi, err := os.ReadFile("../../formats/authenticode/testdata/hello.msi")
	if err != nil {
		t.Fatal(err)
	}

	root := own.RootFile(t)
	zip := "PK\x03\x04" + strings.Repeat("\x00", 40)
	for name, c := range map[string]struct {
		file, content string
		flags         []string // with OUT for a path in the same folder
		code          int
		written       string // what is there afterwards besides the file
	}{
		"signed inside":                   {"setup.msi", string(msi), []string{"--out", "OUT/signed.msi"}, 0, "signed.msi"},
		"an error page":                   {"setup.msi", "<html>404</html>", nil, 1, ""},
		"an error page, to --out":         {"setup.msi", "<html>404</html>", []string{"--out", "OUT/signed.msi"}, 1, ""},
		"an error page, as it is":         {"setup.msi", "<html>404</html>", []string{"--detached"}, 0, "setup.msi.p7s"},
		"an error page, by format":        {"setup.msi", "<html>404</html>", []string{"--format", "cms"}, 0, "setup.msi.p7s"},
		"as it is, over --out":            {"setup.msi", "<html>404</html>", []string{"--detached", "--out", "OUT/signed.msi"}, 2, ""},
		"a kind that the key cannot sign": {"app.jar", zip, nil, 0, "app.jar.p7s"},
		"the same to --out":               {"app.jar", zip, []string{"--out", "OUT/signed.jar"}, 2, ""},
		"Word":                            {"letter.docx", zip, []string{"--out", "OUT/signed.docx"}, 2, ""},
		"Word, beside":                    {"letter.docx", zip, nil, 0, "letter.docx.p7s"},
		"MSIX":                            {"m.msix", zip, []string{"--out", "OUT/other.MSIX"}, 2, ""},
		"APK to a name without an ending": {"d.apk", zip, []string{"--out", "OUT/signed"}, 0, "signed"},
		"XML":                             {"invoice.xml", "<invoice/>", []string{"--out", "OUT/signed.xml"}, 2, ""},
		"text":                            {"notes.txt", "notes", []string{"--out", "OUT/signed.txt"}, 2, ""},
		"text, a signature by name":       {"notes.txt", "notes", []string{"--out", "OUT/signed.p7s"}, 0, "signed.p7s"},
		"text, asked for": {"notes.txt", "notes", []string{"--format", "cms", "--out", "OUT/signature.txt"},
			0, "signature.txt"},
		"no endings":       {"app", "\x7fELF", []string{"--out", "OUT/signed"}, 2, ""},
		"MOF":              {"schema.mof", "class A {};\r\n", nil, 0, ""},
		"help comment":     {"a.ps1", "\ufeff<# help #>\r\nWrite-Output 1\r\n", nil, 0, ""},
		"PowerShell's XML": {"types.ps1xml", "<Types/>\r\n", []string{"--out", "OUT/signed.ps1xml"}, 0, "signed.ps1xml"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			dir := t.TempDir()
			path := filepath.Join(dir, c.file)
			if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
				t.Fatal(err)
			}

			args := []string{path}
			for _, f := range c.flags {
				args = append(args, strings.Replace(f, "OUT", dir, 1))
			}

			code, said := command(t, signclient.SignCommand(&server{t: t, shown: own, signs: own}, "release"), args...)
			if code != c.code {
				t.Errorf("exit code %d, want %d: %s", code, c.code, said)
			}
			if beside := c.code == 0 && slices.Contains([]string{".jar", ".docx", ".apk"}, filepath.Ext(c.file)); strings.Contains(said,
				"stays unsigned") != beside {
				t.Errorf("it is told that the file stays unsigned: %v, want %v", !beside, beside)
			}

			left, err := os.ReadDir(dir)
			if err != nil {
				t.Fatal(err)
			}

			var more []string
			for _, e := range left {
				if e.Name() != c.file {
					more = append(more, e.Name())
				}
			}

			if got := strings.Join(more, " "); got != c.written {
				t.Errorf("written: %q, want %q (%s)", got, c.written, said)
			}

			if c.code == 0 && !strings.Contains(strings.Join(c.flags, " "), "--out") { // in the file, or beside it by its usual name
				if code, said := command(t, signclient.VerifyCommand(named(root)), path, "--offline"); code != 0 {
					t.Errorf("verify exits with %d, want 0: %s", code, said)
				}
			}
		})
	}
}

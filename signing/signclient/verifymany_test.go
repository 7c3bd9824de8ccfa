package signclient_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/registry"
	"chancery/signing/signclient"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// releaseFolder is a folder of files to verify.
type releaseFolder struct {
	t      *testing.T
	dir    string
	signer *softsigner.Signer
}

func newReleaseFolder(t *testing.T) releaseFolder {
	return releaseFolder{t: t, dir: t.TempDir(), signer: softsigner.New(t, "P-256")}
}

func (r releaseFolder) write(name, text string) string {
	r.t.Helper()
	path := filepath.Join(r.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
	return path
}

func (r releaseFolder) signedScript(name string) string {
	r.t.Helper()
	plain := releaseFolder{t: r.t, dir: r.t.TempDir()}.write("plain.ps1", "Write-Output 'hello'\r\n")
	path := r.write(name, "")
	r.signer.Sign(r.t, registry.ByName("powershell"), plain, path, formats.Options{}, false)
	return path
}

func (r releaseFolder) signedText(name string) string {
	r.t.Helper()
	path := r.write(name, "notes\n")
	r.signer.Sign(r.t, registry.ByName("cms"), path, path+".p7s", formats.Options{}, false)
	return path
}

func (r releaseFolder) verify(args ...string) (code int, said string) {
	r.t.Helper()
	roots := func() (string, error) { return r.signer.RootFile(r.t), nil }
	code, said = command(r.t, signclient.VerifyCommand(roots), args...)
	return code, strings.ReplaceAll(said, r.dir+string(filepath.Separator), "")
}

func TestVerifyFolder(t *testing.T) {
	r := newReleaseFolder(t)
	r.signedScript("bin/setup.ps1")
	r.signedText("notes.txt")
	r.write("README", "no signature\n")
	r.write("settings.xml", "<settings/>\n")
	r.write("app.js", "alert(1)\n")
	r.write(".git/hooks/unsigned.ps1", "exit\r\n")

	code, said := r.verify(r.dir, "--offline")
	expect.Equal(t, "the exit code", code, 0)
	expect.Equal(t, "the output", said, "OK: bin/setup.ps1 signed by CN=Test Signer,O=Test\n"+
		"OK: notes.txt signed by CN=Test Signer,O=Test\n"+
		"2 verified, 0 failed, 3 passed over\n")
}

func TestVerifyFolderGoesOnAfterAFailure(t *testing.T) {
	r := newReleaseFolder(t)
	r.write("a-unsigned.ps1", "Write-Output 'hello'\r\n")
	r.signedText("b-changed.txt")
	r.write("b-changed.txt", "other notes\n")
	if err := os.Remove(r.signedText("c-gone.txt")); err != nil {
		t.Fatal(err)
	}
	r.signedScript("d-good.ps1")
	r.write("e-empty.exe", "")
	r.write("f-page.msi", "<html>404")

	code, said := r.verify(r.dir, "--offline")
	expect.Equal(t, "the exit code", code, 7)
	for _, want := range []string{
		"FAILED: a-unsigned.ps1: ", "FAILED: b-changed.txt: ", "FAILED: c-gone.txt.p7s: the file of this signature is missing",
		"OK: d-good.ps1 ", "FAILED: e-empty.exe: ", "FAILED: f-page.msi: ", "1 verified, 5 failed, 0 passed over",
	} {
		expect.Contains(t, "the output", said, want)
	}
}

func TestVerifyFolderFailsWhatWasSigned(t *testing.T) {
	r := newReleaseFolder(t)
	goroot := strings.TrimSpace(softsigner.Must(t, "", "go", "env", "GOROOT"))
	program := filepath.Join(goroot, "src/debug/pe/testdata/gcc-amd64-mingw-exec")
	sources := releaseFolder{t: t, dir: t.TempDir()}
	script := sources.write("plain.js", "WScript.Echo(1)\r\n")
	wide := sources.write("wide.js", "\xff\xfef\x00(\x00)\x00")

	failing := []string{"gone.asc", "gone.sig", "gone.xmlsig", "unsigned.pyd"}
	for name, c := range map[string]struct{ format, plain, before, after string }{
		"appended.js":   {"jscript", script, "", "run()\r\n"},
		"wide.js":       {"jscript", wide, "", "g\x00(\x00)\x00"},
		"two-blocks.js": {"jscript", script, "// SIG // Begin signature block\r\n", ""},
		"appended.node": {"pe", program, "", "payload"},
		"appended.bin":  {"pe", program, "", "payload"},
	} {
		path := r.write(name, "")
		r.signer.Sign(t, registry.ByName(c.format), c.plain, path, formats.Options{}, false)
		r.write(name, c.before+readText(t, path)+c.after)
		failing = append(failing, name)
	}
	r.write("unsigned.pyd", readText(t, program))
	r.write("gone.asc", "\ufeff-----BEGIN PGP SIGNATURE-----\r\n")
	r.write("gone.sig", "\x01\x02")
	r.write("gone.xmlsig", "<ds:Signature ")

	r.write("unsigned.bin", readText(t, program))
	r.write("linux.node", "\x7fELF")
	r.write("keys.asc", "-----BEGIN PGP PUBLIC KEY BLOCK-----\n")
	r.write("tool.js", `const marker = "// SIG // Begin signature block"`)
	r.write("initials.txt", "MZ"+strings.Repeat(" wrote this.", 10))

	code, said := r.verify(r.dir, "--offline")
	expect.Equal(t, "the exit code", code, 7)
	expect.Contains(t, "the output", said, "0 verified, 9 failed, 5 passed over")
	for _, name := range failing {
		expect.Contains(t, "the output", said, "FAILED: "+name+": ")
	}
}

func readText(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestVerifyNamedFilesAsJSON(t *testing.T) {
	r := newReleaseFolder(t)
	notes := r.signedText("notes.txt")
	code, said := r.verify(notes, notes+".p7s", r.write("README", "no signature\n"), filepath.Join(r.dir, "gone"), "--offline", "--json")
	expect.Equal(t, "the exit code", code, 7)

	var report struct {
		Valid            bool
		Verified, Failed int
		Files            []struct {
			File, Problem string
			Valid         bool
		}
	}
	if err := json.NewDecoder(strings.NewReader(said)).Decode(&report); err != nil {
		t.Fatalf("reading %s: %v", said, err)
	}
	if report.Valid || report.Verified != 1 || report.Failed != 2 || len(report.Files) != 3 || report.Files[1].Problem == "" {
		t.Errorf("the report = %+v, want notes.txt verified, and two files failed with their problems", report)
	}
}

// Windows leaves patterns to the program.
func TestVerifyPattern(t *testing.T) {
	r := newReleaseFolder(t)
	r.signedScript("setup.ps1")

	code, said := r.verify(filepath.Join(r.dir, "*.ps1"), "--offline")
	expect.Equal(t, "the exit code", code, 0)
	expect.Contains(t, "the output", said, "1 verified, 0 failed")
}

func TestVerifyFolderWithNothingToVerify(t *testing.T) {
	r := newReleaseFolder(t)
	r.write("README", "no signature\n")

	code, said := r.verify(r.dir)
	expect.Equal(t, "the exit code", code, 7)
	expect.Contains(t, "the output", said, "no file has a signature")

	code, _ = r.verify(r.dir, "--sig", "README.p7s")
	expect.Equal(t, "the exit code with --sig", code, 2)
}

func TestVerifyFetchesEachCRLOnce(t *testing.T) {
	for name, c := range map[string]struct {
		status, code int
		ends         time.Duration
		says         string
	}{
		"a compromise":                 {http.StatusOK, 7, time.Hour, "0 verified, 3 failed"},
		"on a CRL that is out of date": {http.StatusOK, 7, -time.Minute, "0 verified, 3 failed"},
		"no CRL":                       {http.StatusNotFound, 0, time.Hour, "could not be determined"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReleaseFolder(t)
			signer := *r.signer.Chain[0]
			entry := x509.RevocationListEntry{SerialNumber: signer.SerialNumber, RevocationTime: time.Now(), ReasonCode: 1}
			crl, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
				Number: big.NewInt(1), ThisUpdate: time.Now().Add(-time.Hour), NextUpdate: time.Now().Add(c.ends),
				RevokedCertificateEntries: []x509.RevocationListEntry{entry},
			}, r.signer.Issuer(), r.signer.IssuerKey)
			if err != nil {
				t.Fatal(err)
			}

			var fetched atomic.Int32
			host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				fetched.Add(1)
				w.WriteHeader(c.status)
				w.Write(crl)
			}))
			defer host.Close()

			signer.CRLDistributionPoints = []string{host.URL + "/issuing.crl"}
			der, err := x509.CreateCertificate(rand.Reader, &signer, r.signer.Issuer(), signer.PublicKey, r.signer.IssuerKey)
			if err == nil {
				r.signer.Chain[0], err = x509.ParseCertificate(der)
			}
			if err != nil {
				t.Fatal(err)
			}

			code, said := r.verify(r.signedText("a"), r.signedText("b"), r.signedScript("c.ps1"))
			expect.Equal(t, "the exit code", code, c.code)
			expect.Contains(t, "the output", said, c.says)
			expect.Equal(t, "requests for the CRL", fetched.Load(), 1)
		})
	}
}

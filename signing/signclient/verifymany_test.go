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
	"chancery/test/fake/packages"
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

func TestVerifyFolderSkipsOnlyWhatIsExcluded(t *testing.T) {
	r := newReleaseFolder(t)
	r.signedScript("bin/setup.ps1")
	r.signedText("notes.txt")
	unsigned := []string{"README.md", "bin/settings.xml", "docs/drafts/app.js", ".git/hooks/run"}
	for _, name := range unsigned {
		r.write(name, "no signature\n")
	}

	code, said := r.verify(r.dir, "--offline")
	expect.Equal(t, "the exit code", code, 7)
	for _, name := range unsigned {
		expect.Contains(t, "the output", said, "FAILED: "+name+": ")
	}

	code, said = r.verify(r.dir, "--offline", "--exclude=*.md", "--exclude=*.xml", "--exclude=docs/drafts/", "--exclude=.git")
	expect.Equal(t, "the exit code with exclusions", code, 0)
	expect.Equal(t, "the output with exclusions", said, "OK: bin/setup.ps1 signed by CN=Test Signer,O=Test\n"+
		"OK: notes.txt signed by CN=Test Signer,O=Test\n"+
		"2 verified, 0 failed, 4 excluded\n")
}

func TestVerifyFolderFailsWhatWasAdded(t *testing.T) {
	for _, added := range []string{"setup.ps1.p7s", "notes.txt.sig", "notes.txt.p7s.p7s", "link-to-folder", "link-to-nothing"} {
		t.Run(added, func(t *testing.T) {
			r := newReleaseFolder(t)
			r.signedScript("setup.ps1")
			r.signedText("notes.txt")

			if target, isLink := map[string]string{"link-to-folder": t.TempDir(), "link-to-nothing": "gone"}[added]; isLink {
				expect.Outcome(t, "Symlink", os.Symlink(target, filepath.Join(r.dir, added)), "")
			} else {
				r.write(added, "echo unsigned\n")
			}

			code, said := r.verify(r.dir, "--offline")
			expect.Equal(t, "the exit code", code, 7)
			expect.Contains(t, "the output", said, added+": ")
		})
	}
}

func TestASignedFolderVerifies(t *testing.T) {
	r := newReleaseFolder(t)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	r.write("setup.ps1", "Write-Output 'hello'\r\n")
	r.write("tools.zip", string(packages.ZIP(t, packages.File{Name: "a.ps1", Content: "Write-Host a"})))
	for _, name := range []string{"README", ".htaccess", "lib/libapp.so.1", "KEYS.asc"} {
		r.write(name, name)
	}
	r.write("empty", "")
	expect.Outcome(t, "Symlink", os.Symlink("libapp.so.1", filepath.Join(r.dir, "lib/libapp.so")), "")
	expect.Outcome(t, "Symlink", os.Symlink("lib", filepath.Join(r.dir, "lib64")), "")

	for _, run := range []string{"first", "second"} {
		sign := signclient.SignCommand(&server{t: t, shown: r.signer, signs: r.signer}, "release")
		code, said := command(t, sign, r.dir, "--inside")
		expect.Equal(t, "the exit code of the "+run+" run: "+said, code, 0)

		code, said = r.verify(r.dir, "--offline")
		expect.Equal(t, "the exit code of verify: "+said, code, 0)
		expect.Contains(t, "the output of verify", said, "8 verified, 0 failed")
		r.write("README", "changed before the next run")
	}
}

func TestSigningAFolderKeepsTheDetachedSignaturesOfOthers(t *testing.T) {
	r := newReleaseFolder(t)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	r.write("README", "ours")
	signature := r.signedText("upstream.tar") + ".p7s"
	before := readText(t, signature)

	ours := softsigner.New(t, "P-256")
	template := *ours.Chain[0]
	template.RawSubject = nil
	template.Subject.CommonName = "Ours"
	der, err := x509.CreateCertificate(rand.Reader, &template, ours.Issuer(), template.PublicKey, ours.IssuerKey)
	expect.Outcome(t, "CreateCertificate", err, "")
	ours.Chain[0], err = x509.ParseCertificate(der)
	expect.Outcome(t, "ParseCertificate", err, "")

	code, said := command(t, signclient.SignCommand(&server{t: t, shown: ours, signs: ours}, "release"), r.dir)
	expect.Equal(t, "the exit code", code, 2)
	expect.Contains(t, "the output", said, "upstream.tar has another signer's detached signature")
	expect.Equal(t, "upstream's signature", readText(t, signature), before)
}

func TestSigningAFolderRefusesALinkThatLeadsOut(t *testing.T) {
	r := newReleaseFolder(t)
	r.write("README", "ours")
	expect.Outcome(t, "Symlink", os.Symlink(t.TempDir(), filepath.Join(r.dir, "vendor")), "")

	ours := softsigner.New(t, "P-256")
	code, said := command(t, signclient.SignCommand(&server{t: t, shown: ours, signs: ours}, "release"), r.dir)
	expect.Equal(t, "the exit code", code, 2)
	expect.Contains(t, "the output", said, "vendor is not a file of this folder")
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
		"FAILED: a-unsigned.ps1: ", "FAILED: b-changed.txt: ", "FAILED: c-gone.txt.p7s: this is a detached signature",
		"OK: d-good.ps1 ", "FAILED: e-empty.exe: ", "FAILED: f-page.msi: ", "1 verified, 5 failed, 0 excluded",
	} {
		expect.Contains(t, "the output", said, want)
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

	code, said := r.verify(r.dir, "--exclude", "*")
	expect.Equal(t, "the exit code", code, 7)
	expect.Contains(t, "the output", said, "there is no file to verify")

	code, _ = r.verify(r.dir, "--sig", "README.p7s")
	expect.Equal(t, "the exit code with --sig", code, 2)
}

func TestVerifyFetchesEachCRLOnce(t *testing.T) {
	for name, c := range map[string]struct {
		status, code int
		ends         time.Duration
		says         string
		signCode     int
	}{
		"a compromise":                 {http.StatusOK, 7, time.Hour, "0 verified, 3 failed", 7},
		"on a CRL that is out of date": {http.StatusOK, 7, -time.Minute, "0 verified, 3 failed", 0},
		"no CRL":                       {http.StatusNotFound, 8, time.Hour, "add --offline", 0},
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

			// Signing refuses what it can see to be revoked, and does not depend on the CRL.
			unsigned := r.write("new.txt", "new")
			code, said := command(t, signclient.SignCommand(&server{t: t, shown: r.signer, signs: r.signer}, "release"), unsigned)
			expect.Equal(t, "the exit code of sign: "+said, code, c.signCode)
			fetched.Store(0)

			code, said = r.verify(r.signedText("a"), r.signedText("b"), r.signedScript("c.ps1"))
			expect.Equal(t, "the exit code", code, c.code)
			expect.Contains(t, "the output", said, c.says)
			expect.Equal(t, "requests for the CRL", fetched.Load(), 1)
		})
	}
}

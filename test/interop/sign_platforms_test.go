package interop

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
)

// platformBlocks begins the names of the blocks that TestSignPlatformPackages runs.
const platformBlocks = "platform-"

// TestSignPlatformPackages does what docs/signing/README.md tells, and has each platform's verifier evaluate the result.
func TestSignPlatformPackages(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	s.Start()
	certifyByRSA(s)
	s.Decided("key", "create", "release", "--purpose", "code", "--algorithm", "RSA-3072")

	st := newSignStation(s)
	t.Run("MSIX", func(t *testing.T) { signsMSIX(st.with(t)) })
	t.Run("scripts", func(t *testing.T) { signsHostScripts(st.with(t)) })
	t.Run("NuGet", func(t *testing.T) { signsNuGet(st.with(t)) })
	t.Run("Android", func(t *testing.T) { signsAPK(s, st.with(t)) })
	t.Run("others", func(t *testing.T) { keepsVendorsSignature(st.with(t)) })
	t.Run("Android, approved", func(t *testing.T) { signsAPKWithOneApproval(s, st.with(t)) })

	for _, m := range tested.FindAllStringSubmatch(string(st.read(filepath.Join(signingPages, "README.md"))), -1) {
		if strings.HasPrefix(m[1], platformBlocks) {
			expect.Equal(t, "whether a test runs the block "+m[1], st.used["README "+m[1]], true)
		}
	}
	if rep := s.AuditVerify(); rep.Orphans != 0 || rep.Failed != 0 {
		t.Errorf("audit verify = %+v, want no orphans and no failures", rep)
	}
}

// certifyByRSA has an RSA issuer certify the keys for code and timestamps, as NuGet needs.
func certifyByRSA(s *site.Site) {
	s.RunCeremony(s.TempFile("rsa.yaml", "ceremony: RSA\nsteps:\n"+
		"- intermediate: {name: rsa-issuing, issuer: root, algorithm: RSA-3072, subject: {O: Example, CN: Example RSA CA}}\n"))

	policies := map[string]string{}
	for _, name := range []string{"code-signing", "time-stamping"} {
		profile := s.Command(0, "profile", "show", name)
		policies["profiles/"+name] = strings.Replace(profile, "{", `{"issuers": ["rsa-issuing"],`, 1)
	}
	s.PutInForce(policies)
}

// refuses runs a verifier that must fail for a reason.
func (st *signStation) refuses(reason, name string, args ...string) {
	st.t.Helper()
	out, code := program.Run(st.t, st.env, name, args...)
	if code == 0 || !strings.Contains(out, reason) {
		st.t.Errorf("%s on a changed file: exit code %d, want a failure with %q:\n%s", name, code, reason, out)
	}
}

// firstFilesTime is a byte of an archive that only a signature protects.
const firstFilesTime = 10

func signsMSIX(st *signStation) {
	hello := packages.File{Name: "hello.txt", Content: "hello"}
	path := st.file("app.msix", packages.MSIX(st.t, "CN=Somebody", hello))
	expect.Contains(st.t, "the refusal", st.run(1, "sign", path, "--key", "release"),
		`write Publisher="CN=&quot;Code signing, key release&quot;, O=Example"`)

	st.file("app.msix", packages.MSIX(st.t, `CN="Code signing, key release", O=Example`, hello))
	st.says("README", "platform-msix", "app.msix (msix)", "Timestamp Server Signature verification: ok", "Succeeded")
	st.run(0, "verify", path)

	st.tampered(path, firstFilesTime)
	st.refuses("MISMATCH", "osslsigncode", "verify", "-CAfile", filepath.Join(st.dir, "root.pem"), "-in", path)
}

func signsHostScripts(st *signStation) {
	vbs, js := st.file("logon.vbs", []byte("WScript.Echo 1\r\n")), st.file("logon.js", []byte("WScript.Echo(1);\r\n"))
	expect.Contains(st.t, "sign without a format", st.run(0, "sign", js, "--key", "release"), "needs --format jscript")
	expect.Equal(st.t, "the script", string(st.read(js)), "WScript.Echo(1);\r\n")

	st.says("README", "platform-scripts", "logon.vbs (vbscript)", "logon.js (jscript)", "OK: logon.js")
	st.run(0, "verify", vbs)
	st.tampered(vbs, 3)

	macros := st.file("report.xlsm", packages.ZIP(st.t, packages.File{Name: "xl/vbaProject.bin"}))
	expect.Contains(st.t, "sign of macros", st.run(0, "sign", macros, "--key", "release"), "itself stays unsigned")
}

func signsNuGet(st *signStation) {
	st.used["formats nuget"] = true
	dotnet := trustingDotnet(st)
	path := st.file("Example.1.0.0.nupkg", packages.NuGet(st.t, packages.File{Name: "lib/net8.0/Example.dll", Content: "MZ"}))

	out := st.says("README", "platform-nuget", "Example.1.0.0.nupkg (nuget)", "Signature type: Author")
	expect.Lacks(st.t, "dotnet nuget verify", out, "NU3027") // no timestamp
	st.run(0, "verify", path)

	st.tampered(path, firstFilesTime)
	st.refuses("NU3008", dotnet, "nuget", "verify", "--all", path)
}

// trustingDotnet puts a .NET SDK that trusts the CA's root into the station's PATH, and returns its program. NuGet reads its roots
// from beside its own files, so these are copied.
func trustingDotnet(st *signStation) string {
	installed := repo.Path("bin", "foreign-dotnet", "lib", "dotnet")
	sdks, _ := filepath.Glob(filepath.Join(installed, "sdk", "*")) // the pattern is well-formed
	if len(sdks) == 0 {
		st.t.Skip("the .NET SDK is missing; make bin/foreign-dotnet")
	}

	own := filepath.Join(st.dir, "dotnet")
	sdk := filepath.Join("dotnet", "sdk", filepath.Base(sdks[0]))
	for _, list := range []string{"codesignctl.pem", "timestampctl.pem"} {
		st.file(filepath.Join(sdk, "trustedroots", list), st.read(filepath.Join(st.dir, "root.pem")))
	}
	program.Must(st.t, nil, "cp", filepath.Join(installed, "dotnet"), own)
	program.Must(st.t, nil, "ln", "-s", filepath.Join(installed, "host"), filepath.Join(installed, "shared"), own)
	program.Must(st.t, nil, "find", sdks[0], "-mindepth", "1", "-maxdepth", "1", "!", "-name", "trustedroots",
		"(", "-type", "d", "-exec", "ln", "-s", "-t", filepath.Join(st.dir, sdk), "{}", "+",
		"-o", "-exec", "cp", "-t", filepath.Join(st.dir, sdk), "{}", "+", ")")

	st.env = append(slices.Clone(st.env),
		"PATH="+strings.Join([]string{own, filepath.Dir(st.program), os.Getenv("PATH")}, ":"), "DOTNET_CLI_HOME="+st.dir,
		"DOTNET_CLI_TELEMETRY_OPTOUT=1", "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true", "NUGET_CERT_REVOCATION_MODE=offline",
		"DOTNET_NOLOGO=1", "DOTNET_GENERATE_ASPNET_CERTIFICATE=false", "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1")
	return filepath.Join(own, "dotnet")
}

// androidPolicies finds the policy files that the manual has for Android.
var androidPolicies = regexp.MustCompile("(?s)```yaml\n# (policies/\\S+)\n(.*?)```")

func signsAPK(s *site.Site, st *signStation) {
	bundle := st.file("app.aab", packages.ZIP(st.t, packages.File{Name: "BundleConfig.pb"}))
	expect.Contains(st.t, "sign without a format", st.run(0, "sign", bundle, "--key", "release"), "--format jar")
	expect.Contains(st.t, "sign with the usual certificate",
		st.run(0, "sign", bundle, "--key", "release", "--format", "jar", "--out", filepath.Join(st.dir, "short.aab")), "2033-10-22")

	s.Decided("key", "create", "android", "--purpose", "code", "--algorithm", "P-256")
	for _, file := range androidPolicies.FindAllStringSubmatch(string(st.read(filepath.Join(signingPages, "README.md"))), -1) {
		st.file(file[1], []byte(file[2]))
	}
	apply := []string{"apply", "-f", filepath.Join(st.dir, "policies")}
	expect.Contains(st.t, "the request", s.Command(0, append(apply, "--dry-run")...), "a new certificate from root, valid until")
	s.Decided(apply...)
	expect.Lacks(st.t, "sign with the long certificate", st.says("README", "platform-aab", "app.aab (jar)"), "Google Play")
	expect.Outcome(st.t, "removing the detached signature", os.Remove(bundle+".p7s"), "")
	expect.Contains(st.t, "verify without a format", st.run(7, "verify", bundle), "--format jar")

	path := st.file("app.apk", packages.APK(st.t, 24, packages.File{Name: "classes.dex", Content: "dex"}))
	out := st.run(0, "sign", path, "--key", "release", "--out", filepath.Join(st.dir, "short.apk"))
	expect.Contains(st.t, "sign without a certificate", out, "only with the same certificate")
	expect.Contains(st.t, "sign with the usual certificate", out, "2033-10-22")

	out = st.says("README", "platform-apk", "app.apk (apk)", "(APK Signature Scheme v2): true", "(APK Signature Scheme v3): true")
	expect.Lacks(st.t, "sign with a certificate", out, "only with the same certificate")
	expect.Lacks(st.t, "sign with the long certificate", out, "Google Play")
	st.run(0, "verify", path)

	st.tampered(path, firstFilesTime)
	st.refuses("digest mismatch", "apksigner", "verify", path)

	s.PutInForce(map[string]string{"signing/later": `{"profile": "android"}`})
	out, _ = s.Try("key", "create", "later", "--purpose", "code", "--algorithm", "P-384")
	expect.Contains(st.t, "a key of an algorithm that the profile lacks", out, "profile android")

	serial := site.Certificate(st.t, filepath.Join(st.dir, "android.pem")).SerialNumber.Text(16)
	s.Decided("key", "destroy", "android")
	expect.Contains(st.t, "the certificate of the destroyed key", s.Command(0, "cert", "show", serial), "cessationOfOperation")
}

// signsAPKWithOneApproval checks that the two uses of the key need one vote, and count once.
func signsAPKWithOneApproval(s *site.Site, st *signStation) {
	s.Decided("key", "create", "approved", "--purpose", "code", "--algorithm", "P-256")
	s.PutInForce(map[string]string{"signing/approved": `{"approval": true, "checked": false, "total": 1}`})
	path := st.file("app.apk", packages.APK(st.t, 24))

	pinned := st.file("android.pem", []byte(st.run(0, "policy", "explain", "approved", "--public")))
	sign := []string{"sign", path, "--key", "approved", "--apk-certificate", pinned}

	out := st.run(5, sign...)
	request := regexp.MustCompile(`--request ((\S+)@\S+Z)`).FindStringSubmatch(out)
	if request == nil {
		st.t.Fatalf("sign names no request:\n%s", out)
	}
	s.Approve(request[2])

	st.run(0, append(sign, "--request", request[1])...)
	program.Must(st.t, st.env, "apksigner", "verify", path)
}

func keepsVendorsSignature(st *signStation) {
	vendor := softsigner.New(st.t, "P-256")
	goroot := strings.TrimSpace(program.Must(st.t, nil, "go", "env", "GOROOT"))
	path := filepath.Join(st.dir, "vendor.dll")
	program.Must(st.t, nil, "osslsigncode", "sign", "-certs", vendor.ChainFile(st.t), "-key", vendor.KeyFile(st.t),
		"-in", filepath.Join(goroot, "src/debug/pe/testdata/gcc-amd64-mingw-exec"), "-out", path)

	st.says("README", "platform-others", "Test Signer,O=Test\" stays", "Number of verified signatures: 2")
	program.Must(st.t, nil, "osslsigncode", "verify", "-CAfile", vendor.RootFile(st.t), "-in", path)

	st.run(0, "verify", path)

	st.run(0, "sign", path, "--key", "release", "--replace")
	expect.Equal(st.t, "whether the vendor's signature is left", bytes.Contains(st.read(path), vendor.Chain[0].Raw), false)
}

// signsSourcePackage is a part of TestSignFiles, which has the key for OpenPGP.
func signsSourcePackage(st *signStation) {
	list := func(format, columns, path string) []byte {
		content, name := st.read(path), filepath.Base(path)
		return fmt.Appendf(nil, "Format: %s\nSource: hello\nVersion: 1\nChecksums-Sha256:\n %x %d %s\nFiles:\n %x %[3]d %[6]s%[4]s\n",
			format, sha256.Sum256(content), len(content), name, md5.Sum(content), columns)
	}
	dsc := st.file("hello_1.dsc", list("1.0", "", st.file("hello_1.tar.gz", []byte("sources"))))
	st.file("hello_1.changes", list("1.8", "misc optional ", dsc))

	st.says("README", "dsc", "All files validated successfully")
	st.run(0, "sign", dsc, "--key", "packages") // its own signature needs no --replace
	st.tampered(dsc, bytes.Index(st.read(dsc), []byte("hello")), "--keyring", filepath.Join(st.dir, "packages.asc"))
	st.refuses("failed signature check", "dscverify", "--no-default-keyrings", "--keyring", filepath.Join(st.dir, "packages.gpg"), dsc)
}

package interop

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/internal/certfile"
	"chancery/test/fake/pqhsm"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// testingPackages returns the folder into which the Makefile unpacks packages of Debian testing.
func testingPackages(t testing.TB, folder string) string {
	t.Helper()
	root, err := filepath.EvalSymlinks(repo.Path("bin", folder))
	if err == nil {
		return root
	}

	// CI expects the first skip and not the second.
	if release, _ := os.ReadFile("/etc/os-release"); !strings.Contains(string(release), "\nID=debian\n") {
		t.Skip("only Debian has a mirror with Debian testing")
	}
	t.Skipf("the packages of Debian testing are missing (%v); make bin/%s", err, folder)
	return ""
}

// overlayLibraries returns the shell command that lays the libraries of a folder of packages over the machine's, in a mount namespace.
// A module of Debian testing needs its newer C library, and so does every program that loads it.
func overlayLibraries(t testing.TB, root string) string {
	t.Helper()

	theirs := filepath.Dir(library(t, root+"/usr/lib/*/libc.so.6", "the packages of Debian testing"))
	ours := strings.TrimPrefix(theirs, root)
	command := fmt.Sprintf("mount -t overlay -o 'lowerdir=%s:%s' overlay %[2]s", theirs, ours)

	program.NeedNamespaces(t)
	if out, code := program.Run(t, nil, "unshare", "--map-root-user", "--mount", "sh", "-c", command); code != 0 {
		t.Skipf("this test needs overlay mounts in a user namespace: %s", out)
	}

	return command
}

// testingNSS returns a database of the NSS of Debian testing.
func testingNSS(t testing.TB, dir string) site.Device {
	root := testingPackages(t, "debian-testing")
	d := nss(t, dir)
	d.Module = library(t, root+"/usr/lib/*/libsoftokn3.so", "libnss3")
	d.Enter = "unshare --map-root-user --mount sh " + site.SecretFile(t, dir, "enter", overlayLibraries(t, root)+` && exec "$@"`)
	return d
}

func testingOpenCryptoki(t testing.TB, _ string) site.Device {
	root := testingPackages(t, "debian-testing")

	// The library finds the daemon's shared memory by the path of its program.
	daemon := fmt.Sprintf("mount -t overlay -o 'lowerdir=%s/usr/sbin:/usr/sbin' overlay /usr/sbin", root)
	return openCryptokiIn(t, root, overlayLibraries(t, root)+"\n"+daemon)
}

// onDevice returns a site, yet to be initialized, whose program can reach the device.
func onDevice(t *testing.T, device func(testing.TB, string) site.Device) *site.OnDevices {
	p := site.NewOnDevices(t)
	p.Hsm = device(t, filepath.Join(p.Dir, "hsm"))
	p.Bin = p.Hsm.Program(t, program.Chancery)
	p.Reconfigure()
	return p
}

// TestModulesWithMLDSA takes two modules of others from an empty token to a hierarchy of ML-DSA CAs, and has OpenSSL and NSS verify
// what it signs. It names no versions, because those of Debian testing move on.
func TestModulesWithMLDSA(t *testing.T) {
	tier.Real(t)

	for name, d := range map[string]struct {
		make    func(testing.TB, string) site.Device
		verdict string
		more    func(*site.OnDevices)
	}{
		"opencryptoki": {testingOpenCryptoki, site.AsNative, func(p *site.OnDevices) { checkEncryption(p, true); importIsRefused(p) }},
		"nss":          {testingNSS, "**not usable**", nssVerifies},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			openssl := pqhsm.OpenSSL(t)
			p := onDevice(t, d.make)
			at := func(name string) string { return filepath.Join(p.Dir, name) }

			doctor := program.Must(t, nil, p.Bin, "doctor", "--config", p.Config)
			expect.Contains(t, "doctor", doctor, "post-quantum: ML-DSA-44, ML-DSA-65, ML-DSA-87")

			// The exit code follows the verdict.
			program.Run(t, nil, p.Bin, "hsm", "qualify", "--config", p.Config, "--hsm", "one", "--timeout", "2m",
				"--algorithms", "ML-DSA-44,ML-DSA-65,ML-DSA-87", "--out", at("report.md"), "--profile", at("profile.json"))
			expect.Contains(t, "the qualification's report", string(must1(os.ReadFile(at("report.md")))), d.verdict)
			expect.Lacks(t, "the profile, which lists what the device lacks", string(must1(os.ReadFile(at("profile.json")))), "ML-DSA")

			p.Init()
			p.Start()
			mldsaHierarchy(p)
			p.Run(0, "cert", "issue", "gone.example.lab", "--issuer", "pq-issuing", "--key-type", "ML-DSA-44", "--out", at("gone"))

			// All that follows is signed by workers that have found the keys on the token again.
			p.S.Stop()
			p.Start()
			p.Run(0, "cert", "issue", "www.example.lab", "--issuer", "pq-issuing", "--key-type", "ML-DSA-65", "--out", at("www"))
			p.Write("roots.pem", string(p.S.Published("/roots.pem?include=post-quantum")))
			p.Write("issuer.pem", string(certfile.PEM(p.S.Published("/ca/pq-issuing.cer"))))

			openSSLVerifiesCertificates(p, openssl)
			openSSLVerifiesCMS(p, openssl)
			d.more(p)
			p.VerifyAll()
		})
	}
}

// mldsaHierarchy runs the ceremony of the manual, without its step for ACME.
func mldsaHierarchy(p *site.OnDevices) {
	page := string(must1(os.ReadFile(repo.Path("docs", "certificates", "post-quantum.md"))))
	file := p.Write("pq.yaml", regexp.MustCompile("(?s)```yaml\n(ceremony: .*?)- acme_profile").FindStringSubmatch(page)[1])

	for {
		out, code := p.Try("ceremony", "run", file, "--no-wait")
		if code == 0 {
			return
		}

		id := regexp.MustCompile(`(?m)^(\S+) waits for `).FindStringSubmatch(out)
		if id == nil {
			p.T.Fatalf("ceremony run: exit code %d\n%s", code, out)
		}
		if shown := p.Approve(id[1]); shown.State != "done" {
			p.T.Fatalf("a step of the ceremony is %s, want done: %s", shown.State, shown.Reason)
		}
	}
}

// openSSLVerifiesCertificates revokes gone.pem, and has OpenSSL check it and www.pem by their chain, the CRLs and OCSP.
func openSSLVerifiesCertificates(p *site.OnDevices, openssl string) {
	t := p.T
	at := func(name string) string { return filepath.Join(p.Dir, name) }

	serial := fmt.Sprintf("%x", site.Certificate(t, at("gone.pem")).SerialNumber.Bytes())
	p.Run(0, "cert", "revoke", serial, "--cause", "superseded")
	await.Until(t, "it is on the CRL", func() bool { return p.S.OnCRL("pq-issuing", serial) })
	crls := p.Write("crls.pem", string(p.S.Published("/crl/pq-issuing/all.pem")))

	for name, want := range map[string]struct{ chain, ocsp string }{
		"www.pem": {": OK", ": good"}, "gone.pem": {"certificate revoked", ": revoked"},
	} {
		out, _ := program.Run(t, nil, openssl, "verify", "-x509_strict", "-CAfile", at("roots.pem"), "-untrusted", at(name),
			"-crl_check_all", "-CRLfile", crls, at(name))
		expect.Contains(t, "openssl verify of "+name, out, want.chain)

		out = program.Must(t, nil, openssl, "ocsp", "-issuer", at("issuer.pem"), "-cert", at(name), "-url", "http://"+p.HTTP+"/ocsp",
			"-CAfile", at("roots.pem"), "-verify_other", at("issuer.pem"), "-resp_text")
		for _, part := range []string{"Response verify OK", want.ocsp, "Signature Algorithm: ML-DSA-65"} {
			expect.Contains(t, "openssl ocsp of "+name, out, part)
		}
	}
}

// openSSLVerifiesCMS signs a file with an ML-DSA key.
func openSSLVerifiesCMS(p *site.OnDevices, openssl string) {
	t := p.T
	p.Act("key", "create", "release", "--purpose", "code", "--algorithm", "ML-DSA-87")

	file, roots := p.Write("notes.txt", "a file"), filepath.Join(p.Dir, "roots.pem")
	p.Run(0, "sign", file, "--key", "release")

	out := program.Must(t, nil, openssl, "cms", "-verify", "-binary", "-inform", "DER", "-in", file+".p7s", "-content", file,
		"-CAfile", roots, "-purpose", "any", "-out", os.DevNull)
	expect.Contains(t, "openssl cms", out, "Verification successful")
}

// nssVerifies has NSS check the chain of www.pem for a TLS server.
func nssVerifies(p *site.OnDevices) {
	t := p.T
	root := p.Write("pq-root.pem", string(certfile.PEM(p.S.Published("/ca/pq-root.cer"))))
	leaf := p.Write("leaf.pem", string(certfile.PEM(site.Certificate(t, filepath.Join(p.Dir, "www.pem")).Raw)))

	vfychain := p.Hsm.Program(t, filepath.Join(testingPackages(t, "debian-testing"), "usr", "bin", "vfychain"))
	out := program.Must(t, nil, vfychain, "-pp", "-u", "1", "-a", leaf, "-a", filepath.Join(p.Dir, "issuer.pem"), "-t", "-a", root)
	expect.Contains(t, "vfychain", out, "Chain is good!")
}

// importIsRefused checks that officers are not asked for an import that openCryptoki would spoil. Should a later version import
// keys as it is told, the request is accepted, and that passes too.
func importIsRefused(p *site.OnDevices) {
	key := must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must1(x509.MarshalPKIXPublicKey(key.Public()))})
	blob := make([]byte, 3072/8+152)
	rand.Read(blob)

	session := strings.Fields(p.Run(0, "key", "import-session", "--hsm", "one", "--out", filepath.Join(p.Dir, "wrap.pem")))[1]
	args := []string{
		"key", "import", "theirs", "--session", session, "--purpose", "code", "--public-key", p.Write("public.pem", string(public)),
		"--blob", p.Write("blob", string(blob)),
	}

	out, code := p.Try(args...)
	if waitsForOfficers := code == 5; !waitsForOfficers {
		expect.Contains(p.T, "key import", out, "the device of HSM one cannot import P-256 keys")
		return
	}

	// Only the random blob may then be at fault.
	expect.Contains(p.T, "the approved import", p.Approve(regexp.MustCompile(`[0-9a-f]{16}`).FindString(out)).Reason, "did not unwrap")
}

// An init that cannot copy its keys to openCryptoki names the call and the remedy, leaves no keys, and works with that remedy.
func TestInitCannotCopyToOpenCryptoki(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	p := onDevice(t, testingOpenCryptoki)
	first := site.PlainHSM(t, filepath.Join(p.Dir, "first"))
	first.Module = filepath.Join(p.Dir, "libsofthsm2.so") // in a user namespace, root's files look like a stranger's
	program.Must(t, nil, "install", site.SoftHSMModule, first.Module)

	// The token's SO can do nothing until the factory's PIN is changed.
	tool := p.Hsm.Program(t, "pkcs11-tool")
	program.Must(t, nil, tool, "--module", p.Hsm.Module, "--token-label", p.Hsm.Token, "--login", "--login-type", "so",
		"--so-pin", openCryptokiSOPIN, "--change-pin", "--new-pin", "so-pin")
	copying := p.Hsm
	copying.More = "      so_pin: file:" + site.SecretFile(t, p.Dir, "so-pin", "so-pin") + "\n"
	p.ConfigureHSMs(first.HSM("first") + first.Ceremony + copying.HSM("one"))

	out, code := program.Run(t, nil, p.Bin, p.InitArguments()...)
	if code == 0 {
		t.Log("this version of openCryptoki takes copies")
		return
	}
	expect.Contains(t, "init", out, "replication: native")
	expect.Contains(t, "init", out, "C_UnwrapKey")

	for _, d := range []site.Device{first, p.Hsm} {
		objects := program.Must(t, d.Env, tool, "--module", d.Module, "--token-label", d.Token, "--login", "--pin", "user-pin", "-O")
		expect.Lacks(t, "the objects on token "+d.Token, objects, "chancery:")
	}

	p.ConfigureHSMs(first.HSM("first") + first.Ceremony + p.Hsm.HSM("one"))
	p.Init()
}

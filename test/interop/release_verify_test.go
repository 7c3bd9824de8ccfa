package interop

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/container"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
)

// release is the folder that make release writes.
type release struct {
	dir     string
	version string
}

func (r release) path(name string) string { return filepath.Join(r.dir, name) }

func (r release) read(name string) string { return string(must1(os.ReadFile(r.path(name)))) }

// serve returns the address of a static web server with the release.
func (r release) serve(t *testing.T) string {
	server := httptest.NewServer(http.FileServer(http.Dir(r.dir)))
	t.Cleanup(server.Close)
	return server.URL
}

func (r release) isMarked(t *testing.T) {
	for _, name := range []string{"TEST-RELEASE.txt", "index.html", "install.sh", "apt/dists/stable/InRelease", "rpm/chancery.repo"} {
		expect.Contains(t, name, r.read(name), "test release")
	}
}

func (r release) hasProofs(t *testing.T) {
	proved := 0
	for _, name := range filesBelow(t, r.dir) {
		if strings.HasPrefix(name, "docs/") || strings.HasSuffix(name, ".proof.json") || strings.HasSuffix(name, ".sigstore.json") {
			continue
		}

		out := program.Must(t, nil, repo.Path("bin/chancery-verify"), "--ledger", strings.TrimSpace(r.read("keys/audit-log-id")),
			"--policy", r.path("keys/witnesses.policy"), r.path(name+".proof.json"), r.path(name))
		expect.Contains(t, "the proof of "+name, out, "checked by   builder machine:second/")
		expect.Contains(t, "the proof of "+name, out, "cosigned ")
		expect.Contains(t, "the signature of "+name, r.read(name+".sigstore.json"), "dsseEnvelope")
		proved++
	}

	if proved < 25 {
		t.Errorf("the release has %d files, want at least 25", proved)
	}
	expect.Contains(t, "the manual", r.read("docs/operating/install.html"), "Install on Linux")
}

// verifies types the checks of the manual, and each again for a changed file.
func (r release) verifies(t *testing.T) {
	needPrograms(t, "cosign", "gpgv", "rpmkeys")
	dir := t.TempDir()
	env := []string{"RELEASE_URL=" + r.serve(t), "PATH=" + repo.Path("bin") + ":" + os.Getenv("PATH"), "HOME=" + dir}
	passes := func(script string) bool {
		out, code := program.Run(t, env, "env", "-C", dir, "bash", "-e", "-c", script)
		t.Logf("%s\n%s", script, out)
		return code == 0
	}

	client := "chancery-sign_" + r.version + "_" + platform + ".tar.gz"
	rpm := must1(filepath.Glob(r.path("rpm/packages/chancery-[0-9]*.rpm")))[0]
	write(t, dir, client, []byte(r.read("download/"+client)))
	write(t, dir, "chancery.rpm", must1(os.ReadFile(rpm)))
	expect.Equal(t, "getting the keys", passes(namedBlock(t, downloadPage, "keys")), true)

	checks := map[string]string{
		"cosign": namedBlock(t, downloadPage, "cosign"),
		"proof":  namedBlock(t, downloadPage, "proof"),
		"gpg":    namedBlock(t, downloadPage, "gpg"),
		"rpm":    `rpmkeys --dbpath "$PWD/rpm" --import packages.asc; rpmkeys --dbpath "$PWD/rpm" -K chancery.rpm | grep 'signatures OK'`,
	}
	expect.Contains(t, "the checksums", r.read("download/SHA256SUMS"), "  "+filepath.Base(rpm)+"\n")
	for name, check := range checks {
		expect.Equal(t, name+" accepts the release", passes(check), true)
	}

	for _, name := range []string{"install.sh", client, "chancery.rpm"} {
		changed := must1(os.ReadFile(filepath.Join(dir, name)))
		changed[len(changed)/2]++
		write(t, dir, name, changed)
	}
	for name, check := range checks {
		expect.Equal(t, name+" accepts a changed file", passes(check), false)
	}
}

func (r release) passesLinters(t *testing.T) {
	needPrograms(t, "lintian", "rpmlint")
	debs := must1(filepath.Glob(r.path("apt/pool/*.deb")))
	program.Must(t, nil, "lintian", append([]string{"--allow-root", "--fail-on", "error"}, debs...)...)

	// rpmlint needs the key to check the signature. It would also visit the package's home page, so it gets no network.
	home := t.TempDir()
	write(t, home, ".rpmmacros", []byte("%_dbpath "+home+"/rpm\n"))
	env := []string{"HOME=" + home}
	program.Must(t, env, "rpmkeys", "--import", r.path("keys/packages.asc"))
	for _, rpm := range must1(filepath.Glob(r.path("rpm/packages/*.rpm"))) {
		out, _ := program.Run(t, env, "unshare", "--net", "rpmlint", "--rpmlintrc", repo.Path("deploy/package/rpmlintrc"),
			"--ignore-unused-rpmlintrc", rpm)
		if strings.Contains(out, ": E: ") || !strings.Contains(out, "1 packages and 0 specfiles checked") {
			t.Errorf("rpmlint finds errors:\n%s", out)
		}
	}
}

func (r release) hasChart(t *testing.T) {
	needPrograms(t, "helm")
	home := t.TempDir()
	env := []string{"HELM_CONFIG_HOME=" + home, "HELM_CACHE_HOME=" + home, "HELM_DATA_HOME=" + home}

	program.Must(t, env, "helm", "repo", "add", "chancery", r.serve(t)+"/helm")
	chart := program.Must(t, env, "helm", "show", "chart", "chancery/chancery", "--devel")
	expect.Contains(t, "the chart", chart, "appVersion: "+r.version)
}

// imagesIssue has each architecture's image create a CA and issue a certificate. QEMU runs the foreign architecture.
func (r release) imagesIssue(t *testing.T) {
	for arch, machine := range map[string]string{"amd64": "x86_64", "arm64": "aarch64"} {
		archive := filepath.Join(t.TempDir(), "image.tar")
		program.Must(t, nil, "skopeo", "--override-arch", arch, "copy", "--quiet",
			"oci-archive:"+r.path("download/chancery_"+r.version+"_image.tar"), "docker-archive:"+archive)

		image := container.Unpack(t, archive)
		network := container.NewNetwork(t)
		ca := image.Start(t, network, image.Defaults(t))
		ca.Until("the CA is ready", func() bool { return strings.Contains(ca.Output.String(), "--out demo") })

		out := network.Shell(t.TempDir(), dockerExec(ca)+`
			docker exec ca uname -m
			docker exec ca chancery cert issue www.example.internal --out www
			docker exec ca cat www.pem >www.pem
			docker exec ca cat data/root.pem >root.pem
			openssl verify -CAfile root.pem -untrusted www.pem www.pem`)
		expect.Contains(t, "the image for "+arch, out, machine)
		expect.Contains(t, "the image for "+arch, out, "www.pem: OK")
	}
}

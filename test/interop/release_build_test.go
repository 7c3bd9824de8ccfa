package interop

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/tier"
)

// isWholeRelease is set by make test-release. Otherwise a release has only this machine's programs and no image, as the rest takes long.
var isWholeRelease = os.Getenv("CHANCERY_WHOLE_RELEASE") != ""

// releaseURL is where the machines of these tests serve the release.
const releaseURL = "http://localhost:8000"

// Two builders make the same release, and users verify and install it as the manual says.
func TestRelease(t *testing.T) {
	tier.Real(t)
	tier.WithoutRace(t)
	t.Parallel()

	if os.Geteuid() != 0 {
		t.Skip("only root can boot a container")
	}
	needPrograms(t, "apt-ftparchive", "createrepo_c")
	packaged(t) // so that the builders find this machine's packages compiled

	first := newCheckout(t, "src", "022")
	second := newCheckout(t, "a deeper/checkout", "077")
	releaseTogether(t, first, second)

	agreed := first.path("dist/release")
	expect.Equal(t, "the second builder's release", fileHashes(t, second.path("dist/release")), fileHashes(t, agreed))
	checkComparison(t, release{dir: agreed}, second.path("dist/release"))
	if _, err := os.Stat(filepath.Join(agreed, "TEST-RELEASE.txt")); err == nil {
		t.Error("the release of a configured CA is marked as a test")
	}

	// The same files, signed by a throwaway CA for the address that the machines use.
	r := release{dir: filepath.Join(t.TempDir(), "release"), version: versionIn(t, first.dir)}
	env := []string{"RELEASE_URL=" + releaseURL, "SOURCE_DATE_EPOCH=1798761600"}
	program.Must(t, env, "env", "-C", first.dir, "sh", "deploy/release/release.sh", r.version, "dist", r.dir)

	tests := map[string]func(*testing.T){
		"it is marked as a test": r.isMarked,
		"every file has a proof": r.hasProofs,
		"the manual's checks":    r.verifies,
		"linters":                r.passesLinters,
		"helm":                   r.hasChart,
		"apt":                    r.installsWithApt,
		"dnf":                    r.installsWithDNF,
		"archive":                r.installsArchive,
	}
	if isWholeRelease {
		tests["images"] = r.imagesIssue
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// checkComparison has the second builder compare its release with the published release, before and after a file is replaced.
func checkComparison(t *testing.T, published release, own string) {
	t.Helper()

	compare := []string{repo.Path("deploy/release/compare.sh"), own, published.serve(t)}
	program.Must(t, nil, "sh", compare...)

	write(t, published.dir, "install.sh", []byte("echo another script\n"))
	out, code := program.Run(t, nil, "sh", compare...)
	expect.Equal(t, "the comparison after a change", out, "DIFFERS: install.sh\n")
	expect.Equal(t, "its exit code", code, 1)
}

// checkout is a builder's copy of the sources, with uncommitted changes too. All copies have the same commit.
type checkout struct {
	dir   string
	umask string
}

func newCheckout(t *testing.T, name, umask string) checkout {
	t.Helper()

	c := checkout{dir: filepath.Join(t.TempDir(), name), umask: umask}
	program.Must(t, nil, "sh", "-ec", `umask "$3"; mkdir -p "$2"; cd "$1"
		git ls-files -z -co --exclude-standard | tar --null --ignore-failed-read -T - -cf - | tar --no-same-permissions -C "$2" -xf -`,
		"copy", repo.Path(), c.dir, umask)

	s := sources{t, c.dir}
	s.git(nil, "init", "-q")
	s.git(nil, "add", ".")
	s.git([]string{"GIT_AUTHOR_DATE=" + someDate, "GIT_COMMITTER_DATE=" + someDate}, "commit", "-q", "-m", "release")
	return c
}

func (c checkout) path(name string) string { return filepath.Join(c.dir, name) }

// run calls make with the builder's umask.
func (c checkout) run(env []string, args ...string) error {
	if !isWholeRelease {
		args = append(args, "RELEASE_SERVERS="+runtime.GOARCH, "RELEASE_IMAGES=", "CLIENTS="+platform)
	}

	released := makeAsReleased(c.dir, args...)
	cmd := exec.Command("sh", append([]string{"-c", `umask "$0" && exec "$@"`, c.umask}, released.Args...)...)
	cmd.Env = append(released.Env, env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("make %s in %s: %w\n%s", args[0], c.dir, err, program.Tail(string(out), 4000))
	}
	return nil
}

// releaseTogether runs make release on both builders, against one CA.
func releaseTogether(t *testing.T, first, second checkout) {
	t.Helper()

	if isWholeRelease { // or both would compile every package at the same time
		if err := first.run(nil, "servers", "clients", "SERVERS=amd64 arm64"); err != nil {
			t.Fatal(err)
		}
	}

	ca := t.TempDir()
	url, stop := startReleaseCA(t, ca)
	token := func(name string) string {
		return strings.TrimSpace(string(must1(os.ReadFile(filepath.Join(ca, name+".token")))))
	}

	var builders errgroup.Group
	for name, c := range map[string]checkout{"first": first, "second": second} {
		env := []string{
			"RELEASE_URL=https://releases.example.org/chancery", "RELEASE_CA_URL=" + url, "RELEASE_TOKEN=" + token(name),
			"RELEASE_AUDITOR_TOKEN=" + token("auditor"), "RELEASE_TRUST=" + filepath.Join(ca, "trust"),
			"RELEASE_WAIT=10m", // builds that differ wait for each other
		}
		builders.Go(func() error {
			err := c.run(env, "release")
			if err != nil {
				stop() // or the other builder would wait forever
			}
			return err
		})
	}

	if err := builders.Wait(); err != nil {
		t.Fatal(err)
	}
}

// startReleaseCA starts the CA with which make release signs a test release.
func startReleaseCA(t *testing.T, dir string) (url string, stop func()) {
	t.Helper()

	errors := &program.Output{}
	cmd := exec.Command("sh", repo.Path("deploy/release/test-ca.sh"), dir)
	cmd.Env = append(os.Environ(), "PATH="+repo.Path("bin")+":"+os.Getenv("PATH"))
	cmd.Stderr = errors.File()
	ready := must1(cmd.StdoutPipe())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	stop = func() { _ = cmd.Process.Signal(syscall.SIGTERM) }
	t.Cleanup(func() {
		stop()
		_ = cmd.Wait() // it was stopped
	})

	line, err := bufio.NewReader(ready).ReadString('\n')
	if err != nil {
		t.Fatalf("the CA did not start: %s", errors)
	}
	return strings.TrimSpace(line), stop
}

// fileHashes returns the SHA-256 of each file of a release. It leaves out the proofs, whose checkpoint depends on when they were fetched.
func fileHashes(t *testing.T, dir string) map[string]string {
	t.Helper()

	hashes := map[string]string{}
	for _, name := range filesBelow(t, dir) {
		if !strings.HasSuffix(name, ".proof.json") {
			hashes[name] = fmt.Sprintf("%x", sha256.Sum256(must1(os.ReadFile(filepath.Join(dir, name)))))
		}
	}
	return hashes
}

func filesBelow(t *testing.T, dir string) (names []string) {
	t.Helper()

	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// make release says what is missing before it compiles anything, and never falls back to a test release if a part of a CA is configured.
func TestReleaseChecksItsVariables(t *testing.T) {
	t.Parallel()

	const ca, url = "RELEASE_CA_URL=https://ca.example.org", "RELEASE_URL=https://example.org/chancery"
	const builder, auditor = "RELEASE_TOKEN=secret", "RELEASE_AUDITOR_TOKEN=secret"
	for _, c := range []struct {
		says string
		env  []string
	}{
		{"RELEASE_URL must be an address", []string{"RELEASE_URL=example.org"}},
		{"RELEASE_URL must be an address", []string{"RELEASE_URL=https://example.org/'$(reboot)'"}},
		{"RELEASE_CA_URL is not set", []string{url, builder}},
		{"RELEASE_CA_URL is not set", []string{url, "RELEASE_TRUST=trust"}},
		{"RELEASE_TOKEN must hold", []string{url, ca}},
		{"RELEASE_AUDITOR_TOKEN must hold", []string{url, ca, builder}},
		{"must be the https address", []string{"RELEASE_URL=" + releaseURL, ca, builder, auditor}},
		{"root.pem is missing", []string{url, ca, builder, auditor, "RELEASE_TRUST=" + t.TempDir()}},
	} {
		out, code := program.Run(t, c.env, "sh", repo.Path("deploy/release/check.sh"))
		expect.Equal(t, fmt.Sprint("the exit code with ", c.env), code, 2)
		expect.Contains(t, "the message", out, c.says)
	}
}

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/program"
	"chancery/test/kit/repo"
)

// versionIn returns the version of the sources in a folder.
func versionIn(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out := program.Must(t, nil, "env", append([]string{"-C", dir, "sh", "deploy/version.sh"}, args...)...)
	return strings.TrimSpace(out)
}

// The package sorts after those of all releases, and the programs say the version of the checkout.
func TestPackageVersionRises(t *testing.T) {
	packaged(t)
	version := strings.TrimSpace(program.Must(t, nil, "dpkg-deb", "-f", repo.Path("bin/chancery.deb"), "Version"))
	for _, earlier := range []string{"0.1.0~f5f3348", "0.1.0~git20261225235959.ce5275cc", "0.2.0", "0.3.0", "0.4.0", "0.5.0"} {
		program.Must(t, nil, "dpkg", "--compare-versions", version, "gt", earlier)
	}

	own := versionIn(t, repo.Path())
	for line, want := range map[string]string{
		"chancery version": "chancery version", "chancery --version": "chancery version",
		"chancery-sign version": "chancery-sign version", "chancery-sign --version": "chancery-sign version",
		"chancery-hsm version": "chancery-hsm version", "chancery-verify --version": "chancery-verify",
	} {
		name, arg, _ := strings.Cut(line, " ")
		out := program.Must(t, nil, repo.Path("bin", name), arg)
		if first, _, _ := strings.Cut(out, "\n"); first != want+" "+own {
			t.Errorf("%s prints %q, want the version %s", line, out, own)
		}
	}
}

// sources is a folder with the files that decide a version.
type sources struct {
	t   *testing.T
	dir string
}

func newSources(t *testing.T, version string) sources {
	t.Helper()
	s := sources{t, t.TempDir()}
	for _, name := range []string{".gitattributes", "Makefile", "deploy/version.sh"} {
		write(t, s.dir, name, must1(os.ReadFile(repo.Path(name))))
	}
	write(t, s.dir, "VERSION", []byte(version))
	return s
}

func (s sources) git(env []string, args ...string) {
	s.t.Helper()
	identity := []string{"-C", s.dir, "-c", "user.name=Test", "-c", "user.email=test@example.org"}
	program.Must(s.t, append(env, "GIT_CONFIG_GLOBAL=/dev/null"), "git", append(identity, args...)...)
}

func (s sources) commit(date string) {
	s.t.Helper()
	s.git(nil, "init", "-q")
	s.git(nil, "add", ".")
	s.git([]string{"GIT_COMMITTER_DATE=" + date}, "commit", "-q", "--allow-empty", "-m", date)
}

// expect checks the program's version, and returns the package's.
func (s sources) expect(pattern string) string {
	s.t.Helper()
	if got := versionIn(s.t, s.dir); !regexp.MustCompile("^" + pattern + "$").MatchString(got) {
		s.t.Errorf("the version is %q, want %s", got, pattern)
	}
	return versionIn(s.t, s.dir, "deb")
}

const someDate = "2027-01-01T00:00:00Z"

// Packages sort by the commit's time, whatever its hash, and a tagged commit is the release.
func TestVersionsOfCommits(t *testing.T) {
	t.Parallel()

	s := newSources(t, "0.9.0\n")
	packages := []string{s.expect(`0\.9\.0-dev`)}
	for _, date := range []string{"2027-01-01T09:00:00+09:00", "2027-01-01T00:00:01Z", "2027-01-01T00:00:02Z"} {
		s.commit(date)
		packages = append(packages, s.expect(`0\.9\.0-dev\+[0-9a-f]{8}`))
	}

	s.git(nil, "tag", "v0.9.0")
	packages = append(packages, s.expect(`0\.9\.0`))
	write(t, s.dir, "VERSION", []byte("0.10.0\n"))
	packages = append(packages, s.expect(`0\.10\.0-dev\+[0-9a-f]{8}\.dirty`))
	for i, version := range packages[1:] {
		program.Must(t, nil, "dpkg", "--compare-versions", version, "gt", packages[i])
	}
}

func TestUntrackedFileIsNoRelease(t *testing.T) {
	t.Parallel()
	s := newSources(t, "0.9.0\n")
	s.commit(someDate)
	s.git(nil, "tag", "v0.9.0")
	write(t, s.dir, "private/notes.txt", nil)
	s.expect(`0\.9\.0-dev\+[0-9a-f]{8}\.dirty`)
}

// Hosts offer the output of git archive as the sources of a commit.
func TestGitArchiveKeepsItsVersion(t *testing.T) {
	t.Parallel()

	s := newSources(t, "0.9.0\n")
	s.commit(someDate)

	for _, tag := range []string{"no-release", "v0.9.0"} {
		s.git(nil, "tag", "-a", "-m", tag, tag)
		unpacked := t.TempDir()
		s.git(nil, "archive", "-o", filepath.Join(unpacked, "sources.tar"), tag)
		program.Must(t, nil, "env", "-C", unpacked, "tar", "-xf", "sources.tar")
		for _, kind := range []string{"", "deb"} {
			if got, want := versionIn(t, unpacked, kind), versionIn(t, s.dir, kind); got != want {
				t.Errorf("the archive of %s has the version %s, want %s", tag, got, want)
			}
		}

		s.git(nil, "tag", "-d", tag)
	}
}

func TestVersionFileAsEditorsWriteIt(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"0.9.0", "0.9.0\r\n", "\ufeff0.9.0 \n\n"} {
		newSources(t, text).expect(`0\.9\.0-dev`)
	}
}

func TestMakeStopsAtAWrongVersion(t *testing.T) {
	t.Parallel()

	for version, says := range map[string]string{
		"": "three numbers", "0.9.1-rc1": "three numbers", "v0.9.1": "three numbers", "0.9.0": "has the tag v0.9.1",
	} {
		s := newSources(t, version)
		s.commit(someDate)
		s.git(nil, "tag", "v0.9.1")
		// The flags of a make that runs these tests could bring a version of their own.
		out, code := program.Run(t, []string{"MAKEFLAGS="}, "make", "-n", "-C", s.dir, "build")
		if code == 0 || !strings.Contains(out, says) {
			t.Errorf("with the version %q, make exits %d:\n%s", version, code, out)
		}
	}
}

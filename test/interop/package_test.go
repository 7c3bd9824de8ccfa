package interop

import (
	"debug/buildinfo"
	"debug/elf"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
)

// The package asks for a C library that has all that the program was linked with: on an older release dpkg
// refuses it, and it does not first fail when it is started.
func TestPackageNeedsItsCLibrary(t *testing.T) {
	packaged(t)
	f, err := elf.Open("../../bin/chancery")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	symbols, err := f.ImportedSymbols()
	if err != nil {
		t.Fatal(err)
	}

	newest := 0 // of glibc 2
	for _, s := range symbols {
		var minor int
		if _, err := fmt.Sscanf(s.Version, "GLIBC_2.%d", &minor); err == nil {
			newest = max(newest, minor)
		}
	}

	depends := program.Must(t, nil, "dpkg-deb", "-f", "../../bin/chancery.deb", "Depends")
	if want := fmt.Sprintf("libc6 (>= 2.%d)", newest); newest == 0 || !strings.Contains(depends, want) {
		t.Errorf("Depends: %s; the program needs %s", strings.TrimSpace(depends), want)
	}
}

// The tests of the package, the containers and the tutorials run the program that is released, not one that compiles faster.
func TestPackagedProgramIsOptimized(t *testing.T) {
	packaged(t)
	settings := map[string]string{}
	for _, s := range must1(buildinfo.ReadFile(repo.Path("bin/chancery"))).Settings {
		settings[s.Key] = s.Value
	}

	if settings["-pgo"] == "" || settings["-gcflags"] != "" || settings["-tags"] != "sqlite_fts5" {
		t.Errorf("the program was built with %v; want a profile, no compiler flags, and only the tag sqlite_fts5", settings)
	}
}

// What make install puts under a prefix works from any directory, and its unit points there.
func TestInstallUnderPrefix(t *testing.T) {
	packaged(t)
	prefix := t.TempDir()
	// Other tests are running bin/chancery, so it is not built again.
	program.Must(t, nil, "make", "-s", "-C", "../..", "-o", "build-optimized", "install", "PREFIX="+prefix)
	for _, name := range []string{"chancery", "chancery-hsm", "chancery-sign"} {
		program.Must(t, nil, "env", "-C", "/", filepath.Join(prefix, "bin", name), "--help")
	}

	for _, file := range []string{
		"bin/chancery-verify", "sbin/chancery-softhsm-token", "share/man/man1/chancery.1.gz", "share/bash-completion/completions/chancery",
		"share/doc/chancery/docs/README.md", "share/doc/chancery/docs/operating/install.md",
		"share/doc/chancery/examples/prepare.sh", "share/man/man1/chancery-hsm.1.gz", "share/man/man1/chancery-verify.1.gz",
		"lib/chancery/chancery-awskms.so", "share/chancery/monitoring/alerts.yaml", "share/chancery/monitoring/dashboard.json",
	} {
		program.Must(t, nil, "test", "-s", filepath.Join(prefix, file))
	}

	for _, name := range []string{"chancery", "chancery-hsm"} {
		unit := filepath.Join(prefix, "lib/systemd/system", name+".service")
		program.Must(t, nil, "grep", "-qF", "ExecStart="+prefix+"/bin/"+name+" ", unit)
	}
}

// A server without a signer gives its PINs to the chancery-hsm beside it only if that is of the same build.
func TestWorkersAreOfTheServersVersion(t *testing.T) {
	p := unpack(t, func(dir string) string { return "sqlite:" + filepath.Join(dir, "chancery.db") })
	p.Init()
	configure(p, false)

	beside := filepath.Join(filepath.Dir(p.Bin), "chancery-hsm")
	check := func(when, want string) {
		t.Helper()
		s := p.Serve()
		defer s.Stop()

		workers := program.Must(t, nil, "ps", "--ppid", fmt.Sprint(s.SignerPIDs()[0]), "-o", "args=")
		for _, member := range []string{"alpha", "beta"} {
			expect.Contains(t, "the signer's children "+when, "\n"+workers, "\n"+want+" "+protocol.WorkerCommand+" "+member+"\n")
		}
	}

	// Two builds from a checkout with changes can differ, although they have one version.
	if strings.Contains(program.Must(t, nil, p.Bin, "version"), ".dirty") {
		check("in a package of uncommitted sources", "chancery")
	} else {
		check("in the package", "chancery-hsm")
	}

	program.Must(t, nil, "install", program.HSM(t), beside)
	check("beside another version", "chancery")

	program.Must(t, nil, "rm", beside)
	check("when it is alone", "chancery")
}

func TestDist(t *testing.T) {
	packaged(t)
	version := versionIn(t, repo.Path())
	server := "chancery_" + version + "_" + platform
	client := "chancery-sign_" + version + "_" + platform

	t.Run("every file has its checksum", func(t *testing.T) {
		checked := program.Must(t, nil, "env", "-C", repo.Path("dist"), "LC_ALL=C", "sha256sum", "--strict", "-c", "SHA256SUMS")
		for _, file := range must1(os.ReadDir(repo.Path("dist"))) {
			if file.Name() != "SHA256SUMS" && !strings.Contains(checked, file.Name()+": OK") {
				t.Errorf("%s has no checksum", file.Name())
			}
		}
		if !strings.Contains(checked, "chancery_"+versionIn(t, repo.Path(), "deb")+"_") {
			t.Errorf("the package is missing:\n%s", checked)
		}
	})

	t.Run("the archives hold this version", func(t *testing.T) {
		dir := t.TempDir()
		source := "chancery_" + version + "_source"
		for _, name := range []string{server, client, source} {
			program.Must(t, nil, "tar", "-C", dir, "-xzf", repo.Path("dist", name+".tar.gz"))
		}

		for _, file := range []string{
			server + "/bin/chancery", server + "/bin/chancery-hsm", server + "/bin/chancery-verify", client + "/chancery-sign",
		} {
			if out := program.Must(t, nil, filepath.Join(dir, file), "--version"); !strings.Contains(out, " "+version) {
				t.Errorf("%s says %q", file, out)
			}
		}

		if got := versionIn(t, filepath.Join(dir, source)); got != version {
			t.Errorf("the sources are of version %s", got)
		}
	})

	t.Run("every module has its licence", func(t *testing.T) {
		docs := server + "/share/doc/chancery"
		for name, file := range map[string]string{
			"chancery": docs, "chancery-hsm": docs, "chancery-awskms.so": docs, "chancery-sign": client,
		} {
			archive, _, _ := strings.Cut(file, "/")
			licences := program.Must(t, nil, "tar", "-xzOf", repo.Path("dist", archive+".tar.gz"), file+"/third-party.txt")
			for _, m := range must1(buildinfo.ReadFile(repo.Path("bin", name))).Deps {
				if !strings.Contains(licences, " "+m.Path+"@"+m.Version+": ") {
					t.Errorf("%s lacks the licence of %s", archive, m.Path)
				}
			}
		}
	})

	t.Run("the SBOM lists every module", func(t *testing.T) {
		type component struct{ Name, Version string }
		for _, name := range []string{"chancery", "chancery-hsm"} {
			var sbom struct{ Components []component }
			file := name + "_" + version + "_" + platform + ".cdx.json"
			if err := json.Unmarshal(must1(os.ReadFile(repo.Path("dist", file))), &sbom); err != nil {
				t.Fatal(err)
			}

			built := must1(buildinfo.ReadFile(repo.Path("bin", name)))
			for _, m := range append(built.Deps, &debug.Module{Path: "std", Version: built.GoVersion}) {
				if !slices.Contains(sbom.Components, component{m.Path, m.Version}) {
					t.Errorf("%s lacks %s %s", file, m.Path, m.Version)
				}
			}
		}
	})
}

package bench

import (
	"bytes"
	"compress/gzip"
	"flag"
	"io"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"chancery/test/kit/repo"
	"chancery/test/kit/site"
)

var (
	writeProfile   = flag.Bool("pgo-profile", false, "BenchmarkReleaseProfile replaces the profile that releases are built with")
	releaseProfile = repo.Path("cmd", "chancery", "release.pgo")
)

// BenchmarkReleaseProfile records the profile that guides the compiler (go.dev/doc/pgo).
func BenchmarkReleaseProfile(b *testing.B) {
	if !*writeProfile {
		b.Skip("make pgo runs this")
	}

	a := newArena(b)
	recorded := filepath.Join(b.TempDir(), "cpu.pprof")
	s := site.New(b)
	s.Args = append(s.Args, "--cpuprofile", recorded)
	ours := a.chancery("Chancery", nil, a.start(s))
	a.compare(b, "ACME", 32, ours)
	a.compare(b, "API", 32, ours)
	s.Stop()

	portable, _ := withoutPaths(b, recorded)
	var out bytes.Buffer
	packer := gzip.NewWriter(&out)
	must1(packer.Write(portable))
	if err := packer.Close(); err != nil {
		b.Fatal(err)
	}
	if err := os.WriteFile(releaseProfile, out.Bytes(), 0o644); err != nil {
		b.Fatal(err)
	}
}

// withoutPaths reads a profile, and empties the strings that are absolute paths: those of the program and its libraries.
func withoutPaths(t testing.TB, file string) (profile []byte, paths []string) {
	const stringTable = 6 // in pprof's profile.proto
	rest := must1(io.ReadAll(must1(gzip.NewReader(bytes.NewReader(must1(os.ReadFile(file)))))))
	for len(rest) > 0 {
		number, _, length := protowire.ConsumeField(rest)
		if length < 0 {
			t.Fatalf("parsing the profile: %v", protowire.ParseError(length))
		}

		field := rest[:length]
		rest = rest[length:]
		if number == stringTable {
			tag := protowire.AppendTag(nil, stringTable, protowire.BytesType)
			if text, _ := protowire.ConsumeString(field[len(tag):]); filepath.IsAbs(text) {
				paths = append(paths, text)
				field = protowire.AppendString(tag, "")
			}
		}

		profile = append(profile, field...)
	}

	return profile, paths
}

func TestReleaseProfileIsPortable(t *testing.T) {
	profile, paths := withoutPaths(t, releaseProfile)
	if len(paths) > 0 {
		t.Errorf("it names %v", paths)
	}
	if !bytes.Contains(profile, []byte("chancery/ca.(*Authority).Issue")) {
		t.Error("it has no issuance")
	}
}

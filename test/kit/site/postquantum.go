package site

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/fake/pqhsm"
)

// WithMLDSA returns the YAML of SoftHSM tokens with the module that adds ML-DSA to them.
func WithMLDSA(t testing.TB, yaml string) string {
	t.Helper()
	return regexp.MustCompile(`module: \S+`).ReplaceAllLiteralString(yaml, "module: "+pqhsm.Build(t))
}

// GainMLDSA restarts the server as after a firmware update that brings ML-DSA to its HSM alpha. beta stays without.
func (s *Site) GainMLDSA() {
	s.T.Helper()
	s.Stop()
	alpha, rest, found := strings.Cut(s.Read("chancery.yaml"), "name: beta")
	if !found {
		s.T.Fatal("the configuration has no HSM beta")
	}
	if err := os.WriteFile(filepath.Join(s.Dir, "chancery.yaml"), []byte(WithMLDSA(s.T, alpha)+"name: beta"+rest), 0o600); err != nil {
		s.T.Fatal(err)
	}
	s.Start()
}

// RunCeremony runs a file, with both officers approving each step that is left, and returns what they were shown.
func (s *Site) RunCeremony(file string) (shown string) {
	s.T.Helper()

	for {
		out, code := s.Try("ceremony", "run", file, "--no-wait")
		id := regexp.MustCompile(`(?m)^(\S+) waits for `).FindStringSubmatch(out)
		if code == 0 {
			return shown
		}
		if id == nil {
			s.T.Fatalf("ceremony run: exit code %d\n%s", code, out)
		}

		shown += s.Command(0, "approve", "show", id[1])
		s.Approve(id[1])
	}
}

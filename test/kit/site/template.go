package site

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"chancery/test/kit/program"
)

// template is a stopped CA that the tests of this process copy, which takes milliseconds where a genesis takes seconds.
var template struct {
	sync.Mutex
	dir    string
	origin string          // the folder that its settings name
	takers map[string]bool // top-level tests
}

// afterGenesis are the settings that make no difference to how a CA is created.
var afterGenesis = []string{"acme", "archive", "features", "notices", "oidc", "sealing", "signing"}

var topLevelSetting = regexp.MustCompile(`(?m)^(\w+):`)

// likeTemplate reports whether the first start would create the same kind of CA as the template.
func (s *Site) likeTemplate() bool {
	if _, benchmark := s.T.(*testing.B); benchmark || s.OwnGenesis || len(s.Env) > 0 {
		return false
	}
	if _, err := os.Stat(s.Dir); err == nil {
		return false
	}
	if !slices.Equal(s.Args, []string{"--config", s.OverlayFile}) {
		return false
	}

	for _, setting := range topLevelSetting.FindAllStringSubmatch(s.ReadFile(s.OverlayFile), -1) {
		if !slices.Contains(afterGenesis, setting[1]) {
			return false
		}
	}

	return true
}

// copyTemplate fills the site's folder. A test gets one copy only: its other sites must be other CAs.
func (s *Site) copyTemplate() {
	s.T.Helper()

	template.Lock()
	defer template.Unlock()

	test, _, _ := strings.Cut(s.T.Name(), "/")
	if template.takers[test] {
		return
	}
	if template.dir == "" {
		makeTemplate(s.T)
	}

	template.takers[test] = true
	program.Must(s.T, nil, "cp", "-a", template.dir, s.Dir)
	ReplacePath(s.T, s.Dir, template.origin, s.Dir)
}

func makeTemplate(t testing.TB) {
	t.Helper()
	first := New(t)
	first.OwnGenesis = true
	first.Start()
	first.Stop()
	dir := must1(os.MkdirTemp("", "chancery-template-"))
	program.Must(t, nil, "cp", "-aT", first.Dir, dir)
	template.dir = dir
	template.origin = first.Dir
	template.takers = map[string]bool{}
}

// ReplacePath replaces a path in the files of settings of a CA's folder, which can then be moved.
func ReplacePath(t testing.TB, dir, from, to string) {
	t.Helper()
	for _, pattern := range []string{"chancery.yaml", "hsm/*/softhsm2.conf", "far/softhsm2.conf"} {
		for _, file := range must1(filepath.Glob(filepath.Join(dir, pattern))) {
			text := strings.ReplaceAll(string(must1(os.ReadFile(file))), from, to)
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

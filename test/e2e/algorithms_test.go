package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/site"
)

// A certificate is counted as soon as it is issued, and no longer once it is revoked.
func TestAlgorithms(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	line, dir := site.CommandLine{T: t, S: s}, t.TempDir()
	for _, name := range []string{"a.corp.internal", "b.corp.internal", "gone.corp.internal"} {
		line.Run(0, "cert", "issue", name, "--profile", "mtls", "--out", filepath.Join(dir, name))
	}

	line.Run(0, "cert", "revoke", "--search", "gone.corp", "--cause", "superseded")
	tables := line.Run(0, "algorithms")
	if !regexp.MustCompile(`issuing +mtls +P-384 +ECDSA-SHA384 +no +2 `).MatchString(tables) {
		t.Errorf("want a row of two mtls certificates with P-384 in:\n%s", tables)
	}

	t.Log(tables)
	file := filepath.Join(dir, "chancery.cdx.json")
	line.Run(0, "algorithms", "--cbom", "--out", file)
	bill, err := os.ReadFile(file)
	if err != nil || !strings.Contains(string(bill), `"bom-ref": "key/issuing"`) {
		t.Errorf("the CBOM is %s, %v; want the key issuing in it", bill, err)
	}
}

package signer

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/tier"
)

// The signing worker runs all the time with the user PIN. Neither it nor any of our packages
// that it imports may create, change, wrap, unwrap or destroy an object (P5).
func TestSignerChangesNothingOnTheToken(t *testing.T) {
	tier.Real(t)

	const ownFiles = `{{if and .Module .Module.Main}}{{range .CgoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}` +
		`{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	out, err := exec.Command("go", "list", "-deps", "-f", ownFiles).Output()
	check(t, err)

	changes := regexp.MustCompile(`\.((Wrap|Unwrap|Derive|Generate)Key(Pair)?|(Create|Copy|Destroy)Object|` +
		`SetAttributeValue|(Init|Set)PIN|InitToken|Decrypt)\(`)
	checked := 0
	for line := range strings.Lines(string(out)) {
		path := strings.TrimSpace(line)
		if !strings.Contains(path, "/hsmstore/") {
			continue
		}

		source, err := os.ReadFile(path)
		check(t, err)
		if call := changes.Find(source); call != nil {
			t.Errorf("%s calls %s", path, call)
		}
		checked++
	}

	if checked < 10 {
		t.Errorf("only %d files were checked", checked)
	}
}

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/manual"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// The examples of the API page run in one shell, and each prints the response below it. There, … stands for any text.
func TestAPIPage(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	s := site.New(t)
	s.Start()
	dir := t.TempDir()
	if err := os.Symlink(s.Dir, filepath.Join(dir, "data")); err != nil {
		t.Fatal(err)
	}

	page := strings.ReplaceAll(manual.Read(t, "docs/reference/api.md"), "https://localhost:8443", s.URL(""))
	examples := manual.Find("(?s)```sh\n(.*?)```", page)
	responses := manual.Find("(?s)```json\n(.*?)\n```", page)
	if len(examples) == 0 || len(examples) != len(responses) {
		t.Fatalf("the page has %d examples and %d responses", len(examples), len(responses))
	}

	const separator = "-- next example --"
	script := `cd "$DIR"; chancery() { "$CHANCERY" "$@"; }` + "\n" + strings.Join(examples, "echo "+separator+"\n")
	out := program.Must(t, []string{"DIR=" + dir, "CHANCERY=" + program.Chancery}, "sh", "-ec", script)
	for i, printed := range strings.Split(out, separator) {
		want := strings.NewReplacer("\n ", "", "…", ".*").Replace(regexp.QuoteMeta(responses[i]))
		if !regexp.MustCompile("(?m)^" + want + "$").MatchString(printed) {
			t.Errorf("%s\nprints\n%s\nbut the page shows\n%s", examples[i], printed, responses[i])
		}
	}
}

package policies

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

// The provisioner that docs/certificates/acme.md shows can be put into force.
func TestExampleProvisioner(t *testing.T) {
	page := must(os.ReadFile("../../../../docs/certificates/acme.md"))
	text := regexp.MustCompile("(?ms)^## Provisioners$.*?^```\\w*\n(.*?)^```$").FindSubmatch(page)
	if text == nil {
		t.Fatal("there is no example")
	}

	dir := filepath.Join(t.TempDir(), "provisioners")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "internal.yaml"), text[1], 0o600); err != nil {
		t.Fatal(err)
	}
	if found, err := readPolicies(filepath.Dir(dir)); err != nil || len(found) != 1 {
		t.Errorf("readPolicies = %v, %v; want the example's one policy", found, err)
	}
}

// What a failed export, a full disk or a half-edited file leaves is an error, and no job well done.
func TestEmptyPolicies(t *testing.T) {
	for text, says := range map[string]string{
		"": "is empty", "\n\n": "is empty", "approval:\n": "approval has no value",
		"requesters: [{user}]\n":           `put it in quotes: "{user}"`,
		"hours:\n  days: [mon]\n  from:\n": "hours.from has no value", "{}": "", "approval: true\n": "",
		"a: &a [0, 0, 0, 0, 0, 0, 0, 0]\nb: &b [" + strings.Repeat("*a, ", 300) + "0]\nc: [" + strings.Repeat("*b, ",
			300) + "0]\n": "aliases expand to more than",
	} {
		dir := t.TempDir()
		if err := errors.Join(os.Mkdir(filepath.Join(dir, "signing"), 0o700),
			os.WriteFile(filepath.Join(dir, "signing", "release.yaml"), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		_, err := readPolicies(dir)
		expect.Outcome(t, fmt.Sprintf("readPolicies of %q", text), err, says)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestJSONSavedOnWindows(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "signing")
	path := filepath.Join(dir, "release.json")
	for _, text := range []string{"\ufeff{}\r\n", "\xff\xfe{\x00}\x00"} {
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		if got, err := readPolicies(dir); err != nil || string(got[0].Document) != "{}" {
			t.Errorf("readPolicies of %q = %v, %v; want the document {}", text, got, err)
		}
	}

	if err := os.WriteFile(path, []byte("\ufeff"+`{"names": {"permit": null}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadFile("web", path); err == nil || !strings.Contains(err.Error(), "names.permit has no value") {
		t.Errorf("a profile with a missing value: %v", err)
	}
}

func TestNoPolicyIsSkippedSilently(t *testing.T) {
	dir, link := filepath.Join(t.TempDir(), "Sealing"), filepath.Join(t.TempDir(), "link")
	err := errors.Join(os.Mkdir(dir, 0o700), os.Symlink(filepath.Dir(dir), link),
		os.WriteFile(dir+"/orders.JSON", []byte("{}"), 0o600), os.WriteFile(dir+"/other.json.txt", []byte("{}"), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	_, err = readPolicies(link)
	expect.Error(t, "readPolicies with a misnamed file", err, "other.json.txt")
	expect.Outcome(t, "Rename", os.Rename(dir+"/other.json.txt", dir+"/README.md"), "")

	got, err := readPolicies(link)
	if err != nil {
		t.Fatalf("readPolicies: %v", err)
	}
	if len(got) != 1 {
		t.Fatalf("readPolicies: got %d policies, want 1: %+v", len(got), got)
	}
	expect.Equal(t, "readPolicies: Name", got[0].Name, "orders")
}
